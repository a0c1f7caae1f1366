// The Clients page, with responses that the test makes up.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page } from "playwright-core";

import { click, hasTexts, shows, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";
import { mockLoad } from "./support/load";
import { eventually } from "./support/process";

export function clientsTests() {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());
  const open = (body: (page: Page, requests: object[]) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/`, async (page) => {
      const requests = await mockLoad(page);
      await click(page, "Clients");
      await body(page, requests);
    });
  const rows = (page: Page, table: string) => page.getByRole("region", { name: table }).locator("tbody tr, tfoot tr");

  it("shows rates, limited callers and missing members, and names as text", () =>
    open(async (page) => {
      await cluster.first.put("/\xff &#/key", "v");
      await hasTexts(rows(page, "Callers"), [
        "batch limited most on /registry/pods/ 12.3K 12K 2.5 578 MB 9.87M 10K 400 0.1 250 ms 7 3",
        "10.0.0.7 address 3 0 0 0 0 0 0 0 0 0 0",
        "<img src=x>\\xe2\\x80\\xae\\x1b most on /\\xff &# 2 0 0 0 0 0 0 0 0 0 0",
        "(other) 1 0 0 0 0 0 0 0 0 0 0",
        "Total 13K 12.5K 401 579 MB 0 10K 0 0 0 7 3",
      ]);
      await hasTexts(rows(page, "Prefixes").locator("th"), [
        "/registry/pods/ most by batch",
        "(no prefix)",
        "(all keys)",
        "Total",
      ]);
      await hasTexts(page.locator(".notice"), [
        "The clients of member-3 are not counted. It did not respond.",
        "The clients of ab are not counted.",
      ]);
      await click(page, "/\\xff &#");
      await hasTexts(page.locator(".pane td a"), ["\\xff &#/key"]);
    }));

  it("asks for the chosen order and for totals, and keeps both in its URL", () =>
    open(async (page, requests) => {
      const asksFor = (request: object) => eventually(() => assert.deepEqual(requests.at(-1), request));
      await asksFor({ order: "LOAD", totals: false });
      await click(page, "Scanned");
      await asksFor({ order: "SCANNED_KEYS", totals: false });
      await page.getByLabel("Totals since the start").click();
      await hasTexts(rows(page, "Callers").nth(1), ["10.0.0.7 address 30 0 0 0 0 0 0 0 0 0 0"]);
      await page.reload();
      await hasTexts(page.locator("[aria-sort]"), ["Scanned", "Scanned"]);
      await asksFor({ order: "SCANNED_KEYS", totals: true });
      await click(page, "Prefix, by cost");
      await asksFor({ order: "LOAD", totals: true });
    }));

  it("sorts by the watches that are behind, and does not show them as a rate", () =>
    open(async (page, requests) => {
      await click(page, "Behind");
      await eventually(() => assert.deepEqual(requests.at(-1), { order: "BEHIND", totals: false }));
      await hasTexts(page.locator("[aria-sort]"), ["Behind", "Behind"]);
      await hasTexts(rows(page, "Callers").locator("td:last-child"), ["3", "0", "0", "0", "3"]);
      const hidden = page.locator(".load").evaluateAll((all) => all.map((one) => one.scrollWidth - one.clientWidth));
      assert.deepEqual(await hidden, [0, 0], "the last column is visible without scrolling");
    }));

  it("refreshes, and says when it cannot or when the release is too old", () =>
    open(async (page) => {
      await shows(page, "batch");
      const fail = (status: number, json: object) =>
        page.route("**/v3/inspect/load", (route) => route.fulfill({ status, json }));
      await fail(503, { code: 14, message: "etcdserver: no leader" });
      await shows(page, "This page is out of date. No leader.");
      await fail(404, { code: 5, message: "Not Found" });
      await shows(page, "This server does not count load by caller");
    }));
}
