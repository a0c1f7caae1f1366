// The findings about certificates and other TLS files, as in tools/ctl/status/tls_findings.cc.
import { formatDate } from "../lib/format";
import { type Finding, warning } from "./finding";
import { named, type Sample } from "./metrics";
import { type Cluster, labelOf, type Member } from "./model";

const FILE_PROBLEMS = new Map([
  [1, "cannot be loaded"],
  [3, "is not valid for that member's address"],
]);
const REJECTED = "does not pass that member's own checks of peers, such as --peer-trusted-ca-file";

const samplesOf = ({ report }: Member, name: string): Sample[] => named(report?.metrics ?? [], name);

const describeExpiry = (end: number, now: number) => `${end <= now ? "expired" : "expires"} on ${formatDate(end)}`;

function* checkExpiry(member: Member, now: number): Generator<Finding> {
  const due = (member.report?.expiries ?? []).filter(({ dueMs }) => dueMs < now);
  if (due.length === 0) return;
  const end = Math.min(...due.map(({ endMs }) => endMs));
  const problem = `A certificate of ${labelOf(member)} ${describeExpiry(end, now)}.`;
  yield { ...warning("certificate", problem, "Replace it."), isError: end <= now };
}

function* checkFiles(member: Member): Generator<Finding> {
  const wrong = samplesOf(member, "quorate_tls_file_problem").filter(({ value }) => value !== 0);
  for (const [path, code] of new Map(wrong.map(({ labels, value }) => [labels.path ?? "", value]))) {
    const problem = `The file ${path} of ${labelOf(member)} ${FILE_PROBLEMS.get(code) ?? REJECTED}.`;
    yield warning("tls-file", problem, "Restart no member until you have corrected what its log names.");
  }
}

function* checkTrust({ members }: Cluster, member: Member): Generator<Finding> {
  const issuers = samplesOf(member, "quorate_tls_peer_issuer_info").map(({ labels }) => labels);
  const refusing = members.filter((other) => {
    const trusted = new Set(samplesOf(other, "quorate_tls_peer_authority_info").map(({ labels }) => labels.key));
    const accepted = new Set(issuers.filter(({ key }) => trusted.has(key)).map(({ option }) => option));
    return trusted.size > 0 && issuers.some(({ option }) => !accepted.has(option));
  });
  const others = refusing.map(labelOf).join(", ");
  const problem = `The CA of ${labelOf(member)} is missing from the --peer-trusted-ca-file of ${others}.`;
  if (others) yield warning("peer-ca", problem, "Restart no member until you have added it.");
}

function* checkRevocations({ members }: Cluster): Generator<Finding> {
  const lists = members.flatMap((member) =>
    samplesOf(member, "quorate_tls_revoked_certificates").map(({ labels: { option, digest }, value }) => ({
      option,
      digest,
      count: `${value} on ${labelOf(member)}`,
    })),
  );
  const option = lists.find((a) => lists.some((b) => a.option === b.option && a.digest !== b.digest))?.option;
  if (option === undefined) return;
  const counts = lists.filter((list) => list.option === option).map(({ count }) => count);
  const problem = `The members revoke different certificates in --${option}: ${counts.join(", ")}.`;
  yield warning("revocations-differ", problem, "Some still accept a revoked one. Install the newest list on all.");
}

function* checkClientCertificates({ members }: Cluster, now: number): Generator<Finding> {
  const all = (name: string) => members.flatMap((member) => samplesOf(member, name));
  const renewed = new Set(all("quorate_client_certificate_renewed_info").map(({ labels }) => labels.key));
  const due = all("quorate_client_certificate_expiry_timestamp_seconds").filter(
    ({ labels }) => labels.connected === "true" || !renewed.has(labels.key),
  );
  if (due.length === 0) return;
  const first = describeExpiry(1000 * Math.min(...due.map(({ value }) => value)), now);
  yield warning(
    "client-certificate",
    `Clients' certificates are near their end. The first, or its CA, ${first}.`,
    "Run “quoratectl status” as root to see whose. Renew them, and make those clients reconnect.",
  );
}

export function* checkTls(cluster: Cluster, now: number): Generator<Finding> {
  for (const member of cluster.members) {
    const own = [...checkExpiry(member, now), ...checkFiles(member), ...checkTrust(cluster, member)];
    yield* own.map((finding) => ({ ...finding, member: member.id }));
  }
  yield* checkRevocations(cluster);
  yield* checkClientCertificates(cluster, now);
}
