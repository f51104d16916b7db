/**
 * The workload of expiry: crashes long after a grant. They come when the other faults are over, because the bound is for a leader that can write.
 */

import { LeaseGrantRequest, leaseService } from "@quorate/etcd-api";
import type { Round, Workload } from "../../run/round.ts";
import { renew } from "./holders.ts";
import { type Grant, LeaseLedger } from "./lease-ledger.ts";

/** The ledger allows 5 % of a TTL for clock drift, which must be less than what a stale checkpoint takes away. */
const ttl = 120;
/** What the guarantees allow each crash to add, besides an election timeout. */
const addedSecondsMax = 10;

export const expiryWorkload: Workload = {
  name: "expiry",
  percent: 0,
  needsInfrastructure: true,
  invariants: { XT6: "a crash does not restart the time of a lease that nobody renews" },
  async run(round) {
    // The other workloads' checks on the healed cluster do not expect a crash.
    await round.operate(() => crashAfterGrants(round));
  },
};

async function crashAfterGrants(round: Round): Promise<void> {
  const ledger = new LeaseLedger(round);
  const application = round.startApplication("user");
  const client = round.client(application, "root");
  const grant = async (): Promise<Grant> => {
    const sentMs = round.nowMs;
    const request = LeaseGrantRequest.create({ ttl });
    const { id } = await round.insist(() => client.rpc(leaseService.methods.leaseGrant, request));
    const granted = ledger.add(id, ttl, ttl);
    ledger.promise(granted, sentMs + ttl * 1000);
    return granted;
  };
  const [unrenewed, renewed] = [await grant(), await grant()];
  const read = async (): Promise<{ readonly seconds: number; readonly term: number }> => {
    const { ttl: seconds, header } = await round.insist(() => client.leaseInfo(unrenewed.id));
    return { seconds, term: header?.raftTerm ?? 0 };
  };
  await round.think(round.activeMs);
  await read();
  await round.sleep(round.random.between(15_000, 21_000));
  await renew(ledger, application, client, renewed);
  const before = await read();
  const statuses = await client.maintenance.statuses();
  const leader = statuses.find(({ status }) => status !== null && status.leader === status.header?.memberId);
  const isAll = round.random.chance(300_000);
  const crashed = round.enabledMachines.filter(({ clientUrl }) => isAll || clientUrl === leader?.endpoint);
  await Promise.all(
    crashed.map((machine) => machine.stop(round.random.pick(["kill", "power-loss"] as const))),
  );
  for (const machine of crashed) machine.start();
  const after = await read();
  const addedSeconds = after.seconds - before.seconds;
  if (addedSeconds > addedSecondsMax + ledger.electionSeconds * Math.max(1, after.term - before.term))
    ledger.fail("XT6", `a crash added ${addedSeconds} s to lease ${unrenewed.id}`);
  if (crashed.length > 0) round.mark("crashed");
  for (const one of [unrenewed, renewed]) {
    await ledger.inspect(client, one);
    await round.insist(() => client.revokeLease(one.id));
  }
}
