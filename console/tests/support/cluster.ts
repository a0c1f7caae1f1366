// Members on free loopback ports, and the tests' own client of the JSON gateway.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { Agent, type IncomingHttpHeaders, request } from "node:http";
import { text } from "node:stream/consumers";

import { type Bytes, toBase64 } from "../../src/lib/bytes";
import { freePorts, Process, QUORATE, QUORATECTL, run, WAIT_MS } from "./process";

export const PASSWORD = "correct horse";

export interface HttpResponse {
  status?: number;
  headers: IncomingHttpHeaders;
  body: string;
}

// A connection for each call would use up the ports in a test with many calls.
const agent = new Agent({ keepAlive: true });

/** A POST if there is a body. Unlike fetch, this can set any header. */
export function http(url: string, headers: Record<string, string> = {}, body?: object): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    request(
      url,
      { method: body ? "POST" : "GET", headers, agent, signal: AbortSignal.timeout(WAIT_MS) },
      (response) => {
        text(response).then(
          (body) => resolve({ status: response.statusCode, headers: response.headers, body }),
          reject,
        );
      },
    )
      .on("error", reject)
      .end(body && JSON.stringify(body));
  });
}

export class Member {
  /** Sent with each call. */
  token = "";
  private process?: Process;

  constructor(
    readonly name: string,
    readonly url: string,
    private readonly command: string[],
  ) {}

  async start(...flags: string[]): Promise<void> {
    this.process = new Process([...this.command, ...flags]);
    await this.process.waitFor(/ready to serve client requests/);
  }

  get log(): string {
    return this.process?.stderr ?? "";
  }

  async kill(): Promise<void> {
    const code = await this.process?.stop();
    assert.equal(code, null, `${this.name} ended by itself:\n${this.process?.stderr ?? ""}`);
  }

  /** Stops the process while `body` runs. Its connections stay open. */
  async whileFrozen(body: () => Promise<void>): Promise<void> {
    this.process?.signal("SIGSTOP");
    await body().finally(() => this.process?.signal("SIGCONT"));
  }

  tryCall(path: string, body: object, token = this.token): Promise<HttpResponse> {
    return http(`${this.url}/v3/${path}`, token ? { authorization: token } : {}, body);
  }

  async call<T>(path: string, body: object = {}): Promise<T> {
    const response = await this.tryCall(path, body);
    assert.equal(response.status, 200, response.body);
    return JSON.parse(response.body) as T;
  }

  /** Returns the revision. */
  async put(key: Bytes, value: Bytes, lease?: string): Promise<number> {
    const request = { key: toBase64(key), value: toBase64(value), lease };
    return Number((await this.call<{ header: { revision: string } }>("kv/put", request)).header.revision);
  }

  /** Returns the revision. */
  async delete(key: Bytes): Promise<number> {
    const request = { key: toBase64(key) };
    return Number((await this.call<{ header: { revision: string } }>("kv/deleterange", request)).header.revision);
  }

  /** In transactions of up to 128 different keys. */
  async putAll(keys: Bytes[], value: Bytes = "v"): Promise<void> {
    for (let at = 0; at < keys.length; at += 128) {
      const puts = keys.slice(at, at + 128).map((key) => ({ key: toBase64(key), value: toBase64(value) }));
      await this.call("kv/txn", { success: puts.map((put) => ({ request_put: put })) });
    }
  }

  async get(key: Bytes): Promise<{ value: Bytes; lease?: string } | undefined> {
    const { kvs } = await this.call<{ kvs?: { value?: string; lease?: string }[] }>("kv/range", { key: toBase64(key) });
    return kvs?.map(({ value = "", lease }) => ({ value: atob(value), lease }))[0];
  }

  async logIn(name: string): Promise<string> {
    const response = await this.tryCall("auth/authenticate", { name, password: PASSWORD }, "");
    assert.equal(response.status, 200, response.body);
    return (JSON.parse(response.body) as { token: string }).token;
  }

  /** With a role of the same name, which may read and write the ranges. */
  async addUser(name: string, ranges: [Bytes, Bytes][] = []): Promise<void> {
    await this.call("auth/user/add", { name, password: PASSWORD });
    await this.call("auth/role/add", { name });
    for (const [key, end] of ranges) {
      const perm = { permType: "READWRITE", key: toBase64(key), range_end: toBase64(end) };
      await this.call("auth/role/grant", { name, perm });
    }
    await this.call("auth/user/grant", { user: name, role: name });
  }

  async permit(role: string, permType: "READ" | "WRITE", key: Bytes, end: Bytes): Promise<void> {
    await this.call("auth/role/grant", {
      name: role,
      perm: { permType, key: toBase64(key), range_end: toBase64(end) },
    });
  }

  async enableAuth(): Promise<void> {
    await this.addUser("root");
    await this.call("auth/enable");
    this.token = await this.logIn("root");
  }

  ctl(...words: string[]) {
    return run(QUORATECTL, `--endpoints=${this.url}`, ...words);
  }
}

export interface ClusterOptions {
  size?: number;
  program?: string;
  flags?: string[];
  scheme?: string;
}

export const temporaryFolder = (): string => mkdtempSync(`${process.env.QUORATE_TEST_DIR ?? "/var/tmp"}/console-`);

export class Cluster {
  members: Member[] = [];
  folder = "";

  async start({ size = 1, program = QUORATE, flags = ["--enable-console"], scheme = "http" }: ClusterOptions = {}) {
    this.folder = temporaryFolder();
    const ports = await freePorts(2 * size);
    const plans = ports.slice(0, size).map((port, i) => ({
      name: `member-${i + 1}`,
      client: `${scheme}://127.0.0.1:${port}`,
      peer: `http://127.0.0.1:${ports[size + i] ?? 0}`,
    }));
    this.members = plans.map(
      ({ name, client, peer }) =>
        new Member(name, client, [
          program,
          `--name=${name}`,
          `--data-dir=${this.folder}/${name}`,
          `--listen-client-urls=${client}`,
          `--advertise-client-urls=${client}`,
          `--listen-peer-urls=${peer}`,
          `--initial-advertise-peer-urls=${peer}`,
          `--initial-cluster=${plans.map((plan) => `${plan.name}=${plan.peer}`).join(",")}`,
          "--bcrypt-cost=4",
          ...flags,
        ]),
    );
    await Promise.all(this.members.map((member) => member.start()));
  }

  get first(): Member {
    assert(this.members[0]);
    return this.members[0];
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill())).finally(() =>
      rmSync(this.folder, { recursive: true, force: true }),
    );
  }
}

export async function withCluster(options: ClusterOptions, body: (cluster: Cluster) => Promise<void>): Promise<void> {
  const cluster = new Cluster();
  try {
    await cluster.start(options);
    await body(cluster);
  } finally {
    await cluster.stop();
  }
}

/** Runs `quoratectl console`, which must stop cleanly afterwards. */
export async function withProxy(members: Member[], flags: string[], body: (url: string) => Promise<void>) {
  const proxy = new Process([
    QUORATECTL,
    `--endpoints=${members.map(({ url }) => url).join(",")}`,
    ...flags,
    "console",
  ]);
  try {
    await body(await proxy.waitFor(/http:\S+\/console\//));
    assert.equal(await proxy.stop("SIGINT"), 0, proxy.stderr);
  } finally {
    await proxy.stop();
  }
}
