// The users and roles, as far as the page's user may see them.
import { type AuthStatus, isSameStatus, readAuthStatus, rolesOf } from "../api/auth";
import { toApiError } from "../api/error";
import { call, identify } from "../api/session";

export interface Directory extends AuthStatus {
  /** False: only the user's own name and roles. */
  isComplete: boolean;
  users: string[];
  roles: string[];
}

/** A listing is an entry in the log, so it is repeated only if something has changed. */
export async function readDirectory(signal: AbortSignal, previous?: Directory): Promise<Directory> {
  const status = await readAuthStatus(signal);
  if (previous && isSameStatus(previous, status)) return previous;
  try {
    const { users = [] } = await call<{ users?: string[] }>("auth/user/list", {}, signal);
    const { roles = [] } = await call<{ roles?: string[] }>("auth/role/list", {}, signal);
    // The role root can be granted without having been added.
    const implicit = users.includes("root") && !roles.includes("root") ? ["root"] : [];
    return { ...status, isComplete: true, users, roles: [...roles, ...implicit] };
  } catch (thrown) {
    if (!toApiError(thrown).isDenied) throw thrown;
    const user = await identify(signal);
    const roles = await rolesOf(user, signal).catch((failure: unknown) => {
      throw toApiError(failure).isTransient ? failure : thrown;
    });
    return { ...status, isComplete: false, users: [user], roles };
  }
}

const MONITOR = ["see the load, the sizes and the names of all keys", "list users and roles", "see a standby's status"];

/** What a role allows beside its permissions on keys, as in docs/operate/roles.md. */
const ABILITIES = new Map([
  ["root", ["all administration"]],
  ["quorate:monitor", MONITOR],
  ["quorate:operator", [...MONITOR, "defragment, move the leader and disarm NOSPACE", "compact and hash the keys"]],
  ["quorate:backup", ["list roles", "save snapshots, if all keys may be read"]],
  [
    "quorate:standby",
    [
      "list roles",
      "read each user and role",
      "see a standby's status",
      "compact and hash the keys",
      "raise and disarm CORRUPT",
      "save snapshots, if all keys may be read",
    ],
  ],
]);

export function abilitiesOf(roles: string[]): string[] {
  return [...new Set((roles.includes("root") ? ["root"] : roles).flatMap((role) => ABILITIES.get(role) ?? []))];
}
