import "./access.css";

import { useCallback } from "react";

import { permissionsOf, rolesOf } from "../api/auth";
import { toApiError } from "../api/error";
import { call, identify } from "../api/session";
import { encodeUtf8, escapeText } from "../lib/bytes";
import { type Loaded, useLoad } from "../lib/load";
import { href, type Route } from "../lib/route";
import { Icon } from "../ui/icon";
import { Card, PageHeader, pageOf, Pager } from "../ui/layout";
import { RangeLink } from "../ui/range";
import { Await, Notice, Placeholder } from "../ui/states";

const PAGE_NAMES = 25;
const SHOWN_PERMISSIONS = 200;

interface Directory {
  isEnabled: boolean;
  /** False: only the user's own name and roles. */
  isComplete: boolean;
  users: string[];
  roles: string[];
}

async function readDirectory(signal: AbortSignal): Promise<Directory> {
  try {
    const [{ enabled = false }, { users = [] }, { roles = [] }] = await Promise.all([
      call<{ enabled?: boolean }>("auth/status", {}, signal),
      call<{ users?: string[] }>("auth/user/list", {}, signal),
      call<{ roles?: string[] }>("auth/role/list", {}, signal),
    ]);
    // The role root can be granted without having been added.
    const implicit = users.includes("root") && !roles.includes("root") ? ["root"] : [];
    return { isEnabled: enabled, isComplete: true, users, roles: [...roles, ...implicit] };
  } catch (thrown) {
    if (!toApiError(thrown).isDenied) throw thrown;
    const user = await identify(signal);
    const roles = await rolesOf(user, signal).catch(() => Promise.reject(toApiError(thrown)));
    return { isEnabled: true, isComplete: false, users: [user], roles };
  }
}

const pending = ({ error }: Loaded<unknown>) => <span className="muted">{error?.message ?? "…"}</span>;

function UserRow({ name }: { name: string }) {
  const roles = useLoad(useCallback((signal: AbortSignal) => rolesOf(name, signal), [name]));
  return (
    <tr>
      <th scope="row">
        <Icon name="user" /> {escapeText(name)}
      </th>
      <td>
        <div className="chips">
          {roles.data?.map((role) => (
            <a key={role} className="chip" href={href("access", { role: encodeUtf8(role) })}>
              {escapeText(role)}
            </a>
          )) ?? pending(roles)}
          {roles.data?.length === 0 && <span className="muted">None</span>}
        </div>
      </td>
    </tr>
  );
}

function RoleRow({ name }: { name: string }) {
  const permissions = useLoad(useCallback((signal: AbortSignal) => permissionsOf(name, signal), [name]));
  const count = permissions.data?.length ?? 0;
  return (
    <tr>
      <th scope="row">{escapeText(name)}</th>
      <td>
        {permissions.data?.slice(0, SHOWN_PERMISSIONS).map(({ range, read, write }, i) => (
          <div key={i} className="permission">
            <span className={write ? "badge accent" : "badge"}>
              {read && write ? "read, write" : read ? "read" : "write"}
            </span>
            <RangeLink range={range} />
            {name === "root" && <span className="muted">and all administration</span>}
          </div>
        )) ?? pending(permissions)}
        {permissions.data && count === 0 && <span className="muted">None</span>}
        {count > SHOWN_PERMISSIONS && <span className="muted">and {count - SHOWN_PERMISSIONS} more</span>}
      </td>
    </tr>
  );
}

interface NameTableProps {
  title: "Users" | "Roles";
  column: string;
  names: string[];
  Row: typeof UserRow;
  params: Route["params"];
}

function NameTable({ title, column, names, Row, params }: NameTableProps) {
  const parameter = title.toLowerCase();
  const page = pageOf(params[parameter], PAGE_NAMES, names.length);
  const link = (to: number) => href("access", { ...params, [parameter]: `${to}` });
  return (
    <Card title={title}>
      {names.length === 0 ? (
        <Placeholder icon="user" title={`There are no ${parameter}`} />
      ) : (
        <table className="fixed names">
          <thead>
            <tr>
              <th>Name</th>
              <th>{column}</th>
            </tr>
          </thead>
          <tbody>
            {names.slice(page * PAGE_NAMES, (page + 1) * PAGE_NAMES).map((name) => (
              <Row key={name} name={name} />
            ))}
          </tbody>
        </table>
      )}
      <Pager page={page} size={PAGE_NAMES} total={names.length} link={link} />
    </Card>
  );
}

export function AccessPage({ params }: Pick<Route, "params">) {
  const isChosen = (role: string) => params.role === undefined || encodeUtf8(role) === params.role;
  return (
    <>
      <PageHeader title="Access">{params.role && <a href={href("access")}>All roles</a>}</PageHeader>
      <Await loaded={useLoad(readDirectory)} denied="Listing users and roles needs the role root.">
        {({ isEnabled, isComplete, users, roles }) => (
          <div className="stack">
            {!isEnabled ? (
              <Notice tone="warning">
                <strong>Authentication is disabled.</strong> Every client may do everything. To change that, create the
                user root and run “quoratectl auth enable”.
              </Notice>
            ) : isComplete ? (
              <Notice tone="good">Authentication is enabled.</Notice>
            ) : (
              <Notice tone="info">This is your own access. Listing other users and roles needs the role root.</Notice>
            )}
            <div className="access">
              <NameTable title="Users" column="Roles" names={users} Row={UserRow} params={params} />
              <NameTable
                title="Roles"
                column="Permissions"
                names={roles.filter(isChosen)}
                Row={RoleRow}
                params={params}
              />
            </div>
          </div>
        )}
      </Await>
    </>
  );
}
