// Light or dark: the user's last choice, or else the system's.
import { Store } from "../lib/store";

const STORAGE_KEY = "quorate-theme";
const system = matchMedia("(prefers-color-scheme: dark)");

// A browser may forbid storage. The choice then lasts until the page is closed.
function storage<T>(access: (storage: Storage) => T): T | undefined {
  try {
    return access(localStorage);
  } catch {
    return undefined;
  }
}

export const isDark = new Store(false);

function apply(choice = storage((saved) => saved.getItem(STORAGE_KEY))): void {
  const dark = choice ? choice === "dark" : system.matches;
  document.documentElement.dataset.theme = dark ? "dark" : "light";
  isDark.set(dark);
}

export function toggleTheme(): void {
  const choice = isDark.get() ? "light" : "dark";
  storage((saved) => saved.setItem(STORAGE_KEY, choice));
  apply(choice);
}

system.addEventListener("change", () => apply());
apply();
