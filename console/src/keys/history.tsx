import { useMemo, useState } from "react";

import { get, type KeyValue } from "../api/kv";
import type { Bytes } from "../lib/bytes";
import { formatBytes, formatCount, formatLease } from "../lib/format";
import { refresh, useLoad } from "../lib/load";
import { Await, Failure, Notice } from "../ui/states";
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
            {kv.lease && ` · lease ${formatLease(kv.lease)}`}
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
  const load = (signal: AbortSignal) => readTimeline(name, revision, search.deletions, PAGE_STEPS + 1, signal);
  return (
    <Await loaded={useLoad(load, { key: `${revision}`, version: search.found, everyMs: Infinity })}>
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

function Timeline({ hasChanged, ...props }: HistoryProps & { hasChanged: boolean }) {
  // The search is costly for the server, so it waits for the user if there is something to show without it.
  const [isSearching, setSearching] = useState(props.current === undefined);
  const search = useSearch(props.name, props.revision, isSearching);
  return (
    <>
      {(hasChanged || search.hasLater) && (
        <Notice tone="warning">
          This history is out of date: the key has changed since revision {formatCount(props.revision)}.{" "}
          <button className="button" onClick={refresh}>
            Show the newer versions
          </button>
        </Notice>
      )}
      <Page {...props} search={search} onSearch={isSearching ? undefined : () => setSearching(true)} />
    </>
  );
}

interface Props {
  name: Bytes;
  /** The key as the page has last read it. */
  latest: { kv?: KeyValue; revision: bigint };
  /** Undefined if the user may not write the key. */
  onRestore?: (old: KeyValue, read?: KeyValue) => void;
}

/** It stays at the revision at which it was opened, because the versions of a busy key would move while one reads. */
export function History({ name, latest, onRestore }: Props) {
  return (
    <Await loaded={useLoad((signal) => get(name, signal), { everyMs: Infinity })}>
      {({ kv, revision }) => (
        <Timeline
          key={revision}
          name={name}
          revision={revision}
          current={kv}
          hasChanged={latest.revision !== revision && latest.kv?.modRevision !== kv?.modRevision}
          onRestore={onRestore && ((old) => onRestore(old, kv))}
        />
      )}
    </Await>
  );
}
