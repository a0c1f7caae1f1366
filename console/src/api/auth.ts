import { fromBase64 } from "../lib/bytes";
import { ALL_KEYS, type KeyRange, keyRange, union } from "../lib/ranges";
import { toApiError } from "./error";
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
  /** Also set if the roles are unknown. */
  isRoot?: boolean;
}

/** If the roles are unknown, as those of an external user are, the result is all keys, and the server decides. */
export async function permittedRanges(signal: AbortSignal): Promise<Permitted> {
  const all = { readable: [ALL_KEYS], writable: [ALL_KEYS], isRoot: true };
  const unlessDenied = <T>(request: Promise<T>) =>
    request.catch((thrown: unknown) => {
      if (!toApiError(thrown).isDenied) throw thrown;
    });
  // This comes first, because it waits for the login.
  const readsAll = (await unlessDenied(list(ALL_KEYS, 0, signal))) !== undefined;
  try {
    const user = await identify(signal);
    if (user === "") return all;
    // A certificate names a user even while authentication is off. etcd denies this call only while it is on.
    const status = await unlessDenied(call<{ enabled?: boolean }>("auth/status", {}, signal));
    if (status && !status.enabled) return all;
    const roles = await rolesOf(user, signal);
    const permissions = (await Promise.all(roles.map((role) => permissionsOf(role, signal)))).flat();
    const rangesFor = (kind: "read" | "write") =>
      union(permissions.filter((one) => one[kind]).map(({ range }) => range));
    return {
      readable: readsAll ? all.readable : rangesFor("read"),
      writable: rangesFor("write"),
      isRoot: roles.includes("root"),
    };
  } catch (thrown) {
    if (toApiError(thrown).isTransient) throw thrown;
    return all;
  }
}
