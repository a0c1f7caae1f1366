import { type Bytes, escapeBytes } from "../lib/bytes";
import { formatCount } from "../lib/format";
import { prefixRange } from "../lib/ranges";
import { Failure, Placeholder } from "../ui/states";
import { useKeys } from "./context";
import { useFeed } from "./feed";

/** The keys of a prefix that have been deleted since the last compaction, the latest first. */
export function DeletedView({ prefix }: { prefix: Bytes }) {
  const { link } = useKeys();
  const { rows, count, gap, error } = useFeed(prefixRange(prefix), "deletions");
  if (error) return <Failure error={error} denied="Your roles do not let you watch these keys." />;
  const latest = [...new Map(rows.toReversed().map(({ kv }) => [kv.key, kv])).values()].sort(
    (a, b) => Number(b.modRevision - a.modRevision) || Number(a.key > b.key) - Number(a.key < b.key),
  );
  const compacted = gap !== undefined && `History before revision ${formatCount(gap)} has been compacted.`;
  if (count === 0) {
    return (
      <Placeholder icon="key" title="No deleted key has been found so far">
        The search of a long history takes a while. {compacted}
      </Placeholder>
    );
  }
  return (
    <>
      <table className="fixed">
        <thead>
          <tr>
            <th>Key</th>
            <th className="number narrow">Revision</th>
          </tr>
        </thead>
        <tbody>
          {latest.map(({ key, modRevision }) => (
            <tr key={key}>
              <td className="mono ellipsis">
                <a href={link({ key, view: "history" })}>{escapeBytes(key)}</a>
              </td>
              <td className="number">{formatCount(modRevision)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <p className="muted footnote">
        Open a key to put it back.{" "}
        {count > rows.length &&
          `These are the last ${rows.length} of ${formatCount(count)} deletions. Search for a longer prefix. `}
        {compacted}
      </p>
    </>
  );
}
