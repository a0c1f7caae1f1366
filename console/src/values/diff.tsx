import { diffArrays } from "diff";
import { useMemo } from "react";

import type { Bytes } from "../lib/bytes";
import { plural } from "../lib/format";
import { decodeValue } from "./decode";
import { Masked } from "./view";

const CONTEXT_LINES = 3;
// The comparison takes quadratic time, and the document grows with the lines.
const [MAX_COMPARED_LINES, MAX_SHOWN_LINES] = [3000, 1000];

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

function Lines({ run, isFirst, isLast }: { run: Run; isFirst: boolean; isLast: boolean }) {
  const Line = run.added ? "ins" : run.removed ? "del" : "span";
  const [head, tail] =
    Line === "span" ? [isFirst ? 0 : CONTEXT_LINES, isLast ? 0 : CONTEXT_LINES] : [MAX_SHOWN_LINES, 0];
  const skipped = run.value.length - head - tail;
  const render = (lines: string[]) => lines.map((line, i) => <Line key={i}>{line}</Line>);
  if (skipped < 2) return render(run.value);
  return (
    <>
      {render(run.value.slice(0, head))}
      <span className="skipped">{plural(skipped, Line === "span" ? "unchanged line" : "more line")}</span>
      {render(run.value.slice(head + skipped))}
    </>
  );
}

/** The differences between two values of the key `name`. A value that is undefined does not exist. */
export function ValueDiff({ name, before, after }: { name: Bytes; before?: Bytes; after?: Bytes }) {
  const { runs, isSecret } = useMemo(() => {
    const sides = [before, after].map((value) => (value === undefined ? undefined : decodeValue(name, value)));
    const [old = [], current = []] = sides.map((side) => side?.toText().split("\n"));
    return { runs: compare(old, current), isSecret: sides.some((side) => side?.isSecret) };
  }, [name, before, after]);
  if (!runs.some((run) => run.added || run.removed)) {
    return <p className="muted">{before === after ? "The value is the same." : "The values differ only in form."}</p>;
  }
  return (
    <Masked isSecret={isSecret}>
      <pre className="code diff" tabIndex={0} aria-label="Differences">
        {runs.map((run, i) => (
          <Lines key={i} run={run} isFirst={i === 0} isLast={i === runs.length - 1} />
        ))}
      </pre>
    </Masked>
  );
}
