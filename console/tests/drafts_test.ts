// Whose a draft is, where it is stored, and what becomes of it when a session or a permission ends.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page } from "playwright-core";

import { click, logIn, shows, withPage } from "./support/browser";
import { Cluster, withCluster } from "./support/cluster";

export function draftsTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start();
    await cluster.first.put("/app/a", "stored");
    for (const name of ["alice", "bob", "carol"]) await cluster.first.addUser(name, [["/app/", "/app0"]]);
    await cluster.first.enableAuth();
  });
  after(() => cluster.stop());
  const editor = (page: Page) => page.getByRole("textbox", { name: "Value" });
  const storedDrafts = (page: Page) => page.evaluate(() => sessionStorage.length);
  const withDraft = (user: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/keys?key=/app/a&view=edit`, async (page) => {
      await logIn(page, user);
      await editor(page).fill("typed");
      await page.getByLabel("Unsaved drafts").waitFor();
      await body(page);
    });

  it("keeps a draft for its user after a reload, and removes it when another logs in", () =>
    withDraft("alice", async (page) => {
      await page.reload();
      await logIn(page, "alice");
      assert.equal(await editor(page).inputValue(), "typed");
      await page.reload();
      await logIn(page, "bob");
      assert.equal(await editor(page).inputValue(), "stored");
      assert.equal(await storedDrafts(page), 0);
    }));

  it("logs out at once, although there is a draft", () =>
    withDraft("alice", async (page) => {
      let questions = 0;
      page.on("dialog", () => questions++);
      await click(page, "Log out");
      await shows(page, "requires a user name and a password");
      assert.deepEqual([questions, await storedDrafts(page)], [0, 0]);
    }));

  it("still shows a draft when its key may no longer be read", () =>
    withDraft("carol", async (page) => {
      await cluster.first.call("auth/user/revoke", { name: "carol", role: "carol" });
      await shows(page, "Your roles no longer let you read this key");
      assert.equal(await editor(page).inputValue(), "typed");
      assert.equal(await page.getByText("Someone has").count(), 0);
      await click(page, "Discard the draft");
      await shows(page, "Permission denied");
    }));

  it("keeps a draft when authentication is enabled", () =>
    withCluster({}, ({ first }) =>
      withPage(`${first.url}/console/#/keys?prefix=/a&view=new`, async (page) => {
        await editor(page).fill("typed");
        await first.enableAuth();
        await logIn(page, "root");
        assert.equal(await editor(page).inputValue(), "typed");
        assert.equal(await storedDrafts(page), 1);
      }),
    ));

  it("does not store the draft of a Secret whose JSON is broken", async () => {
    const secret = JSON.stringify({ apiVersion: "v1", kind: "Secret", metadata: { name: "db" }, data: { a: "b" } });
    await cluster.first.put("/app/db", secret);
    await withPage(`${cluster.first.url}/console/#/keys?key=/app/db&view=edit`, async (page) => {
      await logIn(page, "alice");
      await click(page, "Reveal");
      await editor(page).fill(secret + ",");
      await page.getByLabel("Unsaved drafts").waitFor();
      assert.equal(await storedDrafts(page), 0);
    });
  });
}
