/** Three servers in virtual time whose volumes of 1 MiB fill up. A server that exits fails every test. `SEED=N` changes the seed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualScenario, withoutFeatures } from "@quorate/testkit/fixtures/virtual-scenario";
import type { ServerMachine } from "@quorate/testkit/testbed";
import { infrastructureOf } from "@quorate/testkit/testbed";
import { Round, RoundState } from "../src/run/round.ts";
import { whileFilled } from "../src/workloads/volumes/other-program.ts";
import { isNoSpace, VolumeUser } from "../src/workloads/volumes/volume-user.ts";

const options = { timeout: 60_000 };
const volumeBytes = 1024 * 1024;
const greedy = { appetite: "greedy" } as const;

type Scene = {
  readonly round: Round;
  readonly user: VolumeUser;
  readonly all: readonly ServerMachine[];
  readonly leader: ServerMachine;
  readonly followers: readonly ServerMachine[];
  /** Waits until the members on these machines have noticed that they are full. */
  readonly untilFull: (machines: readonly ServerMachine[]) => Promise<void>;
};

function simulate(script: (scene: Scene) => Promise<void>, flags: readonly string[] = []): Promise<void> {
  const virtual = new VirtualScenario(Number(process.env["SEED"] ?? 1), {
    members: 3,
    plan: withoutFeatures,
  });
  const { testbed, until } = virtual;
  const all = testbed.machines.slice(0, 3);
  const state = new RoundState();
  state.active.abort();
  const untilFull: Scene["untilFull"] = (machines) =>
    until(() =>
      all.every((one) => !machines.includes(one) || testbed.memberOf(one)?.diskSpace.levels.own === "full"),
    );
  const run = async (): Promise<void> => {
    for (const machine of all) {
      testbed.resizeVolume(machine, volumeBytes);
      for (const flag of flags) machine.flags.set(flag, "true");
      machine.start();
    }
    const round = new Round(virtual.context, state, "volumes", 1, 0);
    const user = new VolumeUser(round);
    await user.expectWrites("XF5", all);
    const leader = all.find((one) => testbed.memberOf(one)?.isLeader === true) ?? assert.fail();
    await script({ round, user, all, leader, followers: all.filter((one) => one !== leader), untilFull });
    for (const machine of all) await user.verify(machine);
  };
  return virtual.run(run());
}

test("full volumes: no acknowledged write is lost in a power failure of all members", options, () =>
  simulate(async ({ round, user, all }) => {
    await user.fill(8192, volumeBytes, 4);
    await whileFilled(round, all, greedy, async () => {
      await Promise.all(all.map((machine) => machine.stop("power-loss")));
      for (const machine of all) machine.start();
      await user.verify();
    });
  }),
);

test("full volumes: a write that is rejected as no-space has no effect", options, () =>
  simulate(async ({ round, user, all, untilFull }) => {
    await whileFilled(round, all, greedy, async () => {
      await untilFull(all);
      for (const machine of all)
        for (const key of ["probe", "new"]) assert.ok(isNoSpace(await user.put(key, 100, machine)));
    });
  }),
);

test("full volumes: no member exits when another program takes all room during writes", options, () =>
  simulate(async ({ round, user, all }) => {
    const load = user.fill(4096, volumeBytes, 8);
    await round.sleep(20);
    await whileFilled(round, all, greedy, () => round.sleep(15_000));
    await load;
    assert.deepEqual(
      all.map(({ lastExit }) => lastExit),
      [null, null, null],
    );
  }),
);

test("full volumes: reads, renewals, releases and deletes work on every member", options, () =>
  simulate(async ({ round, user, all, untilFull }) => {
    const checks = await Promise.all(all.map(async (machine) => [machine, await user.hold()] as const));
    await whileFilled(round, all, greedy, async () => {
      await untilFull(all);
      for (const [machine, check] of checks) await check(machine);
    });
  }),
);

test("full volumes: one full follower does not stop the majority, and catches up later", options, () =>
  simulate(async ({ round, user, all, leader, followers }) => {
    await whileFilled(round, followers.slice(0, 1), greedy, async () => {
      // More than the follower's reserve takes.
      for (let key = 0; key < 40; key++) assert.equal((await user.put(`${key}`, 4096, leader)).kind, "ok");
    });
    await user.expectWrites("XF5", all);
  }),
);

test("full volumes: a full leader hands over to a member with room", options, () =>
  simulate(async ({ round, user, leader, followers, untilFull }) => {
    await whileFilled(round, [leader], greedy, async () => {
      await untilFull([leader]);
      await user.expectWrites("XF4", followers);
      for (let key = 0; key < 40; key++)
        assert.equal((await user.put(`${key}`, 4096, followers[key % 2])).kind, "ok");
    });
  }),
);

test("full volumes: writes resume when another program frees its room", options, () =>
  simulate(async ({ round, user, all, leader, untilFull }) => {
    await whileFilled(round, all, greedy, async () => {
      await untilFull(all);
      assert.ok(isNoSpace(await user.put("key", 100, leader)));
    });
    await user.expectWrites("XF5", all);
  }),
);

test("full volumes: writes resume when the keys are deleted and the history is compacted", options, () =>
  simulate(async ({ user, all, leader }) => {
    await user.fill(8192, volumeBytes, 4);
    await user.compact(await user.deleteFill(leader), leader);
    await user.expectWrites("XF5", all);
  }),
);

test("full volumes: a full member that has missed the deletion of its keys accepts a snapshot", options, () =>
  simulate(async ({ round, user, all, leader, followers: [absent = assert.fail()] }) => {
    await user.fill(8192, volumeBytes, 4);
    await absent.stop("kill");
    await user.compact(await user.deleteFill(leader), leader);
    await user.expectWrites("XF4", [leader]);
    // The leader compacts its log beyond the absent member's last entry.
    for (let count = 0; count < 30; count++) await user.put("probe", 4096, leader);
    await user.compact(await user.deleteFill(leader), leader);
    await round.sleep(5000);
    absent.start();
    await user.expectWrites("XF5", all);
  }),
);

test("small volumes: with compaction on quota, rewrites of four times the volume all succeed", options, () =>
  simulate(({ user }) => user.rewrite(8192, 4 * volumeBytes, 3), ["auto-compaction-on-quota"]),
);

test(
  "full volumes: a deletion is compacted for a full member if another lacks room for its snapshot",
  options,
  () =>
    simulate(
      async ({ round, user, leader, followers: [absent = assert.fail(), full = assert.fail()] }) => {
        const infrastructure = infrastructureOf(round.testbed);
        infrastructure.resizeVolume(leader, 2 * volumeBytes);
        await absent.stop("kill");
        await user.fill(8192, volumeBytes, 1);
        infrastructure.resizeVolume(absent, volumeBytes / 2);
        absent.start();
        await round.sleep(5000);
        await user.deleteFill(leader);
        await user.expectWrites("XF5", [full]);
      },
      ["auto-compaction-on-quota"],
    ),
);

for (const restarts of [false, true])
  test(
    `full volumes: a deletion${restarts ? " before a restart" : ""} is compacted for the only member that lacks room for its snapshot`,
    options,
    () =>
      simulate(
        async ({ round, user, all, leader, followers: [absent = assert.fail(), other = assert.fail()] }) => {
          await absent.stop("kill");
          for (let key = 0; key < 70; key++)
            assert.equal((await user.put(`fill/${key}`, 8192, leader)).kind, "ok");
          // Without room, the leader compacts its log beyond the absent member's last entry.
          await whileFilled(round, [leader, other], { appetite: "sudden", leftBytes: 64 * 1024 }, () =>
            round.sleep(3000),
          );
          await user.deleteFill(leader);
          if (restarts) await Promise.all([leader, other].map((machine) => machine.stop("gracefully")));
          for (const machine of restarts ? all : [absent]) machine.start();
          await user.expectWrites("XF5", [absent]);
        },
        ["auto-compaction-on-quota"],
      ),
  );

test("full volumes: a deletion is compacted for the only member that is full", options, () =>
  simulate(
    async ({ round, user, leader, followers: [full = assert.fail()], untilFull }) => {
      for (let key = 0; key < 40; key++) await user.put(`fill/${key}`, 8192, leader);
      // The second time takes what the member has freed.
      for (let times = 0; times < 2; times++) {
        infrastructureOf(round.testbed).fillVolume(full, 64 * 1024);
        await round.sleep(3000);
      }
      await untilFull([full]);
      await user.deleteFill(leader);
      await user.expectWrites("XF5", [full]);
    },
    ["auto-compaction-on-quota"],
  ),
);

test("full volumes: one full member does not cost the others a short history", options, () =>
  simulate(
    async ({ round, user, leader, followers: [full = assert.fail()], untilFull }) => {
      const client = round.client(round.startApplication("reader"), "root", {
        endpoints: [leader.clientUrl],
      });
      for (let key = 0; key < 20; key++) await user.put(`fill/${key}`, 8192, leader);
      await whileFilled(round, [full], greedy, async () => {
        await untilFull([full]);
        const { revision } = await client.put("kept", "old");
        await client.delete("kept");
        await round.sleep(5000);
        assert.equal((await client.get("kept", { revision }))?.text(), "old");
      });
    },
    ["auto-compaction-on-quota"],
  ),
);

test("full volumes: members with a little room, too little for writes, compact a deletion", options, () =>
  simulate(
    async ({ round, user, all, leader }) => {
      const infrastructure = infrastructureOf(round.testbed);
      for (let key = 0; key < 10; key++) await user.put(`fill/${key}`, 8192, leader);
      // The second time takes what the members have freed.
      for (let times = 0; times < 2; times++) {
        for (const machine of all) infrastructure.fillVolume(machine, 64 * 1024);
        await round.sleep(3000);
      }
      for (const machine of all) {
        const { spaceGate, diskSpace } = infrastructure.memberOf(machine) ?? assert.fail();
        for (let bytes = volumeBytes; !spaceGate.admit("history", 12_000);)
          infrastructure.resizeVolume(machine, (bytes += 512));
        assert.equal(diskSpace.levels.own, "full");
      }
      await user.deleteFill(leader);
      await user.expectWrites("XF5", all);
    },
    ["auto-compaction-on-quota"],
  ),
);

test("full volumes: a snapshot that found no room is replaced when a grown store has shrunk", options, () =>
  simulate(
    async ({ round, user, all, leader, followers: [small = assert.fail(), other = assert.fail()] }) => {
      const infrastructure = infrastructureOf(round.testbed);
      const smallId = infrastructure.memberOf(small)?.id ?? assert.fail();
      await small.stop("kill");
      infrastructure.resizeVolume(small, volumeBytes / 2);
      for (let key = 0; key < 28; key++) await user.put(`fill/early/${key}`, 8192, leader);
      // Without room, the leader compacts its log beyond the absent member's last entry.
      await whileFilled(round, [leader, other], { appetite: "sudden", leftBytes: 64 * 1024 }, () =>
        round.sleep(3000),
      );
      small.start();
      await round.sleep(5000);
      assert.equal(infrastructure.memberOf(leader)?.diskSpace.levels.of(smallId), "short");
      while ((await user.put(`fill/${round.nowMs}`, 8192, leader)).kind === "ok");
      await user.compact(await user.deleteFill(leader), leader);
      await user.expectWrites("XF5", all);
    },
  ),
);

test(
  "full volumes: a deletion does not grow the database of a leader that is sending a snapshot",
  options,
  () =>
    simulate(
      async ({ round, user, all, leader, followers: [absent = assert.fail(), other = assert.fail()] }) => {
        const infrastructure = infrastructureOf(round.testbed);
        await absent.stop("kill");
        for (let key = 0; key < 28; key++) await user.put(`fill/${key}`, 8192, leader);
        // Without room, the leader compacts its log beyond the absent member's last entry.
        await whileFilled(round, [leader, other], { appetite: "sudden", leftBytes: 64 * 1024 }, () =>
          round.sleep(3000),
        );
        await round.sleep(1000);
        const sending = Promise.withResolvers<() => void>();
        const unfollow = infrastructure.followEvents(leader, ({ kind }) => {
          if (kind === "snapshot-begun") sending.resolve(infrastructure.pause(absent));
        });
        absent.start();
        const resume = await sending.promise;
        unfollow();
        await round.sleep(2000);

        // The snapshot pins the pages that the deletion's commit would reuse, and the file never shrinks.
        const client = round.client(round.startApplication("operator"), "root", {
          endpoints: [leader.clientUrl],
        });
        const { dbSize } = await client.maintenance.status();
        await user.deleteFill(leader);
        infrastructure.fillVolume(leader, 40 * 1024);
        await round.sleep(3000);
        assert.equal((await client.maintenance.status()).dbSize, dbSize);
        resume();
        infrastructure.freeVolume(leader);
        await user.expectWrites("XF5", all);
      },
    ),
);
