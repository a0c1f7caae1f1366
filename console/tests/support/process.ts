import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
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

export async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

/** A program that does not outlive the tests, even if they are killed. */
export class Process {
  stdout = "";
  stderr = "";
  /** The exit code, or null after a signal. */
  readonly ended: Promise<number | null>;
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

  stop(signal: NodeJS.Signals = "SIGKILL"): Promise<number | null> {
    this.child.kill(signal);
    return this.ended;
  }
}

export async function run(...command: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const process = new Process(command);
  return { code: await process.ended, stdout: process.stdout, stderr: process.stderr };
}
