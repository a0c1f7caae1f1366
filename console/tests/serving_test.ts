// Who serves the page, and to whom.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { it } from "node:test";

import { click, go, hasTexts, shows, treeItems, withPage } from "./support/browser";
import { http, type Member, PASSWORD, temporaryFolder, withCluster, withProxy } from "./support/cluster";
import { withNginx } from "./support/nginx";
import { eventually, freePorts, QUORATE, run, WAIT_MS } from "./support/process";

/** Writes FOLDER/NAME.crt and .key. Each but "ca" is signed by that. */
async function makeCertificate(folder: string, name: string) {
  const signer = `-CA ${folder}/ca.crt -CAkey ${folder}/ca.key`;
  const extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
  const command =
    `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=${name} ` +
    `-out ${folder}/${name}.crt -keyout ${folder}/${name}.key ` +
    (name === "ca" ? "-addext keyUsage=keyCertSign" : `${signer} ${extensions}`);
  const { code, stderr } = await run(...command.split(" "));
  assert.equal(code, 0, stderr);
}

export function servingTests() {
  it("serves the page only with the flag, under a strict policy", async () => {
    await withCluster({}, async ({ first }) => {
      const { status, headers } = await http(`${first.url}/console/`);
      assert.equal(status, 200);
      assert.match(
        String(headers["content-security-policy"]),
        /default-src 'none'; script-src 'self';.*frame-ancestors 'none'/,
      );
      assert.equal((await http(`${first.url}/console`)).headers.location, "console/");
      assert.equal((await http(`${first.url}/console/..%2fmetrics`)).status, 404);
      assert.equal((await http(`${first.url}/console/`, {}, {})).status, 405);
    });
    const refused = await run(QUORATE, "--enable-console", "--enable-grpc-gateway=false", "--check-config");
    assert.match(refused.stderr, /--enable-console needs the JSON gateway/);
  });

  it("logs the URL of the page, on the port that serves HTTP", async () => {
    const logs = (member: Member, url: string) =>
      eventually(() => assert.deepEqual(member.log.match(/http:[^"]*\/console\//g), [url]));
    await withCluster({}, ({ first }) => logs(first, `${first.url}/console/`));
    const url = `http://127.0.0.1:${(await freePorts(1)).join()}`;
    await withCluster({ flags: ["--enable-console", `--listen-client-http-urls=${url}`] }, async ({ first }) => {
      await logs(first, `${url}/console/`);
      assert.equal((await http(`${url}/console/`)).status, 200);
    });
  });

  it("has no route without the flag, and quoratectl refuses a request without its secret or from elsewhere", () =>
    withCluster({ flags: [] }, async ({ first }) => {
      for (const path of ["/console", "/console/", "/console/main.js"])
        assert.equal((await http(first.url + path)).status, 404);
      const put = { key: btoa("refused") };
      await withProxy([first], [], async (url) => {
        const { origin, pathname, port } = new URL(url);
        const [, secret = ""] = pathname.split("/");
        assert.match(secret, /^[0-9a-f]{32}$/);
        const wrong = secret.slice(0, -1) + (secret.endsWith("0") ? "1" : "0");
        for (const root of [origin, `${origin}/${wrong}`, `${origin}/${secret.slice(0, -1)}`]) {
          assert.equal((await http(`${root}/console/`)).status, 403);
          assert.equal((await http(`${root}/v3/kv/put`, {}, put)).status, 403);
        }
        const foreign: Record<string, string>[] = [
          { host: `example.test:${port}` },
          { host: "localhost.example.test" },
          { origin: "http://example.test" },
        ];
        for (const headers of foreign) {
          assert.equal((await http(url, headers)).status, 403);
          assert.equal((await http(`${origin}/${secret}/v3/kv/put`, headers, put)).status, 403);
        }
        assert.equal(await first.get("refused"), undefined);
        assert.equal((await http(url, { host: `localhost:${port}` })).status, 200);
        assert.equal((await http(`${origin}/${secret}/v3/kv/put`, {}, { key: 5 })).status, 400);
        assert.match((await first.ctl("console", `--port=${port}`)).stderr, /cannot listen at port.*--port/);

        // A watch must end with the view that opened it.
        const watchers = async () =>
          /^etcd_debugging_mvcc_watcher_total (.*)/m.exec((await http(`${first.url}/metrics`)).body)?.[1];
        await withPage(`${url}#/keys?view=live`, async (page) => {
          await eventually(async () => assert.equal(await watchers(), "1"));
          await click(page, "Contents");
          await eventually(async () => assert.equal(await watchers(), "0"));
        });
      });
      await first.enableAuth();
      assert.match((await first.ctl("console")).stderr, /log in with --user/);
    }));

  it("acts as the user of a client certificate through quoratectl", async (test) => {
    const folder = temporaryFolder();
    test.after(() => rmSync(folder, { recursive: true }));
    for (const name of ["ca", "member", "alice"]) await makeCertificate(folder, name);
    const server = [
      `--cert-file=${folder}/member.crt`,
      `--key-file=${folder}/member.key`,
      `--trusted-ca-file=${folder}/ca.crt`,
    ];
    const client = [`--cacert=${folder}/ca.crt`, `--cert=${folder}/alice.crt`, `--key=${folder}/alice.key`];
    await withCluster({ scheme: "https", flags: [...server, "--client-cert-auth"] }, async ({ first }) => {
      const setup = [
        "put /app/mine 1",
        "put /theirs 2",
        "user add root:x",
        "user add alice --no-password",
        "role add app",
      ];
      setup.push("role grant-permission app read /app/ --prefix", "user grant-role alice app", "auth enable");
      for (const line of setup) assert.equal((await first.ctl(...client, ...line.split(" "))).code, 0, line);
      await withProxy([first], client, (url) =>
        withPage(`${url}#/keys`, async (page) => {
          await hasTexts(treeItems(page), ["/ 1", "app/ 1", "mine"]);
          await click(page, "Cluster");
          await shows(page, "Nothing needs attention"); // its certificate is short-lived, and new
          await shows(page, /Next certificate expiry\s*\d{4}-/);
        }),
      );
    });
  });

  it("streams the live view and v2 watches through nginx", () =>
    withCluster({ flags: ["--enable-console", "--enable-v2"] }, async ({ first }) => {
      await withNginx(first.url, async (url) => {
        await withPage(`${url}/console/#/keys?view=live`, async (page) => {
          await hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
          await first.put("/proxied", "v");
          await hasTexts(page.locator(".change .key-text"), ["/proxied"]);
        });
        const signal = AbortSignal.timeout(WAIT_MS);
        const events = (await fetch(`${url}/v2/keys/a?wait=true&stream=true`, { signal })).body?.getReader();
        await fetch(`${url}/v2/keys/a?value=streamed`, { method: "PUT" });
        assert.match(new TextDecoder().decode((await events?.read())?.value), /"value":"streamed"/);
        await events?.cancel();
      });
      // A browser cannot come this way with only proxy_pass, because its Origin would differ from the Host.
      await withProxy([first], [], (direct) =>
        withNginx(direct, async (url) => {
          const request = { method: "POST", body: '{"create_request":{}}', signal: AbortSignal.timeout(WAIT_MS) };
          const events = (await fetch(new URL("../v3/watch", url), request)).body?.getReader();
          assert.match(new TextDecoder().decode((await events?.read())?.value), /"created":true/);
          await events?.cancel();
        }),
      );
    }));

  it("shows a real etcd through quoratectl, and says which calls it lacks", () =>
    withCluster({ program: process.env.QUORATE_ETCD ?? "etcd", flags: [] }, async ({ first }) => {
      await first.putAll(["/a/1", "/a/2", "/b"]);
      assert.match((await first.ctl("du")).stderr, /cannot sum sizes by prefix/);
      await first.enableAuth();
      await withProxy([first], [`--user=root:${PASSWORD}`], (url) =>
        withPage(url, async (page) => {
          await page.getByRole("row", { name: /member-1.*leader.*bbolt.*etcd 3\./ }).waitFor();
          await go(page, "#/keys?view=live");
          await hasTexts(treeItems(page), ["/ 3", "a/ 2", "b"]);
          await hasTexts(page.locator(".toolbar [role=status]"), ["Live"]);
          await first.put("/c", "new");
          await hasTexts(page.locator(".change .key-text"), ["/c"]);
          await first.call("kv/compaction", { revision: await first.put("/c", "last") });
          await first.delete("/c");
          await go(page, "#/keys?key=/c&view=history");
          await hasTexts(page.getByLabel("Value", { exact: true }), ["last"]);
          await click(page, "Space");
          await shows(page, "This server cannot sum sizes by prefix");
          await click(page, "Clients");
          await shows(page, "This server does not count load by caller");
        }),
      );
    }));
}
