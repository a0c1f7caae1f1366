// What an open page takes of its user's limits, and adds to the audit log.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page, Request } from "playwright-core";

import { click, go, logIn, shows, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";

export function costTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start();
    const keys = Array.from({ length: 20 * 60 }, (_, i) => `/app/wide/${10 + (i % 20)}/${i}`);
    await cluster.first.putAll(keys);
    await cluster.first.put("/app/large", "x".repeat(100_000));
    await cluster.first.call("lease/grant", { ID: 1, TTL: 3600 });
    await cluster.first.addUser("alice", [["/app/", "/app0"]]);
    await cluster.first.enableAuth();
  });
  after(() => cluster.stop());
  const open = (view: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/${view}`, async (page) => {
      await logIn(page, "alice");
      await body(page);
    });
  const lastOfWide = (page: Page) => page.getByRole("treeitem", { name: "29/" }).waitFor();

  /** The Range requests during two polls of the cluster, which are at least 5 s apart. */
  async function polledRanges(page: Page): Promise<{ key: string; hasValues: boolean }[]> {
    const ranges: { key: string; hasValues: boolean }[] = [];
    page.on("request", (request) => {
      if (!request.url().endsWith("kv/range")) return;
      const { key, keys_only } = request.postDataJSON() as { key: string; keys_only?: boolean };
      ranges.push({ key: atob(key), hasValues: !keys_only });
    });
    for (let poll = 0; poll < 2; poll++) await page.waitForResponse("**/inspect/member");
    return ranges.filter(({ key }) => key !== "health");
  }

  it("reads a large value again only when it has changed, and a level of many calls less often", () =>
    open("keys?search=/app/wide/&key=/app/large", async (page) => {
      await shows(page, "version 1");
      await lastOfWide(page);
      const costly = (await polledRanges(page)).filter(({ key, hasValues }) => hasValues || key !== "/app/large");
      assert.deepEqual(costly, []);
      await cluster.first.put("/app/large", "y".repeat(100_000));
      await shows(page, "yyyy");
    }));

  it("repeats a denied search for leases only at a refresh", () =>
    open("leases?search=/hidden", async (page) => {
      await shows(page, "Your roles do not let you read such a key");
      assert.deepEqual(await polledRanges(page), []);
      await Promise.all([page.waitForRequest("**/kv/range"), click(page, "Refresh")]);
    }));

  it("does not take the wait of a lease's call for its cost", () =>
    open("cluster", async (page) => {
      // To the page, each call takes a minute. A pause that grew with that would outlast the waits below.
      await page.route("**/lease/*", async (route) => {
        await page.evaluate(() => {
          const now = Date.now.bind(Date);
          Date.now = () => now() + 60_000;
        });
        await route.continue();
      });
      const thrice = async (isWanted: (request: Request) => boolean) => {
        for (let i = 0; i < 3; i++) await page.waitForRequest(isWanted);
      };
      await Promise.all([
        thrice((request) => request.url().endsWith("lease/leases")),
        thrice((request) => request.postData() === '{"ID":"1","keys":true}'),
        go(page, "#/leases"),
      ]);
      await page.unrouteAll({ behavior: "ignoreErrors" });
    }));

  it("finishes a level although the user's limit refuses some of its calls", () =>
    open("cluster", async (page) => {
      let calls = 0;
      await page.route("**/kv/range", (route) =>
        ++calls % 8 === 0
          ? route.fulfill({ status: 429, json: { code: 8, message: "etcdserver: too many requests" } })
          : route.continue(),
      );
      await go(page, "#/keys?search=/app/wide/");
      await lastOfWide(page);
      assert(calls > 8);
    }));
}
