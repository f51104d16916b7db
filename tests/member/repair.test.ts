/** An embedded member whose state is kept in snapshots repairs its files at its start. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { startMember } from "@quorate/machine-member/node";
import type { Member } from "@quorate/member";
import { freePorts, scratch, until } from "@quorate/testkit";
import { Tally, text } from "@quorate/testkit/fixtures/member/tally";

test("a member that has lost its snapshots, and with them its cluster's incarnation, follows the leader", async (t) => {
  const folder = scratch();
  const ports = await freePorts(3);
  const peers = Object.fromEntries(["a", "b", "c"].map((name, at) => [name, `127.0.0.1:${ports[at]}`]));
  const members = new Map<string, Member<number>>();
  const start = async (name: string): Promise<Tally> => {
    const stateMachine = new Tally();
    members.set(
      name,
      await startMember({ name, peers, dataDir: join(folder, name), stateMachine, segmentBytes: 65_536 }),
    );
    return stateMachine;
  };
  const member = (name: string): Member<number> => members.get(name) ?? assert.fail();
  t.after(async () => {
    await Promise.all([...members.values()].map((one) => one.stop()));
    rmSync(folder, { recursive: true });
  });
  await Promise.all(Object.keys(peers).map(start));
  await member("a").ready();
  await member("a").propose(text("one"));
  await member("a").snapshot();
  await member("a").propose(text("two"));
  await member("a").stop();
  for (const name of readdirSync(join(folder, "a")).filter((file) => file.startsWith("snapshot-")))
    writeFileSync(join(folder, "a", name), readFileSync(join(folder, "a", name)).fill(0, 0, 512));
  const machine = await start("a");
  await member("b").stop();
  await until(() =>
    member("a")
      .read(() => true)
      .catch(() => null),
  );
  await member("a").propose(text("three"));
  assert.deepEqual(machine.texts, ["one", "two", "three"]);
  assert.equal(member("a").repairCount, 1);
});
