import { diffArrays } from "diff";
import { useMemo, useState } from "react";

import { type Bytes, crc32, toHex } from "../lib/bytes";
import { formatCount, plural } from "../lib/format";
import { type Decoded, decodeValue } from "./decode";
import { type Form, FormBar, formsOf, textOf } from "./forms";
import { boundary, LongText } from "./text";
import { Masked } from "./view";

const [CONTEXT_LINES, CONTEXT_CHARACTERS] = [3, 60];
// The comparison takes quadratic time, and the document grows with the lines.
const [MAX_COMPARED_LINES, PAGE_LINES, LINE_CHARACTERS] = [3000, 200, 300];
const QUOTED_BYTES = 4;

interface Run {
  value: string[];
  added?: boolean;
  removed?: boolean;
}

function compare(before: string[], after: string[]): Run[] {
  const shortest = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shortest && before[head] === after[head]) head++;
  while (head + tail < shortest && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const [removed, added] = [before.slice(head, before.length - tail), after.slice(head, after.length - tail)];
  const middle: Run[] =
    removed.length + added.length <= MAX_COMPARED_LINES
      ? diffArrays(removed, added)
      : [
          { value: removed, removed: true },
          { value: added, added: true },
        ];
  const runs = [{ value: before.slice(0, head) }, ...middle, { value: before.slice(before.length - tail) }];
  return runs.filter((run) => run.value.length > 0);
}

function commonLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}

/** A long line begins shortly before it differs from `other`, which it replaces or is replaced by. */
function LineText({ line, other = "" }: { line: string; other?: string }) {
  const [showsStart, setShowsStart] = useState(false);
  const common = commonLength(line, other);
  if (common < LINE_CHARACTERS - CONTEXT_CHARACTERS) return <LongText text={line} limit={LINE_CHARACTERS} />;
  if (showsStart) return <LongText text={line} />;
  const start = boundary(line, common - CONTEXT_CHARACTERS);
  return (
    <>
      <button type="button" className="unfold" onClick={() => setShowsStart(true)}>
        {plural(start, "equal character")}
      </button>
      <LongText text={line.slice(start)} limit={LINE_CHARACTERS} />
    </>
  );
}

function Changed({ run, other }: { run: Run; other?: Run }) {
  const [shown, setShown] = useState(PAGE_LINES);
  const Line = run.added ? "ins" : "del";
  return (
    <>
      {run.value.slice(0, shown).map((line, i) => (
        <Line key={i} className={line === "" ? "empty" : undefined}>
          <LineText line={line} other={other?.value[i]} />
        </Line>
      ))}
      {run.value.length > shown && (
        <span>
          <button type="button" className="unfold" onClick={() => setShown(shown + PAGE_LINES)}>
            {plural(run.value.length - shown, run.added ? "more added line" : "more removed line")}
          </button>
        </span>
      )}
    </>
  );
}

function Unchanged({ lines, isFirst, isLast }: { lines: string[]; isFirst: boolean; isLast: boolean }) {
  const [head, tail] = [isFirst ? 0 : CONTEXT_LINES, isLast ? 0 : CONTEXT_LINES];
  const skipped = lines.length - head - tail;
  const render = (some: string[]) =>
    some.map((line, i) => (
      <span key={i}>
        <LineText line={line} />
      </span>
    ));
  if (skipped < 2) return render(lines);
  return (
    <>
      {render(lines.slice(0, head))}
      <span className="skipped">{plural(skipped, "unchanged line")}</span>
      {render(lines.slice(head + skipped))}
    </>
  );
}

/** Tells apart even what looks alike in every form but bytes. */
function firstDifference(before: Bytes, after: Bytes): string {
  const at = commonLength(before, after);
  const quote = (value: Bytes) => toHex(value.slice(at, at + QUOTED_BYTES)) || "the end";
  return `First difference at byte ${formatCount(at)}: ${quote(before)} → ${quote(after)}`;
}

const isChange = (run?: Run) => Boolean(run?.added || run?.removed);

function Differences({ before, after }: { before?: Decoded; after?: Decoded }) {
  const [chosen, setChosen] = useState<Form>();
  // A form in which the two values are equal is not offered.
  const forms = useMemo(
    () =>
      formsOf([before ?? [], after ?? []].flat()).filter(
        (form) => form !== "Decoded" || before?.toText() !== after?.toText(),
      ),
    [before, after],
  );
  const form = forms.find((one) => one === chosen) ?? forms[0] ?? "Bytes";
  const runs = useMemo(() => {
    const [old = [], current = []] = [before, after].map((side) => side && textOf(side, form).split("\n"));
    return compare(old, current);
  }, [before, after, form]);
  const note = useMemo(
    () =>
      before && after ? firstDifference(before.bytes, after.bytes) : `CRC-32 ${crc32((before ?? after)?.bytes ?? "")}`,
    [before, after],
  );
  return (
    <div>
      <pre key={form} className={`code diff ${form === "Bytes" ? "binary" : ""}`} tabIndex={0} aria-label="Differences">
        {runs.map((run, i) =>
          isChange(run) ? (
            <Changed key={i} run={run} other={[runs[i - 1], runs[i + 1]].find(isChange)} />
          ) : (
            <Unchanged key={i} lines={run.value} isFirst={i === 0} isLast={i === runs.length - 1} />
          ),
        )}
      </pre>
      <FormBar note={note} forms={forms} form={form} onChange={setChosen} />
    </div>
  );
}

/** The differences between two values of the key `name`. A value that is undefined does not exist. */
export function ValueDiff({ name, before, after }: { name: Bytes; before?: Bytes; after?: Bytes }) {
  const [old, current] = useMemo(
    () => [before, after].map((value) => (value === undefined ? undefined : decodeValue(name, value))),
    [name, before, after],
  );
  if (before === after) {
    return <p className="muted">{before === undefined ? "The value is not known." : "The value is the same."}</p>;
  }
  return (
    <Masked
      isSecret={Boolean(old?.isSecret) || Boolean(current?.isSecret)}
      note={old && current && "The values differ."}
    >
      <Differences before={old} after={current} />
    </Masked>
  );
}
