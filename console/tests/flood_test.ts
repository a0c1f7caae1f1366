// The Clients page, with a real cluster that one user floods.
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { after, before, it } from "node:test";

import { toBase64 } from "../src/lib/bytes";
import { logIn, shows, withPage } from "./support/browser";
import { Cluster, type Member, temporaryFolder, withCluster } from "./support/cluster";
import { eventually } from "./support/process";

const NAMED_MS = 10_000;
const MAX_WATCHES = 200;

interface Flood {
  /** The column that counts it. */
  column: string;
  /** The prefix that the page must name. */
  prefix?: string;
  request: (member: Member, token: string, round: number, signal: AbortSignal) => Promise<unknown>;
}

async function succeed(member: Member, path: string, body: object, token: string) {
  const { status, body: text } = await member.tryCall(path, body, token);
  assert.equal(status, 200, text);
}

const rangeOf = (name: string) => ({ key: toBase64(`/app/${name}/`), range_end: toBase64(`/app/${name}0`) });

/** By the name of the user that causes them. */
const FLOODS: Record<string, Flood> = {
  lister: {
    column: "Scanned",
    prefix: "/app/lists/",
    request: (member, token) => succeed(member, "kv/range", rangeOf("lists"), token),
  },
  writer: {
    column: "Writes",
    prefix: "/app/writes/",
    request: (member, token, round) => succeed(member, "kv/put", { key: toBase64(`/app/writes/${round}`) }, token),
  },
  watcher: {
    column: "Watches",
    prefix: "/app/watches/",
    request: async (member, token, _, signal) => {
      const body = JSON.stringify({ create_request: rangeOf("watches") }).repeat(MAX_WATCHES);
      const init = { method: "POST", headers: { authorization: token }, body, signal };
      // The stream lasts until the flood ends.
      await fetch(`${member.url}/v3/watch`, init)
        .then((response) => response.text())
        .catch((thrown: unknown) => assert(signal.aborted, String(thrown)));
    },
  },
  leaser: { column: "Leases", request: (member, token) => succeed(member, "lease/grant", { TTL: 3600 }, token) },
};

export function floodTests() {
  const cluster = new Cluster();
  before(async () => {
    await cluster.start({ size: 3 });
    await cluster.first.putAll(Array.from({ length: 500 }, (_, i) => `/app/lists/${i}`));
    for (const name of Object.keys(FLOODS)) await cluster.first.addUser(name, [["/app/", "/app0"]]);
    await cluster.first.enableAuth();
  });
  after(() => cluster.stop());

  const followers = () =>
    eventually(async () => {
      type Status = { header: { member_id: string }; leader?: string };
      const found = [];
      for (const member of cluster.members) {
        member.token = await member.logIn("root");
        const { header, leader } = await member.call<Status>("maintenance/status");
        if (header.member_id !== leader) found.push(member);
      }
      assert.equal(found.length, 2);
      return found as [Member, Member];
    });

  for (const [user, { column, prefix, request }] of Object.entries(FLOODS)) {
    it(`names the ${user} of one follower within 10 s on the page of another`, async () => {
      const [flooded, shown] = await followers();
      const token = await flooded.logIn(user);
      await withPage(`${shown.url}/console/#/clients`, async (page) => {
        await logIn(page, "root");
        await page.getByRole("main").getByRole("link", { name: column }).first().click();
        const controller = new AbortController();
        const flood = async () => {
          for (let round = 0; !controller.signal.aborted; round++)
            await request(flooded, token, round, controller.signal);
        };
        const leads = (table: string, name: string, partner: string) =>
          page
            .getByRole("region", { name: table })
            .locator("tbody tr:first-child th", { hasText: new RegExp(`^${name}${partner}`) })
            .waitFor({ timeout: NAMED_MS });
        const named = Promise.all([
          leads("Callers", user, prefix ? `most on${prefix}$` : ""),
          prefix && leads("Prefixes", prefix, `most by${user}$`),
        ]);
        await Promise.all([flood(), named.finally(() => controller.abort())]);
      });
    });
  }

  it("shows a prefix that has used up its quota", async (test) => {
    const folder = temporaryFolder();
    test.after(() => rmSync(folder, { recursive: true }));
    writeFileSync(`${folder}/limits`, '[[quota]]\nprefix = "/app/"\nkeys = 3\nsize = "64 MiB"\n');
    await withCluster({ flags: ["--enable-console", `--limits-file=${folder}/limits`] }, async ({ first }) => {
      for (let i = 0; i < 3; i++) await first.put(`/app/${i}`, "v");
      await withPage(`${first.url}/console/#/space`, async (page) => {
        await page.getByRole("row", { name: /^\/app\/ .* of 64 MiB 3 of 3 100/ }).waitFor();
      });
    });
  });

  it("marks a caller that is over its limit, and finds it in the totals", async (test) => {
    const folder = temporaryFolder();
    test.after(() => rmSync(folder, { recursive: true }));
    writeFileSync(`${folder}/limits`, '[[limit]]\naddress = "127.0.0.1"\nwrites = 0\nenforce = false\n');
    await withCluster({ flags: ["--enable-console", `--limits-file=${folder}/limits`] }, async ({ first }) => {
      for (let i = 0; i < 7; i++) await first.put(`/app/limited/${i}`, "v");
      await withPage(`${first.url}/console/#/clients?totals=1`, async (page) => {
        await page.getByRole("row", { name: /^127\.0\.0\.1 address limited .* 7 0$/ }).waitFor();
        await page.getByRole("row", { name: /^\/app\/limited\/ most by 127\.0\.0\.1 address 7 0 7 / }).waitFor();
      });
    });
  });

  it("is not for ordinary users", () =>
    withPage(`${cluster.first.url}/console/#/clients`, async (page) => {
      await logIn(page, "lister");
      await shows(page, "This page needs the role quorate:monitor");
    }));

  it("names a member that does not respond", async () => {
    const [lost, shown] = await followers();
    await withPage(`${shown.url}/console/#/clients`, async (page) => {
      await logIn(page, "root");
      await shows(page, "Total");
      await lost.kill();
      await shows(page, `The clients of ${lost.name} are not counted`);
    });
  });
}
