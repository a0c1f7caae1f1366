// Light or dark: the user's last choice, or else the system's.
import { storage, Store } from "../lib/store";

const STORAGE_KEY = "quorate-theme";
const system = matchMedia("(prefers-color-scheme: dark)");

export const isDark = new Store(false);

function apply(choice = storage(() => localStorage.getItem(STORAGE_KEY))): void {
  const dark = choice ? choice === "dark" : system.matches;
  document.documentElement.dataset.theme = dark ? "dark" : "light";
  isDark.set(dark);
}

export function toggleTheme(): void {
  const choice = isDark.get() ? "light" : "dark";
  storage(() => localStorage.setItem(STORAGE_KEY, choice));
  apply(choice);
}

system.addEventListener("change", () => apply());
apply();
