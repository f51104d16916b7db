/** Every transition of a member's life cycle, with a loss of power at each disk operation that may change something. */

import assert from "node:assert/strict";
import { archiveKey, hanging, type Machine, type Site, scenario } from "./site.ts";

const recovering = { lagMs: 3_600_000, autoRecover: true, outageLimitMs: 1000 };

/** The drills try every operation. */
const stride = process.env["QUORATE_LONG_TESTS"] === undefined ? 12 : 1;
/** The operations that make a transition's last change durable. */
const finalOperations = 3;

type Transition = {
  /** The path of its first operation. Default: the note of an automatic recovery. */
  readonly from?: RegExp;
  /** Whether it has made its last change. Default: the note is gone again. */
  readonly isWritten?: () => boolean;
  /** Begins it, or begins it again after the loss. Default: starts the server. */
  readonly begin?: () => Promise<unknown>;
  readonly isDone: () => boolean;
  readonly check: () => Promise<void>;
};

/** Repeats a transition from the present disk of a stopped machine and the present bucket, until it ends before the power fails. */
async function losePowerEverywhere(site: Site, machine: Machine, transition: Transition): Promise<void> {
  const { begin = () => machine.start(), isDone, check } = transition;
  const { from = /archive-recovery/, isWritten = () => !machine.has(".", from) } = transition;
  const { objects } = site.bucket;
  const saved = { disk: site.add("saved"), objects: new Map(objects) };
  if (machine.hasData) await saved.disk.copyFrom(machine);
  const attempt = (): void => void begin().catch((error: unknown) => site.lines.push(String(error)));
  for (let count = 1 + (site.seed % stride), round = 0; ; count += stride, round++) {
    site.lines.push(`the power fails at operation ${count}`);
    const power = { isLost: false };
    let [seen, after] = [0, 0];
    const isDue = (path: string): boolean => {
      if (seen === 0 && !from.test(path)) return false;
      if (after > 0 || (seen > 1 && isWritten())) after++;
      return ++seen === count && after <= finalOperations;
    };
    const keepsPercent = [0, 50, 100][(round + site.seed) % 3] ?? 0;
    const cancel = machine.losePowerAt(isDue, keepsPercent, () => (power.isLost = true));
    attempt();
    await site.until(() => power.isLost || isDone());
    cancel();
    if (power.isLost) attempt();
    await site.until(isDone);
    await check();
    machine.client.destroy();
    machine.kill();
    if (!power.isLost) return assert.ok(count > finalOperations);
    await site.sleep(10);
    objects.clear();
    for (const [key, object] of saved.objects) objects.set(key, object);
    await machine.wipe();
    if (saved.disk.hasData) await machine.copyFrom(saved.disk);
  }
}

/** The machine leads a successor that has these keys, and begins above a revision. */
function succeeds(machine: Machine, keys: readonly string[], issued: number): Transition {
  return {
    isDone() {
      const { member } = machine.server?.storeMember ?? {};
      return member?.isLeader === true && member.logAccess.fenceReason() === null;
    },
    async check() {
      assert.deepEqual(machine.keys, keys);
      assert.ok(machine.running.storeMember.store.revision > issued);
      assert.ok(await machine.accepts("next"));
    },
  };
}

/** The same, and its former data are still there. */
function setsAside(machine: Machine, id: number, transition: Transition): Transition {
  return {
    ...transition,
    async check() {
      const prefix = `removed-${id.toString(16)}.`;
      assert.ok(machine.has(`${prefix}state`, /^data\.mdb$/));
      for (const name of ["identity", "log-0"])
        assert.ok(machine.has("log", new RegExp(prefix + name)), name);
      await transition.check();
    },
  };
}

/** A lost cluster with the key `a`, and a follower's disk that also has `b`. */
async function loseMajority(site: Site, hasArchive: boolean) {
  site.archive = recovering;
  const [leader, survivor, third] = await startThree(site, hasArchive);
  await (hasArchive ? archiveKey(leader, "a") : leader.client.put("a", "v"));
  leader.link = hanging;
  await survivor.client.put("b", "v");
  await site.sleep(20);
  survivor.kill();
  const { revision } = await leader.client.put("lost", "v");
  for (const machine of [leader, third]) machine.kill();
  return { survivor, transition: succeeds(survivor, ["a=v", "b=v"], revision) };
}

async function startThree(site: Site, hasArchive: boolean): Promise<readonly [Machine, Machine, Machine]> {
  if (hasArchive) return site.startThree();
  const machines = site.addGroup("abc");
  for (const machine of machines) machine.archive = null;
  await Promise.all(machines.map((machine) => machine.start()));
  const leader = await site.leaderOf(machines);
  return [leader, ...machines.filter((one) => one !== leader)] as [Machine, Machine, Machine];
}

for (const by of ["a node", "an operator"])
  scenario(`power loss: a restore by ${by}`, async (site) => {
    site.archive = { ...recovering, lagMs: 1000 };
    const first = await site.startAlone();
    const revision = await archiveKey(first, "a");
    await first.stop();
    await first.wipe();
    const begin = async (): Promise<void> => {
      if (!first.hasData) await first.restore();
      await first.start();
    };
    const byTool = { begin, from: /data/, isWritten: () => first.hasData };
    await losePowerEverywhere(site, first, {
      ...succeeds(first, ["a=v"], revision),
      ...(by === "an operator" && byTool),
    });
  });

scenario("power loss: a survivor continues from its own data", async (site) => {
  const { survivor, transition } = await loseMajority(site, true);
  await losePowerEverywhere(site, survivor, transition);
});

scenario("power loss: an operator forces a new cluster", async (site) => {
  const { survivor, transition } = await loseMajority(site, false);
  survivor.flags.set("force-new-cluster", "true").set("force-new-cluster-bump-revision", "1000");
  await losePowerEverywhere(site, survivor, {
    ...transition,
    from: /data/,
    isWritten: () => survivor.has(".", /forced/),
  });
});

for (const reason of ["is ahead", "has a successor"])
  scenario(`power loss: a member sets its data aside, because the archive ${reason}`, async (site) => {
    site.archive = recovering;
    const [first, second] = [await site.startAlone(), site.add("a")];
    const { id } = first.running.storeMember.member;
    await first.stop();
    if (reason === "is ahead") await second.copyFrom(first);
    await second.start();
    const revision = await archiveKey(second, "a");
    await second.stop();
    await losePowerEverywhere(site, first, setsAside(first, id, succeeds(first, ["a=v"], revision)));
  });

scenario("power loss: a removed member sets its data aside, and joins", async (site) => {
  const [leader, other, removed] = await startThree(site, false);
  const { revision } = await removed.client.put("a", "v");
  const { id } = removed.running.storeMember.member;
  const remove = async (): Promise<void> => {
    removed.kill();
    for (const one of await leader.client.cluster.members())
      if (![leader.name, other.name].includes(one.name)) await leader.client.cluster.remove(one.id);
  };
  await site.sleep(6000);
  await remove();
  const check = async (): Promise<void> => {
    await site.until(() => removed.server?.storeMember.store.revision === revision);
    assert.notEqual(removed.running.storeMember.member.id, id);
    assert.deepEqual(removed.keys, ["a=v"]);
    await remove();
  };
  const isDone = (): boolean => removed.has("log", /^removed-.*identity$/);
  await losePowerEverywhere(
    site,
    removed,
    setsAside(removed, id, { from: /data/, isWritten: isDone, isDone, check }),
  );
});

scenario("power loss: a copy of a member writes its verdict", async (site) => {
  const [, original] = await startThree(site, false);
  await original.client.put("a", "v");
  original.kill();
  const [copy = assert.fail()] = site.addGroup(original.name);
  copy.flags.set("join", "abc");
  copy.archive = null;
  await copy.copyFrom(original);
  await original.start();
  await losePowerEverywhere(site, copy, {
    ...{ from: /copy$/, isWritten: () => true },
    isDone: () => copy.has("log", /^copy$/),
    async check() {
      assert.deepEqual([await copy.accepts("copy"), await original.accepts("a")], [false, true]);
      assert.deepEqual([copy.hasData, original.keys], [true, ["a=v"]]);
    },
  });
});
