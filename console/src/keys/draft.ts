// A value in the editor. A text area turns every line end into LF, so the draft remembers which kind the value has.
import { type Bytes, encodeUtf8, fromHex, toHex } from "../lib/bytes";
import { plainText } from "../values/decode";

export interface Draft {
  text: string;
  isHex: boolean;
  /** Each line end of the text is saved as CRLF. */
  isCrlf: boolean;
}

export const asHex = (value: Bytes): Draft => ({
  text: toHex(value).replace(/(.{47}) /g, "$1\n"),
  isHex: true,
  isCrlf: false,
});

/** Undefined unless the line ends are all LF or all CRLF. */
function fromText(text: string): Draft | undefined {
  const isCrlf = text.includes("\r");
  if (isCrlf && /\r(?!\n)|(?<!\r)\n/.test(text)) return undefined;
  return { text: text.replaceAll("\r", ""), isHex: false, isCrlf };
}

export function asText(value: Bytes): Draft | undefined {
  const text = plainText(value);
  return text === undefined ? undefined : fromText(text);
}

const withLineEnds = (text: string, { isCrlf }: Draft) => (isCrlf ? text.replaceAll("\n", "\r\n") : text);

/** Undefined if hexadecimal digits are wrong. */
export const valueOf = (draft: Draft): Bytes | undefined =>
  draft.isHex ? fromHex(draft.text) : encodeUtf8(withLineEnds(draft.text, draft));

/** The `isCrlf` that keeps all line ends when `inserted` replaces a part of the text. Undefined if they are mixed. */
export function isCrlfAfter(draft: Draft, start: number, end: number, inserted: string): boolean | undefined {
  if (!/[\r\n]/.test(inserted)) return draft.isCrlf;
  const [head, tail] = [draft.text.slice(0, start), draft.text.slice(end)];
  return fromText(withLineEnds(head, draft) + inserted + withLineEnds(tail, draft))?.isCrlf;
}
