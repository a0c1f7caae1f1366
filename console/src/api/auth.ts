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

/**
 * The keys that the user may read. The server refuses a whole range if one key of it is not permitted, so listings
 * must stay within these. If the roles are unknown, as those of an external user are, the result is all keys.
 */
export async function readableRanges(signal: AbortSignal): Promise<KeyRange[]> {
  try {
    await list(ALL_KEYS, 0, signal);
    return [ALL_KEYS];
  } catch (thrown) {
    if (!toApiError(thrown).isDenied) throw thrown;
  }
  try {
    const roles = await rolesOf(await identify(signal), signal);
    const permissions = await Promise.all(roles.map((role) => permissionsOf(role, signal)));
    return union(permissions.flat().flatMap(({ range, read }) => (read ? [range] : [])));
  } catch (thrown) {
    if (toApiError(thrown).isTransient) throw thrown;
    return [ALL_KEYS];
  }
}
