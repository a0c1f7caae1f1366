import { escapeBytes } from "../lib/bytes";
import { ALL_KEYS, type KeyRange, keyRange, prefixRange } from "../lib/ranges";
import { href } from "../lib/route";

const MAX_RANGES = 200;

export function RangeList({ ranges }: { ranges: KeyRange[] }) {
  return (
    <>
      {ranges.slice(0, MAX_RANGES).map((range) => (
        <p key={range.begin}>
          <RangeLink range={range} />
        </p>
      ))}
      {ranges.length > MAX_RANGES && <p className="muted">and {ranges.length - MAX_RANGES} more</p>}
    </>
  );
}

/** A range as a user would grant it, with a link to its keys. */
export function RangeLink({ range: { begin, end } }: { range: KeyRange }) {
  const name = <span className="mono">{escapeBytes(begin)}</span>;
  if (begin === ALL_KEYS.begin && end === undefined) return <a href={href("keys")}>All keys</a>;
  if (end === keyRange(begin).end) return <a href={href("keys", { key: begin })}>{name}</a>;
  if (end === prefixRange(begin).end) {
    return (
      <span>
        <a href={href("keys", { prefix: begin })}>{name}</a> <span className="muted">prefix</span>
      </span>
    );
  }
  return (
    <span>
      {name} <span className="muted">{end === undefined ? "and all later keys" : "up to"}</span>{" "}
      {end !== undefined && <span className="mono">{escapeBytes(end)}</span>}
    </span>
  );
}
