import { type Cluster, labelOf, roleOf } from "./model";

/** The members on a circle, with a line from the leader to each. A member keeps its place when the leader changes. */
export function Diagram({ cluster }: { cluster: Cluster }) {
  const count = cluster.members.length;
  const radius = count > 5 ? 13 : 21;
  const nodes = cluster.members.map((member, i) => {
    const angle = (2 * Math.PI * i) / count;
    const distance = count === 1 ? 0 : 76;
    const [x, y] = [distance * Math.sin(angle), -distance * Math.cos(angle) + (count === 3 ? 18 : 0)];
    return { member, role: roleOf(cluster, member), label: labelOf(member), x, y };
  });
  const leader = nodes.find(({ role }) => role === "leader");
  const description = nodes.map(({ label, role }) => `${label}: ${role}`).join(", ");
  return (
    <svg className="diagram" viewBox="-130 -120 260 240" role="img" aria-label={description}>
      {count > 1 && <circle className="orbit" r={76} cy={count === 3 ? 18 : 0} />}
      {leader &&
        nodes.map(({ member, role, x, y }) => (
          <line key={member.id} data-role={role} x1={leader.x} y1={leader.y} x2={x} y2={y} />
        ))}
      {nodes.map(({ member, role, label, x, y }) => (
        <g key={member.id} data-role={role} transform={`translate(${x} ${y})`}>
          <circle className="halo" r={radius + 5} />
          <circle r={radius} />
          <path
            transform={`scale(${radius / 21})`}
            d={
              role === "leader"
                ? "M-8 6l-2-12 6 4.5 4-7.5 4 7.5 6-4.5-2 12z"
                : role === "unreachable"
                  ? "M-6-6l12 12M6-6l-12 12"
                  : "M-8-8h16v6.5h-16zM-8 1.5h16v6.5h-16z"
            }
          />
          <text y={y < -1 ? -radius - 10 : radius + 18}>{label.length > 14 ? label.slice(0, 13) + "…" : label}</text>
        </g>
      ))}
    </svg>
  );
}
