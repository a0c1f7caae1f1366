// Node's etcd3, which is looked up in NODE_PATH. See run.py.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import process from "node:process";
import { after, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

const { Etcd3 } = createRequire(import.meta.url)("etcd3");
const [port, pid] = process.argv.slice(2).map(Number);
const client = new Etcd3({ hosts: `127.0.0.1:${port}` });
const ten = (make) => Promise.all(Array.from({ length: 10 }, (_, index) => make(index)));
after(() => client.close());

// The returned function waits for so many events, and gives the number in each response.
async function watch(builder) {
  const watcher = builder.watcher();
  const sizes = [];
  watcher.on("data", (response) => sizes.push(response.events.length));
  await once(watcher, "connected");
  return async (events) => {
    while (sizes.reduce((sum, size) => sum + size, 0) < events) await once(watcher, "data");
    return sizes;
  };
}

it("a resumed watch", async () => {
  const { header } = await client.put("r").value("");
  await client.put("r").value("");
  const responses = await watch(client.watch().key("r").startRevision(header.revision));
  assert.deepEqual(await responses(2), [2]);
});

it("two watches on a stream", async () => {
  const both = [await watch(client.watch().key("t")), await watch(client.watch().prefix("t"))];
  await ten(() => client.put("t").value(""));
  for (const responses of both) assert.equal((await responses(10)).length, 10);
});

it("leases that end together", async () => {
  const responses = await watch(client.watch().prefix("l/").only("delete"));
  await ten((index) => client.lease(3, { autoKeepAlive: false }).put(`l/${index}`).value(""));
  assert.equal((await responses(10)).length, 10);
});

it("a paused member", async () => {
  const leases = await ten(() => client.lease(9));
  await ten((index) => leases[index].put(`p/${index}`).value(""));
  process.kill(pid, "SIGSTOP");
  await sleep(6500);
  process.kill(pid, "SIGCONT");
  await sleep(12000);
  assert.equal(await client.getAll().prefix("p/").count(), 10);
  await ten((index) => leases[index].revoke());
});

it("an election", async () => {
  const election = client.election("e");
  const first = await election.campaign("first").wait();
  const second = election.campaign("second");
  assert.equal(await election.leader(), "first");
  await Promise.all([second.wait(), first.resign()]);
  assert.equal(await election.leader(), "second");
  await second.resign();
});
