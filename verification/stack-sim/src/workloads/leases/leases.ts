/**
 * The workload of leases: holders that renew, revoke, lose and abandon them, and an observer of their keys.
 */

import type { Client } from "@quorate/client";
import type { Workload } from "../../run/round.ts";
import { holdLeases, holdWithRegrant, proveRenewal, renewBeforeElection, renewByHand } from "./holders.ts";
import { LeaseLedger, leaseInvariants } from "./lease-ledger.ts";

/** Abandoned leases have a time to live of a few seconds, and each election renews them. */
const expiryMsMax = 40_000;

export const leasesWorkload: Workload = {
  name: "leases",
  percent: 50,
  invariants: leaseInvariants,
  async prepare({ testbed }) {
    for (const { flags } of testbed.machines)
      if (flags.has("enable-lease-checkpoint")) flags.set("lease-checkpoint-interval", "1s");
  },
  async run(round) {
    const ledger = new LeaseLedger(round);
    const observer = round.client(round.startApplication("observer"));
    const other = round.client(round.startApplication("other"));
    const keepHolding = async (): Promise<void> => {
      while (round.isActive) {
        await holdLeases(ledger, other);
        await round.think(200 + round.random.below(500));
      }
      await round.healed;
      await proveRenewal(ledger);
    };
    const closing = new AbortController();
    const use = async (): Promise<void> => {
      const hasCheckpoints = round.enabledMachines.some(({ flags }) => flags.has("enable-lease-checkpoint"));
      const moving = hasCheckpoints ? renewBeforeElection(ledger) : null;
      await Promise.all([keepHolding(), holdWithRegrant(ledger, other), renewByHand(ledger), moving]);
      await round.healed;
      const client = round.client(round.startApplication("check"));
      await checkExpiry(ledger, client);
      closing.abort();
      await round.insist(() => client.delete({ prefix: round.prefix }));
    };
    await Promise.all([ledger.observe(observer, closing.signal), use()]);
  },
};

/** Nobody renews any more, so all attached keys must disappear, and the detached ones must stay. */
async function checkExpiry(ledger: LeaseLedger, client: Client): Promise<void> {
  const { round } = ledger;
  for (const endMs = round.nowMs + expiryMsMax; !round.isRolledBack; await round.sleep(500)) {
    const keyValues = await round.insist(() => client.getAll(round.prefix));
    const keys = new Set(keyValues.map((one) => one.keyText()));
    for (const { prefix, isDetached } of ledger.grants.values())
      if (isDetached && !keys.has(`${prefix}c`)) ledger.fail("XT2", `the detached key ${prefix}c is deleted`);
    const attached = keyValues.find((one) => one.text() !== "detached");
    if (attached === undefined) return;
    if (round.nowMs > endMs)
      return ledger.fail("XT3", `${attached.keyText()} of an abandoned lease still exists`);
  }
}
