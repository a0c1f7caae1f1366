// A store that is nearly full, or full.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";

import { click, hasTexts, shows, stopPolls, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";
import { eventually } from "./support/process";

export function quotaTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start({ size: 3, flags: ["--enable-console", "--quota-backend-bytes=1000000"] });
    // 89.7 %, of which a third is current.
    for (let i = 0; i < 3; i++) await cluster.first.put("/big", "v".repeat(299_000));
  });
  after(() => cluster.stop());

  it("reports one problem, with the percentage of `quoratectl status`", () =>
    withPage(`${cluster.first.url}/console/`, async (page) => {
      assert.match((await cluster.first.ctl("status")).stdout, /uses 89 ?% of its quota/);
      await hasTexts(page.locator(".findings strong"), ["The store uses 89% of its quota of 1.0 MB."]);
      await shows(page, /^1 problem$/);
    }));

  it("shows the quota and the alarm on Space, with commands that clear them", () =>
    withPage(`${cluster.first.url}/console/#/space`, async (page) => {
      await shows(page, /uses 897 kB of 1.0 MB \(89%\)/);
      await shows(page, "A compaction would free 598 kB.");
      await assert.rejects(cluster.first.put("/more", "v".repeat(200_000)), /space exceeded/);
      await shows(page, "NOSPACE: writes are refused");
      await shows(page, /^1 problem$/);
      for (const command of await page.getByText(/^quoratectl /).allInnerTexts()) {
        const { code, stderr } = await cluster.first.ctl(...command.split(" ").slice(1));
        assert.equal(code, 0, stderr);
      }
      await shows(page, "A compaction would free 0 B.");
      await eventually(() => cluster.first.put("/more", "v".repeat(200_000)));
    }));

  it("shows no rate of writes for a time whose history was compacted", () =>
    withPage(`${cluster.first.url}/console/#/space`, async (page) => {
      const rate = page.locator(".stat", { hasText: "Writes" }).locator("strong");
      await hasTexts(rate, ["0/s"]);
      await stopPolls(page);
      let revision = 0;
      for (let i = 0; i < 10; i++) revision = await cluster.first.put("/hot", "v");
      await cluster.first.call("kv/compaction", { revision, physical: true });
      await click(page, "Space");
      await hasTexts(rate, ["–"]);
      await cluster.first.putAll(Array.from({ length: 100 }, (_, i) => `/hot/${i}`));
      await click(page, "Space");
      await hasTexts(page.getByLabel("Most written prefixes").getByRole("link"), ["/hot/"]);
    }));
}
