// Many small keys, in `quoratectl du` and on the Space page: the rows add up to the total, and name them.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";

import { fromBase64, toBase64 } from "../src/lib/bytes";
import { click, go, hasTexts, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";
import { eventually } from "./support/process";

const numbered = (stem: string, count: number) =>
  Array.from({ length: count }, (_, i) => stem + String(i).padStart(4, "0"));
const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0);

export function groupsTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start();
    const { first } = cluster;
    await first.putAll(numbered("session:", 3000), "v".repeat(2000));
    // Each of these is larger than a session, and they fill the list.
    await first.putAll(numbered("/config/", 25), "v".repeat(2100));
    await first.putAll([...numbered("/flat/user", 300), ...numbered("/flat/job-", 200), "/flat/user*"]);
    await first.putAll(numbered("/digits/", 100));
    await first.putAll(numbered("/gone/lock.", 100));
    await first.call("kv/deleterange", { key: toBase64("/gone/"), range_end: toBase64("/gone0") });
    await first.put("/long/" + "k".repeat(2000), "v");
  });
  after(() => cluster.stop());

  /** The outermost rows, as "NAME KEYS". Checks that the rows below each row add up to it. */
  async function du(...words: string[]): Promise<string[]> {
    const { stdout, stderr } = await cluster.first.ctl("du", ...words);
    const rows = [...stdout.matchAll(/^.{33} *(\d+) {2}( *)(.*)$/gm)].map(([, keys, indent = "", name]) => ({
      name,
      keys: Number(keys),
      depth: indent.length / 2,
    }));
    const total = rows.pop();
    assert(total?.name === "(total)", stdout + stderr);
    [{ ...total, depth: -1 }, ...rows].forEach((parent, i) => {
      const end = rows.findIndex(({ depth }, j) => j >= i && depth <= parent.depth);
      const children = rows.slice(i, end < 0 ? undefined : end).filter(({ depth }) => depth === parent.depth + 1);
      if (i === 0 || children.length > 0) assert.equal(sum(children.map(({ keys }) => keys)), parent.keys, stdout);
    });
    return rows.filter(({ depth }) => depth === 0).map(({ name, keys }) => `${name} ${keys}`);
  }

  it("names them in du, and sums what the limit cuts off", async () => {
    assert.deepEqual(await du("--limit=1"), ["session:* 3000", "/ 627"]);
    assert.deepEqual(await du(), ["session:* 3000", "/ 627"]);
    assert.deepEqual(await du("/flat/", "--limit=3"), ["/flat/user* 301", "/flat/job-* 200"]);
    assert.deepEqual(await du("/", "--limit=2"), ["/config/ 25", "/flat/ 501", "(other) 101"]);
    assert.deepEqual(await du("/digits/", "--limit=1"), ["/digits/0000 1", "(other) 99"]);
    assert.deepEqual(await du("/gone/"), ["/gone/lock.* 0"]);
    assert.deepEqual(await du("/long/"), ["(other) 1"]);
    assert.deepEqual(await du("/flat/user*"), ['"/flat/user*" 1']);
    assert.deepEqual(await du("/none"), []);
    assert.match((await cluster.first.ctl("du", "/flat")).stdout, /501 {2}\/flat\/\n.* 301 {4}\/flat\/user\*\n/);
  });

  it("keeps the entries of du's JSON, and adds the groups beside them", async () => {
    type Entry = { name: string; current_bytes: number };
    type Output = { total: Entry; entries: Entry[]; groups: Entry[]; other: Entry };
    const { stdout } = await cluster.first.ctl("du", "--limit=1", "-w", "json");
    const { total, entries, groups, other } = JSON.parse(stdout) as Output;
    const names = (list: Entry[]) => list.map(({ name }) => fromBase64(name));
    assert.deepEqual([names(entries), names(groups)], [["/"], ["session:"]]);
    assert.equal(sum([...entries, ...groups, other].map((entry) => entry.current_bytes)), total.current_bytes);
  });

  it("labels them on the Space page, whose table adds up", () =>
    withPage(`${cluster.first.url}/console/#/space`, async (page) => {
      const column = (n: number) => page.getByLabel("Largest").locator(`tbody td:nth-child(${n})`);
      await hasTexts(column(1), ["session:*", "/"]);
      await hasTexts(column(2), ["3,000", "627"]);
      await page.locator(".tile").getByText("session:*").waitFor();
      await click(page, "session:*");
      await hasTexts(column(2), [...Array<string>(30).fill("1"), "2,970"]);
      await go(page, "#/space?prefix=/flat/");
      await hasTexts(column(1), ["user*", "job-*"]);
      await go(page, "#/space?prefix=/digits");
      await hasTexts(column(1), ["digits/"]);
    }));

  it("names the most written of them in du", async () => {
    let isDone = false;
    const write = async () => {
      while (!isDone) await cluster.first.putAll(numbered("/flat/job-", 100));
    };
    const check = eventually(async () => {
      const { stdout } = await cluster.first.ctl("du", "/flat/", "--writes=200ms", "--limit=3");
      assert.match(stdout, /NAME\n.* 200 +[1-9][\d.]+ {2}\/flat\/job-\*\n/);
    });
    await Promise.all([write(), check.finally(() => (isDone = true))]);
  });
}
