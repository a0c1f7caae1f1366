import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";

import { PASSWORD } from "./cluster";
import { eventually, WAIT_MS } from "./process";

let browser: Promise<Browser> | undefined;

function launch(): Promise<Browser> {
  const folders = (process.env.PATH ?? "").split(":");
  const candidates = ["chromium-headless-shell", "chromium"].flatMap((name) =>
    folders.map((folder) => `${folder}/${name}`),
  );
  const executablePath = process.env.QUORATE_CHROMIUM ?? candidates.find((path) => existsSync(path));
  assert(executablePath, "there is no chromium on the PATH; run ./dev deps, or set QUORATE_CHROMIUM");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

export async function closeBrowser(): Promise<void> {
  await (await browser)?.close();
}

/**
 * Opens `url` with a new profile, by default in a small desktop window. Fails if the page requests anything
 * from another origin, violates its policy, opens an alert, throws, or is wider than the window.
 */
export async function withPage(url: string, body: (page: Page) => Promise<void>, options: BrowserContextOptions = {}) {
  const context = await (
    await (browser ??= launch())
  ).newContext({ viewport: { width: 1024, height: 768 }, ...options });
  const problems: string[] = [];
  context.setDefaultTimeout(WAIT_MS);
  context.on("request", (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) problems.push(`a request for ${request.url()}`);
  });
  context.on("weberror", (error) => problems.push(`an exception: ${error.error().message}`));
  context.on("console", (message) => {
    if (/Content Security Policy|Trusted/.test(message.text())) problems.push(message.text());
  });
  context.on("dialog", (dialog) => {
    if (dialog.type() === "beforeunload") return void dialog.accept();
    problems.push(`an alert: ${dialog.message()}`);
    void dialog.dismiss();
  });
  const bundle = process.env.QUORATE_BUNDLE;
  if (bundle) {
    for (const name of ["main.js", "main.css"])
      await context.route(`**/console/${name}`, (route) => route.fulfill({ path: `${bundle}/${name}` }));
  }
  const page = await context.newPage();
  try {
    await page.goto(url);
    await body(page);
    assert.deepEqual(problems, []);
    assert.equal(await page.locator("main").evaluate((main) => main.scrollWidth - main.clientWidth), 0);
  } catch (error) {
    console.error(`The page shows:\n${await page.locator("body").innerText().catch(String)}\n`, problems);
    throw error;
  } finally {
    await context.close();
  }
}

/** Ends the page's polls, as a hidden tab does, so that only the user's actions read anything. */
export async function stopPolls(page: Page): Promise<void> {
  await page.evaluate(() => void Object.defineProperty(document, "hidden", { value: true }));
}

/** Goes to another view without loading the page again, which would drop the token. */
export async function go(page: Page, fragment: string): Promise<void> {
  await page.evaluate((hash) => (location.hash = hash), fragment);
}

export async function logIn(page: Page, name?: string): Promise<void> {
  if (name !== undefined) await page.getByLabel("User name").fill(name);
  await page.getByLabel("Password").fill(PASSWORD);
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

export const shows = (page: Page, text: string | RegExp): Promise<void> => page.getByText(text).first().waitFor();
export const click = (page: Page, name: string): Promise<void> =>
  page
    .getByRole("button", { name, exact: true })
    .or(page.getByRole("link", { name, exact: true }))
    .last()
    .click();

/** Waits until the elements have these texts, in which any white space counts as one blank. */
export function hasTexts(elements: Locator, expected: string[]): Promise<void> {
  return eventually(async () => {
    const texts = await elements.allInnerTexts();
    assert.deepEqual(
      texts.map((text) => text.replace(/\s+/g, " ").trim()),
      expected,
    );
  });
}

export const treeItems = (page: Page): Locator => page.locator("[role=treeitem]:not([aria-disabled])");
