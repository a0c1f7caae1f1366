// What needs attention: the cases that `quoratectl status` must also pass, and the read that the page makes.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { it } from "node:test";

import shared from "../../tests/tools/testdata/findings.json";
import { findProblems } from "../src/cluster/findings";
import { leaderOf, METRICS, toMember, type WireInspection, type WireMember, withRivals } from "../src/cluster/model";
import { logIn, shows, withPage } from "./support/browser";
import { temporaryFolder, withCluster } from "./support/cluster";
import { QUORATECTL, run } from "./support/process";

type Given = Omit<WireMember, "ID"> & { status?: object; metrics?: Record<string, number>; readError?: string };

/** RFC 7386. */
function mergePatch(target: unknown, patch: unknown): unknown {
  if (typeof patch !== "object" || patch === null || Array.isArray(patch)) return patch;
  const merged = new Map<string, unknown>(Object.entries(target ?? {}));
  for (const [name, value] of Object.entries(patch)) {
    if (value === null) merged.delete(name);
    else merged.set(name, mergePatch(merged.get(name), value));
  }
  return Object.fromEntries(merged);
}

function inspectionOf({ status, metrics = {} }: Given): WireInspection {
  const lines = Object.entries(metrics).map(([name, value]) => `${name} ${value}\n`);
  const selected = lines.filter((line) => METRICS.some((name) => line.startsWith(name)));
  return { status: status && { header: {}, ...status }, metrics: btoa(selected.join("")) };
}

export function findingsTests() {
  for (const { name, members: patches, findings, lasts } of shared.cases) {
    it(name, () => {
      const given = patches.map((patch, i) => ({ ID: `${i + 1}`, ...(mergePatch(shared.healthy, patch) as Given) }));
      const members = given.map((one) => toMember(one, inspectionOf(one)));
      const { ID: self = "1", readError } = given.find((one) => one.readError) ?? {};
      const cluster = { id: "7", self, members, leader: leaderOf(members), readError, time: 0 };
      const later = withRivals({ ...cluster, time: lasts ? 3000 : 2000 }, withRivals(cluster, undefined));
      const found = findProblems(later, shared.now * 1000).map(
        ({ kind, member, isError }) => kind + (member ? `@${member}` : "") + (isError ? "!" : ""),
      );
      assert.deepEqual(found.sort(), [...findings].sort());
    });
  }

  it("says that a cluster is a standby", (context) =>
    withCluster({}, async ({ first: source }) => {
      const folder = temporaryFolder();
      context.after(() => rmSync(folder, { recursive: true }));
      assert.equal(
        (await run(QUORATECTL, `--endpoints=${source.url}`, "snapshot", "save", `${folder}/seed.db`)).code,
        0,
      );
      const flags = ["--enable-console", `--restore-from=${folder}/seed.db`, `--standby-of=${source.url}`];
      await withCluster({ flags }, ({ first }) =>
        withPage(`${first.url}/console/`, (page) => shows(page, /is a standby\. Role: following\. Lag: 0 revisions/)),
      );
    }));

  it("reports a read that hangs, and does not take a denial for a success", () =>
    withCluster({}, ({ first }) =>
      withPage(`${first.url}/console/`, async (page) => {
        await shows(page, "Nothing needs attention");
        await shows(page, "/ 2 GiB");
        await page.route("**/kv/range", () => undefined);
        await shows(page, "A linearizable read failed. Cause: the member does not respond.");
        await page.unrouteAll();
        await shows(page, "Nothing needs attention");

        await first.addUser("alice");
        await first.enableAuth();
        await logIn(page, "alice");
        await page.route("**/member/list", (route) =>
          route.request().postData()?.includes("linearizable")
            ? route.fulfill({ status: 503, json: { code: 14, message: "etcdserver: request timed out" } })
            : route.continue(),
        );
        await shows(page, "A linearizable read failed. Cause: request timed out.");
        await page.unrouteAll();
        await shows(page, "Nothing needs attention");
      }),
    ));
}
