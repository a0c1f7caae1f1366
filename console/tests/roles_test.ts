// The console without the role root.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";

import { click, go, hasTexts, logIn, shows, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";

export function rolesTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start();
    const { first } = cluster;
    await first.putAll(["/app/a/1", "/app/b/1", "/other/1"], "confidential");
    await first.addUser("alice", [["/app/", "/app0"]]);
    for (const [user, role] of Object.entries({ mona: "quorate:monitor", otto: "quorate:operator" })) {
      await first.addUser(user);
      await first.call("auth/role/add", { name: role });
      await first.call("auth/user/grant", { user, role });
    }
    await first.call("auth/user/revoke", { name: "mona", role: "mona" });
    await first.enableAuth();
  });
  after(() => cluster.stop());

  it("shows a monitor the cluster, its space, clients and users, but no value", () =>
    withPage(`${cluster.first.url}/console/`, async (page) => {
      await logIn(page, "mona");
      await page.getByRole("row", { name: /member-1.*leader/ }).waitFor();
      await click(page, "Space");
      await hasTexts(page.getByLabel("Largest").getByRole("link"), ["/app/", "/other/"]);
      await shows(page, "No writes in the last");
      await go(page, "#/clients?totals=1");
      await page.getByRole("row", { name: /^mona / }).waitFor();
      await go(page, "#/access?user=otto");
      await hasTexts(page.getByRole("region", { name: "Users" }).locator("tbody th"), [
        "alice",
        "mona",
        "otto",
        "root",
      ]);
      await page.locator(".rights").getByText("Defragment, move the leader").waitFor();
      await go(page, "#/access?user=alice");
      await hasTexts(page.locator(".rights dd"), ["alice", "/app/ prefix", "/app/ prefix"]);
      await go(page, "#/keys?key=/app/a/1");
      await shows(page, "Your roles do not let you read this key");
      assert.doesNotMatch(await page.content(), /confidential/);
    }));

  it("shows an ordinary user the space of a prefix that she may read", () =>
    withPage(`${cluster.first.url}/console/#/space`, async (page) => {
      await logIn(page, "alice");
      await shows(page, "You may look at:");
      await click(page, "/app/");
      await hasTexts(page.getByLabel("Largest").getByRole("link"), ["a/", "b/"]);
      await shows(page, "No writes in the last");
      await click(page, "Browse these keys");
      await page.getByTitle("Without history").waitFor();
    }));
}
