// Makes docs/images/console.png: the Cluster page of three members under a load that rises and falls.
import { setTimeout as sleep } from "node:timers/promises";

import { closeBrowser, shows, withPage } from "./support/browser";
import { type Member, withCluster } from "./support/cluster";

const LOAD_MS = 120_000;

async function load(member: Member): Promise<void> {
  const start = Date.now();
  for (let i = 0; Date.now() - start < LOAD_MS; i++) {
    const key = `/app/${member.name}/${i % 2000}`;
    await Promise.all([member.put(key, "v".repeat(1000)), member.get(key), member.get(key)]);
    await sleep(20 + 10 * Math.sin((Date.now() - start) / 8000));
  }
}

void withCluster({ size: 3 }, ({ first, members }) =>
  withPage(
    `${first.url}/console/`,
    async (page) => {
      await Promise.all(members.map(load));
      await shows(page, "Nothing needs attention");
      await page.screenshot({ path: "../docs/images/console.png" });
    },
    { viewport: { width: 1280, height: 740 } },
  ),
).finally(closeBrowser);
