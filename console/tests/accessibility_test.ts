// Every page in both themes, checked by axe-core, and on a phone. QUORATE_SCREENSHOTS names a folder for pictures.
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { after, before, it } from "node:test";
import axe from "axe-core";
import type { Page } from "playwright-core";

import { click, go, logIn, shows, withPage } from "./support/browser";
import { Cluster, temporaryFolder } from "./support/cluster";
import { kubernetesValue } from "./support/kubernetes";
import { mockLoad } from "./support/load";

/** Each with a text that it shows once it is complete. */
const VIEWS = {
  cluster: "member-1",
  "keys?prefix=/app/": "Revision",
  "keys?prefix=/colour0/": "40.1 kB",
  "keys?prefix=/app/&view=new": "Hexadecimal",
  "keys?search=/none": "No keys with this prefix",
  "keys?key=/app/json": "CRC-32",
  "keys?key=/app/pod": "in shop",
  "keys?key=/app/secrets/a": "Reveal",
  "keys?key=/app/gone": "its history",
  "keys?key=/app/gone&view=history": "No earlier version",
  "keys?prefix=/app/&view=deleted": "Open a key to put it back",
  space: "Quotas of prefixes",
  "space?prefix=/many/": "smaller entries",
  clients: "Total",
  leases: "of 1 h",
  "leases?id=1": "1 key",
  "access?user=root": "May write",
};

async function violationsOf(page: Page, view: string): Promise<string[]> {
  const { violations } = await page.evaluate<axe.AxeResults>("axe.run({ resultTypes: ['violations'] })");
  return violations.flatMap(({ id, nodes }) =>
    nodes.slice(0, 3).map(({ html, failureSummary = "" }) => `${view}: ${id}: ${html}: ${failureSummary}`),
  );
}

/** Runs in the page. Nothing may be hidden by scrolling, or reach out of its cell. */
function misfits(): string[] {
  const failing = (selector: string, test: (element: Element) => boolean) =>
    Array.from(document.querySelectorAll(selector))
      .filter(test)
      .map((element) => `${element.tagName} ${element.className}`);
  return [
    ...failing(
      "html, main, .card, .badge, .load, .members, .plugins",
      (element) => element.scrollWidth > Math.min(element.clientWidth, 390),
    ),
    ...failing(":is(table, .tree) .ellipsis:not(.key-text)", (element) => element.scrollWidth > element.clientWidth),
    ...failing("td.number", (element) => element.scrollWidth > element.clientWidth),
    ...failing(".pane, .page-header .grow", (element) => element.clientWidth < 350),
    ...failing(".members th", (element) => element.clientHeight > 60),
  ];
}

export function accessibilityTests() {
  const cluster = new Cluster();
  before(async () => {
    const folder = temporaryFolder();
    process.once("exit", () => rmSync(folder, { recursive: true }));
    writeFileSync(
      `${folder}/limits`,
      '[[quota]]\nprefix = "/many/"\nkeys = 100000\nsize = "512 MiB"\nenforce = false\n',
    );
    await cluster.start({ flags: ["--enable-console", `--limits-file=${folder}/limits`] });
    const { first } = cluster;
    await first.call("lease/grant", { ID: 1, TTL: 3600 });
    await first.put("/app/json", '{"a":[1,"b"]}', "1");
    await first.put("/app/pod", kubernetesValue("Pod", "web", { app: "web" }));
    await first.put("/app/secrets/a", "v");
    await first.put("/app/kube-prometheus-stack-kube-state-metrics-6b7f9c8d5-x2k4q", "v");
    for (const value of ["old", "new \r\n"]) await first.put("/app/gone", value);
    await first.delete("/app/gone");
    // A tile of each colour, and more keys than the Space page lists.
    for (let i = 0; i < 8; i++) await first.putAll([`/colour${i}/a`, `/colour${i}/b`], "v".repeat(20_000));
    await first.putAll(Array.from({ length: 1000 }, (_, i) => `/many/${i}`));
    await first.putAll(["/many/a/1", "/many/b/1"], "v".repeat(10_000));
    await first.enableAuth();
  });
  after(() => cluster.stop());

  it("fits a phone", () =>
    withPage(
      `${cluster.first.url}/console/`,
      async (page) => {
        await mockLoad(page);
        await logIn(page, "root");
        const found: string[] = [];
        for (const [view, text] of Object.entries(VIEWS)) {
          await go(page, `#/${view}`);
          await shows(page, text);
          const folder = process.env.QUORATE_SCREENSHOTS;
          if (folder) await page.screenshot({ path: `${folder}/${view.replace(/\W+/g, "-")}.png`, fullPage: true });
          found.push(...(await page.evaluate(misfits)).map((name) => `${view}: ${name}`));
        }
        assert.deepEqual(found, []);
      },
      { viewport: { width: 390, height: 844 }, isMobile: true, reducedMotion: "reduce" },
    ));

  for (const colorScheme of ["light", "dark"] as const) {
    it(`has no violations in the ${colorScheme} theme`, () =>
      withPage(
        `${cluster.first.url}/console/`,
        async (page) => {
          await mockLoad(page);
          await page.evaluate(axe.source);
          await page.getByLabel("Password").waitFor();
          const found = await violationsOf(page, "login");
          await logIn(page, "root");
          for (const [view, text] of Object.entries(VIEWS)) {
            await go(page, `#/${view}`);
            await shows(page, text);
            found.push(...(await violationsOf(page, view)));
          }
          await go(page, "#/keys?key=/app/gone&view=history");
          await click(page, "Put back");
          found.push(...(await violationsOf(page, "put back")));
          await page.keyboard.press("Escape");
          await click(page, "Live");
          await page.locator(".toolbar .dot.good").waitFor();
          for (const value of ["a", "b"]) await cluster.first.put("/app/gone", value);
          await cluster.first.delete("/app/gone");
          await page.locator(".change summary", { hasText: "delete" }).click();
          found.push(...(await violationsOf(page, "live")));
          assert.equal(found.join("\n"), "");
        },
        { colorScheme, reducedMotion: "reduce" },
      ));
  }
}
