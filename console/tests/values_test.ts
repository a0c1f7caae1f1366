// The parts that need no browser.
import assert from "node:assert/strict";
import { it } from "node:test";

import { growth, parseMetrics, quantile } from "../src/cluster/metrics";
import { crc32, encodeUtf8, escapeBytes, unescapeBytes } from "../src/lib/bytes";
import { formatQuota } from "../src/lib/format";
import { clip, covers, prefixRange, union } from "../src/lib/ranges";
import { decodeValue } from "../src/values/decode";
import { field, kubernetesValue } from "./support/kubernetes";
import { SEEDED, seededRandom } from "./support/random";

export function valuesTests() {
  it("shows a quota in the unit that it was set in", () => {
    const quotas = [2 ** 31, 2 ** 26, 1.5 * 2 ** 30, 500e6, 2.14e9, 0];
    assert.deepEqual(quotas.map(formatQuota), ["2 GiB", "64 MiB", "1536 MiB", "500 MB", "2.1 GB", "0 B"]);
  });

  it(`escapes any key reversibly ${SEEDED}`, () => {
    assert.equal(escapeBytes(encodeUtf8("grüß\u202e\n") + "\xff\\"), "grüß\\xe2\\x80\\xae\\x0a\\xff\\\\");
    assert.equal(escapeBytes(encodeUtf8(" a b\u00a0\ufe0f ")), "\\x20a b\\xc2\\xa0\\xef\\xb8\\x8f\\x20");
    const random = seededRandom();
    const pieces = [" ", "\\", "x", "41", "\xc3", "\xa4", "\xed\xa0\x80", "\xef\xbb\xbf", "\0", "\xf0\x9f\x99\x82"];
    for (let round = 0; round < 2000; round++) {
      const key = Array.from({ length: random(8) }, () => pieces[random(pieces.length)]).join("");
      assert.equal(unescapeBytes(escapeBytes(key)), key);
    }
  });

  it("computes the check value of CRC-32", () => assert.equal(crc32("123456789"), "cbf43926"));

  it("merges and clips ranges", () => {
    assert.deepEqual(prefixRange("a\xff"), { begin: "a\xff", end: "b" });
    assert.deepEqual(prefixRange("\xff"), { begin: "\xff" });
    const ranges = union([{ begin: "x" }, prefixRange("b"), prefixRange("a"), prefixRange("ab"), prefixRange("y")]);
    assert.deepEqual(ranges, [{ begin: "a", end: "c" }, { begin: "x" }]);
    assert.deepEqual(clip(ranges, { begin: "b", end: "x" }), [{ begin: "b", end: "c" }]);
    assert(covers(ranges, prefixRange("b")) && !covers(ranges, { begin: "b" }));
  });

  it("indents JSON without changing a token", () => {
    const text = decodeValue("k", '{"n":12345678901234567890,"1":[],"n":["a,\\"{",{}]}').toText();
    assert.equal(text, '{\n  "n": 12345678901234567890,\n  "1": [],\n  "n": [\n    "a,\\"{",\n    {}\n  ]\n}');
  });

  it(`shows damaged and deeply nested Kubernetes values without failing ${SEEDED}`, () => {
    const random = seededRandom();
    const nested = Array.from({ length: 500 }).reduce<string>((inner) => field(2, inner), "\x08\x01");
    const value = kubernetesValue("Pod", "web", { app: "web" }, nested);
    assert.equal(decodeValue("k", value).object?.kind, "Pod");
    for (let round = 0; round < 300; round++) {
      const at = 4 + random(80);
      const damaged = value.slice(0, at) + String.fromCharCode(random(256)) + value.slice(at + random(3));
      assert.match(decodeValue("k", damaged).format, /^(protobuf|binary)$/);
      assert.equal(typeof decodeValue("k", damaged).toText(), "string");
    }
  });

  it("takes a quantile from the growth of a histogram", () => {
    const page = (fast: number, all: number) =>
      parseMetrics(`# HELP t\nt_bucket{le="0.1"} ${fast}\nt_bucket{le="0.3"} ${all}\nt_bucket{le="+Inf"} ${all}\n`);
    assert.equal(quantile(growth(page(100, 100), page(150, 200)), "t", 0.75)?.toFixed(3), "0.200");
    assert.equal(quantile(growth(page(100, 100), page(100, 100)), "t", 0.75), undefined);
  });
}
