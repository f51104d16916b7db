/** Invalid commands are kept out of the log. One that is already in it causes an error that names the remedy. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { MemberError } from "../src/index.ts";

test("a command that fails validation never enters the log, with or without a session", async () => {
  const cluster = await VirtualCluster.started();
  cluster.host("a").machine.checkCommand = (command) => {
    if (command.length === 0) throw new RangeError("an empty command says nothing");
  };
  const member = cluster.member("a");
  const session = await cluster.run(member.openSession());
  const refused = (call: Promise<unknown>): Promise<void> =>
    assert.rejects(cluster.run(call), (error: unknown) => {
      assert.ok(error instanceof MemberError);
      assert.deepEqual([error.code, error.definite], ["invalid", true]);
      assert.match(error.message, /an empty command says nothing/);
      return true;
    });
  await refused(member.propose(text("")));
  await refused(session.propose(text("")));
  await refused(member.proposeInTerm(text(""), member.term));
  assert.equal(await cluster.run(session.propose(text("one"))), 1);
  assert.deepEqual(await cluster.converged(), ["one"]);
});

test("a state machine that throws stops the member with a remedy, and a fixed one resumes", async () => {
  const cluster = await VirtualCluster.started({ names: ["a"] });
  const host = cluster.host("a");
  await cluster.propose("a", "good");
  const member = host.running;
  host.machine.apply = () => {
    throw new TypeError("no such field");
  };
  await assert.rejects(cluster.run(member.propose(text("poison"))), /no such field/);
  const { message } = await cluster.run(member.failed);
  assert.match(message, /no such field/);
  assert.match(message, /replayed at every start: change apply to return a result for it, then restart all/);
  assert.match(message, /checkCommand/);
  await cluster.advance(10);
  assert.equal(host.isUp, false);
  host.start();
  await cluster.ready();
  assert.deepEqual(await cluster.converged(), ["good", "poison"]);
});
