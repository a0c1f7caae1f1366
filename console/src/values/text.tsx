// Text in which every character can be seen. Marks are drawn by the style sheet, so a copy of the text is unchanged.
import { type ReactNode, useState } from "react";

import { INVISIBLE } from "../lib/bytes";
import { plural } from "../lib/format";

const [PAGE_CHARACTERS, PAGE_MARKS] = [100_000, 3000];
const MAX_NAMED = 16;
const SYMBOLS: Partial<Record<string, string>> = { "\t": "→", "\r": "CR", "\n": "LF" };

const HIDDEN = `(?![ \\n])${INVISIBLE.source}`;
// The lookbehind keeps a long run of blanks from being scanned once for each of them.
const SPECIAL = new RegExp(
  `(?<blanks>(?<! ) +(?=\\r?(?:\\n|$)))|(?<ends>\\n{1,8}$)|(?<hidden>${HIDDEN})|(?:(?!${HIDDEN})[^\\0-\\x7f])+`,
  "gu",
);

const codePoint = (character: string) =>
  "U+" + (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");

function mark({ 0: found, index, groups = {} }: RegExpExecArray): ReactNode {
  if (groups.blanks) {
    return (
      <span key={index} className="blanks" title={plural(found.length, "blank")}>
        {found}
      </span>
    );
  }
  if (groups.hidden ?? groups.ends) {
    return Array.from(found, (character, i) => (
      <span key={index + i} className="invisible" data-name={SYMBOLS[character] ?? codePoint(character)}>
        {character}
      </span>
    ));
  }
  // Many of these look like a character of ASCII.
  return (
    <span key={index} className="non-ascii" title={[...found].slice(0, MAX_NAMED).map(codePoint).join(" ")}>
      {found}
    </span>
  );
}

/** Names the invisible characters, and marks blanks at the end of a line, final newlines and all that is not ASCII. */
export function withMarks(text: string): ReactNode[] {
  const nodes: ReactNode[] = [];
  let end = 0;
  for (const match of text.matchAll(SPECIAL)) {
    nodes.push(text.slice(end, match.index), mark(match));
    end = match.index + match[0].length;
  }
  return [...nodes, text.slice(end)];
}

/** `at`, or the place before it if that is within a surrogate pair. */
export const boundary = (text: string, at: number): number => (/[\udc00-\udfff]/.test(text.charAt(at)) ? at - 1 : at);

/** Each mark is an element, so a page with many of them has fewer characters. */
function pageEnd(text: string, start: number, limit: number): number {
  let marks = 0;
  for (const { index } of text.slice(start, start + limit).matchAll(SPECIAL)) {
    if (++marks > PAGE_MARKS) return start + index;
  }
  return boundary(text, start + limit);
}

/** The first `limit` characters, and a button for more. */
export function LongText({ text, limit = PAGE_CHARACTERS }: { text: string; limit?: number }) {
  const [unfolded, setUnfolded] = useState(0);
  const end = Math.max(unfolded, pageEnd(text, 0, limit));
  return (
    <>
      {withMarks(text.slice(0, end))}
      {end < text.length && (
        <button type="button" className="unfold" onClick={() => setUnfolded(pageEnd(text, end, PAGE_CHARACTERS))}>
          {plural(text.length - end, "more character")}
        </button>
      )}
    </>
  );
}
