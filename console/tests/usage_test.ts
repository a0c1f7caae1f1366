// Inspect.Usage, `quoratectl du` and the Space page.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";

import { type Bytes, fromBase64, toBase64 } from "../src/lib/bytes";
import { click, hasTexts, shows, withPage } from "./support/browser";
import { Cluster, http } from "./support/cluster";
import { eventually } from "./support/process";
import { SEEDED, seededRandom } from "./support/random";

type WireEntry = Partial<Record<"name" | "keys" | "current_bytes" | "history_bytes" | "writes", string>> & {
  is_key?: boolean;
};

const toEntry = (wire: WireEntry) => ({
  name: fromBase64(wire.name),
  isKey: wire.is_key ?? false,
  keys: Number(wire.keys ?? 0),
  current: Number(wire.current_bytes ?? 0),
  history: Number(wire.history_bytes ?? 0),
  writes: Number(wire.writes ?? 0),
});
type Entry = ReturnType<typeof toEntry>;
const bytesOf = (entry: Entry) => entry.current + entry.history;

export function usageTests() {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());

  async function usage(prefix: Bytes, request: object = {}) {
    type Response = { total: WireEntry; entries?: WireEntry[] };
    const { total, entries = [] } = await cluster.first.call<Response>("inspect/usage", {
      prefix: toBase64(prefix),
      ...request,
    });
    return { total: toEntry(total), entries: entries.map(toEntry) };
  }

  it(`counts keys and writes as a model does, and lists the largest entries as a tree ${SEEDED}`, async () => {
    const random = seededRandom();
    const model = new Map<Bytes, { isLive: boolean; writes: number }>();
    const since_revision = await cluster.first.put("other", "");
    for (let round = 0; round < 300; round++) {
      const key = "m" + Array.from({ length: 1 + random(4) }, () => ["a", "\xff", "/", "/"][random(4)]).join("");
      const { isLive = false, writes = 0 } = model.get(key) ?? {};
      const deletes = isLive && random(3) === 0;
      if (deletes) await cluster.first.call("kv/deleterange", { key: toBase64(key) });
      else await cluster.first.put(key, "v".repeat(random(500)));
      model.set(key, { isLive: !deletes, writes: writes + 1 });
    }
    const all = await usage("m", { since_revision, limit: 1000 });
    const keys = all.entries.filter(({ isKey }) => isKey);
    assert.deepEqual(
      keys.map(({ name }) => name),
      [...model.keys()].sort(),
    );
    for (const entry of [...all.entries, { ...all.total, name: "m" }]) {
      const isWithin = (key: Bytes) => (entry.isKey ? key === entry.name : key.startsWith(entry.name));
      const states = [...model].flatMap(([key, state]) => (isWithin(key) ? [state] : []));
      assert.equal(entry.keys, states.filter(({ isLive }) => isLive).length, entry.name);
      assert.equal(
        entry.writes,
        states.reduce((sum, { writes }) => sum + writes, 0),
        entry.name,
      );
      assert.equal(
        bytesOf(entry),
        keys.reduce((sum, key) => sum + (isWithin(key.name) ? bytesOf(key) : 0), 0),
      );
    }

    const sizes = (entries: Entry[]) => entries.map(bytesOf).sort((a, b) => b - a);
    for (const limit of [1, 7, 30]) {
      const { entries } = await usage("m", { limit });
      assert.deepEqual(sizes(entries), sizes(all.entries).slice(0, limit));
      for (const { name } of entries) {
        const parent = name.slice(0, name.slice(0, -1).lastIndexOf("/") + 1);
        assert(parent === "" || entries.some((entry) => entry.name === parent && !entry.isKey), name);
      }
    }
    const isTop = ({ name, isKey }: Entry) => !(isKey ? name : name.slice(0, -1)).includes("/");
    assert.deepEqual((await usage("m", { depth: 1, since_revision })).entries, all.entries.filter(isTop));
  });

  it("counts each version once across slices, and sums to what the quota counts", async () => {
    const since_revision = await cluster.first.put("other", "");
    await cluster.first.putAll(Array.from({ length: 2500 }, (_, i) => `/wide/${i}`));
    // The first slice ends within one of these keys' histories.
    for (let round = 0; round < 260; round++)
      await cluster.first.putAll(Array.from({ length: 128 }, (_, i) => `/wide/0${i}`));
    const { total } = await usage("", { since_revision });
    assert.equal(total.writes, 2500 + 260 * 128);
    const metrics = await http(`${cluster.first.url}/metrics`);
    assert.equal(bytesOf(total), Number(/^quorate_quota_used_bytes (.*)/m.exec(metrics.body)?.[1]));

    await cluster.first.call("kv/compaction", { revision: await cluster.first.put("other", ""), physical: true });
    const compacted = (await usage("/wide/")).total;
    assert(total.history > 0);
    assert.deepEqual([compacted.keys, compacted.history], [2628, 0]);
  });

  it("counts a long key for its prefixes without listing it", async () => {
    await cluster.first.put("/long/" + "k".repeat(2000) + "/", "v");
    const { total, entries } = await usage("/long", { delimiter: toBase64("/") });
    assert.deepEqual(entries, [{ ...total, name: "/long/" }]);
  });

  it("names the field of a bad request", async () => {
    const requests = {
      limit: 1001,
      depth: 33,
      delimiter: toBase64("::"),
      since_revision: -1,
      prefix: "A".repeat(2000),
    };
    for (const [name, value] of Object.entries(requests)) {
      const { status, body } = await cluster.first.tryCall("inspect/usage", { [name]: value });
      assert.equal(status, 400);
      assert(body.includes(`${name} must`), body);
    }
    assert.equal((await cluster.first.tryCall("inspect/member", { ID: 1 })).status, 404);
    assert.equal((await cluster.first.tryCall("inspect/member", { metrics: Array(65).fill("a") })).status, 400);
  });

  /** Keeps writing one key while `body` runs. */
  async function whileWriting(body: () => Promise<void>) {
    let isDone = false;
    const write = async () => {
      while (!isDone) await cluster.first.put("/du/hot/key", "");
    };
    await Promise.all([write(), body().finally(() => (isDone = true))]);
  }

  it("prints the largest and the most written with du", async () => {
    await cluster.first.put("/du/big/a", "v".repeat(1_000_000));
    await cluster.first.put("/du/big/a", "v".repeat(1_400_000));
    await cluster.first.put("/du/line\nbreak", "v".repeat(9_000));
    const { stdout } = await cluster.first.ctl("du", "/du/", "--depth=1");
    const rows = stdout
      .trimEnd()
      .split("\n")
      .map((line) => line.trim().split(/ {2,}/));
    assert.deepEqual(rows, [
      ["SIZE", "CURRENT", "HISTORY", "KEYS", "NAME"],
      ["2.4 MB", "1.4 MB", "1.0 MB", "1", "/du/big/"],
      ["9.0 kB", "9.0 kB", "0 B", "1", '"/du/line\\nbreak"'],
      ["2.4 MB", "1.4 MB", "1.0 MB", "2", "(total)"],
    ]);
    await whileWriting(() =>
      eventually(async () => {
        const json = await cluster.first.ctl("du", "/du/", "--writes=100ms", "--limit=1", "-w", "json");
        const { entries } = JSON.parse(json.stdout) as { entries: WireEntry[] };
        assert.deepEqual(
          entries.map((entry) => toEntry(entry).name),
          ["/du/hot/"],
        );
      }),
    );
    assert.match((await cluster.first.ctl("du", "--depth=0")).stderr, /--depth must be from 1 to 32/);
  });

  it("draws areas in proportion to the bytes, and shows what is written now", async () => {
    await cluster.first.put("/map/one/a", "v".repeat(300_000));
    await cluster.first.put("/map/two/a", "v".repeat(100_000));
    await withPage(`${cluster.first.url}/console/#/space?prefix=/map/`, async (page) => {
      const area = async (name: string) => {
        const box = await page.locator(`.tile[href$="prefix=/map/${name}/"]`).boundingBox();
        return box ? box.width * box.height : NaN;
      };
      await eventually(async () => assert.equal(Math.round((await area("one")) / (await area("two"))), 3));
      await click(page, "All keys");
      await whileWriting(() => hasTexts(page.getByLabel("Most written keys").getByRole("link"), ["/du/hot/key"]));
      await shows(page, "Bytes by prefix");
    });
  });
}
