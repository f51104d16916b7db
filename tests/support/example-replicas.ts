/**
 * Three processes of an example that calls `join()` and serves HTTP.
 */

import assert from "node:assert/strict";
import { copyFileSync, cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { TestContext } from "node:test";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { runCommand } from "./run-client-command.ts";

/** Runs a command through the replica with this data directory, and resolves to its output. */
export async function quorate(args: readonly string[], dataDir: string): Promise<string> {
  const { code, stdout, stderr } = await runCommand([...args, `--endpoints=replica://${dataDir}`]);
  assert.equal(code, 0, stderr);
  return stdout;
}

type ReplicaOptions = {
  readonly nodeFlags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly onLine?: (line: string) => void;
};

/** Starts three replicas of the `app.ts` in a folder, each with a data directory, and founds their cluster. */
export async function deploy(
  context: TestContext,
  example: string,
  { nodeFlags = [], ...options }: ReplicaOptions,
) {
  const all: Subprocess[] = [];
  context.after(() => Promise.all(all.map((one) => one.stop())));
  const [folder, peerPorts, ports] = [scratch(context), await freePorts(3), await freePorts(3)];
  const replicas = ports.map((port, at) => ({
    url: `http://127.0.0.1:${port}`,
    dataDir: join(folder, `data-${at}`),
    process: undefined as unknown as Subprocess,
    listening: Promise.resolve(""),
    start(release: string): Promise<string> {
      const env = {
        ...{ PEERS: peerPorts.map((each) => `127.0.0.1:${each}`).join(), SECRET: "a secret of some length" },
        ...{ PORT: `${port}`, PEER_PORT: `${peerPorts[at]}`, DATA_DIR: this.dataDir },
      };
      this.process = new Subprocess([process.execPath, ...nodeFlags, join(release, "app.ts")], {
        ...options,
        env: { ...process.env, ...options.env, ...env },
      });
      all.push(this.process);
      return (this.listening = this.process.line("listening"));
    },
  }));
  const at = (number: number) => replicas[number % replicas.length] ?? assert.fail();
  const started = Promise.all(replicas.map((replica) => replica.start(example)));
  await Promise.all(replicas.map((replica) => replica.process.line("quorate init")));
  await quorate(["init"], at(0).dataDir);
  await started;
  /** The position of the leader among the replicas, and its term. */
  const leadership = () =>
    until(async () => {
      for (const [leader, { dataDir }] of replicas.entries()) {
        const [{ Status }] = JSON.parse(await quorate(["endpoint", "status", "-w", "json"], dataDir)) as [
          { Status: { header: { member_id: number }; leader?: number; raftTerm: number } },
        ];
        if (Status.leader === Status.header.member_id) return { leader, term: Status.raftTerm };
      }
      return null;
    });
  return { folder, replicas, at, leadership };
}

export type Deployment = Awaited<ReturnType<typeof deploy>>;

/** Copies an example into a folder, with another text for one file. Returns the copy's path. */
export function buildRelease(example: string, folder: string, file: string, text: string): string {
  const release = join(folder, "release");
  cpSync(example, release, { recursive: true });
  mkdirSync(join(release, "node_modules"));
  symlinkSync(resolve(example, "../node_modules/quorate"), join(release, "node_modules/quorate"));
  symlinkSync(resolve(example, "../../node_modules/fastify"), join(release, "node_modules/fastify"));
  copyFileSync(resolve(example, "../package.json"), join(release, "package.json"));
  writeFileSync(join(release, file), text);
  return release;
}
