// Finding things by what people know, among 200 leases, 31 users and a level of 300 keys.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page } from "playwright-core";

import { click, go, hasTexts, logIn, shows, treeItems, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";

const numbered = (stem: string, count: number) =>
  Array.from({ length: count }, (_, i) => stem + String(i + 1).padStart(3, "0"));

export function searchTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start();
    const { first } = cluster;
    await first.putAll(numbered("/level/k", 300));
    const addLease = async (key: string, i: number) => {
      const ID = `${0x0a00000000000001n + BigInt(i)}`;
      await first.call("lease/grant", { ID, TTL: 3600 });
      await first.put(key, "v", ID);
    };
    await Promise.all(numbered("/nodes/n", 200).map(addLease));
    await Promise.all(numbered("user", 30).map((name) => first.addUser(name, [[`/${name}/`, `/${name}0`]])));
    await first.permit("user029", "READ", "/nodes/n150", "");
    await first.permit("user028", "WRITE", "/inbox/", "/inbox0");
    await first.call("auth/user/grant", { user: "user030", role: "user029" });
    await first.enableAuth();
  });
  after(() => cluster.stop());
  const open = (user: string, view: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/${view}`, async (page) => {
      await logIn(page, user);
      await body(page);
    });
  async function search(page: Page, text: string) {
    await page.getByRole("search").getByRole("textbox").fill(text);
    await page.keyboard.press("Enter");
  }
  const leaseIds = (page: Page) => page.locator("tbody .mono:first-child > a");

  it("shows a lease's ID as the tools print it, and finds it in each form", () =>
    open("root", "leases", async (page) => {
      await shows(page, "0a00000000000001");
      for (const [text, id] of Object.entries({
        " 0a000000000000c8 ": "0a000000000000c8",
        a000000000000c7: "0a000000000000c7",
        [`${0x0a000000000000c6n}`]: "0a000000000000c6",
      })) {
        await search(page, text);
        await hasTexts(leaseIds(page), [id]);
      }
    }));

  it("finds the lease of a key, also for a user who may not list leases", () =>
    open("user029", "leases", async (page) => {
      await search(page, "/nodes/n150");
      await hasTexts(leaseIds(page), ["0a00000000000096"]);
      await search(page, "/nodes/");
      await shows(page, "Your roles do not let you read such a key");
      await cluster.first.put("/user029/plain", "v");
      await search(page, "/user029/");
      await shows(page, "1 key found, without a lease");
    }));

  it("combines the permissions of a user's roles", () =>
    open("root", "access", async (page) => {
      await search(page, "030");
      await page.getByRole("region", { name: "Users" }).getByRole("link", { name: "user030" }).first().click();
      await hasTexts(page.locator(".rights dd"), [
        "user029 user030",
        "/nodes/n150 /user029/ prefix /user030/ prefix",
        "/user029/ prefix /user030/ prefix",
      ]);
    }));

  it("shows a role within the window, and keeps the page of users", () =>
    open("root", "access?users=1", async (page) => {
      const users = page.getByRole("region", { name: "Users" });
      await page.setViewportSize({ width: 1024, height: 400 });
      await users.locator(".chip", { hasText: "user030" }).click();
      await hasTexts(users.locator(".pager .muted"), ["26–31 of 31"]);
      const permission = page.getByRole("region", { name: "Role user030" }).locator(".permission");
      await hasTexts(permission, ["read, write /user030/ prefix"]);
      const { y = -1 } = (await permission.boundingBox()) ?? {};
      assert(y >= 0 && y < 400, `${y}`);
    }));

  it("says that there is no such role", () =>
    open("root", "access?role=nosuch", (page) => shows(page, "There is no such role")));

  it("selects a level's 233rd key from its URL, and can fill the gap before it", () =>
    open("root", "keys?search=/level/&key=/level/k233", async (page) => {
      const names = numbered("k", 300);
      await hasTexts(page.locator("[aria-selected=true]"), ["k233"]);
      for (const shown of [50, 100, 150, 200]) {
        await hasTexts(treeItems(page), [...names.slice(0, shown), "Show more", ...names.slice(232, 282), "Show more"]);
        await page.getByRole("treeitem", { name: "Show more" }).first().click();
      }
      await hasTexts(treeItems(page), [...names.slice(0, 282), "Show more"]);
      await go(page, "#/keys?search=/level/&key=/level/k300");
      await hasTexts(page.locator("[aria-selected=true]"), ["k300"]);
    }));

  it("begins a new key with a name that the user may write", () =>
    open("user001", "keys", async (page) => {
      await click(page, "New key");
      const name = page.getByLabel("Key", { exact: true });
      assert.equal(await name.inputValue(), "/user001/");
      await name.fill("/other");
      await shows(page, /You may write:\s*\/user001\//);
    }));

  it("saves a key that the user may write but not read", () =>
    open("user028", "keys?prefix=/inbox/&view=new", async (page) => {
      await page.getByLabel("Key", { exact: true }).fill("/inbox/a");
      await page.getByLabel("Value").fill("sent");
      await click(page, "Save");
      await shows(page, "Saved /inbox/a.");
      await shows(page, "Save replaces its value");
      assert.equal((await cluster.first.get("/inbox/a"))?.value, "sent");
    }));
}
