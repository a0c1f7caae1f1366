// Logins, and what a user with few permissions sees.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";

import { click, go, hasTexts, logIn, shows, treeItems, withPage } from "./support/browser";
import { Cluster, PASSWORD, withCluster } from "./support/cluster";
import { eventually } from "./support/process";

export function accessTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start();
    await cluster.first.putAll(["/app/a", "/app/b/1", "/shared/flag", "/shared/x/1", "/shared/x/2"], "permitted");
    await cluster.first.putAll(["/app-hidden", "/hidden/1", "/shared/hidden", "hidden"], "hidden");
    await cluster.first.addUser("alice", [
      ["/app/", "/app0"],
      ["/shared/flag", ""],
      ["/shared/x", "/shared/y"],
    ]);
    await cluster.first.enableAuth();
  });
  after(() => cluster.stop());

  it("lets a limited user browse the permitted keys and nothing else", () =>
    withPage(`${cluster.first.url}/console/#/keys`, async (page) => {
      await logIn(page, "alice");
      await hasTexts(treeItems(page), ["/ 5", "app/ 2", "shared/ 3"]);
      await page.getByRole("treeitem", { name: "shared/" }).click();
      await page.getByRole("treeitem", { name: "app/" }).click();
      await hasTexts(treeItems(page), ["/ 5", "app/ 2", "a", "b/ 1", "shared/ 3", "flag", "x/ 2"]);
      await page.getByRole("treeitem", { name: "flag" }).click();
      await hasTexts(page.getByLabel("Value"), ["permitted"]);
      assert.doesNotMatch(await page.content(), /[/>-]hidden[/<]/);

      const denials = {
        "keys?key=/hidden/1": "do not let you read this key",
        "keys?search=/hidden/": "do not let you read these keys",
        "keys?key=hidden&view=live": "do not let you watch these keys",
        space: "needs permission to read the whole prefix",
      };
      for (const [view, text] of Object.entries(denials)) {
        await go(page, `#/${view}`);
        await shows(page, text);
      }
      await go(page, "#/keys?prefix=/hidden/2&view=new");
      await click(page, "Save");
      await hasTexts(page.getByRole("alert"), ["Permission denied."]);
      await click(page, "Access");
      await hasTexts(page.getByLabel("Users").locator("tbody tr"), ["alice alice"]);
      await click(page, "Cluster");
      await shows(page, "Nothing needs attention");
    }));

  it("shows root the users, roles and permissions", () =>
    withPage(`${cluster.first.url}/console/#/access`, async (page) => {
      await page.getByLabel("User name").fill("root");
      await page.getByLabel("Password").fill("wrong");
      await page.keyboard.press("Enter");
      await shows(page, /invalid user ID or password/);
      await logIn(page);
      await hasTexts(page.getByLabel("Users").locator("tbody tr"), ["alice alice", "root root"]);
      await hasTexts(page.locator(".permission"), [
        "read, write /app/ prefix",
        "read, write /shared/flag",
        "read, write /shared/x prefix",
        "read, write All keys",
        "built in all administration",
      ]);
    }));

  it("keeps the token only in memory, and a draft across a new login", () =>
    withPage(`${cluster.first.url}/console/#/keys?key=/app/a&view=edit`, async (page) => {
      await logIn(page, "alice");
      await page.getByLabel("Value").fill("draft");
      await cluster.first.call("auth/user/changepw", { name: "alice", password: PASSWORD });
      await shows(page, "Log in again");
      assert.doesNotMatch(await page.locator(".sidebar").innerText(), /Healthy/);
      await logIn(page);
      await click(page, "Save");
      await shows(page, "version 2");
      assert.equal((await cluster.first.get("/app/a"))?.value, "draft");

      assert.deepEqual(await page.context().storageState({ indexedDB: true }), { cookies: [], origins: [] });
      assert.equal(await page.evaluate(() => sessionStorage.length), 0);
      await click(page, "Log out");
      await shows(page, "requires a user name and a password");
    }));

  it("edits a key whose lease also has a key that the user may not write", async () => {
    await cluster.first.call("lease/grant", { ID: 5, TTL: 3600 });
    for (const key of ["/app/leased", "/hidden/leased"]) await cluster.first.put(key, "old", "5");
    await withPage(`${cluster.first.url}/console/#/keys?key=/app/leased&view=edit`, async (page) => {
      await logIn(page, "alice");
      await page.getByLabel("Value").fill("new");
      await click(page, "Save");
      await shows(page, "version 2");
      assert.deepEqual(await cluster.first.get("/app/leased"), { value: "new", lease: "5" });
    });
  });

  it("offers no change that the user's roles forbid", async () => {
    await cluster.first.addUser("reader", [["/app/b/", "/app/b0"]]);
    const perm = { permType: "READ", key: btoa("\0"), range_end: btoa("\0") };
    await cluster.first.call("auth/role/grant", { name: "reader", perm });
    await cluster.first.putAll(["/app/b/1", "/shared/flag"]);
    await withPage(`${cluster.first.url}/console/#/keys`, async (page) => {
      await logIn(page, "reader");
      const changes = page.locator(".pane .button", { hasText: /Edit|Delete|New key|Put back|Save/ });
      const views: [string, string, string[]][] = [
        ["key=/app/b/1&view=history", "Version 1", ["Edit", "Delete", "Put back"]],
        ["key=/shared/flag&view=history", "Version 1", []],
        ["key=/shared/x/1&view=edit", "read-only", []],
        ["prefix=/app/b/", "1 key", ["New key", "Delete prefix"]],
        ["prefix=/app/", "3 keys", ["New key"]],
        ["prefix=/shared/", "4 keys", []],
      ];
      for (const [view, text, offered] of views) {
        await go(page, `#/keys?${view}`);
        await hasTexts(page.locator(".pane h2"), [/=([^&]*)/.exec(view)?.[1] ?? ""]);
        await shows(page, text);
        await hasTexts(changes, offered);
      }
    });
  });

  it("resumes the live view without a gap after a restart has dropped the token", () =>
    withPage(`${cluster.first.url}/console/#/keys?prefix=/app/&view=live`, async (page) => {
      await logIn(page, "alice");
      await hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
      await cluster.first.kill();
      await cluster.first.start();
      cluster.first.token = await cluster.first.logIn("root");
      await cluster.first.putAll(["/app/missed", "/hidden/missed"]);
      await logIn(page);
      await hasTexts(page.locator(".change .key-text"), ["/app/missed"]);
    }));

  it("names the lost quorum when a login fails for it", () =>
    withCluster({ size: 2 }, async ({ first, members: [, second] }) => {
      assert(second);
      await first.enableAuth();
      await second.kill();
      await withPage(`${first.url}/console/`, async (page) => {
        await page.getByLabel("User name").fill("root");
        await page.getByLabel("Password").fill(PASSWORD);
        const tryLogIn = async () => {
          await click(page, "Log in");
          await page.locator("dialog .primary:enabled").waitFor();
          return page.getByRole("alert").innerText();
        };
        assert.match(await tryLogIn(), /A login needs a quorum/);
        await eventually(async () => assert.match(await tryLogIn(), /This member has no leader/));
        await second.start();
        await eventually(() => first.logIn("root"));
        await logIn(page);
        await page.getByRole("button", { name: "Log out" }).waitFor();
      });
    }));

  it("gives the size of all keys only to a user who may read them, and a member's status only to a user", async () => {
    const statusOf = async (path: string, token: string) => (await cluster.first.tryCall(path, {}, token)).status;
    const tokens = ["", await cluster.first.logIn("alice"), cluster.first.token];
    assert.deepEqual(await Promise.all(tokens.map((token) => statusOf("inspect/usage", token))), [400, 403, 200]);
    assert.deepEqual(await Promise.all(tokens.map((token) => statusOf("inspect/member", token))), [400, 200, 200]);
    assert.match((await cluster.first.ctl(`--user=alice:${PASSWORD}`, "du")).stderr, /permission denied/);
  });
}
