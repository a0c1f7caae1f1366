// Times the tree and the Space page with many keys, from the click to the result. Exits with 1 above a limit.
import type { Page } from "playwright-core";

import { closeBrowser, withPage } from "./support/browser";
import { type Member, withCluster } from "./support/cluster";

const KEYS = Number(process.env.QUORATE_KEYS ?? 1_000_000);
const [LEVEL_MS, LEVEL_BYTES, SPACE_MS, STALL_MS] = [1000, 1_000_000, 5000, 100];

const digits = (n: number, width: number) => String(n).padStart(width, "0");

/** Half of the keys lie directly in one prefix, and the others in up to 1,000 prefixes that each need a call. */
const keyOf = (i: number) =>
  i % 2 === 0
    ? `/registry/events/event-${digits(i, 9)}`
    : `/registry/pods/team-${digits((i >> 1) % Math.min(1000, Math.ceil(KEYS / 1000)), 4)}/pod-${digits(i, 9)}`;

async function fill(member: Member) {
  const batch = 1024;
  let next = 0;
  const load = async () => {
    for (let from = next; from < KEYS; from = next) {
      next += batch;
      await member.putAll(
        Array.from({ length: Math.min(batch, KEYS - from) }, (_, i) => keyOf(from + i)),
        "v".repeat(100),
      );
    }
  };
  await Promise.all([load(), load(), load(), load()]);
}

function report(what: string, figures: string, isWithinLimits: boolean) {
  console.log(`${what.padEnd(32)}${figures}${isWithinLimits ? "" : "  ABOVE THE LIMIT"}`);
  if (!isWithinLimits) process.exitCode = 1;
}

/** Clicks one element and waits for another. The page takes the time itself, so that the driver's is not counted. */
function measure(page: Page, clicked: string, awaited: string) {
  return page.evaluate(
    async ([clicked, awaited]) => {
      performance.setResourceTimingBufferSize(10_000);
      performance.clearResourceTimings();
      const start = performance.now();
      document.querySelector<HTMLElement>(clicked)?.click();
      const isComplete = () => document.querySelector(awaited) && !document.querySelector(".tree-note");
      while (!isComplete() && performance.now() - start < 60_000) await new Promise((resume) => setTimeout(resume, 10));
      const ms = performance.now() - start;
      const requests = performance.getEntriesByType("resource") as PerformanceResourceTiming[];
      return { ms, requests: requests.length, bytes: requests.reduce((sum, one) => sum + one.transferSize, 0) };
    },
    [clicked, awaited] as const,
  );
}

/** The longest time that another client's get takes while `work` runs. */
async function slowestGet(member: Member, work: Promise<unknown>): Promise<number> {
  let [isDone, slowest] = [false, 0];
  const read = async () => {
    while (!isDone) {
      const start = performance.now();
      await member.get(keyOf(0));
      slowest = Math.max(slowest, performance.now() - start);
    }
  };
  await Promise.all([read(), work.finally(() => (isDone = true))]);
  return slowest;
}

async function browse(page: Page, member: Member) {
  await page.getByText("There are no leases").waitFor();
  const item = (path: string) => `[role=treeitem][title="${path}"]`;
  const below = (prefix: string) => `${item(prefix)} + [role=treeitem][title^="${prefix}"]`;
  const levels = [
    ["the first three levels", 'a[href="#/keys"]', item("/registry/pods/")],
    ...["/registry/pods/", "/registry/pods/team-0000/", "/registry/events/"].map((path) => [
      path,
      item(path),
      below(path),
    ]),
  ];
  for (const [what = "", clicked = "", awaited = ""] of levels) {
    const { ms, requests, bytes } = await measure(page, clicked, awaited);
    const figures = `${ms.toFixed(0)} ms, ${requests} requests, ${(bytes / 1000).toFixed(0)} kB`;
    report(what, figures, ms < LEVEL_MS && bytes < LEVEL_BYTES);
  }
  const space = measure(page, 'a[href="#/space"]', ".tile");
  const slowest = await slowestGet(member, space);
  const { ms, bytes } = await space;
  report("the Space page", `${ms.toFixed(0)} ms, ${(bytes / 1000).toFixed(0)} kB`, ms < SPACE_MS);
  report("the slowest get meanwhile", `${slowest.toFixed(1)} ms`, slowest < STALL_MS);
}

void withCluster({}, async ({ first }) => {
  await fill(first);
  console.log(`${KEYS} keys with values of 100 bytes`);
  await withPage(`${first.url}/console/#/leases`, (page) => browse(page, first));
}).finally(closeBrowser);
