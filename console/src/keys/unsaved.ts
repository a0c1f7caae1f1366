// The input of editors that were left without saving or cancelling. It is kept in the tab's session storage, for each
// user, so that it survives a reload. A browser may write that storage to disk, so a Secret stays in memory.
import { session } from "../api/session";
import type { Bytes } from "../lib/bytes";
import { storage, Store, useStore } from "../lib/store";
import type { Draft } from "./draft";

const STORAGE_PREFIX = "quorate-draft ";

export interface Unsaved {
  /** The key that is edited, or the prefix in which one is created. */
  name: Bytes;
  /** The version with which the edit began. Undefined for a new key. */
  base?: { modRevision: string; hasLease: boolean; isJson: boolean };
  keyText: string;
  draft: Draft;
  isSecret: boolean;
  time: number;
}

/** `isStored`: it survives a reload. */
type Kept = Unsaved & { id: string; user: string; isStored: boolean };

const restored = storage(() =>
  Object.keys(sessionStorage)
    .filter((id) => id.startsWith(STORAGE_PREFIX))
    .map((id) => ({ ...(JSON.parse(sessionStorage.getItem(id) ?? "") as Kept), isStored: true })),
);
const all = new Store<Kept[]>(restored ?? []);

const idOf = (name: Bytes, isNew: boolean) => STORAGE_PREFIX + JSON.stringify([session.get().user, isNew, name]);
const isOwn = ({ user }: Kept) => user === session.get().user;

export const useAllUnsaved = (): Kept[] => useStore(all).filter(isOwn);

export function useUnsaved(name: Bytes, isNew: boolean): Kept | undefined {
  return useStore(all).find(({ id }) => id === idOf(name, isNew));
}

export const discard = (name: Bytes, isNew: boolean): void => remove(idOf(name, isNew));

function remove(id: string): void {
  storage(() => sessionStorage.removeItem(id));
  all.set(all.get().filter((one) => one.id !== id));
}

export function keep(input: Unsaved): void {
  const kept = { ...input, id: idOf(input.name, !input.base), user: session.get().user };
  const isStored = storage(() => {
    sessionStorage.removeItem(kept.id);
    if (!input.isSecret) sessionStorage.setItem(kept.id, JSON.stringify(kept));
    return !input.isSecret;
  });
  all.set([...all.get().filter(({ id }) => id !== kept.id), { ...kept, isStored: isStored ?? false }]);
}

// Whoever logs in must not find another user's text in the browser. What was typed before authentication was enabled
// belongs to the one who then logs in.
session.subscribe(() => {
  if (session.get().user === "") return;
  const others = all.get().filter((one) => !isOwn(one));
  for (const { id } of others) remove(id);
  for (const one of others) if (one.user === "") keep(one);
});

// The page cannot tell a reload from closing the tab, which drops the storage too.
addEventListener("beforeunload", (event) => {
  if (all.get().some(isOwn)) event.preventDefault();
});
