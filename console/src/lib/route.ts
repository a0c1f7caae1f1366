// Views are named in the URL's fragment, so that keys do not reach the logs of proxies.
import { type Bytes, escapeBytes, unescapeBytes } from "./bytes";
import { Store } from "./store";

export interface Route {
  page: string;
  params: Partial<Record<string, Bytes>>;
}

function parse(hash: string): Route {
  const [, page = "", query = ""] = /^#?\/?([^?]*)\??(.*)$/s.exec(hash) ?? [];
  const pairs = [...new URLSearchParams(query)].map(([name, value]) => [name, unescapeBytes(value)] as const);
  return { page: page || "cluster", params: Object.fromEntries(pairs) };
}

export const route = new Store(parse(location.hash));
addEventListener("hashchange", () => route.set(parse(location.hash)));

/** Leaves out the parameters that are empty. */
export function href(page: string, params: Route["params"] = {}): string {
  const query = Object.entries(params).flatMap(([name, value]) =>
    value ? [`${name}=${encodeURIComponent(escapeBytes(value)).replaceAll("%2F", "/")}`] : [],
  );
  return `#/${page}${query.length > 0 ? "?" : ""}${query.join("&")}`;
}

export function navigate(target: string): void {
  location.hash = target;
}
