// Who the page acts as. The token is only ever in this module's memory, and the password is not kept.
import { Store } from "../lib/store";
import { toApiError } from "./error";
import { postJson, REQUIRE_LEADER } from "./http";

const TIMEOUT_MS = 20_000;

export interface Session {
  /** Empty if the page does not know. */
  user: string;
  hasToken: boolean;
  /** The server has refused the credentials, and calls wait for logIn. */
  needsLogin: boolean;
}

export const session = new Store<Session>({ user: "", hasToken: false, needsLogin: false });
let token = "";

/** Learns the user that a client certificate or `quoratectl console` stands for. */
export async function identify(signal: AbortSignal): Promise<string> {
  if (session.get().user === "") {
    const response = await fetch("session", { signal }).catch(() => undefined);
    const { user = "" } = response?.ok ? ((await response.json()) as { user?: string }) : {};
    if (session.get().user === "") session.set({ ...session.get(), user });
  }
  return session.get().user;
}

export async function logIn(name: string, password: string): Promise<void> {
  const init = { headers: REQUIRE_LEADER };
  ({ token } = await postJson<{ token: string }>("auth/authenticate", { name, password }, init, TIMEOUT_MS));
  session.set({ user: name, hasToken: true, needsLogin: false });
}

/** Reloads the page, which drops the token and everything that was read with it. */
export function logOut(): void {
  location.reload();
}

function loggedIn(): Promise<void> {
  return new Promise((resolve) => {
    const check = () => {
      if (session.get().needsLogin) return;
      unsubscribe();
      resolve();
    };
    const unsubscribe = session.subscribe(check);
    check();
  });
}

/** Runs `request` with the token. If that is refused, the request has had no effect, and runs again after a login. */
export async function authorized<T>(request: (headers: Record<string, string>) => Promise<T>): Promise<T> {
  for (;;) {
    await loggedIn();
    const used = token;
    try {
      return await request(used ? { authorization: used } : {});
    } catch (thrown) {
      if (!toApiError(thrown).needsLogin) throw thrown;
      if (used === token) session.set({ ...session.get(), needsLogin: true });
    }
  }
}

/** A unary call, such as "kv/range". A response omits its zero fields. A `timeoutMs` of 0 is no limit. */
export function call<T>(path: string, body: object, signal?: AbortSignal, timeoutMs = TIMEOUT_MS): Promise<T> {
  return authorized((headers) => postJson<T>(path, body, { headers, signal }, timeoutMs));
}
