/** Members that restart at a new address, and members that were removed while they were down. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { startMember } from "@quorate/machine-member/node";
import { type Member, MemberError, type SourcedEvent } from "@quorate/member";
import { freePort, scratch, until } from "@quorate/testkit";
import { Tally, text } from "@quorate/testkit/fixtures/member/tally";

/** Starts members in this process, in a temporary directory. */
class Members {
  readonly told = new Map<string, string[]>();
  private readonly folder = scratch();
  private readonly running = new Set<Member<number>>();

  constructor(context: TestContext) {
    context.after(async () => {
      await Promise.all([...this.running].map((member) => member.stop()));
      rmSync(this.folder, { recursive: true, force: true });
    });
  }

  async start(
    name: string,
    peers: Readonly<Record<string, string>>,
    directory = name,
  ): Promise<Member<number>> {
    const told = this.told.get(name) ?? [];
    this.told.set(name, told);
    const member = await startMember<number>({
      name,
      dataDir: join(this.folder, directory),
      peers,
      stateMachine: new Tally(),
      limits: { quorumLossMs: 500 },
      exitOnFailure: false,
      messageEvents: false,
      onEvent: ({ source, event }: SourcedEvent) => {
        if (source === "member" && event.kind === "membership") told.push(`${event.step}: ${event.message}`);
      },
    });
    this.running.add(member);
    return member;
  }

  async stop(member: Member<number>): Promise<void> {
    this.running.delete(member);
    await member.stop();
  }

  /** Waits until a member has emitted a matching event. */
  async until(name: string, pattern: RegExp): Promise<void> {
    await until(() => this.told.get(name)?.some((line) => pattern.test(line)));
  }
}

async function freeAddresses(): Promise<readonly [string, string, string]> {
  const next = async (): Promise<string> => `127.0.0.1:${await freePort()}`;
  return [await next(), await next(), await next()];
}

/** Writes, as soon as there is a leader. */
async function written(member: Member<number>): Promise<void> {
  for (;;) {
    try {
      await member.propose(text("one"));
      return;
    } catch (error) {
      if (!(error instanceof MemberError) || !error.definite) throw error;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

/** Removes a member once enough of the others are reachable; they may still be starting. */
async function removed(at: Member<number>, id: Member<number>["id"]): Promise<void> {
  for (;;) {
    try {
      await at.removeMember(id);
      return;
    } catch (error) {
      const isEarly =
        error instanceof MemberError && ["unhealthy", "not-enough-started"].includes(error.code);
      if (!isEarly) throw error;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  }
}

/** Retries a write until it is rejected for lack of a quorum, and returns the reason. */
async function refusal(member: Member<number>): Promise<string> {
  for (;;) {
    try {
      await member.propose(text("x"), { timeoutMs: 200 });
    } catch (error) {
      if (error instanceof MemberError && error.code === "no-quorum") return error.message;
    }
  }
}

test("an address mismatch appears in the error, the status and the events, on both sides", async (context) => {
  const members = new Members(context);
  const [a, old, moved] = await freeAddresses();
  const both = { a, b: old };
  const [first, second] = await Promise.all([members.start("a", both), members.start("b", both)]);
  await written(first);
  await members.stop(second);
  const again = await members.start("b", { a, b: moved });
  assert.match(await refusal(first), new RegExp(`b \\(\\d+\\) is not found at ${old}: .*ECONNREFUSED`));
  assert.match(
    await refusal(again),
    new RegExp(`b .* is at ${moved} now, but the other members connect to ${old}`),
  );
  const { peers } = first.status();
  assert.match(peers.find(({ name }) => name === "b")?.trouble ?? "", new RegExp(old));
  assert.equal(peers.find(({ name }) => name === "a")?.trouble, null);
  await members.until("a", /^not-found: b .*member update/);
  await members.until("b", /^moved: b .*member update/);
});

test("a member that was removed while it was away learns it when it comes back", async (context) => {
  const members = new Members(context);
  const [a, b, c] = await freeAddresses();
  const peers = { a, b, c };
  const [first, second, third] = await Promise.all(["a", "b", "c"].map((name) => members.start(name, peers)));
  assert.ok(first && second && third);
  await written(first);
  await members.stop(third);
  await removed(first, third.id);
  // After its own write, it has also applied the removal.
  await written(second);
  const again = await members.start("c", peers);
  await members.until(
    "c",
    /^removed: this member, c .*move the data directory away and add it as a new member/,
  );
  assert.equal(again.health().isRemoved, true);
  await assert.rejects(again.propose(text("two")), { code: "removed", definite: true });
  await members.stop(again);
  await assert.rejects(members.start("c", peers, "empty"), { code: "removed", definite: true });
});

for (const role of ["leader", "follower"]) {
  test(`the ${role} whose address is updated before it moves keeps running, and is reachable after the move`, async (context) => {
    const members = new Members(context);
    const [a, b, c] = await freeAddresses();
    const [moved] = await freeAddresses();
    const peers = { a, b, c };
    const all = await Promise.all(["a", "b", "c"].map((name) => members.start(name, peers)));
    for (const member of all) await written(member);
    const mover = all.find(({ isLeader }) => isLeader === (role === "leader"));
    assert.ok(mover);
    await mover.updateMember({ id: mover.id, addresses: [moved] });
    // Twice: by the second round every member has applied the update.
    for (const member of [...all, ...all]) await member.propose(text("nobody listens there yet"));
    await members.stop(mover);
    await written(await members.start(mover.name, { ...peers, [mover.name]: moved }));
  });
}
