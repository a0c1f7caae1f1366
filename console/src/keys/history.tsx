import { useCallback, useMemo, useState } from "react";

import type { KeyValue } from "../api/kv";
import type { Bytes } from "../lib/bytes";
import { formatBytes, formatCount, formatId } from "../lib/format";
import { useLoad } from "../lib/load";
import { Await, Failure } from "../ui/states";
import { decodeValue } from "../values/decode";
import { ValueDiff } from "../values/diff";
import { ValueView } from "../values/view";
import { readTimeline, type Search, type Step, useSearch } from "./timeline";

const PAGE_STEPS = 10;

interface HistoryProps {
  name: Bytes;
  /** The history ends here. */
  revision: bigint;
  /** The key at that revision, if it existed. */
  current?: KeyValue;
  /** Undefined if the user may not write the key. */
  onRestore?: (old: KeyValue) => void;
}

function Version({ kv, previous, onRestore }: { kv: KeyValue; previous?: KeyValue } & Pick<HistoryProps, "onRestore">) {
  const [showsValue, setShowsValue] = useState(false);
  const value = useMemo(() => decodeValue(kv.key, kv.value), [kv]);
  return (
    <section className="version" aria-label={`Version ${kv.version} at revision ${kv.modRevision}`}>
      <header>
        <h3 className="grow">
          Version {formatCount(kv.version)}
          <span className="muted">
            revision {formatCount(kv.modRevision)} · {formatBytes(kv.value.length)}
            {kv.lease && ` · lease ${formatId(kv.lease)}`}
            {kv.version === 1 && " · created"}
          </span>
        </h3>
        {previous && (
          <button className="button" onClick={() => setShowsValue(!showsValue)}>
            {showsValue ? "Show changes" : "Show value"}
          </button>
        )}
        {onRestore && (
          <button className="button" onClick={() => onRestore(kv)}>
            Put back
          </button>
        )}
      </header>
      {previous && !showsValue ? (
        <ValueDiff name={kv.key} before={previous.value} after={kv.value} />
      ) : (
        <ValueView value={value} />
      )}
    </section>
  );
}

function Deletion({ revision }: Step) {
  return (
    <section className="version deletion" aria-label={`Deleted at revision ${revision}`}>
      <h3>
        Deleted<span className="muted">revision {formatCount(revision)}</span>
      </h3>
    </section>
  );
}

/** Without `onSearch`, the search is running. */
type PageProps = HistoryProps & { search: Search; onSearch?: () => void };

function SearchState({ search: { compacted, error }, onSearch }: PageProps) {
  if (error) return <Failure error={error} />;
  return onSearch ? (
    <button className="button" onClick={onSearch}>
      Look for older, deleted versions
    </button>
  ) : (
    <p className="muted" role="status">
      No earlier version has been found so far. The search of a long history takes a while.{" "}
      {compacted !== undefined && `History before revision ${formatCount(compacted)} has been compacted.`}
    </p>
  );
}

/** Some steps, followed by the next page once the user asks for it. */
function Page(props: PageProps) {
  const { name, revision, current, onRestore, search } = props;
  const [showsOlder, setShowsOlder] = useState(false);
  // One step more than is shown, for the differences of the last one.
  const load = useCallback(
    (signal: AbortSignal) => readTimeline(name, revision, search.deletions, PAGE_STEPS + 1, signal),
    [name, revision, search.deletions],
  );
  return (
    <Await loaded={useLoad(load, { version: search.found })}>
      {({ steps, before }) => {
        const older = steps[PAGE_STEPS];
        return (
          <>
            {steps
              .slice(0, PAGE_STEPS)
              .map(({ revision, kv }, i) =>
                kv ? (
                  <Version
                    key={revision}
                    kv={kv}
                    previous={steps[i + 1]?.kv}
                    onRestore={revision === current?.modRevision ? undefined : onRestore}
                  />
                ) : (
                  <Deletion key={revision} revision={revision} />
                ),
              )}
            {before === "compacted" && <p className="muted">Earlier versions have been compacted.</p>}
            {before === "nothing known" && <SearchState {...props} />}
            {older && showsOlder && <Page {...props} revision={older.revision} />}
            {older && !showsOlder && (
              <button className="button" onClick={() => setShowsOlder(true)}>
                Show older versions
              </button>
            )}
          </>
        );
      }}
    </Await>
  );
}

export function History(props: HistoryProps) {
  // The search is costly for the server, so it waits for the user if there is something to show without it.
  const [isSearching, setSearching] = useState(props.current === undefined);
  const search = useSearch(props.name, props.revision, isSearching);
  return <Page {...props} search={search} onSearch={isSearching ? undefined : () => setSearching(true)} />;
}
