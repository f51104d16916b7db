/**
 * A light load for runs about an operator: one client puts and deletes keys, and the healed cluster must have exactly those.
 */

import type { Workload } from "../../run/round.ts";
import { ledgerInvariants } from "../../workloads/keys/ledger.ts";
import { readKeys, WriteLedger, writeKeys } from "./write-ledger.ts";

export const writesWorkload: Workload = {
  name: "writes",
  percent: 0,
  needsInfrastructure: true,
  invariants: { XK1: ledgerInvariants.XK1 },
  async run(round) {
    const ledger = new WriteLedger(round.prefix);
    const healed = new AbortController();
    await Promise.all([writeKeys(round, ledger, healed.signal), round.healed.then(() => healed.abort())]);
    const client = round.client(round.startApplication("check"));
    const { keys } = await round.insist(() => readKeys(client, round.prefix));
    const difference = ledger.differenceTo(keys, ledger.acknowledged);
    if (difference !== null) round.failUnlessRolledBack("XK1", difference);
    await round.insist(() => client.delete({ prefix: round.prefix }));
  },
};
