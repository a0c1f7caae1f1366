// What a user does to see the present state reads it again, without the help of a poll.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page } from "playwright-core";

import { postJson } from "../src/api/http";
import { click, go, hasTexts, logIn, shows, stopPolls, treeItems, withPage } from "./support/browser";
import { Cluster, withCluster } from "./support/cluster";
import { eventually } from "./support/process";

export function freshnessTests() {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());
  const open = (view: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/${view}`, async (page) => {
      await stopPolls(page);
      await body(page);
    });
  const isLive = (page: Page) => hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
  const changes = (page: Page) => page.locator(".change .key-text");

  it("opens the editor with the value that is stored now", async () => {
    await cluster.first.put("/edit", "old");
    await open("keys?key=/edit", async (page) => {
      await hasTexts(page.getByLabel("Value"), ["old"]);
      await cluster.first.put("/edit", "new");
      await click(page, "Edit");
      assert.equal(await page.getByRole("textbox", { name: "Value" }).inputValue(), "new");
    });
  });

  it("reads again on a return to Contents, a repeated search, and a click on the selected key", async () => {
    await cluster.first.put("/again/a", "old");
    await open("keys?search=/again/", async (page) => {
      await hasTexts(page.locator(".pane td a"), ["a"]);
      await click(page, "Live");
      await isLive(page);
      await cluster.first.put("/again/b", "v");
      await click(page, "Contents");
      await hasTexts(page.locator(".pane td a"), ["a", "b"]);

      await cluster.first.put("/again/c", "v");
      await page.getByLabel("Search by prefix").press("Enter");
      await hasTexts(treeItems(page), ["a", "b", "c"]);
      await cluster.first.delete("/again/c");
      await page.getByLabel("Search by prefix").press("Enter");
      await hasTexts(treeItems(page), ["a", "b"]);

      await treeItems(page).first().click();
      await hasTexts(page.getByLabel("Value"), ["old"]);
      await cluster.first.put("/again/a", "new");
      await treeItems(page).first().click();
      await hasTexts(page.getByLabel("Value"), ["new"]);
    });
  });

  it("reads a lease's keys again, and shows none after its end", async () => {
    await cluster.first.call("lease/grant", { ID: 1, TTL: 3600 });
    await cluster.first.put("/leased/b", "v", "1");
    await open("leases", async (page) => {
      const keys = page.locator("tbody td:nth-last-child(-n + 2)");
      await hasTexts(keys, ["1", "/leased/b"]);
      await cluster.first.put("/leased/a", "v", "1");
      await click(page, "Leases");
      await hasTexts(keys, ["2", "/leased/a"]);
      await go(page, "#/leases?id=1");
      await hasTexts(page.locator(".lease-keys a"), ["/leased/a", "/leased/b"]);
      await cluster.first.call("lease/revoke", { ID: 1 });
      await click(page, "Refresh");
      await shows(page, "No key is attached");
    });
  });

  it("returns to the list of changes with Back, and adds those that came meanwhile", () =>
    open("keys?prefix=/back/&view=live", async (page) => {
      await isLive(page);
      await cluster.first.put("/back/a", "v");
      await page.locator(".change summary").click();
      await click(page, "Open this key");
      await hasTexts(page.getByLabel("Value"), ["v"]);
      await cluster.first.put("/back/b", "v");
      await page.goBack();
      await hasTexts(changes(page), ["/back/b", "/back/a"]);
    }));

  for (const [state, writes] of [
    ["is behind", 0],
    ["has passed the old revision again", 5],
  ] as const) {
    it(`warns in the live view of a restore without a bump, if the cluster ${state}`, () =>
      withCluster({}, async ({ first, folder }) => {
        assert.equal((await first.ctl("snapshot", "save", `${folder}/old.db`)).code, 0);
        await withPage(`${first.url}/console/#/keys?view=live`, async (page) => {
          await isLive(page);
          for (const key of ["a", "b", "c"]) await first.put(key, "v");
          await hasTexts(changes(page), ["c", "b", "a"]);
          await page.route("**/v3/**", (route) => route.abort());
          await first.kill();
          await first.start(`--data-dir=${folder}/restored`, `--restore-from=${folder}/old.db`, "--bump-revision=0");
          for (let i = 0; i < writes; i++) await first.put(`missed${i}`, "v");
          await page.unroute("**/v3/**");
          await shows(page, "the cluster was restored");
          await isLive(page);
          await first.put("later", "v");
          await hasTexts(changes(page), ["later", "c", "b", "a"]);
        });
      }));
  }

  it("gives a call more time after a timeout, so that a slow member gets through", async (test) => {
    const slowly = (_: unknown, { signal }: RequestInit) =>
      new Promise((resolve, reject) => {
        setTimeout(() => resolve(new Response("7")), 100);
        signal?.addEventListener("abort", () => reject(new Error("aborted")));
      });
    test.mock.method(globalThis, "fetch", slowly);
    await assert.rejects(postJson("slow", {}, {}, 30), /does not respond/);
    assert.equal(await eventually(() => postJson("slow", {}, {}, 30)), 7);
  });

  it("shows a user the keys of a new role after Refresh", () =>
    withCluster({}, async ({ first }) => {
      await first.put("/new/a", "v");
      await first.addUser("alice");
      await first.enableAuth();
      await withPage(`${first.url}/console/#/keys?prefix=/new/`, async (page) => {
        await stopPolls(page);
        await logIn(page, "alice");
        await shows(page, "Your roles do not let you read these keys");
        await first.permit("alice", "READ", "/new/", "/new0");
        await click(page, "Refresh");
        await hasTexts(page.locator(".pane td a"), ["a"]);
        await hasTexts(treeItems(page), ["/ 1", "new/ 1", "a"]);
      });
    }));

  it("shows changed users and disabled authentication after a click on Access", async () => {
    const { first } = cluster;
    for (const name of ["alice", "bob"]) await first.addUser(name);
    await first.enableAuth();
    await open("access", async (page) => {
      const users = page.getByRole("region", { name: "Users" }).locator("tbody tr");
      await logIn(page, "root");
      await hasTexts(users, ["alice alice", "bob bob", "root root"]);
      await first.call("auth/user/revoke", { name: "alice", role: "alice" });
      await first.call("auth/user/delete", { name: "bob" });
      await click(page, "Access");
      await hasTexts(users, ["alice None", "root root"]);
      await first.call("auth/disable");
      await click(page, "Access");
      await shows(page, "Authentication is disabled.");
    });
  });
}
