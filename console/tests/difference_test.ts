// Two values that differ never look the same. The tests compare pixels, because equal looks can have different text.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import type { Locator, Page } from "playwright-core";

import { type Bytes, crc32, encodeUtf8 } from "../src/lib/bytes";
import { click, go, hasTexts, shows, withPage } from "./support/browser";
import { Cluster } from "./support/cluster";
import { field, kubernetesValue } from "./support/kubernetes";

const LONG = "x".repeat(150_000);
const pod = (rest: Bytes) => kubernetesValue("Pod", "web", {}, rest);
const utf8 = (before: string, after: string): [Bytes, Bytes] => [encodeUtf8(before), encodeUtf8(after)];

/** Their text itself must look different. */
const MARKED: Record<string, [Bytes, Bytes]> = {
  crlf: ["a\nb", "a\r\nb"],
  "trailing blank": ["a\nb", "a \nb"],
  "trailing blanks": ["a ", "a  "],
  "final newline": ["a", "a\n"],
  "final newlines": ["a\n", "a\n\n"],
  tab: ["a       b", "a\tb"],
  "no-break space": utf8("a b", "a\u00a0b"),
  "zero width": utf8("a\u200bb", "a\u200cb"),
  "byte order mark": utf8("a", "\ufeffa"),
  "variation selector": utf8("a", "a\ufe0f"),
  override: utf8("ab", "\u202eba"),
  cyrillic: utf8("pay", "p\u0430y"),
  "in a JSON string": utf8('["a"]', '["a\u2060"]'),
  "big number": ["[9007199254740992]", "[9007199254740993]"],
  "number's form": ["[1]", "[1.0]"],
  "duplicate member": ['{"a":2}', '{"a":1,"a":2}'],
  "order of members": ['{"2":0,"1":0}', '{"1":0,"2":0}'],
  escape: ['["a"]', '["\\u0061"]'],
  "protobuf string": [pod(field(2, "a")), pod(field(2, encodeUtf8("a\u200b")))],
};

/** Their usual form looks the same. */
const ALIKE: Record<string, [Bytes, Bytes]> = {
  "greek and cyrillic": utf8("\u03bf", "\u043e"),
  "composed accent": utf8("\u00e9", "e\u0301"),
  "JSON's white space": ['{"a": 1}', '{"a" :1}'],
  "JSON's line ends": ["[1]\n", "[1]\r"],
  "empty protobuf field": [pod(field(2, "")), pod(field(3, ""))],
  "protobuf envelope": [pod("") + field(3, "a"), pod("") + field(3, "b")],
  "protobuf number and bytes": [pod("\x10\x50"), pod(field(2, "\x80"))],
  "a dump and its text": ["\0", `000000  00${" ".repeat(39)}.`],
  "beyond the cut": [`${LONG}a`, `${LONG}b`],
};

export function differenceTests() {
  const cluster = new Cluster();
  before(() => cluster.start());
  after(() => cluster.stop());
  const open = (view: string, body: (page: Page) => Promise<void>) =>
    withPage(`${cluster.first.url}/console/#/${view}`, body);
  async function openHistory(page: Page, key: string, values: Bytes[]) {
    for (const value of values) await cluster.first.put(key, value);
    await go(page, `#/keys?key=${encodeURIComponent(key)}&view=history`);
    await hasTexts(page.locator(".pane h2"), [key]);
    await page.getByLabel(`Version ${values.length} `).waitFor();
  }

  it("draws values differently that differ in what is invisible", () =>
    open("keys", async (page) => {
      for (const [name, pair] of Object.entries(MARKED)) {
        const pictures = [];
        // At the same place, so that nothing else differs.
        for (const [i, value] of pair.entries()) {
          await cluster.first.put(`${name} ${i}`, value);
          await go(page, `#/keys?key=${encodeURIComponent(`${name} ${i}`)}`);
          await shows(page, `CRC-32 ${crc32(value)}`);
          pictures.push((await page.getByLabel("Value", { exact: true }).screenshot()).toString("base64"));
        }
        assert(pictures[0] !== pictures[1], name);
      }
    }));

  it("shows changed lines and the first differing byte for any two values, and a checksum for each", () =>
    open("keys", async (page) => {
      for (const [name, [old, current]] of Object.entries({ ...MARKED, ...ALIKE })) {
        await openHistory(page, name, [old, current]);
        const texts = (lines: Locator) => lines.allTextContents();
        assert.notDeepEqual(await texts(page.locator("del")), await texts(page.locator("ins")), name);
        const [, from, to] = /: (.*) → (.*)/.exec(await page.getByText("First difference").innerText()) ?? [];
        assert.notEqual(from, to, name);
        await click(page, "Show value");
        await hasTexts(page.getByText("CRC-32"), [`CRC-32 ${crc32(current)}`, `CRC-32 ${crc32(old)}`]);
      }
    }));

  it("keeps marks out of a copy, and offers the stored text and bytes", () =>
    open("keys", async (page) => {
      const stored = '{"a":\t"\u200b" } \r\n';
      await openHistory(page, "forms", [encodeUtf8(stored)]);
      const value = page.getByLabel("Value", { exact: true });
      await click(page, "Text");
      await value.selectText();
      assert.equal(await page.evaluate(() => getSelection()?.getRangeAt(0).toString()), stored);
      const names = await value.locator(".invisible").evaluateAll((all) => all.map((one) => one.dataset.name));
      assert.deepEqual(names, ["→", "U+200B", "CR", "LF"]);
      await click(page, "Bytes");
      await shows(page, "7b22 6122 3a09 22e2 808b 2220 7d20 0d0a");
    }));

  it("leads to the difference in a long line, and unfolds all that it cuts", () =>
    open("keys", async (page) => {
      await openHistory(page, "long line", [`${LONG}old${LONG}`, `${LONG}new${LONG}`]);
      assert.match(await page.locator("ins").innerText(), /^149,940 equal characters\s*x{60}newx+\s*[\d,]+ more char/);
      await shows(page, "First difference at byte 150,000: 6f 6c 64 78 → 6e 65 77 78");
      await click(page, "200,003 more characters");
      await page.getByLabel("Value", { exact: true }).filter({ hasText: "xoldx" }).waitFor();

      await openHistory(page, "many marks", ["\t".repeat(1_000_000)]);
      await click(page, "997,000 more characters");
      await shows(page, "994,000 more characters");

      const lines = (word: string) => Array.from({ length: 1600 }, (_, i) => `${word} ${i}`).join("\n");
      await openHistory(page, "many lines", [lines("old"), lines("new")]);
      await click(page, "1,400 more added lines");
      await hasTexts(page.locator("ins").last(), ["new 399"]);
    }));

  it("says whether masked values differ, and gives nothing else away", () =>
    open("keys", async (page) => {
      await openHistory(page, "/registry/secrets/a", ["hunter", "hunter\n", "hunter\n"]);
      await hasTexts(page.locator(".version p"), ["The value is the same.", "The values differ."]);
      assert.doesNotMatch(await page.content(), /hunter|CRC-32|First difference/);
    }));

  it("tells keys and the live view's summaries apart", () =>
    open("keys?prefix=/live/&view=live", async (page) => {
      await hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
      await cluster.first.put("/live/k ", "a b ");
      await cluster.first.put(encodeUtf8("/live/k\u00a0"), "a\r\nb");
      await hasTexts(page.locator(".change .ellipsis"), [
        "/live/k\\xc2\\xa0",
        "a\\x0d\\x0ab",
        "/live/k\\x20",
        "a b\\x20",
      ]);
    }));
}
