// Who the page acts as. The token is only ever in this module's memory, and the password is not kept.
import { storage, Store } from "../lib/store";
import { sleep } from "../lib/time";
import { Code, toApiError } from "./error";
import { lostMember, postJson, REQUIRE_LEADER } from "./http";
import { queued } from "./queue";

const TIMEOUT_MS = 20_000;
const [LIMITED_RETRIES, LIMITED_MS] = [3, 1000];

export interface Session {
  /** Empty if the page does not know. */
  user: string;
  hasToken: boolean;
  /** The server has refused the credentials, and calls wait for logIn. */
  needsLogin: boolean;
}

export const session = new Store<Session>({ user: "", hasToken: false, needsLogin: false });
let token = "";
let isIdentified = false;

/** Learns the user that a client certificate or `quoratectl console` stands for. */
export async function identify(signal: AbortSignal): Promise<string> {
  if (!isIdentified && session.get().user === "") {
    const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
    const response = await fetch("session", { signal: limited }).catch(() => Promise.reject(lostMember()));
    const { user = "" } = response.ok ? ((await response.json()) as { user?: string }) : {};
    isIdentified = response.ok;
    if (session.get().user === "") session.set({ ...session.get(), user });
  }
  return session.get().user;
}

export async function logIn(name: string, password: string): Promise<void> {
  const init = { headers: REQUIRE_LEADER };
  ({ token } = await postJson<{ token: string }>("auth/authenticate", { name, password }, init, TIMEOUT_MS));
  session.set({ user: name, hasToken: true, needsLogin: false });
}

/** Reloads the page, which drops the token and everything that was read or typed with it. */
export function logOut(): void {
  // Without a user the page has no drafts, whose question would hold up the reload.
  session.set({ ...session.get(), user: "" });
  storage(() => sessionStorage.clear());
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

/** Repeats a read that exceeded the user's limit. If it failed, a load of many calls would repeat them all. */
async function patiently<T>(send: () => Promise<T>, signal = new AbortController().signal): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await send();
    } catch (thrown) {
      if (toApiError(thrown).code !== Code.resourceExhausted || retries === LIMITED_RETRIES) throw thrown;
      await sleep(LIMITED_MS, signal);
    }
  }
}

export interface CallOptions {
  timeoutMs?: number;
  /** The call does not wait behind the page's reads. */
  isUrgent?: boolean;
  /** A member that has no leader still responds. */
  isLocal?: boolean;
}

/** A unary call, such as "kv/range". A response omits its zero fields. */
export function call<T>(path: string, body: object, signal?: AbortSignal, options: CallOptions = {}): Promise<T> {
  const { timeoutMs = TIMEOUT_MS, isUrgent, isLocal } = options;
  return authorized((credentials) => {
    const headers = { ...credentials, ...(!isLocal && REQUIRE_LEADER) };
    const send = () => postJson<T>(path, body, { headers, signal }, timeoutMs);
    return isUrgent ? send() : queued(() => patiently(send, signal));
  });
}
