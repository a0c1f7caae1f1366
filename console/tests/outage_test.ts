// Every view at once, while its data changes, the quorum is lost, and its member hangs. Nobody clicks.
import assert from "node:assert/strict";
import { it } from "node:test";
import type { Page, Request, Response } from "playwright-core";

import { hasTexts, shows, withPage } from "./support/browser";
import { type Member, withCluster } from "./support/cluster";
import { eventually } from "./support/process";

const LEASES = 20;

/** What each view shows at first, and after change(). */
const VIEWS: Record<string, [string | RegExp, string | RegExp]> = {
  cluster: [/^Keys1$/, /^Keys2$/],
  "keys?prefix=/app/": ["1 key", "added"],
  "keys?key=/app/a": ["first value", "second value"],
  "keys?key=/app/a&view=edit": ["Hexadecimal", "Someone has changed the key"],
  "keys?key=/app/a&view=history": ["first value", "This history is out of date"],
  "keys?prefix=/app/&view=live": [/^1 key/, "/app/added"],
  "keys?prefix=/app/&view=deleted": ["No deleted key", "/app/gone"],
  "space?prefix=/app/": ["Largest", "added"],
  "clients?totals=1": ["Total", "/other/"],
  leases: [`${LEASES} leases`, "/app/added"],
  "leases?id=1": ["No key is attached", "/app/added"],
  access: ["There are no users", "alice"],
};

async function change(member: Member) {
  await member.put("/app/a", "second value");
  await member.put("/app/added", "v", "1");
  for (const key of ["/app/gone", "/other/gone"]) {
    await member.put(key, "v");
    await member.delete(key);
  }
  await member.addUser("alice");
}

/** Each view has its own profile, and so its own connections. */
function withViews(url: string, views: string[], body: (pages: Map<string, Page>) => Promise<void>): Promise<void> {
  const pages = new Map<string, Page>();
  const open = ([view, ...rest]: string[]): Promise<void> =>
    view === undefined
      ? body(pages)
      : withPage(`${url}/console/#/${view}`, async (page) => {
          pages.set(view, page);
          await open(rest);
        });
  return open(views);
}

const notice = (page: Page) => page.getByRole("alert");
const liveState = (page: Page) => page.locator(".toolbar [role=status]");

/** Waits for a failed read of each row's time. */
function eachTermIsRefused(page: Page): Promise<unknown> {
  const isRefused = (ID: string) => (response: Response) =>
    !response.ok() && response.request().postData() === JSON.stringify({ ID });
  return Promise.all(Array.from({ length: LEASES }, (_, i) => page.waitForResponse(isRefused(`${i + 1}`))));
}

export function outageTests() {
  it("never passes old data off as current", () =>
    withCluster({ size: 2 }, async ({ first, members: [, other] }) => {
      assert(other);
      await first.put("/app/a", "first value");
      for (let ID = 1; ID <= LEASES; ID++) await first.call("lease/grant", { ID, TTL: 3600 });
      await withViews(first.url, Object.keys(VIEWS), async (pages) => {
        const [leases, live] = [pages.get("leases"), pages.get("keys?prefix=/app/&view=live")];
        assert(leases && live);
        // The first failure ends the test, because each later check would use up its own time limit.
        const inEach = async (what: string, check: (page: Page, view: string) => Promise<unknown>) => {
          for (const [view, page] of pages)
            await check(page, view).catch((cause: unknown) => assert.fail(`${view} never ${what}: ${String(cause)}`));
        };
        const catchesUp = (page: Page) => notice(page).first().waitFor({ state: "detached" });

        await inEach("shows its data", (page, view) => shows(page, VIEWS[view]?.[0] ?? ""));
        await hasTexts(liveState(live), ["Live"]);
        await leases
          .locator(".time-left")
          .nth(LEASES - 1)
          .waitFor();
        await change(first);
        await inEach("shows a change from outside", (page, view) => shows(page, VIEWS[view]?.[1] ?? ""));

        await other.kill();
        await inEach("names the lost quorum", (page, view) =>
          shows(page, view === "cluster" ? "The cluster has no leader" : /out of date\. No leader.* was read at \d/),
        );
        // Leases neither counts down nor links to the dead member.
        await notice(leases)
          .filter({ hasText: "No leader", hasNot: leases.getByRole("link") })
          .waitFor();
        const times = () => leases.locator(".time-left").allInnerTexts();
        await eachTermIsRefused(leases);
        const before = await times();
        assert.equal(before.length, LEASES);
        for (let i = 0; i < 2; i++) await eachTermIsRefused(leases);
        assert.deepEqual(await times(), before);
        await other.start();
        await inEach("catches up with the quorum", (page, view) =>
          view === "cluster" ? shows(page, /^leader$/) : catchesUp(page),
        );

        const open = new Set<Request>();
        let ended = 0;
        leases.on("request", (request) => {
          if (request.url().includes("/lease/")) open.add(request);
        });
        leases.on("requestfinished", (request) => open.delete(request));
        leases.on("requestfailed", (request) => (open.delete(request), ended++));
        await first.whileFrozen(async () => {
          await inEach("says that the member hangs", (page) =>
            shows(page, /out of date\. The member (has not responded|does not respond).* was read at \d/),
          );
          await hasTexts(liveState(live), ["Out of date"]);
          // Calls that hang leave connections to others, and end.
          await notice(leases).getByRole("link", { name: other.name }).waitFor();
          await eventually(() => assert(ended > 0 && open.size > 0));
          assert(open.size <= 3, `${open.size} calls are open`);
        });
        await inEach("catches up with the member", catchesUp);
        await eventually(() => first.put("/app/last", "v"));
        await shows(live, "/app/last");
      });
    }));
}
