// What the console asks before something is lost: a colleague's value, typed text, or more keys than were meant.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Locator, Page } from "playwright-core";

import { click, go, hasTexts, shows, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";
import { eventually } from "./support/process";

export function questionsTests() {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());
  const open = (view: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/${view}`, body, { viewport: { width: 1920, height: 1080 } });
  const valueOf = async (key: string) => (await cluster.first.get(key))?.value;
  const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).last();
  const editor = (page: Page) => page.getByRole("textbox", { name: "Value" });

  /** Sends the second click of a double click to `answer`, wherever that has appeared. It must write nothing. */
  async function ignoresSecondClick(page: Page, answer: Locator) {
    await answer.and(page.locator(":enabled")).hover();
    // The page sends a write from within the click's handler, so this sees it before the click has returned.
    const writes = await page.evaluateHandle(() => {
      const paths: unknown[] = [];
      const send = fetch.bind(window);
      window.fetch = (path, init) => (paths.push(path), send(path, init));
      return paths;
    });
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    assert(!(await writes.jsonValue()).includes("../v3/kv/txn"), "the second click has answered the question");
  }

  for (const [name, view, first, answer] of [
    ["edit", "key=/twice/edit&view=edit", "Save", "Overwrite"],
    ["new", "prefix=/twice/new&view=new", "Save", "Overwrite"],
    ["back", "key=/twice/back&view=history", "Put back", "Put back anyway"],
    ["delete", "key=/twice/delete", "Delete", "Delete anyway"],
  ] as const) {
    it(`does not take a double click on ${first} for ${answer} (${name})`, async () => {
      const key = `/twice/${name}`;
      if (name !== "new") for (const value of ["mine", "old"]) await cluster.first.put(key, value);
      await open(`keys?${view}`, async (page) => {
        if (first === "Save") await editor(page).fill("mine");
        else await click(page, first);
        await cluster.first.put(key, "theirs");
        await click(page, first);
        await ignoresSecondClick(page, button(page, answer));
        assert.equal(await valueOf(key), "theirs");
        await click(page, answer);
        await eventually(async () => assert.equal(await valueOf(key), name === "delete" ? undefined : "mine"));
      });
    });
  }

  for (const [view, notice] of [
    ["edit", "Someone has changed the key"],
    ["history", "This history is out of date"],
  ] as const) {
    it(`asks before it deletes a version that only a poll has read (${view})`, async () => {
      const key = `/polled/${view}`;
      await cluster.first.put(key, "mine");
      await open(`keys?key=${key}&view=${view}`, async (page) => {
        await (view === "edit" ? editor(page).waitFor() : shows(page, "mine"));
        await cluster.first.put(key, "theirs");
        await shows(page, notice);
        await click(page, "Delete");
        await click(page, "Delete");
        await shows(page, "Not deleted.");
        assert.equal(await valueOf(key), "theirs");
      });
    });
  }

  it("disables an answer when it appears, for a double tap", async () => {
    await cluster.first.put("/tap", "v");
    await open("keys?key=/tap", async (page) => {
      const isDisabled = await button(page, "Delete").evaluate(async (opener: HTMLElement) => {
        opener.click();
        await Promise.resolve();
        return document.querySelector<HTMLButtonElement>("dialog .danger")?.disabled;
      });
      assert.equal(isDisabled, true);
    });
  });

  it("asks before a reload, keeps the text with its guard, and marks it as a draft", async () => {
    await cluster.first.put("/draft", "stored");
    await open("keys?key=/draft&view=edit", async (page) => {
      await editor(page).pressSequentially("typed ");
      const typed = await editor(page).inputValue();
      await Promise.all([page.waitForEvent("dialog"), page.reload()]);
      await shows(page, "This is your unsaved draft");
      assert.equal(await editor(page).inputValue(), typed);

      await click(page, "Value");
      await hasTexts(page.getByLabel("Unsaved drafts").getByRole("link"), ["/draft"]);
      await cluster.first.put("/draft", "theirs");
      await click(page, "Edit");
      await shows(page, "This is your unsaved draft");
      await click(page, "Save");
      await shows(page, "Not saved.");
      await click(page, "Discard the draft");
      await shows(page, "version 2");
      await eventually(async () => assert.equal(await editor(page).inputValue(), "theirs"));
      assert.equal(await page.evaluate(() => sessionStorage.length), 0);
    });
  });

  it("does not store the draft of a Secret", () =>
    open("keys?prefix=/registry/secrets/a&view=new", async (page) => {
      await editor(page).fill("hunter2");
      await shows(page, "This draft will not survive a reload");
      assert.equal(await page.evaluate(() => sessionStorage.length), 0);
    }));

  it("names the keys that the deletion of a prefix takes", async () => {
    await cluster.first.putAll(["/svc/db", "/svc/db/host", "/svc/db2"]);
    await open("keys?search=/svc/db", async (page) => {
      const names = page.getByRole("dialog").getByRole("listitem");
      await click(page, "Delete prefix");
      await hasTexts(names, ["/svc/db", "/svc/db/host", "/svc/db2"]);
      await click(page, "Cancel");
      await cluster.first.putAll(Array.from({ length: 200 }, (_, i) => `/svc/db/${i}`));
      await click(page, "Delete prefix");
      await hasTexts(names, ["/svc/db", "/svc/db/ (201 keys)", "/svc/db2"]);
    });
  });

  it("lists the keys of a deleted prefix, and puts one back", async () => {
    await cluster.first.putAll(["/gone/a", "/gone/b/c"]);
    await open("keys?prefix=/gone/", async (page) => {
      await click(page, "Delete prefix");
      await click(page, "Delete 2 keys");
      await page.getByRole("dialog").waitFor({ state: "detached" });
      await go(page, "#/keys?prefix=/gone/");
      await page.getByRole("link", { name: "Look for a deleted key" }).click();
      await hasTexts(page.locator(".pane td a"), ["/gone/a", "/gone/b/c"]);
      await click(page, "/gone/b/c");
      await click(page, "Put back");
      await page.getByRole("dialog").getByRole("button", { name: "Put back" }).click();
      await eventually(async () => assert.equal(await valueOf("/gone/b/c"), "v"));
    });
  });
}
