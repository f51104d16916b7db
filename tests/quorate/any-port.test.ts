/**
 * Embedded members and servers on peer port 0, and their disposal.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import type { Member, StateMachine } from "@quorate/member";
import { startMember, startServer, startStoreMember } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";

const root = scratch();

const anyPort = "127.0.0.1:0";
const fixed = `127.0.0.1:${(await freePorts(1))[0]}`;
const stateMachine: StateMachine<null> = {
  apply: (commands) => commands.map(() => null),
  snapshot: () => new Uint8Array(),
  restore: () => ({ write: () => undefined, finish: () => undefined, abort: () => undefined }),
};
const base = (directory: string) => ({ name: "a", dataDir: join(root, directory), exitOnFailure: false });

async function isListening(address: string): Promise<boolean> {
  const socket = connect(Number(address.split(":")[1]), "127.0.0.1");
  return once(socket, "connect")
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

const starters: Record<string, () => Promise<readonly [AsyncDisposable, Member<unknown>]>> = {
  async startMember() {
    const member = await startMember({ ...base("member"), peers: { a: anyPort }, stateMachine });
    return [member, member];
  },
  async startStoreMember() {
    const storeMember = await startStoreMember({ ...base("store"), peers: { a: anyPort } });
    return [storeMember, storeMember.member];
  },
  async startServer() {
    const urls = [`http://${anyPort}`];
    const settings = { dataDir: join(root, "server"), listenClientUrls: urls, listenPeerUrls: urls };
    const server = await startServer(settings, { exitOnFailure: false });
    assert.deepEqual(server.peerUrls, [`http://${server.storeMember.member.addresses[0]}`]);
    return [server, server.storeMember.member];
  },
};

for (const [name, start] of Object.entries(starters)) {
  test(`${name} records the port that it gets at each start, and disposal stops it`, async () => {
    let applied = 0;
    for (let round = 0; round < 2; round++) {
      const [owner, member] = await start();
      const [address = ""] = member.addresses;
      try {
        assert.ok(await isListening(address));
        assert.deepEqual(
          member.members().map(({ addresses }) => addresses),
          [[address]],
        );
        assert.ok(await member.ready());
        assert.ok(member.appliedIndex > applied);
        applied = member.appliedIndex;
      } finally {
        await owner[Symbol.asyncDispose]();
      }
      assert.equal(await isListening(address), false);
    }
  });
}

test("a member that joins by name is found again on another port", async (context) => {
  const first = await startMember({
    ...base("first"),
    listen: fixed,
    join: fixed,
    bootstrapExpect: 1,
    stateMachine,
  });
  context.after(() => first.stop());
  for (let round = 0; round < 2; round++) {
    const second = await startMember({
      ...base("second"),
      name: "b",
      listen: anyPort,
      join: first.addresses,
      stateMachine,
    });
    context.after(() => second.stop());
    await until(() => first.members().some(({ addresses }) => addresses[0] === second.addresses[0]));
    assert.ok(await second.ready());
    await second.stop();
  }
});

test("port 0 is rejected where other members need a fixed address", async () => {
  const settings = { ...base("rejected"), stateMachine };
  await assert.rejects(
    startMember({ ...settings, peers: { a: anyPort, b: fixed } }),
    /the other members \(b\) could not know it/,
  );
  await assert.rejects(
    startMember({ ...settings, listen: anyPort, peers: { a: fixed } }),
    /peers would connect to .* Advertise port 0 too/,
  );
  await assert.rejects(
    startMember({ ...settings, listen: anyPort, join: "localhost" }),
    /Write localhost:PORT/,
  );
  const member = await startMember({ ...settings, peers: { a: anyPort } });
  await member.ready();
  await member.addMember({ id: 7, name: "b", addresses: [fixed] }, { as: "learner" });
  await member.stop();
  await assert.rejects(startMember({ ...settings, peers: { a: anyPort } }), {
    message: new RegExp(`has 2 members, and the others connect to ${member.addresses[0]}`),
  });
});
