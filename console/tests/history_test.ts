// The history of a key, also across deletions, and putting a version back.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page } from "playwright-core";

import { click, go, hasTexts, shows, withPage } from "./support/browser";
import { Cluster, http } from "./support/cluster";
import { eventually } from "./support/process";

export function historyTests() {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());
  const open = (view: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/${view}`, body);

  /** Puts each value, and deletes the key for each `undefined`. Returns the labels of these steps, newest first. */
  async function write(key: string, values: (string | undefined)[]): Promise<string[]> {
    const labels = [];
    let version = 0;
    for (const value of values) {
      version = value === undefined ? 0 : version + 1;
      const revision = await (value === undefined ? cluster.first.delete(key) : cluster.first.put(key, value));
      labels.unshift(`${version === 0 ? "Deleted" : `Version ${version}`} at revision ${revision}`);
    }
    return labels;
  }
  const hasSteps = (page: Page, labels: string[]) =>
    eventually(async () =>
      assert.deepEqual(await page.locator(".version").evaluateAll((all) => all.map((one) => one.ariaLabel)), labels),
    );
  const putBack = (page: Page, version: string) =>
    page.getByLabel(version).getByRole("button", { name: "Put back" }).click();

  it("shows the versions of a deleted key, and of its earlier creations", async () => {
    const labels = await write("/gone", ["a", "b", undefined, "c", undefined, "d", "e", undefined]);
    await write("/gone/other", ["x", undefined]);
    await open("keys?key=/gone", async (page) => {
      await shows(page, "This key does not exist");
      await click(page, "its history");
      await hasSteps(page, labels);
      await hasTexts(page.locator(".version :is(del, ins, [aria-label=Value])"), ["d", "e", "d", "c", "a", "b", "a"]);
      await click(page, "Show value");
      await hasTexts(page.getByLabel("Value", { exact: true }), ["d", "c", "b", "a"]);
      await go(page, "#/keys?key=/never&view=history");
      await shows(page, "No earlier version has been found");
      const watchers = async () =>
        /^etcd_debugging_mvcc_watcher_total (.*)/m.exec((await http(`${cluster.first.url}/metrics`)).body)?.[1];
      await eventually(async () => assert.equal(await watchers(), "1"));
      await click(page, "Value");
      await eventually(async () => assert.equal(await watchers(), "0"));
    });
  });

  it("searches before the creation of an existing key on request, and in pages", async () => {
    const labels = await write("/lock", [...Array.from({ length: 12 }, () => ["held", undefined]).flat(), "held"]);
    await open("keys?key=/lock&view=history", async (page) => {
      await hasSteps(page, labels.slice(0, 1));
      await click(page, "Look for older, deleted versions");
      for (const shown of [10, 20]) {
        await hasSteps(page, labels.slice(0, shown));
        await click(page, "Show older versions");
      }
      await hasSteps(page, labels);
    });
  });

  it("leads to a deleted key from its typed name and from the live view", async () => {
    await cluster.first.putAll(["/typed/a", "/typed/ab"]);
    await open("keys?prefix=/typed/&view=live", async (page) => {
      const hasHistory = () => hasTexts(page.locator(".version [aria-label=Value]"), ["v"]);
      await hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
      await cluster.first.delete("/typed/a");
      await page.locator(".change summary").click();
      await click(page, "Open its history");
      await hasHistory();
      // The first name is also the prefix of a key that exists.
      for (const name of ["/typed/a", "/typed/ab"]) {
        await cluster.first.delete(name);
        await page.getByLabel("Search by prefix").fill(name);
        await page.keyboard.press("Enter");
        await click(page, "Deleted");
        await click(page, name);
        await hasHistory();
      }
    });
  });

  it("puts a deleted key back exactly and without its lease, but not over a new one", async () => {
    const value = "k8s:enc:\0\xff\r\n";
    await cluster.first.call("lease/grant", { ID: 0xab, TTL: 3600 });
    await cluster.first.put("/back", value, "171");
    await cluster.first.call("lease/revoke", { ID: 0xab });
    await open("keys?key=/back&view=history", async (page) => {
      await putBack(page, "Version 1");
      await shows(page, "will not expire. This version had the lease 00000000000000ab, which is not attached again.");
      await cluster.first.put("/back", "theirs");
      await click(page, "Put back");
      await shows(page, "Not put back. The key was changed");
      assert.equal((await cluster.first.get("/back"))?.value, "theirs");
      await cluster.first.delete("/back");
      await click(page, "Put back anyway");
      await shows(page, "Not put back. The key has been deleted");
      await click(page, "Put back anyway");
      await shows(page, "Kubernetes has encrypted this value");
      await eventually(async () => assert.deepEqual(await cluster.first.get("/back"), { value, lease: undefined }));
    });
  });

  it("puts an old version over the current one, which keeps its lease", async () => {
    await cluster.first.call("lease/grant", { ID: 0xcd, TTL: 3600 });
    await cluster.first.put("/undo", "good");
    await cluster.first.put("/undo", "bad", "205");
    await open("keys?key=/undo&view=history", async (page) => {
      await putBack(page, "Version 1");
      await shows(page, "The key keeps its present lease 00000000000000cd");
      await hasTexts(page.getByRole("dialog").locator("del, ins"), ["bad", "good"]);
      await click(page, "Put back");
      await eventually(async () => assert.deepEqual(await cluster.first.get("/undo"), { value: "good", lease: "205" }));
    });
  });

  it("ends at a compaction, wherever that is", async () => {
    const values = Array.from({ length: 13 }, (_, b) => `{"a":1,"b":${b}}`);
    const labels = await write("/cut", [...values, undefined]);
    const compactAt = (label = "") => cluster.first.call("kv/compaction", { revision: label.split(" ").at(-1) });
    await compactAt(labels[12]);
    await open("keys?key=/cut&view=history", async (page) => {
      await hasTexts(page.getByLabel("Version 13").locator("del, ins"), ['"b": 11', '"b": 12']);
      await click(page, "Show older versions");
      await shows(page, "Earlier versions have been compacted");
      await hasSteps(page, labels.slice(0, 13));

      await compactAt(labels[0]);
      await page.reload();
      await shows(page, "Earlier versions have been compacted");
      await hasSteps(page, labels.slice(0, 1));

      const revision = await cluster.first.put("/later", "");
      await cluster.first.call("kv/compaction", { revision });
      await page.reload();
      await shows(page, `History before revision ${revision} has been compacted`);
      await hasSteps(page, []);
    });
  });
}
