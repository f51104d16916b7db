/** What operators do to members that run in an embedder's process, on real disks and sockets. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { rescueMember, startMember } from "@quorate/machine-member/node";
import { freePort, scratch } from "@quorate/testkit";
import { Tally, text } from "@quorate/testkit/fixtures/member/tally";

test("a member starts from the rescued directory with all that the survivor had", async (t) => {
  const folder = scratch(t);
  const [dataDir, newDataDir] = [join(folder, "old"), join(folder, "new")];
  const address = `127.0.0.1:${await freePort()}`;
  const common = { name: "a", peers: { a: address } };
  const survivor = await startMember({ ...common, dataDir, stateMachine: new Tally() });
  await survivor.propose(text("before"));
  await survivor.stop();
  await rescueMember({
    name: "a",
    newToken: "next",
    dataDir,
    newDataDir,
    address,
    stateMachine: new Tally(),
  });
  const stateMachine = new Tally();
  const rescued = await startMember({ ...common, token: "next", dataDir: newDataDir, stateMachine });
  await rescued.propose(text("after"));
  await rescued.stop();
  assert.deepEqual(stateMachine.texts, ["before", "after"]);
});

test("isolating an already isolated member via a peer succeeds", async (t) => {
  const folder = scratch();
  const peers: Record<string, string> = {};
  for (const name of ["a", "b", "c"]) peers[name] = `127.0.0.1:${await freePort()}`;
  const members = await Promise.all(
    Object.keys(peers).map((name) =>
      startMember({ name, peers, dataDir: join(folder, name), stateMachine: new Tally() }),
    ),
  );
  t.after(async () => {
    await Promise.all(members.map((member) => member.stop()));
    rmSync(folder, { recursive: true });
  });
  await Promise.all(members.map((member) => member.read(() => null)));
  const leader = members.find(({ isLeader }) => isLeader) ?? members[0];
  const other = members.find((member) => member !== leader);
  assert.ok(leader && other);
  for (let times = 0; times < 2; times++) await leader.setStatus(other.id, "isolated", { force: true });
  assert.ok(other.isIsolated);
});
