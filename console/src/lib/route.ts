// Views are named in the URL's fragment, so that keys do not reach the logs of proxies.
import { type Bytes, escapeBytes, unescapeBytes } from "./bytes";
import { refresh } from "./load";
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

/** Going to the view that is shown reads it again. */
export function navigate(target: string): void {
  if (new URL(target, location.href).href === location.href) refresh();
  else location.hash = target;
}

addEventListener("click", ({ target }) => {
  if (target instanceof Element && target.closest("a")?.href === location.href) refresh();
});
