import { labelOf } from "../cluster/model";
import { monitor } from "../cluster/monitor";
import { formatClock } from "../lib/format";
import { route } from "../lib/route";
import { useStore } from "../lib/store";
import { Notice, sentence } from "../ui/states";

/** Says that the page is out of date, and links to the same view on the other members. */
export function LostMember() {
  const { cluster, error } = useStore(monitor);
  useStore(route);
  if (!cluster || !error) return null;
  const others = cluster.members.flatMap((member) => {
    const url = member.clientUrls.find((one) => /^https?:\/\//.test(one));
    const isOther = member.id !== cluster.self && !member.isLearner && location.pathname === "/console/";
    return url && isOther ? [{ member, url: `${url}/console/${location.hash}` }] : [];
  });
  return (
    <Notice tone="error">
      <strong>Connection lost.</strong> {sentence(error.message)} This page is from {formatClock(cluster.time)}, and
      will reconnect by itself.
      {others.length > 0 && " The same view on the other members:"}
      {others.map(({ member, url }) => (
        <a key={member.id} className="spaced" href={url}>
          {labelOf(member)}
        </a>
      ))}
    </Notice>
  );
}
