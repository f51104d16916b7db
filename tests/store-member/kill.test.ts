/**
 * The store over LMDB survives kill -9 of any member, then of all three: nothing that was acknowledged is lost,
 * nothing is executed twice, and a restart recovers from disk. `QUORATE_ROUNDS` sets how many rounds are run (5),
 * `QUORATE_SEED` chooses other victims and moments.
 */

import assert from "node:assert/strict";
import { type ChildProcess } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { freePort, Subprocess, until } from "@quorate/testkit";
import { randomStream } from "@quorate/testkit/random";
import type { StoreAnswer, StoreQuestion } from "./member-program.ts";

const rounds = Number(process.env["QUORATE_ROUNDS"] ?? 2);
const seed = Number(process.env["QUORATE_SEED"] ?? 1);
const names = ["a", "b", "c"];
const program = join(import.meta.dirname, "member-program.ts");
/** The timeout of each step, long enough for a busy machine. */

type Fate = "acknowledged" | "refused" | "unknown";
type Question = StoreQuestion extends infer One
  ? One extends StoreQuestion
    ? Omit<One, "id">
    : never
  : never;

/** One member, across restarts of its process. */
class StoreProcess {
  restored = 0;
  cuts = 0;
  /** Applied index that each process found on its disk. */
  readonly found: number[] = [];
  private readonly args: readonly string[];
  private child: ChildProcess | null = null;
  private nextId = 1;
  private readonly asked = new Map<number, (answer: StoreAnswer | null) => void>();

  constructor(args: readonly string[]) {
    this.args = args;
  }

  start(): void {
    const { child } = new Subprocess([process.execPath, program, ...this.args], {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    });
    this.child = child;
    child.on("message", (answer: StoreAnswer) => {
      if (!("event" in answer)) {
        this.asked.get(answer.id)?.(answer);
        this.asked.delete(answer.id);
      } else if (answer.event === "started") this.found.push(answer.found);
      else if (answer.event === "restored") this.restored++;
      else this.cuts++;
    });
    child.once("exit", () => {
      for (const settle of this.asked.values()) settle(null);
      this.asked.clear();
    });
  }

  /** Returns null if the process exited before it responded. */
  ask(question: Question): Promise<StoreAnswer | null> {
    const { child } = this;
    if (child === null || !child.connected) return Promise.resolve(null);
    const id = this.nextId++;
    return new Promise((settle) => {
      this.asked.set(id, settle);
      child.send({ ...question, id }, (error) => {
        if (error === null) return;
        this.asked.delete(id);
        settle(null);
      });
    });
  }

  /** Ends the process, and resolves when it is gone. */
  async end(how: "kill" | "stop"): Promise<void> {
    const { child } = this;
    if (child === null || child.exitCode !== null || child.signalCode !== null) return;
    const gone = new Promise((settle) => child.once("exit", settle));
    if (how === "kill") child.kill("SIGKILL");
    else child.disconnect();
    await gone;
  }
}

/** Puts new keys, one after another, at any member. */
class Writers {
  readonly fates = new Map<string, Fate>();
  private isOver = false;
  private readonly running: Promise<void>[];

  constructor(members: readonly StoreProcess[], count: number) {
    this.running = Array.from({ length: count }, (_, number) => this.run(members, number));
  }

  count(fate: Fate): number {
    return [...this.fates.values()].filter((one) => one === fate).length;
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await Promise.all(this.running);
  }

  private async run(members: readonly StoreProcess[], number: number): Promise<void> {
    const random = randomStream(seed, `writer ${number}`);
    for (let serial = 0; !this.isOver; serial++) {
      const key = `${number}-${serial}`;
      const member = random.pick(members);
      // A session has one command in flight: each member's is used by one writer.
      const inSession = number < members.length;
      const answer = await (inSession ? (members[number] as StoreProcess) : member).ask({
        kind: "put",
        key,
        inSession,
      });
      const fate = answer !== null && "fate" in answer ? answer.fate : "unknown";
      this.fates.set(key, fate);
      if (fate !== "acknowledged") await new Promise((settle) => setTimeout(settle, 20));
    }
  }
}

test(`${rounds} rounds of kill -9 lose and duplicate nothing, and restarts recover from LMDB`, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-kill-"));
  const random = randomStream(seed, "kills");
  const peers: Record<string, string> = {};
  for (const name of names) peers[name] = `127.0.0.1:${await freePort()}`;
  const members = names.map((name) => new StoreProcess([name, join(folder, name), JSON.stringify(peers)]));
  t.after(async () => {
    await Promise.all(members.map((member) => member.end("kill")));
    rmSync(folder, { recursive: true, force: true });
  });
  for (const member of members) member.start();
  const writers = new Writers(members, 24);
  t.after(() => writers.stop());
  const progress = async (entries: number): Promise<void> => {
    const before = writers.count("acknowledged");
    await until(() => writers.count("acknowledged") >= before + entries);
  };
  await progress(500);
  for (let round = 1; round <= rounds; round++) {
    await progress(100 + random.below(300));
    const victims = round % 4 === 0 ? members : [random.pick(members)];
    await Promise.all(victims.map((member) => member.end("kill")));
    // Some restart only after the others have compacted their logs.
    if (victims.length === 1 && round % 2 === 0) await progress(800);
    for (const member of victims) member.start();
    await progress(100);
  }
  await until(() => members.every(({ cuts }) => cuts > 0));
  await writers.stop();
  const dumps = await until(async () => {
    const answers = await Promise.all(members.map((member) => member.ask({ kind: "dump" })));
    const all = answers.filter((answer) => answer !== null && "versions" in answer);
    return all.length === members.length && new Set(all.map(({ digest }) => digest)).size === 1 ? all : null;
  });
  const versions = new Map(dumps[0]?.versions ?? []);
  const wrong = [...writers.fates].filter(([key, fate]) => {
    const version = versions.get(key) ?? 0;
    return fate === "acknowledged" ? version !== 1 : fate === "refused" ? version !== 0 : version > 1;
  });
  assert.deepEqual(wrong.slice(0, 10), [], "puts whose effect is not what was said of them");
  assert.equal(
    [...versions.keys()].filter((key) => !writers.fates.has(key)).length,
    0,
    "keys that nobody put",
  );
  t.diagnostic(
    `${writers.count("acknowledged")} acknowledged, ${writers.count("refused")} refused, ${writers.count("unknown")} unknown; restored ${members.map(({ restored }) => restored).join(" ")}, log cut ${members.map(({ cuts }) => cuts).join(" ")} times, found ${members.map(({ found }) => found.join(" ")).join(" · ")}`,
  );
  await Promise.all(members.map((member) => member.end("stop")));
  const counts = members.map(({ found }) => found.length);
  for (const member of members) member.start();
  await until(() => members.every(({ found }, at) => found.length > (counts[at] ?? 0)));
  const lastIndex = Math.max(...members.map(({ found }) => found.at(-1) ?? 0));
  assert.ok(lastIndex > versions.size, "everything was on the disk after an orderly stop");
});
