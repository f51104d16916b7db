/** What a node concludes from its own polls, and from those of others. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { DataDirectory, joinRecord, MemoryDisk, NodeDisk } from "@quorate/storage";
import { freePort } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { TcpTransport } from "@quorate/transport";
import { noVote } from "../src/bootstrap/agreement.ts";
import { Newcomer } from "../src/bootstrap/newcomer.ts";
import { datedIncarnation } from "../src/cluster/bootstrap.ts";
import { IdentityGuard } from "../src/identity/identity-guard.ts";
import { RivalWatch } from "../src/identity/rival-watch.ts";
import { autopilotTimingDefault } from "../src/index.ts";
import { LifeCycle, type Recovery } from "../src/life-cycle/life-cycle.ts";
import { lostMajority } from "../src/lost-majority/plug-in.ts";
import { ResumedDirectory } from "../src/lost-majority/resumed-directory.ts";
import { SurvivorPoll } from "../src/lost-majority/survivor-poll.ts";
import type { RecoveryDeps } from "../src/lost-majority-plug-in.ts";
import { Discovery } from "../src/peer-discovery/discovery.ts";
import {
  anyLeader,
  encodeMessage,
  type MemberStatusResponse,
  type Status,
  type Vote,
} from "../src/peer-discovery/messages.ts";
import { describeShortage } from "../src/peer-discovery/shortage.ts";
import { type Candidate, Roster } from "../src/replica/roster.ts";

const ignore = (): void => undefined;
const [own, other] = ["10.0.0.1:2380", "10.0.0.2:2380"];
const self = {
  ...{ id: 1, name: "a", addresses: [own] },
  placement: { zone: "", leaderPriority: 0, recoverAfterMs: 35_000 },
};

/** The parts of a node whose name lists one other address, which responds with this status or not at all. */
function nodeBeside(status: Status | null, recovery: Recovery | null = null) {
  return nodeAmong([own, other], () => status, { recovery });
}

/** The same for any addresses. Null stands for no response, and `absent` for a refused connection. */
function nodeAmong(
  listed: readonly string[],
  statusAt: (address: string) => Status | "absent" | null,
  { isStatic = false, recovery = null as Recovery | null } = {},
) {
  const clock = new TestClock();
  const discovery = new Discovery({
    ...{ names: ["app"], port: 2380, self, clock, process: 1, close: ignore },
    resolve: () => Promise.resolve([...listed]),
    inquire: (address) => {
      const status = statusAt(address);
      if (status === "absent")
        return Promise.resolve({ ok: false, cause: null, text: "refused", sign: status });
      return status === null
        ? Promise.resolve({ ok: false, cause: null, text: "no response" })
        : Promise.resolve({ ok: true, bytes: encodeMessage(status) });
    },
    openTunnel: () => Promise.resolve(null),
  });
  const directory = new DataDirectory(new NodeDisk(), { dataDir: "unused" });
  const life = new LifeCycle(
    clock,
    directory,
    { isStatic, isTemporary: !isStatic, isForced: false },
    recovery,
  );
  return { clock, discovery, life, wallNow: () => clock.now() };
}

test("a node without data passes on the poll of a member as a sign of life, but not that of another new node", async () => {
  const node = nodeBeside(null);
  const start = new AbortController();
  const newcomer = new Newcomer({
    foundsLocked: false,
    refusal: null,
    ...node,
    ...{ self, expect: 3, replica: undefined, timing: autopilotTimingDefault, signal: start.signal },
    ...{ emit: ignore, onWaiting: ignore, random: { below: () => 0 }, isIdGiven: false },
    record: joinRecord(new MemoryDisk(), "data"),
    expiry: lostMajority.forNewcomer(self),
  });
  const ended = assert.rejects(newcomer.run(), { code: "aborted" });
  const question = { ask: "status", id: 3, at: [] } as const;
  assert.ok(await node.clock.until(() => newcomer.answer(question) !== null, 1000));
  newcomer.answer({ ask: "status", id: 2, at: [other], incarnation: 7, hasLeader: true });
  await node.clock.advance(1000);
  assert.deepEqual(newcomer.answer(question)?.heard, [
    { id: 2, ageMs: 1000 },
    { id: anyLeader, ageMs: 1000 },
  ]);
  start.abort();
  await node.clock.run(ended);
});

test("a member reports a second cluster under its name, unless the archive decides which one serves", async () => {
  for (const autoRecover of [false, true]) {
    const node = nodeBeside(
      {
        stage: "member",
        ...{ node: { id: 2, addresses: [other] }, hasLeader: true, incarnation: 8 },
        ...{
          founding: null,
          isRemoved: false,
          contacts: [],
          scope: { names: "app", addresses: [own, other] },
        },
      },
      autoRecover ? ({ isAutomatic: true } as Recovery) : null,
    );
    const { life, discovery } = node;
    const watch = new RivalWatch({ ...node, id: self.id });
    const poll = await discovery.poll({ incarnation: 7, isForeign: () => true });
    await watch.observe(() => ({ roster: new Roster(), incarnation: 7 }), poll);
    assert.equal(life.peers, autoRecover ? "no-cluster" : "second-cluster");
  }
});

const rival: MemberStatusResponse = {
  stage: "member",
  ...{ node: { id: 2, addresses: [other] }, hasLeader: true, incarnation: 8 },
  ...{ founding: null, isRemoved: false, contacts: [], scope: { names: "app", addresses: [own, other] } },
};

/** Returns the function with which a member of another cluster than the rival's polls once. */
function watchRivals(node: ReturnType<typeof nodeAmong>): () => Promise<boolean> {
  const watch = new RivalWatch({ ...node, id: self.id });
  return async () =>
    watch.observe(
      () => ({ roster: new Roster(), incarnation: 7 }),
      await node.discovery.poll({ incarnation: 7, isForeign: () => true }),
    );
}

test("the remedy for a second cluster depends on whether it reports its revision", async () => {
  const standing = { sinceUs: 1, ageMs: 1, isTemporary: false, revision: 5 };
  for (const [status, remedy] of [
    [rival, /That one does not report its revision: if it is higher/],
    [{ ...rival, standing }, /Keep the other running meanwhile/],
  ] as const) {
    const node = nodeBeside(status);
    await watchRivals(node)();
    assert.match(node.life.explain("second-cluster"), remedy);
  }
});

test("a second cluster is reported for as long as it responds, although the name no longer lists it", async () => {
  const listed = [own, other];
  let status: Status | null = rival;
  const node = nodeAmong(listed, () => status);
  const poll = watchRivals(node);
  await poll();
  listed.pop();
  await node.clock.advance(15_000);
  await poll();
  assert.equal(node.life.peers, "second-cluster");
  status = null;
  await poll();
  assert.equal(node.life.peers, "no-cluster");
});

const addressOf = (id: number): string => `10.0.0.${id}:2380`;

function newcomerOn(node: ReturnType<typeof nodeAmong>, placement: Candidate["placement"]): Newcomer {
  return new Newcomer({
    foundsLocked: false,
    refusal: null,
    ...node,
    ...{
      self: { ...self, placement },
      expect: 3,
      isIdGiven: false,
      replica: undefined,
      timing: autopilotTimingDefault,
      signal: undefined,
    },
    ...{ emit: ignore, onWaiting: ignore, random: { below: () => 0 }, isIdGiven: false },
    record: joinRecord(new MemoryDisk(), "data"),
    expiry: lostMajority.forNewcomer({ ...self, placement }),
  });
}

/** Starts node 1 of five new replicas, of which the name lists some. The others repeat its vote. */
function startAmongNewcomers(listed: readonly number[]) {
  const placement = { ...self.placement, names: "app", isTemporary: true };
  const peers = new Map<string, Candidate>(
    [2, 3, 4, 5].map((id) => [addressOf(id), { id, name: `n${id}`, addresses: [addressOf(id)], placement }]),
  );
  const status = () => newcomer.answer({ ask: "status", id: 2, at: [] });
  const vote = (): Vote => status()?.vote ?? noVote;
  const node = nodeAmong(listed.map(addressOf), (address) => {
    const peer = peers.get(address);
    if (peer === undefined) return null;
    return {
      stage: "newcomer",
      node: peer,
      expect: 3,
      vote: vote(),
      hasSeenCluster: false,
      contacts: [...peers.keys()],
    };
  });
  const newcomer: Newcomer = newcomerOn(node, placement);
  const founders = () => vote().accepted?.founding.founders.map(({ id }) => id);
  return { clock: node.clock, peers, status, founders, entered: newcomer.run() };
}

test("replicas that the name lists are preferred as founders", async () => {
  const { clock, founders, entered } = startAmongNewcomers([1, 4, 5]);
  await clock.run(entered);
  assert.deepEqual(founders(), [1, 4, 5]);
});

test("when the chosen founders are replaced before they start, a node agrees on new ones", async () => {
  const { clock, peers, status, founders } = startAmongNewcomers([3, 4, 5]);
  assert.ok(await clock.until(() => status()?.hasSeenCluster === true, 60_000));
  assert.deepEqual(founders(), [3, 4, 5]);
  for (const [address, peer] of peers) peers.set(address, { ...peer, id: peer.id + 10 });
  await clock.until(() => founders()?.[0] === 13, 60_000);
  assert.deepEqual(founders(), [13, 14, 15]);
});

/** What the plug-in reads of a member of the cluster incarnation 8 that has resumed its directory. */
function resumedDeps(
  node: ReturnType<typeof nodeAmong>,
  placement: Candidate["placement"],
  transport: TcpTransport | null,
): RecoveryDeps {
  const { life, wallNow, clock, discovery } = node;
  const settings = { names: ["app"], expect: 3, timing: autopilotTimingDefault, replica: undefined };
  return {
    ...{ life, wallNow, isNew: false, ended: new Set<number>() },
    forming: { ...settings, placement, discovery, self: { ...self, placement } },
    engine: { clock, transport, incarnationGuard: { incarnation: 8 } } as unknown as RecoveryDeps["engine"],
  };
}

test("a resumed directory that can recover never gives way, not even as the sole seed on loopback", async () => {
  for (const address of ["127.0.0.1:2380", own]) {
    const node = nodeAmong([own], () => null);
    const poll = { ...(await node.discovery.poll()), scope: { names: "app", addresses: [address] } };
    const directory = new ResumedDirectory(resumedDeps(node, { ...self.placement, expect: 1 }, null));
    for (const atMs of [0, 30_000])
      assert.equal(
        directory.observe({ ...poll, atMs }, true, () => false),
        null,
      );
  }
});

test("fewer replicas than expected wait the whole grace period after a member has last responded", async () => {
  const placement = { ...self.placement, isTemporary: true, isBound: true, trustsName: true };
  const peer = { id: 2, name: "b", addresses: [other], placement };
  let member: Status | null = null;
  const vote = (): Vote => newcomer.answer({ ask: "status", id: 2, at: [] })?.vote ?? noVote;
  const node = nodeAmong(
    [own, other],
    () =>
      member ?? {
        stage: "newcomer",
        node: peer,
        expect: 3,
        vote: vote(),
        hasSeenCluster: false,
        contacts: [],
      },
  );
  const newcomer: Newcomer = newcomerOn(node, placement);
  const entered = newcomer.run();
  await node.clock.advance(20_000);
  member = { ...rival, hasLeader: false, isLeftover: true };
  await node.clock.advance(5000);
  member = null;
  await node.clock.advance(placement.recoverAfterMs - 1000);
  assert.equal(vote().accepted, null);
  await node.clock.run(entered);
});

test("a member gives way to an older cluster only if that one's name lists nodes of both", async () => {
  const theirs = [2, 3, 4].map(addressOf);
  const incarnation = datedIncarnation({ below: () => 0 }, Date.UTC(2026, 11));
  const roster = new Roster();
  roster.beginAnew(incarnation, null);
  const standing = { sinceUs: 1, ageMs: 60_000, isTemporary: true, revision: 10_000_000 };
  for (const [addresses, finding] of [
    [theirs, "second-cluster"],
    [[...theirs, addressOf(5)], "older-cluster"],
  ] as const) {
    const statuses = new Map<string, Status>([
      [other, { ...rival, standing, scope: { names: "app", addresses } }],
      [addressOf(5), { ...rival, node: { id: 5, addresses: [addressOf(5)] }, incarnation }],
    ]);
    const node = nodeAmong([1, 2, 3, 5].map(addressOf), (address) => statuses.get(address) ?? null);
    node.life.useTokens({ latest: () => 1, raise: () => Promise.resolve() });
    const watch = new RivalWatch({ ...node, id: self.id });
    const poll = await node.discovery.poll({ incarnation, isForeign: (_, status) => status.node.id === 2 });
    await watch.observe(() => ({ roster, incarnation }), poll);
    assert.equal(node.life.peers, finding);
  }
});

test("a listed node of another deployment counts as foreign, unless it is a client", async () => {
  for (const isClient of [false, true]) {
    const { discovery } = nodeBeside({
      stage: "newcomer",
      ...{
        node: { ...self, id: 2, addresses: [other] },
        expect: 3,
        vote: noVote,
        hasSeenCluster: false,
        contacts: [],
        isClient,
      },
    });
    const { foreign, statuses } = await discovery.poll({ isForeign: () => true });
    assert.deepEqual([foreign.has(other), statuses.has(other)], [!isClient, isClient]);
  }
});

test("a member that has a leader is named as the obstacle to a recovery", async () => {
  const poll = await nodeBeside({ ...rival, heard: [] }).discovery.poll();
  const survivors = new SurvivorPoll();
  assert.equal(survivors.observe({ ...poll, nowMs: 0, graceMs: 35_000, self, members: [] }), false);
  assert.equal(survivors.obstacle, `the member at ${other} has a leader`);
});

test("among many addresses, the member of the last poll is asked first", async () => {
  const listed = Array.from({ length: 30 }, (_, at) => addressOf(30 - at));
  const asked: string[] = [];
  const { discovery } = nodeAmong(listed, (address) => {
    asked.push(address);
    return address === other ? { ...rival, hasLeader: false } : null;
  });
  await discovery.poll();
  asked.length = 0;
  await discovery.poll();
  assert.equal(asked[0], other);
});

test("the remedy for lost temporary voters is an empty store only if no member has a disk", () => {
  const remedy = (withDisk: string): string =>
    describeShortage({ needed: 1, names: ["b", "c"], areTemporary: true, withDisk });
  assert.match(remedy(""), /with an empty store/);
  assert.match(remedy("keeper"), /keeper.*continues from its data$/);
});

test("a static member does not lead alone if any configured peer has committed more than it has", async (context) => {
  for (const commit of [10, 11]) {
    const node = nodeAmong(
      [],
      (address) => ({
        ...rival,
        node: { id: address === other ? 2 : 3, addresses: [address] },
        commit: address === other ? 10 : commit,
      }),
      { isStatic: true },
    );
    const { clock, wallNow } = node;
    const transport = await TcpTransport.listen({
      ...{ clusterId: 1n, self: self.id, incarnation: 1, clock, wallNow, random: { below: () => 0 } },
      listen: { host: "127.0.0.1", port: await freePort() },
    });
    context.after(() => transport.close());
    const guard = new IdentityGuard({
      ...node,
      ...{ id: self.id, name: self.name, isNew: false, expectsOthers: false, transport },
      ...{ configuredPeers: [other, addressOf(3)], emit: ignore, onRemoved: ignore },
    });
    const roster = new Roster();
    roster.learn(self);
    guard.start(() => ({
      roster,
      incarnation: 8,
      applied: 10,
      lastIndex: 10,
      hasLeader: false,
      hasLostQuorum: false,
    }));
    await guard.poll();
    assert.equal(guard.mayLeadAlone(10), commit === 10);
  }
});

/** The guard of a replica that has restarted from its temporary directory. It has no link to its peer. */
async function resumedOn(context: TestContext, node: ReturnType<typeof nodeAmong>, hasLeader: boolean) {
  const { clock, wallNow } = node;
  const transport = await TcpTransport.listen({
    ...{ clusterId: 1n, self: self.id, incarnation: 1, clock, wallNow, random: { below: () => 0 } },
    listen: { host: "127.0.0.1", port: await freePort() },
  });
  context.after(() => transport.close());
  transport.setPeers(new Map([[3, [`127.0.0.1:${await freePort()}`]]]));
  const guard = new IdentityGuard({
    ...node,
    ...{ id: self.id, name: self.name, isNew: false, expectsOthers: true, transport },
    ...{ configuredPeers: [], emit: ignore, onRemoved: ignore },
  });
  const recovery = lostMajority.forMember(resumedDeps(node, { zone: "", leaderPriority: 0 }, transport));
  const roster = new Roster();
  roster.learn(self);
  guard.start(
    () => ({ roster, incarnation: 8, applied: 1, lastIndex: 1, hasLeader, hasLostQuorum: false }),
    recovery,
  );
  return { guard, recovery };
}

test("a resumed directory reports that it may be abandoned", async (context) => {
  const { guard } = await resumedOn(context, nodeBeside(null), false);
  const question = { ask: "status", id: 2, at: [other], hasLeader: false } as const;
  assert.equal(guard.answer(question, rival).isLeftover, true);
});

test("a resumed directory may lead if most addresses refuse connections, but not if they are silent", async (context) => {
  for (const response of ["absent", null] as const) {
    const node = nodeAmong([own, other, addressOf(3)], () => response);
    const { guard } = await resumedOn(context, node, false);
    await guard.poll();
    assert.equal(guard.mayResume(), response === "absent");
  }
});

test("a full stop is detected once there is a leader, although a peer has not returned", async (context) => {
  for (const hasLeader of [false, true]) {
    const { guard, recovery } = await resumedOn(context, nodeBeside(null), hasLeader);
    await guard.poll();
    assert.equal(recovery?.resumedAtMs, hasLeader ? 0 : undefined);
  }
});

/** Starts node 1 among empty nodes with disks, which repeat its vote. */
function startAmongEmpty(count: number, placement: Candidate["placement"], expectOnOrder?: number) {
  const ids = Array.from({ length: count }, (_, at) => at + 1);
  const vote = (): Vote => newcomer.answer({ ask: "status", id: 2, at: [] })?.vote ?? noVote;
  const node = nodeAmong(ids.map(addressOf), (address) => {
    const id = ids.find((one) => addressOf(one) === address) ?? assert.fail();
    return {
      ...{ stage: "newcomer", vote: vote(), hasSeenCluster: false, contacts: [] },
      ...(expectOnOrder === undefined ? { expect: 3 } : { expect: 0, expectOnOrder }),
      node: { id, name: `n${id}`, addresses: [address], placement: self.placement },
    };
  });
  const newcomer: Newcomer = newcomerOn(node, placement);
  return { ...node, vote, entered: newcomer.run() };
}

for (const [title, start] of [
  ["if the name may be truncated", () => startAmongEmpty(8, self.placement)],
  [
    "as a temporary replica beside nodes that await one",
    () => startAmongEmpty(3, { ...self.placement, isTemporary: true }, 3),
  ],
] as const)
  test(`a node that founds unasked still needs an order ${title}`, async () => {
    const { clock, life, vote, entered } = start();
    assert.equal(await clock.until(() => vote().accepted !== null, 120_000), false);
    assert.equal(life.next().reason, "awaits-init");
    life.noteFoundingOrder({ without: [] });
    await clock.run(entered);
    assert.equal(vote().accepted?.founding.founders.length, 3);
  });
