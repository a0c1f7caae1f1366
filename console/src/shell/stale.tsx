import { session } from "../api/session";
import { type Cluster, labelOf } from "../cluster/model";
import { useMonitor } from "../cluster/monitor";
import { formatClock } from "../lib/format";
import { useAge } from "../lib/load";
import { route } from "../lib/route";
import { useStore } from "../lib/store";
import { Notice, sentence } from "../ui/states";

/** Why the page is not current, and when it was read. Undefined if it is current. */
export function useStaleness(): { reason: string; readAt?: number } | undefined {
  const { readAt, error, isOverdue } = useAge();
  const monitor = useMonitor();
  const { needsLogin } = useStore(session);
  const { page } = useStore(route);
  const cluster = monitor.data?.cluster;
  const own = cluster?.members.find(({ id }) => id === cluster.self)?.report;
  const because = (reason: string) => ({ reason, readAt });
  if (needsLogin) return readAt === undefined ? undefined : because("Log in to read it again.");
  if (cluster && monitor.error) return because(sentence(monitor.error.message));
  // Space and Clients still get responses then, but only with what this member knows.
  if (own && !own.leader && page !== "cluster") return because("No leader: the member cannot reach a quorum.");
  if (error) return because(sentence(error.message));
  return isOverdue ? because("The member has not responded yet.") : undefined;
}

/** Links to the same view on the other members that responded last. */
function OtherMembers({ cluster }: { cluster: Cluster }) {
  const links = cluster.members.flatMap((member) => {
    const url = member.clientUrls.find((one) => /^https?:\/\//.test(one));
    if (!url || member.id === cluster.self || member.isLearner || member.state !== "up") return [];
    return (
      <a key={member.id} className="spaced" href={`${url}/console/${location.hash}`}>
        {labelOf(member)}
      </a>
    );
  });
  return links.length > 0 && location.pathname === "/console/" && <> The same view on the other members:{links}</>;
}

export function StaleNotice() {
  const stale = useStaleness();
  const { data, error } = useMonitor();
  if (!stale) return null;
  return (
    <div className="stale-notice">
      <Notice tone="error">
        <strong>This page is out of date.</strong> {stale.reason}{" "}
        {stale.readAt !== undefined && `The data was read at ${formatClock(stale.readAt)}. `}The page will catch up by
        itself.
        {data && error && <OtherMembers cluster={data.cluster} />}
      </Notice>
    </div>
  );
}
