import "./access.css";

import { createContext, type ReactNode, useContext, useEffect } from "react";

import { combine, permissionsOf, rolesOf } from "../api/auth";
import { encodeUtf8, escapeBytes, escapeText } from "../lib/bytes";
import { type Loaded, useLoad } from "../lib/load";
import { href, type Route } from "../lib/route";
import { Icon } from "../ui/icon";
import { Card, PageHeader, pageOf, Pager, Search } from "../ui/layout";
import { RangeLink, RangeList } from "../ui/range";
import { Await, Notice, Placeholder, sentence } from "../ui/states";
import { abilitiesOf, type Directory, readDirectory } from "./directory";

const PAGE_NAMES = 25;
const SHOWN_PERMISSIONS = 200;

type Kind = "user" | "role";

const Scope = createContext<{ params: Route["params"]; revision?: string }>({ params: {} });

/** Reads again whenever a user or a role has changed. If the server does not tell that, it polls. */
function useDetail<T>(load: (signal: AbortSignal) => Promise<T>): Loaded<T> {
  const { revision } = useContext(Scope);
  return useLoad(load, { version: revision, everyMs: revision === undefined ? undefined : Infinity });
}

const pending = ({ error }: Loaded<unknown>) => <span className="muted">{error?.message ?? "…"}</span>;
const NONE = <span className="muted">None</span>;

function showChosen(): void {
  document.querySelector(".chosen")?.scrollIntoView({ block: "nearest" });
}

/** Keeps the search and the pages of both tables. */
function NameLink({ kind, name, className }: { kind: Kind; name: string; className?: string }) {
  const { params } = useContext(Scope);
  const target = href("access", { ...params, user: "", role: "", [kind]: encodeUtf8(name) });
  return (
    <a
      className={className}
      href={target}
      onClick={showChosen}
      aria-current={params[kind] === encodeUtf8(name) || undefined}
    >
      {escapeText(name)}
    </a>
  );
}

function RoleChips({ roles }: { roles: string[] }) {
  const chips = roles.map((role) => <NameLink key={role} kind="role" name={role} className="chip" />);
  return <div className="chips">{roles.length > 0 ? chips : NONE}</div>;
}

function UserRoles({ name }: { name: string }) {
  const roles = useDetail((signal) => rolesOf(name, signal));
  return roles.data ? <RoleChips roles={roles.data} /> : pending(roles);
}

function RolePermissions({ name }: { name: string }) {
  const permissions = useDetail((signal) => permissionsOf(name, signal));
  if (!permissions.data) return pending(permissions);
  const count = permissions.data.length;
  const abilities = abilitiesOf([name]);
  return (
    <>
      {permissions.data.slice(0, SHOWN_PERMISSIONS).map(({ range, read, write }, i) => (
        <div key={i} className="permission">
          <span className={write ? "badge accent" : "badge"}>
            {read && write ? "read, write" : read ? "read" : "write"}
          </span>
          <RangeLink range={range} />
        </div>
      ))}
      {count > SHOWN_PERMISSIONS && <span className="muted">and {count - SHOWN_PERMISSIONS} more</span>}
      {abilities.length > 0 && (
        <div className="permission">
          <span className="badge warning">built in</span>
          <span>{abilities.join("; ")}</span>
        </div>
      )}
      {count + abilities.length === 0 && NONE}
    </>
  );
}

/** All that a user may do, through all of their roles. */
function UserRights({ name }: { name: string }) {
  const loaded = useDetail(async (signal) => {
    const roles = await rolesOf(name, signal);
    return { roles, ...combine((await Promise.all(roles.map((role) => permissionsOf(role, signal)))).flat()) };
  });
  return (
    <Await loaded={loaded}>
      {({ roles, readable, writable }) => (
        <dl className="rights">
          <dt>Roles</dt>
          <dd>
            <RoleChips roles={roles} />
          </dd>
          <dt>May read</dt>
          <dd>{readable.length > 0 ? <RangeList ranges={readable} /> : NONE}</dd>
          <dt>May write</dt>
          <dd>{writable.length > 0 ? <RangeList ranges={writable} /> : NONE}</dd>
          {abilitiesOf(roles).length > 0 && (
            <>
              <dt>Built in</dt>
              <dd>
                {abilitiesOf(roles).map((ability) => (
                  <p key={ability}>{sentence(ability)}</p>
                ))}
              </dd>
            </>
          )}
        </dl>
      )}
    </Await>
  );
}

/** The user or role that the URL names. It is above the tables, so it scrolls into view. */
function Chosen({ kind, directory }: { kind: Kind; directory: Directory }) {
  const { params } = useContext(Scope);
  const wanted = params[kind] ?? "";
  const name = directory[`${kind}s`].find((one) => encodeUtf8(one) === wanted);
  useEffect(showChosen, [wanted]);
  const Details = kind === "user" ? UserRights : RolePermissions;
  const close = <a href={href("access", { ...params, [kind]: "" })}>Close</a>;
  return (
    <div className="chosen">
      <Card title={`${kind === "user" ? "User" : "Role"} ${escapeBytes(wanted)}`} aside={close}>
        <div className="padded">
          {name !== undefined ? (
            <Details key={name} name={name} />
          ) : directory.isComplete ? (
            `There is no such ${kind}.`
          ) : (
            `You may not see this ${kind}, or there is no such ${kind}.`
          )}
        </div>
      </Card>
    </div>
  );
}

function NameTable({ kind, all }: { kind: Kind; all: string[] }) {
  const { params } = useContext(Scope);
  const parameter = `${kind}s`;
  const search = (params.search ?? "").trim();
  const names = all.filter((name) => encodeUtf8(name).toLowerCase().includes(search.toLowerCase()));
  const page = pageOf(params[parameter], PAGE_NAMES, names.length);
  const link = (to: number) => href("access", { ...params, [parameter]: `${to}` });
  const [title, column, Details] =
    kind === "user" ? ["Users", "Roles", UserRoles] : ["Roles", "Permissions", RolePermissions];
  return (
    <Card title={title}>
      {names.length === 0 ? (
        <Placeholder icon="user" title={search ? `No ${kind} has such a name` : `There are no ${parameter}`} />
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
              <tr key={name}>
                <th scope="row">
                  {kind === "user" && <Icon name="user" />} <NameLink kind={kind} name={name} />
                </th>
                <td>
                  <Details name={name} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <Pager page={page} size={PAGE_NAMES} total={names.length} link={link} />
    </Card>
  );
}

const NEEDS_ROLE = "needs the role quorate:monitor, quorate:operator or root.";

function stateOf({ isEnabled, isComplete }: Directory): ReactNode {
  if (!isEnabled) {
    return (
      <Notice tone="warning">
        <strong>Authentication is disabled.</strong> Every client may do everything. To change that, create the user
        root and run “quoratectl auth enable”.
      </Notice>
    );
  }
  if (isComplete) return <Notice tone="good">Authentication is enabled.</Notice>;
  return <Notice tone="info">This is your own access. Listing other users and roles {NEEDS_ROLE}</Notice>;
}

export function AccessPage({ params }: Pick<Route, "params">) {
  const link = (search: string) => href("access", { search });
  return (
    <>
      <PageHeader title="Access" />
      <Search label="Search users and roles" value={params.search ?? ""} link={link} />
      <Await loaded={useLoad(readDirectory, { version: params })} denied={`Listing users and roles ${NEEDS_ROLE}`}>
        {(directory) => (
          <Scope.Provider value={{ params, revision: directory.revision }}>
            {stateOf(directory)}
            {params.user && <Chosen kind="user" directory={directory} />}
            {params.role && <Chosen kind="role" directory={directory} />}
            <div className="access">
              <NameTable kind="user" all={directory.users} />
              <NameTable kind="role" all={directory.roles} />
            </div>
          </Scope.Provider>
        )}
      </Await>
    </>
  );
}
