// The calls of one poll of the cluster.
import { toApiError } from "../api/error";
import type { WireHeader } from "../api/kv";
import { call } from "../api/session";
import { toBase64 } from "../lib/bytes";
import { type Cluster, labelOf, leaderOf, METRICS, toMember, type WireInspection, type WireMember } from "./model";

const STATUS = { timeoutMs: 8000, isUrgent: true, isLocal: true };
const READ = { timeoutMs: 5000, isUrgent: true };

/** Remembered, because each denial is a record in the audit log. */
let isReadDenied = false;

/** Throws unless the member has passed a read barrier, as try_read in tools/ctl/status/read.cc. */
async function read(signal: AbortSignal): Promise<unknown> {
  try {
    const request = { key: toBase64("health"), count_only: true };
    if (!isReadDenied) return await call("kv/range", request, signal, READ);
  } catch (thrown) {
    if (!toApiError(thrown).isDenied) throw thrown;
    isReadDenied = true;
  }
  // A read is also denied if its barrier has failed. This call has the same barrier, and needs no permission.
  return call("cluster/member/list", { linearizable: true }, signal, READ);
}

/** Asks `lastLeader` first. Compared with that earlier commit index, the others show only real lag. */
export async function pollCluster(lastLeader: string | undefined, signal: AbortSignal): Promise<Cluster> {
  type List = { header: WireHeader; members?: WireMember[] };
  const { header, members: listed = [] } = await call<List>("cluster/member/list", {}, signal, STATUS);
  const inspect = async (one: WireMember) =>
    toMember(one, await call<WireInspection>("inspect/member", { ID: one.ID, metrics: METRICS }, signal, STATUS));
  const ask = (isLeader: boolean) =>
    Promise.all(listed.filter(({ ID }) => (ID === lastLeader) === isLeader).map(inspect));
  const members = [...(await ask(true)), ...(await ask(false))];
  members.sort((a, b) => labelOf(a).localeCompare(labelOf(b), "en", { numeric: true }));
  const self = header.member_id ?? "0";
  let readError: string | undefined;
  // Without a leader, the read would only wait for the timeout.
  if (members.some(({ id, report }) => id === self && report?.leader)) {
    await read(signal).catch((thrown) => (readError = toApiError(thrown).message));
  }
  return { id: header.cluster_id ?? "0", self, members, leader: leaderOf(members), readError, time: Date.now() };
}
