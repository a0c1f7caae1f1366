// Requests to the JSON gateway. URLs are relative, because `quoratectl console` serves it below its secret.
import { ApiError, Code } from "./error";

export interface WireError {
  code?: number;
  message?: string;
}

/** With this header, a member that has no leader refuses a call, and ends a stream, instead of waiting in silence. */
export const REQUIRE_LEADER = { "grpc-metadata-hasleader": "true" };

export const lostMember = (): ApiError => new ApiError(Code.unavailable, "the member does not respond");

async function errorOf(response: Response): Promise<ApiError> {
  const text = await response.text().catch(() => "");
  try {
    const body = JSON.parse(text) as WireError & { error?: WireError };
    const { code = Code.unknown, message = "" } = typeof body.error === "object" ? body.error : body;
    return new ApiError(code, message);
  } catch {
    const code = response.status >= 500 ? Code.unavailable : Code.unknown;
    return new ApiError(code, text.trim().slice(0, 300) || `HTTP status ${response.status}`);
  }
}

/** Returns a successful response, or throws an ApiError. */
export async function post(path: string, body: object, init: RequestInit): Promise<Response> {
  // Behind a reverse proxy, this tells the member that the page is its own.
  const headers = new Headers(init.headers);
  headers.set("X-Requested-With", "console");
  let response: Response;
  try {
    response = await fetch(`../v3/${path}`, { ...init, headers, method: "POST", body: JSON.stringify(body) });
  } catch {
    throw lostMember();
  }
  if (!response.ok) throw await errorOf(response);
  return response;
}

const MAX_TIMEOUT_FACTOR = 8;
/** The time limits that have been raised, by the kind of call. */
const raisedLimits = new Map<string, number>();

/** A unary call. Its time limit doubles after a timeout, so that a slow member gets through in the end. */
export async function postJson<T>(path: string, body: object, init: RequestInit, timeoutMs: number): Promise<T> {
  const kind = `${path} ${timeoutMs}`;
  const limitMs = raisedLimits.get(kind) ?? timeoutMs;
  const timeout = AbortSignal.timeout(limitMs);
  try {
    const signal = AbortSignal.any(init.signal ? [init.signal, timeout] : [timeout]);
    const response = await post(path, body, { ...init, signal });
    return (await response.json().catch(() => Promise.reject(lostMember()))) as T;
  } catch (thrown) {
    if (timeout.aborted) raisedLimits.set(kind, Math.min(2 * limitMs, MAX_TIMEOUT_FACTOR * timeoutMs));
    throw thrown;
  }
}

/** The complete lines of a streamed response. Ends quietly if the connection breaks. */
export async function* lines(response: Response): AsyncGenerator<string> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  try {
    for (;;) {
      const chunk = await reader?.read().catch(() => undefined);
      if (chunk?.value === undefined) return;
      const [first = "", ...rest] = chunk.value.split("\n");
      partial += first;
      for (const next of rest) {
        yield partial;
        partial = next;
      }
    }
  } finally {
    reader?.cancel().catch(() => undefined);
  }
}
