import type { Page } from "playwright-core";

/** A response of Inspect.Load with each kind of row. */
export const LOAD = {
  window_seconds: "10",
  total: {
    calls: "130000",
    reads: "125000",
    writes: "4005",
    bytes: "5790000000",
    watches: "10002",
    limited: "70",
    behind: "3",
  },
  callers: [
    {
      caller: btoa("batch"),
      prefix: btoa("/registry/pods/"),
      calls: "123456",
      reads: "120000",
      writes: "25",
      bytes: "5780000000",
      scanned_keys: "98700000",
      watches: "10000",
      events: "4000",
      lease_grants: "1",
      time_ns: "2500000000",
      limited: "70",
      behind: "3",
    },
    { caller: btoa("10.0.0.7"), is_address: true, calls: "30" },
    { caller: btoa("<img src=x>\xe2\x80\xae\x1b"), prefix: btoa("/\xff &#"), calls: "20" },
    { is_other: true, calls: "10" },
  ],
  prefixes: [
    { prefix: btoa("/registry/pods/"), caller: btoa("batch"), calls: "123456" },
    { calls: "30" },
    { prefix: btoa("\0"), calls: "5" },
  ],
  missing: [{ ID: "255", name: btoa("member-3"), error: btoa("it did not respond") }, { ID: "171" }],
};

/** Responds to the page's calls of Inspect.Load with LOAD. Returns the requests, to which later ones are added. */
export async function mockLoad(page: Page): Promise<object[]> {
  const requests: object[] = [];
  await page.route("**/v3/inspect/load", (route) => {
    const request = route.request().postDataJSON() as { totals?: boolean };
    requests.push(request);
    return route.fulfill({ json: { ...LOAD, window_seconds: request.totals ? undefined : LOAD.window_seconds } });
  });
  return requests;
}
