import { useCallback, useState } from "react";

import { Code, toApiError } from "../api/error";
import { get, type KeyValue } from "../api/kv";
import { formatBytes, formatCount } from "../lib/format";
import { useLoad } from "../lib/load";
import { Await } from "../ui/states";
import { decodeValue } from "../values/decode";
import { ValueDiff } from "../values/diff";
import { ValueView } from "../values/view";

const PAGE_VERSIONS = 10;

/** `latest` and the versions before it, back to the key's creation or to the last compaction. */
async function readVersions(latest: KeyValue, signal: AbortSignal): Promise<KeyValue[]> {
  const versions = [latest];
  for (let last = latest; last.version > 1 && versions.length <= PAGE_VERSIONS;) {
    const previous = await get(last.key, signal, last.modRevision - 1n).catch((thrown: unknown) => {
      if (toApiError(thrown).code !== Code.outOfRange) throw thrown;
    });
    if (!previous) break;
    versions.push((last = previous));
  }
  return versions;
}

function Version({ kv, previous }: { kv: KeyValue; previous?: KeyValue }) {
  return (
    <section className="version" aria-label={`Version ${kv.version}`}>
      <h3>
        Version {formatCount(kv.version)}
        <span className="muted">
          revision {formatCount(kv.modRevision)} · {formatBytes(kv.value.length)}
          {!previous && (kv.version === 1 ? " · created" : " · earlier versions have been compacted")}
        </span>
      </h3>
      {previous ? (
        <ValueDiff name={kv.key} before={previous.value} after={kv.value} />
      ) : (
        <ValueView value={decodeValue(kv.key, kv.value)} />
      )}
    </section>
  );
}

export function History({ latest }: { latest: KeyValue }) {
  const loaded = useLoad(useCallback((signal: AbortSignal) => readVersions(latest, signal), [latest]));
  const [showsOlder, setShowsOlder] = useState(false);
  return (
    <Await loaded={loaded}>
      {(versions) => {
        const older = versions[PAGE_VERSIONS];
        return (
          <>
            {versions.slice(0, PAGE_VERSIONS).map((kv, i) => (
              <Version key={kv.version} kv={kv} previous={versions[i + 1]} />
            ))}
            {older && showsOlder && <History latest={older} />}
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
