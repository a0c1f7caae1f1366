import { fromBase64 } from "../lib/bytes";
import { ALL_KEYS, covers, type KeyRange, keyRange, union } from "../lib/ranges";
import { Code, toApiError, unlessDenied } from "./error";
import { list } from "./kv";
import { call, identify } from "./session";

export interface Permission {
  range: KeyRange;
  read: boolean;
  write: boolean;
}

export async function rolesOf(name: string, signal: AbortSignal): Promise<string[]> {
  return (await call<{ roles?: string[] }>("auth/user/get", { name }, signal)).roles ?? [];
}

export async function permissionsOf(role: string, signal: AbortSignal): Promise<Permission[]> {
  if (role === "root") return [{ range: ALL_KEYS, read: true, write: true }];
  type WireRole = { perm?: { permType?: string; key?: string; range_end?: string }[] };
  const { perm = [] } = await call<WireRole>("auth/role/get", { role }, signal);
  return perm.map(({ permType = "READ", key, range_end }) => {
    const [begin, end] = [fromBase64(key), fromBase64(range_end)];
    const range = end === "" ? keyRange(begin) : { begin: begin || "\0", end: end === "\0" ? undefined : end };
    return { range, read: permType !== "WRITE", write: permType !== "READ" };
  });
}

/** Sorted ranges that do not touch. */
export interface Permitted {
  /** The server refuses a whole range if one key of it is not permitted, so listings must stay within these. */
  readable: KeyRange[];
  writable: KeyRange[];
}

export function combine(permissions: Permission[]): Permitted {
  const rangesFor = (kind: "read" | "write") => union(permissions.filter((one) => one[kind]).map(({ range }) => range));
  return { readable: rangesFor("read"), writable: rangesFor("write") };
}

export interface AuthStatus {
  isEnabled: boolean;
  /** Rises with each change of a user or a role. Undefined if the server does not tell. */
  revision?: string;
}

export async function readAuthStatus(signal: AbortSignal): Promise<AuthStatus> {
  try {
    const { enabled = false, authRevision } = await call<{ enabled?: boolean; authRevision?: string }>(
      "auth/status",
      {},
      signal,
    );
    return { isEnabled: enabled, revision: authRevision };
  } catch (thrown) {
    // etcd denies this call only while authentication is on. etcd 3.4 lacks it, so there a user must be proof enough.
    const { isDenied, code } = toApiError(thrown);
    if (!isDenied && code !== Code.unimplemented) throw thrown;
    return { isEnabled: isDenied || (await identify(signal)) !== "" };
  }
}

/** If the roles are unknown, as those of an external user are, the result is all keys, and the server decides. */
export async function permittedRanges(
  signal: AbortSignal,
  previous?: Permitted & AuthStatus,
): Promise<Permitted & AuthStatus> {
  const status = await readAuthStatus(signal);
  const user = await identify(signal);
  const all = { ...status, readable: [ALL_KEYS], writable: [ALL_KEYS] };
  if (!status.isEnabled || user === "") return { ...all, revision: undefined };
  if (previous && isSameStatus(previous, status)) return previous;
  try {
    const roles = await rolesOf(user, signal);
    const own = combine((await Promise.all(roles.map((role) => permissionsOf(role, signal)))).flat());
    // An external user may have more roles than the local user of the same name.
    const readsAll = covers(own.readable, ALL_KEYS) || (await unlessDenied(list(ALL_KEYS, 0, signal))) !== undefined;
    return { ...all, ...own, ...(readsAll && { readable: all.readable }) };
  } catch (thrown) {
    const { isTransient, isFinal } = toApiError(thrown);
    if (isTransient) throw thrown;
    return isFinal ? all : { ...all, revision: undefined };
  }
}

/** No user and no role has changed in between. */
export const isSameStatus = (before: AuthStatus, now: AuthStatus): boolean =>
  now.revision !== undefined && now.revision === before.revision && now.isEnabled === before.isEnabled;
