/**
 * A leader that is stopped (SIGSTOP) for two seconds and resumed (SIGCONT). Another member is the leader
 * meanwhile, and no linearizable read is ever stale. The old leader waits a whole election timeout for its
 * successor, and never raises the term.
 *
 * The others have closed their connections to it by then. Whether they are back within that timeout depends on the
 * machine's load, so this test fixes the worst case: they are stopped until it has timed out. The usual case, in
 * which it starts no election at all, is tested in virtual time by
 * `verification/stack-sim/test/paused-leader.test.ts`.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { NoReply, RealCluster, type RealMember } from "./counter-cluster.ts";

const pauseMs = 2_000;
/** The shortest election timeout of the `wan` profile. */
const electionMinMs = 250;

/** Reads continuously at one member, and checks that each result includes all writes acknowledged before the request. */
class Reader {
  readonly stale: string[] = [];
  answers = 0;
  private readonly member: RealMember;
  private readonly acknowledged: () => number;
  private isOver = false;
  private readonly running: Promise<void>;

  constructor(member: RealMember, acknowledged: () => number) {
    this.member = member;
    this.acknowledged = acknowledged;
    this.running = this.run();
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await this.running;
  }

  private async run(): Promise<void> {
    while (!this.isOver) {
      const known = this.acknowledged();
      try {
        const { status, body } = await this.member.ask("GET", "/value");
        if (status === 200) this.note(known, Number(body["value"]));
      } catch (error) {
        if (!(error instanceof NoReply)) throw error;
      }
      await new Promise((settle) => setTimeout(settle, 5));
    }
  }

  private note(known: number, value: number): void {
    this.answers++;
    if (value < known) this.stale.push(`${this.member.name} read ${value} when ${known} were acknowledged`);
  }
}

test("a paused leader serves no stale read, and resumes without raising the term", async (t) => {
  const cluster = await RealCluster.make(t, ["a", "b", "c"], ["--profile", "wan"]);
  cluster.start();
  const old = await cluster.leader();
  const others = cluster.members.filter((member) => member !== old);
  let acknowledged = 0;
  const add = async (members: readonly RealMember[]): Promise<void> => {
    acknowledged = Math.max(acknowledged, await cluster.add1("default", members));
  };
  await add(cluster.members);

  // Several readers at the paused member: their requests wait in its sockets until it resumes.
  const readers = [old, old, old, ...others].map((member) => new Reader(member, () => acknowledged));
  t.after(() => Promise.all(readers.map((reader) => reader.stop())).then(() => undefined));
  await cluster.until("reads at the leader", async () => (readers[0]?.answers === 0 ? null : true));

  old.signal("SIGSTOP");
  const goOnAtMs = performance.now() + pauseMs;
  const successor = await cluster.leader(others);
  assert.notEqual(successor, old);
  await add(others);
  while (performance.now() < goOnAtMs) await add(others);
  const answersBefore = readers.slice(0, 3).map(({ answers }) => answers);
  const linesBefore = old.lines.length;
  for (const member of others) member.signal("SIGSTOP");
  const resumedAtMs = performance.now();
  old.signal("SIGCONT");
  const hasLogged = (text: string): boolean =>
    old.lines.slice(linesBefore).some((line) => line.includes(text));
  await cluster.until("the old leader to time out", async () =>
    hasLogged("starts an election") ? true : null,
  );
  // A lower bound: load can only make it later.
  const waitedMs = performance.now() - resumedAtMs;
  assert.ok(waitedMs >= electionMinMs, `an election after ${waitedMs} ms\n${old.tail()}`);
  assert.ok(hasLogged("was paused for"), old.tail());
  const { role } = await cluster.until("the old leader's status", () => old.status());
  assert.equal(role, "pre-candidate", "it only asks for pre-votes, which leave the term unchanged");

  for (const member of others) member.signal("SIGCONT");
  // Recovery is complete when the old leader has applied a write that began after the pause.
  await add(others);
  await cluster.until("the old leader has everything", async () => {
    const reply = await old.ask("GET", "/value");
    return reply.status === 200 && Number(reply.body["value"]) >= acknowledged ? true : null;
  });
  await cluster.until("answers to reads that waited during the pause", async () =>
    readers.slice(0, 3).every(({ answers }, position) => answers > (answersBefore[position] ?? 0))
      ? true
      : null,
  );
  await Promise.all(readers.map((reader) => reader.stop()));

  assert.deepEqual(
    readers.flatMap(({ stale }) => stale),
    [],
  );
  await cluster.agreement();
});
