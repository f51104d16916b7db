/**
 * An application that spreads counters over its processes with `cluster.shards`.
 */

import type { Round, Workload } from "../../../run/round.ts";
import { untilHealed } from "../../../run/until-healed.ts";
import { ShardFleet } from "./shard-fleet.ts";
import { ShardLedger } from "./shard-ledger.ts";
import type { ShardProcess } from "./shard-process.ts";

const hashedShards = 1024;
/** Longer than a TTL, so that no dead process's hold is left. */
const restMs = 4000;

export const shardsWorkload: Workload = {
  name: "shards",
  percent: 0,
  needsInfrastructure: true,
  invariants: {
    XP90: "a key of shards has one live object, which runs one method at a time",
    XP91: "the fencing tokens of a key of shards rise from holder to holder",
    XP92: "a call of shards runs at most once, never if it is refused, and succeeds only under its hold",
    XP93: "one process's calls to a key begin in order",
    XP94: "a stream of shards has no gap and no repeat",
    XP95: "a fenced counter loses no acknowledged addition",
    XP96: "no call of shards fails in a deploy without other faults",
    XP97: "on a healed cluster every shard is held, and the balance comes to rest",
  },
  async run(round) {
    const ledger = new ShardLedger(round);
    const fleet = new ShardFleet(round, ledger);
    await fleet.run(async () => {
      await Promise.all([fleet.deploy(), fleet.disturbLinks(), round.healed]);
      // Without a revision bump, watches may wait for revisions that never come.
      if (round.reissuesRevisions) return;
      await checkRest(round, fleet);
      if (round.isRolledBack) round.mark("served after a restore");
      else if (round.random.chance(500_000)) await deployCalmly(round, fleet, ledger);
    });
    ledger.checkAdditions();
  },
};

/** All shards must be held, evenly and without further writes, and each process must reach each key. */
async function checkRest(round: Round, fleet: ShardFleet): Promise<void> {
  const client = round.client(round.startApplication("inspector"));
  await untilHealed(round, "XP97", async () => {
    await fleet.untilRetiredAreGone();
    const processes = [...fleet.live];
    const holds = await round.insist(() => client.getAll(`${fleet.prefix}held/`));
    const { release, keys } = processes[0] as ShardProcess;
    const wanted = release.keys === "hash" ? hashedShards : keys.length;
    if (holds.length !== wanted) return `${holds.length} shards are held, of ${wanted}`;
    const loads = new Map<bigint, number>();
    for (const { lease } of holds) loads.set(lease, (loads.get(lease) ?? 0) + 1);
    const counts = [...loads.values(), ...processes.slice(loads.size).map(() => 0)];
    if (counts.length > processes.length || Math.max(...counts) - Math.min(...counts) > 1)
      return `${processes.length} processes hold ${counts.join(", ")} shards`;
    const { revision } = await round.insist(() => client.range({ key: fleet.prefix }));
    await round.sleep(restMs);
    const later = await round.insist(() => client.getAll(fleet.prefix));
    const changed = later.find(({ modRevision }) => modRevision > revision);
    if (changed !== undefined) return `${changed.keyText()} still changes`;
    if (later.length !== wanted + processes.length + 1) return `the shards have ${later.length} keys`;
    const calls = await Promise.all(processes.flatMap((process) => keys.map((key) => process.add(key))));
    return calls.includes(false) ? "a call fails" : null;
  });
  round.mark("balance at rest");
}

async function deployCalmly(round: Round, fleet: ShardFleet, ledger: ShardLedger): Promise<void> {
  const processes = [...fleet.live];
  ledger.isCalm = true;
  const deploy = async (): Promise<void> => {
    await fleet.replace(processes.slice(0, 2));
    ledger.isCalm = false;
  };
  await Promise.all([deploy(), ...processes.map((process) => process.useCalmly())]);
  round.mark("deploy without faults");
}
