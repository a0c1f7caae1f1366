// The Cluster page and the live view, while members die.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page } from "playwright-core";

import { click, hasTexts, shows, withPage } from "./support/browser";
import { Cluster, type Member, withProxy } from "./support/cluster";
import { eventually } from "./support/process";

export function failoverTests() {
  const cluster = new Cluster();
  before(() => cluster.start({ size: 3 }));
  after(() => cluster.stop());

  const othersThan = (member: Member) => cluster.members.filter((other) => other !== member) as [Member, Member];
  const findLeader = (members: Member[]) =>
    eventually(async () => {
      for (const member of members) {
        const { header, leader } = await member.call<{ header: { member_id: string }; leader?: string }>(
          "maintenance/status",
        );
        if (header.member_id === leader) return member;
      }
      throw new Error("there is no leader");
    });
  const hasState = (page: Page, state: string) => hasTexts(page.locator(".toolbar [role=status]"), [state]);

  /** Each is repeated until it succeeds, and so may be applied twice. */
  async function write(member: Member, prefix: string, count: number) {
    for (let i = 0; i < count; i++) await eventually(() => member.put(`${prefix}${i}`, "v"));
  }

  /** Every revision after `start` is a change that the view watches, so it must show each of them once. */
  async function showsAllRevisions(page: Page, member: Member, start: number) {
    const last = await eventually(() => member.put("/live/last", ""));
    await hasTexts(
      page.locator(".change-revision"),
      Array.from({ length: last - start }, (_, i) => `${last - i}`),
    );
  }

  it("follows a leader kill, and shows an alarm", async () => {
    const leader = await findLeader(cluster.members);
    const [follower] = othersThan(leader);
    await withPage(`${follower.url}/console/`, async (page) => {
      const hasRole = (member: Member, role: string) =>
        page.getByRole("row", { name: new RegExp(`^${member.name} \\w+ ${role}`) }).waitFor();
      await hasRole(leader, "leader 0 rocksdb \\d+\\.\\d+\\.\\d+");
      await shows(page, "Nothing needs attention");
      await shows(page, "transport-grpc");
      await leader.kill();
      await hasRole(leader, "unreachable");
      await eventually(async () => {
        const { name } = await findLeader(othersThan(leader));
        assert.match((await page.locator(".diagram").getAttribute("aria-label")) ?? "", new RegExp(`${name}: leader`));
      });
      await shows(page, "One more failure would stop the cluster");

      const { header } = await follower.call<{ header: { member_id: string } }>("maintenance/status");
      const alarm = { memberID: header.member_id, alarm: "NOSPACE" };
      await eventually(() => follower.call("maintenance/alarm", { ...alarm, action: "ACTIVATE" }));
      await leader.start();
      await shows(page, `The alarm NOSPACE is active for ${follower.name}.`);
      await follower.call("maintenance/alarm", { ...alarm, action: "DEACTIVATE" });
      await shows(page, "Nothing needs attention");
      await eventually(async () => {
        await follower.put("/rate", "v");
        assert.match(await page.getByLabel("Rate").locator("dd").first().innerText(), /[1-9].*\/s/);
      });
    });
  });

  it("says that its own member is lost, and resumes the live view without a gap when that returns", async () => {
    const leader = await findLeader(cluster.members);
    const [survivor] = othersThan(leader);
    const start = await leader.put("/start", "");
    await withPage(`${leader.url}/console/#/keys?prefix=/live/&view=live`, async (page) => {
      await hasState(page, "Live");
      await shows(page, "Healthy");
      await write(survivor, "/live/before", 5);
      await leader.kill();
      await write(survivor, "/live/during", 20);
      await hasState(page, "Reconnecting");
      const link = page.getByRole("alert").getByRole("link", { name: survivor.name });
      assert.equal(await link.getAttribute("href"), `${survivor.url}/console/#/keys?prefix=/live/&view=live`);
      await leader.start();
      await showsAllRevisions(page, survivor, start);

      // Now the missed changes are gone, which the view must not hide.
      await leader.kill();
      await hasState(page, "Reconnecting");
      await page.context().setOffline(true);
      await write(survivor, "/live/lost", 3);
      const revision = await survivor.put("/live/kept", "");
      await survivor.call("kv/compaction", { revision });
      await leader.start();
      await page.context().setOffline(false);
      await shows(page, `Changes up to revision ${revision} may be missing`);
      await hasTexts(page.locator(".change .key-text").first(), ["/live/kept"]);
    });
  });

  it("moves the live view to another member without a gap through quoratectl", async () => {
    const start = await cluster.first.put("/start", "");
    await withProxy(cluster.members, [], (url) =>
      withPage(`${url}#/keys?prefix=/live/&view=live`, async (page) => {
        await hasState(page, "Live");
        const hasWatcher = async (member: Member) => {
          const request = { metrics: ["etcd_debugging_mvcc_watcher_total"] };
          return atob((await member.call<{ metrics: string }>("inspect/member", request)).metrics).endsWith(" 1\n");
        };
        const watched = cluster.members[(await Promise.all(cluster.members.map(hasWatcher))).indexOf(true)];
        assert(watched);
        const [survivor] = othersThan(watched);
        await Promise.all([write(survivor, "/live/a", 40), watched.kill()]);
        await showsAllRevisions(page, survivor, start);
        await click(page, "Cluster");
        await shows(page, `${watched.name} is unreachable.`);
      }),
    );
  });
}
