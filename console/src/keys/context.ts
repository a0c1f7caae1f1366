import { createContext, useContext } from "react";

import type { Permitted } from "../api/auth";
import type { Bytes } from "../lib/bytes";
import { href } from "../lib/route";

/** What the parts of the Keys page share. */
export interface KeysScope extends Permitted {
  /** The prefix at which the tree begins. */
  search: Bytes;
}

export const KeysContext = createContext<KeysScope>({ readable: [], writable: [], search: "" });

export type Target = { key?: Bytes; prefix?: Bytes; view?: "history" | "live" | "deleted" | "edit" | "new" };

/** `link` makes URLs that keep the search. */
export function useKeys(): KeysScope & { link: (target: Target) => string } {
  const scope = useContext(KeysContext);
  return { ...scope, link: (target) => href("keys", { search: scope.search, ...target }) };
}

/** The prefix that holds a key or another prefix. */
export const parentOf = (path: Bytes): Bytes => path.slice(0, path.slice(0, -1).lastIndexOf("/") + 1);
