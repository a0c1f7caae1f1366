import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

export const WAIT_MS = 60_000;
export const QUORATE = process.env.QUORATE_BIN ?? `${process.env.QUORATE_BUILD ?? ""}/bin/quorate`;
export const QUORATECTL = `${process.env.QUORATE_BUILD ?? ""}/bin/quoratectl`;

/** Repeats `check` until it does not throw. */
export async function eventually<T>(check: () => T | Promise<T>): Promise<T> {
  for (const deadline = Date.now() + WAIT_MS; ; await sleep(25)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

async function listen(port: number): Promise<Server | undefined> {
  const server = createServer().listen(port, "127.0.0.1");
  return once(server, "listening").then(
    () => server,
    () => undefined,
  );
}

/** The free ports of ranges that no other test process uses, as in tests/support/process.cc. */
async function* ownPorts(): AsyncGenerator<number, never> {
  for (let first = 13000; first < 32500; first += 500) {
    if (!(await listen(first))?.unref()) continue;
    for (let port = first + 1; port < first + 500; port++) {
      const probe = await listen(port);
      if (!probe) continue;
      await once(probe.close(), "close");
      yield port;
    }
  }
  throw new Error("no free port; lower QUORATE_TEST_JOBS");
}
const ports = ownPorts();

export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, async () => (await ports.next()).value));
}

/** A program that does not outlive the tests, even if they are killed. */
export class Process {
  stdout = "";
  stderr = "";
  private readonly ended: Promise<number | null>;
  private readonly child: ChildProcess;

  constructor(command: string[]) {
    this.child = spawn("setpriv", ["--pdeathsig", "KILL", ...command], { stdio: ["ignore", "pipe", "pipe"] });
    this.child.stdout?.on("data", (data) => (this.stdout += String(data)));
    this.child.stderr?.on("data", (data) => (this.stderr += String(data)));
    this.ended = once(this.child, "close").then(([code]) => code as number | null);
  }

  /** Throws as soon as the program ends without having printed `pattern`. */
  async waitFor(pattern: RegExp): Promise<string> {
    const match = await eventually(() => {
      const found = pattern.exec(this.stdout + this.stderr);
      if (found || this.child.exitCode !== null) return found;
      throw new Error(`waiting for ${pattern.source}:\n${this.stderr}`);
    });
    if (!match) throw new Error(`the program has ended:\n${this.stderr}`);
    return match[0];
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  stop(signal: NodeJS.Signals = "SIGKILL"): Promise<number | null> {
    this.child.kill(signal);
    return this.waitForExit();
  }

  /** Returns the exit code, or null after a signal. A program that does not end in time is killed. */
  waitForExit(): Promise<number | null> {
    const timer = setTimeout(() => this.child.kill("SIGKILL"), WAIT_MS);
    return this.ended.finally(() => clearTimeout(timer));
  }
}

export async function run(...command: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const process = new Process(command);
  return { code: await process.waitForExit(), stdout: process.stdout, stderr: process.stderr };
}
