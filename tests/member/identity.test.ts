/** A process that knows only addresses joins over real sockets, with and without TLS, and restarts with its stored ID. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { startMember } from "@quorate/machine-member/node";
import { clusterIdOf, type Member, newMemberId } from "@quorate/member";
import { readMemberIdentity, type TlsFiles } from "@quorate/member/node";
import { freePort, Subprocess, scratch, until } from "@quorate/testkit";
import { Tally } from "@quorate/testkit/fixtures/member/tally";
import type { JoinerOrder, JoinerReport } from "./joiner.ts";

const joinerMain = resolve(import.meta.dirname, "joiner.ts");
const makeCertificates = resolve(import.meta.dirname, "../../examples/tls/make-certificates.ts");
const token = "real-identity";

/** A joining process and what it reported. */
class Joiner {
  readonly process: Subprocess;

  constructor(order: JoinerOrder) {
    this.process = new Subprocess([process.execPath, joinerMain, JSON.stringify(order)]);
  }

  get reports(): JoinerReport[] {
    return this.process.stdout.map((line) => JSON.parse(line) as JoinerReport);
  }

  /** Waits for a report of this kind. */
  report<Kind extends JoinerReport["kind"]>(kind: Kind): Promise<Extract<JoinerReport, { kind: Kind }>> {
    const isWanted = (one: JoinerReport): one is Extract<JoinerReport, { kind: Kind }> => one.kind === kind;
    return until(
      () => this.reports.find(isWanted),
      () => `a report "${kind}"\n${this.process.output}`,
    );
  }
}

/** Certificates of two CAs. */
function certificates(directory: string): Record<"ours" | "foreign", (name: string) => TlsFiles> {
  const makeOf = (authority: string): ((name: string) => TlsFiles) => {
    const out = join(directory, authority);
    execFileSync(process.execPath, [makeCertificates, "--out", out], { stdio: "ignore" });
    return (name) => ({
      certFile: join(out, `${name}.crt`),
      keyFile: join(out, `${name}.key`),
      caFile: join(out, "ca.crt"),
    });
  };
  return { ours: makeOf("ours"), foreign: makeOf("foreign") };
}

async function vote(first: Member<number>, id: number): Promise<void> {
  await until(
    async () => {
      const info = first.members().find((member) => member.id === id);
      return first.status().config.voters.includes(id) && info?.name === "b" ? true : null;
    },
    () => `the vote of the new member, and its name\n${JSON.stringify(first.status())}`,
  );
}

for (const withTls of [false, true]) {
  test(`a process joins by ID lookup and restarts with its stored ID${withTls ? ", with TLS" : ""}`, async (t) => {
    const directory = scratch();
    const [addressA, addressB] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
    const files = withTls ? certificates(directory) : null;
    const joiners: Joiner[] = [];
    const first = await startMember<number>({
      name: "a",
      token,
      dataDir: join(directory, "a"),
      peers: [{ name: "a", addresses: [addressA] }],
      stateMachine: new Tally(),
      segmentBytes: 1024 * 1024,
      exitOnFailure: false,
      ...(files === null ? {} : { tls: files.ours("a") }),
    });
    t.after(async () => {
      for (const joiner of joiners) await joiner.process.stop();
      await first.stop();
      rmSync(directory, { recursive: true, force: true });
    });
    const order: JoinerOrder = {
      name: "b",
      token,
      dataDir: join(directory, "b"),
      self: addressB,
      seeds: [addressA, addressB],
      timeoutMs: 100,
      ...(files === null ? {} : { tls: files.ours("b") }),
    };
    const launch = (changes: Partial<JoinerOrder> = {}): Joiner => {
      const joiner = new Joiner({ ...order, ...changes });
      joiners.push(joiner);
      return joiner;
    };
    await until(
      async () => (first.isLeader ? true : null),
      () => `a leader\n${JSON.stringify(first.status())}`,
    );

    assert.equal((await launch().report("failed")).code, "member-not-found");
    const elsewhere = await launch({ token: "another" }).report("failed");
    assert.equal(elsewhere.code, "wrong-cluster", elsewhere.message);
    if (files !== null) {
      const stranger = await launch({ tls: files.foreign("b") }).report("failed");
      assert.equal(stranger.code, "unreachable", stranger.message);
    }

    const id = newMemberId(token, [addressB], 7);
    await first.addMember({ id, addresses: [addressB] }, { as: "voter-later" });
    const second = launch({ timeoutMs: 20_000 });
    assert.deepEqual(await second.report("looked-up"), { kind: "looked-up", id, members: 2 });
    assert.equal((await second.report("running")).id, id);
    // An earlier proposal, made before it had the state, may have taken effect without a response.
    const { position } = await second.report("proposed");
    await vote(first, id);
    assert.deepEqual(first.members().find((member) => member.id === id)?.clientUrls, [
      "http://b.example:2379",
    ]);

    await second.process.stop();
    const again = launch({ seeds: [] });
    assert.equal((await again.report("running")).id, id);
    assert.ok((await again.report("proposed")).position > position);
    assert.ok(!again.reports.some(({ kind }) => kind === "looked-up"));
  });
}

test("the member ID is read from the data directory, and another member's directory is rejected", async (t) => {
  const directory = scratch(t);
  const [addressA, addressB] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const dataDir = join(directory, "a");
  const common = { token, dataDir, segmentBytes: 1024 * 1024, exitOnFailure: false } as const;
  assert.equal(await readMemberIdentity(dataDir), null);
  const id = newMemberId(token, [addressA], 1);
  const peers = [{ id, name: "a", addresses: [addressA] }];
  const first = await startMember({ ...common, id, name: "a", peers, stateMachine: new Tally() });
  await first.stop();
  assert.deepEqual(await readMemberIdentity(dataDir), { clusterId: clusterIdOf(token), memberId: id });

  // The name would give a different ID, but the stored ID takes precedence.
  const again = await startMember({
    ...common,
    name: "a",
    peers: { a: addressA },
    stateMachine: new Tally(),
  });
  assert.equal(again.id, id);
  await again.stop();
  const both = [...peers, { name: "b", addresses: [addressB] }];
  const wrong = startMember({ ...common, name: "b", peers: both, stateMachine: new Tally() });
  await assert.rejects(wrong, { code: "wrong-member" });
  const elsewhere = startMember({ ...common, token: "other", name: "a", peers, stateMachine: new Tally() });
  await assert.rejects(elsewhere, { code: "wrong-member" });
});
