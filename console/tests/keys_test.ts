// The Keys and Leases pages, without authentication.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Page } from "playwright-core";

import { crc32 } from "../src/lib/bytes";
import { click, go, hasTexts, shows, treeItems, withPage } from "./support/browser";
import { Cluster, withCluster } from "./support/cluster";
import { field, kubernetesValue } from "./support/kubernetes";
import { eventually } from "./support/process";
import { SEEDED, seededRandom } from "./support/random";

export function keysTests() {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());
  const open = (view: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/${view}`, body);
  const valueOf = async (key: string) => (await cluster.first.get(key))?.value;

  it("says when there is nothing to show, and keeps the chosen theme", () =>
    open("keys", async (page) => {
      await shows(page, "There are no keys here");
      for (const [name, text] of Object.entries({
        Space: "Nothing is stored",
        Leases: "no leases",
        Access: "no users",
      })) {
        await click(page, name);
        await shows(page, text);
      }
      await click(page, "Dark theme");
      await page.reload();
      await page.locator("html[data-theme=dark]").waitFor();
    }));

  it(`lists a level in pages, with the count of each prefix ${SEEDED}`, async () => {
    const random = seededRandom();
    const children = Array.from({ length: 120 }, (_, i) => ({
      name: `n${String(i).padStart(3, "0")}`,
      count: [0, 0, 1, 2, 9, 70][random(6)] ?? 0,
    }));
    const keysOf = ({ name, count }: (typeof children)[number]) =>
      count === 0 ? [`/level/${name}`] : Array.from({ length: count }, (_, i) => `/level/${name}/${i}/x`);
    await cluster.first.putAll(["/level/", ...children.flatMap(keysOf)]);
    const rows = ["(the prefix itself)", ...children.map(({ name, count }) => (count ? `${name}/ ${count}` : name))];
    await open("keys?search=/level/", async (page) => {
      for (const shown of [50, 100]) {
        await hasTexts(treeItems(page), [...rows.slice(0, shown), "Show more"]);
        await treeItems(page).last().click();
      }
      await hasTexts(treeItems(page), rows);
      await page.getByLabel("Search by prefix").fill("/level/n11");
      await page.keyboard.press("Enter");
      await hasTexts(treeItems(page), rows.slice(111));
    });
  });

  it("opens a key with the keyboard alone, at a URL that survives a reload", async () => {
    await cluster.first.putAll(["/kb/a", "/kb/b/1"]);
    await cluster.first.put("/kb/b/\xff &+#%", "found");
    await open("keys?search=/kb/", async (page) => {
      await hasTexts(treeItems(page), ["a", "b/ 2"]);
      await page.getByLabel("Search by prefix").focus();
      for (const key of ["Tab", "ArrowDown", "ArrowRight"]) await page.keyboard.press(key);
      await hasTexts(treeItems(page), ["a", "b/ 2", "1", "\\xff &+#%"]);
      for (const key of ["End", "Enter"]) await page.keyboard.press(key);
      await hasTexts(page.getByLabel("Value"), ["found"]);
      await page.reload();
      await hasTexts(page.getByLabel("Value"), ["found"]);
      await hasTexts(page.locator("[aria-selected=true]"), ["\\xff &+#%"]);
    });
  });

  it("shows JSON, binary and Kubernetes values, and masks a Secret in every view", async () => {
    const secret = (password: string) =>
      kubernetesValue("Secret", "db", {}, field(2, field(1, "pw") + field(2, password)));
    await cluster.first.put("/v/json", '{"a":[1]}');
    await cluster.first.put("/v/binary", "\0\xffA");
    await cluster.first.put("/v/pod", kubernetesValue("Pod", "web-1", { app: "web" }));
    await cluster.first.put("/v/secret", secret("hunter1"));
    await open("keys?key=/v/json", async (page) => {
      assert.equal(await page.getByLabel("Value").innerText(), '{\n  "a": [\n    1\n  ]\n}');
      await go(page, "#/keys?key=/v/binary");
      await hasTexts(page.getByLabel("Value"), ["000000 00ff 41 ..A"]);
      await go(page, "#/keys?key=/v/pod");
      await hasTexts(page.getByLabel("Kubernetes object"), ["Pod web-1 in shop · v1 app=web"]);
      assert.equal(await page.getByRole("link", { name: "Edit" }).count(), 0);

      await go(page, "#/keys?key=/v/secret&view=live");
      await hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
      await cluster.first.put("/v/secret", secret("hunter2"));
      await page.locator(".change summary").click();
      for (const [view, masks] of [
        ["Live", 1],
        ["History", 2],
        ["Value", 1],
      ] as const) {
        await click(page, view);
        await hasTexts(page.locator(".masked strong"), Array<string>(masks).fill("This Secret is masked"));
        assert.doesNotMatch(await page.content(), /hunter/);
      }
      await click(page, "Reveal");
      await shows(page, "hunter2");
    });
  });

  it("creates a key, but not over one that exists", () =>
    open("keys?prefix=/new/&view=new", async (page) => {
      await page.getByLabel("Key", { exact: true }).fill("/new/k");
      await page.getByLabel("Value").fill("grüß");
      await click(page, "Save");
      await shows(page, "version 1");
      assert.equal(await valueOf("/new/k"), "gr\xc3\xbc\xc3\x9f");
      await go(page, "#/keys?prefix=/new/k&view=new");
      await page.getByLabel("Hexadecimal").check();
      await page.getByLabel("Value").fill("00 ff");
      await click(page, "Save");
      await shows(page, "The key already exists");
      await click(page, "Overwrite");
      await shows(page, "version 2");
      assert.equal(await valueOf("/new/k"), "\0\xff");
    }));

  it("keeps the line ends of pasted text, or says that it changes them", () =>
    open("keys?prefix=/pasted&view=new", async (page) => {
      await page.context().grantPermissions(["clipboard-write"]);
      const paste = async (place: string, text: string) => {
        await page.getByRole("textbox", { name: "Value" }).press(place);
        await page.evaluate((copied) => navigator.clipboard.writeText(copied), text);
        await page.keyboard.press("Control+V");
      };
      const savesAs = async (value: string) => {
        await click(page, "Save");
        await shows(page, `CRC-32 ${crc32(value)}`);
        assert.equal(await valueOf("/pasted"), value);
        await click(page, "Edit");
      };
      await paste("Control+A", "a\r\nb\r\n");
      await savesAs("a\r\nb\r\n");
      await paste("Control+End", "c\n");
      await shows(page, "All will be saved as CRLF");
      await savesAs("a\r\nb\r\nc\r\n");
      await paste("Control+A", "d\ne");
      await savesAs("d\ne");
      await paste("Control+A", "f\rg");
      await shows(page, "All will be saved as LF");
      await page.getByLabel("CRLF line ends").check();
      await savesAs("f\r\ng");
    }));

  it("refuses an edit and a delete after a concurrent change, and shows the difference", async () => {
    await cluster.first.call("lease/grant", { ID: "9007199254740993", TTL: 3600 });
    await cluster.first.put("/edit", "same\nold", "9007199254740993");
    await open("keys?key=/edit&view=edit", async (page) => {
      await page.getByLabel("Value").fill("same\nmine");
      await cluster.first.put("/edit", "same\ntheirs", "9007199254740993");
      await click(page, "Refresh");
      await shows(page, "version 2");
      await click(page, "Save");
      await shows(page, "Not saved.");
      await hasTexts(page.locator(".diff del, .diff ins"), ["theirs", "mine"]);
      assert.equal(await valueOf("/edit"), "same\ntheirs");
      await shows(page, "it keeps its lease");
      await click(page, "Overwrite");
      await shows(page, "version 3");
      assert.deepEqual(await cluster.first.get("/edit"), { value: "same\nmine", lease: "9007199254740993" });

      await click(page, "Delete");
      await cluster.first.put("/edit", "same\nlater");
      await click(page, "Delete");
      await hasTexts(page.locator(".diff del, .diff ins"), ["mine", "later"]);
      assert.equal(await valueOf("/edit"), "same\nlater");
      await click(page, "Delete anyway");
      await eventually(async () => assert.equal(await valueOf("/edit"), undefined));
    });
  });

  it("keeps an unsaved edit, and warns before it creates a leased key again", async () => {
    await cluster.first.call("lease/grant", { ID: 77, TTL: 3600 });
    await cluster.first.put("/draft", "stored", "77");
    await open("keys?key=/draft&view=edit", async (page) => {
      const editor = page.getByRole("textbox", { name: "Value" });
      await editor.fill("cancelled");
      await click(page, "Cancel");
      await click(page, "Edit");
      assert.equal(await editor.inputValue(), "stored");
      await editor.fill("unsaved");
      await click(page, "History");
      await page.getByLabel("Version 1").waitFor();
      await page.goBack();
      assert.equal(await editor.inputValue(), "unsaved");
      await cluster.first.call("lease/revoke", { ID: 77 });
      await click(page, "Refresh");
      await shows(page, "does not exist");
      await click(page, "Save");
      await shows(page, "it has no lease and does not expire");
      await click(page, "Create it again");
      await eventually(async () => assert.equal(await valueOf("/draft"), "unsaved"));
    });
  });

  it("asks before it deletes a prefix, and deletes no more keys than it has counted", async () => {
    await cluster.first.putAll(["/del/1", "/del/2/x", "/del0"]);
    await open("keys?prefix=/del/", async (page) => {
      await click(page, "Delete prefix");
      await shows(page, "This deletes 2 keys");
      await page.keyboard.press("Escape");
      await click(page, "Delete prefix");
      await shows(page, "This deletes 2 keys");
      await cluster.first.put("/del/3", "v");
      await click(page, "Delete 2 keys");
      await shows(page, "Nothing was deleted.");
      assert.equal(await valueOf("/del/1"), "v");
      await click(page, "Delete 3 keys");
      await page.getByRole("dialog").waitFor({ state: "detached" });
      assert.deepEqual(await Promise.all(["/del/1", "/del/3", "/del0"].map(valueOf)), [undefined, undefined, "v"]);
    });
  });

  it("shows a lease's time and keys, and its end", async () => {
    await cluster.first.call("lease/grant", { ID: 255, TTL: 7200 });
    for (const key of ["/leased/a", "/leased/b"]) await cluster.first.put(key, "v", "255");
    await open("leases", async (page) => {
      await page.getByRole("row", { name: /^0{14}ff (2 h|1 h \d+ min) of 2 h 2 \/leased\/a$/ }).waitFor();
      await click(page, "00000000000000ff");
      await hasTexts(page.locator(".lease-keys a"), ["/leased/a", "/leased/b"]);
      await cluster.first.call("lease/revoke", { ID: 255 });
      await shows(page, "expired or revoked");
    });
  });

  it("lists thousands of leases once, and then polls only the rows that it shows", () =>
    withCluster({}, async ({ first }) => {
      const leases = process.env.QUORATE_SOAK ? 20_000 : 2_000;
      let granted = 0;
      const grant = async () => {
        while (granted < leases) await first.call("lease/grant", { ID: ++granted, TTL: 3600 });
      };
      await Promise.all(Array.from({ length: 64 }, grant));
      await withPage(`${first.url}/console/#/leases`, async (page) => {
        await shows(page, `${leases.toLocaleString("en-US")} leases`);
        let [lists, rows] = [0, 0];
        page.on("request", (request) => {
          if (request.url().endsWith("/lease/leases")) lists++;
          if (request.url().endsWith("/lease/timetolive")) rows++;
        });
        await click(page, "Next");
        await page.getByRole("link", { name: "0000000000000015", exact: true }).waitFor();
        await first.call("lease/revoke", { ID: 0x15 });
        await shows(page, "expired or revoked");
        // Each row of both pages asks twice at first, so the rest are polls.
        await eventually(() => assert(rows >= 100));
        assert.equal(lists, 0);
        await click(page, "Refresh");
        await shows(page, `${(leases - 1).toLocaleString("en-US")} leases`);
        assert.equal(lists, 1);
      });
    }));
}
