// Which member has loaded which version of each plugin.
import { Card } from "../ui/layout";
import { type Cluster, labelOf, pluginsOf } from "./model";

export function Plugins({ cluster }: { cluster: Cluster }) {
  const members = cluster.members.filter((member) => pluginsOf(member).size > 0);
  const names = [...new Set(members.flatMap((member) => [...pluginsOf(member).keys()]))].sort();
  if (names.length === 0) return null;
  return (
    <Card title="Plugins">
      <div className="plugins" role="group" aria-label="Plugin versions" tabIndex={0}>
        <table className="stacked">
          <thead>
            <tr>
              <th>Plugin</th>
              {members.map((member) => (
                <th key={member.id}>{labelOf(member)}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {names.map((name) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                {members.map((member) => (
                  <td key={member.id} data-label={labelOf(member)}>
                    {pluginsOf(member).get(name) ?? "–"}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </Card>
  );
}
