/**
 * Workloads of keys, transactions and watches. All calls and watches are checked against the history of the workload's prefix.
 */

import { bytesOf } from "@quorate/sim";
import { compare, deleteRangeRequest, rangeRequest, txnRequest } from "@quorate/store";
import type { Round, Workload } from "../../run/round.ts";
import { flagRange, KeyUser, requestBytesDefault } from "./key-user.ts";
import { Ledger, ledgerInvariants } from "./ledger.ts";
import { checkRetention } from "./retention.ts";
import { Watcher } from "./watchers.ts";

/** Random requests and watches on a few keys, so that all of them interact. */
export const keysWorkload: Workload = {
  name: "keys",
  percent: 70,
  invariants: ledgerInvariants,
  run: (round) =>
    withLedger(round, (ledger) => {
      const watchers = ["w1", "w2", "w3"].map(
        (name) => new Watcher(ledger, name, { breaksStreams: name !== "w1" && round.testbed.isSimulated }),
      );
      return {
        users: [
          ...["u1", "u2", "u3"].map((name) =>
            keepCalling(
              round,
              new KeyUser(ledger, name, { losesResponses: name !== "u1" && round.testbed.isSimulated }),
            ),
          ),
          checkRetention(round),
        ],
        watchers: watchers.flatMap((one) => [
          one.keepWatching(),
          one.keepWatching(),
          one.keepRequestingProgress(),
        ]),
      };
    }),
};

/** Enough data that servers read in pages, apply in steps and send events in fragments. */
export const bulkKeysWorkload: Workload = {
  name: "bulk-keys",
  percent: 18,
  invariants: ledgerInvariants,
  async prepare({ testbed, streams }) {
    // Only a low limit makes fragments cheap enough.
    if (!testbed.isSimulated || !streams.stream("bulk-keys limit").chance(300_000)) return;
    for (const { flags } of testbed.machines) flags.set("max-request-bytes", String(256 * 1024));
  },
  run: (round) =>
    withLedger(round, (ledger) => {
      const user = new KeyUser(ledger, "u");
      const watcher = new Watcher(ledger, "w");
      const { revision } = ledger.known;
      const request = { ...ledger.everything, startRevision: revision + 1, noPut: false, noDelete: false };
      const watch = (prevKv: boolean): Promise<void> =>
        watcher.watch({ ...request, prevKv }, Number.POSITIVE_INFINITY);
      const [, requestBytes] = flagRange(round, "max-request-bytes", requestBytesDefault);
      const work =
        requestBytes < requestBytesDefault ? useLargeValues(user, requestBytes) : useManyKeys(ledger, user);
      // The second watch reads it all from the store's history.
      return { users: [work], watchers: [watch(true), work.then(() => watch(round.random.chance(500_000)))] };
    }),
};

type Tasks = { readonly users: readonly Promise<void>[]; readonly watchers: readonly Promise<void>[] };

async function withLedger(round: Round, start: (ledger: Ledger) => Tasks): Promise<void> {
  const ledger = new Ledger(round);
  await ledger.open();
  const { users, watchers } = start(ledger);
  await Promise.all([...watchers, Promise.all([...users, round.healed]).then(() => ledger.close())]);
}

async function keepCalling(round: Round, user: KeyUser): Promise<void> {
  while (round.isActive) {
    await Promise.all(Array.from({ length: round.random.between(1, 3) }, () => user.act()));
    await round.pace(500, user.application);
  }
}

const bulk = { key: bytesOf("k:"), rangeEnd: bytesOf("k;") };

/** A message may exceed the request limit by 512 KiB, so the deletion's events need fragments. */
async function useLargeValues(user: KeyUser, requestBytes: number): Promise<void> {
  const bytes = requestBytes - 2048;
  for (let at = 0; at * bytes < requestBytes + 600 * 1024; at++) await user.put(`k:${at}`, bytes);
  // A member with encryption keys allows 16 KiB more, for what encryption adds.
  const allowance = user.ledger.round.features.encryption === "off" ? 0 : 16 * 1024;
  await user.put("k:large", requestBytes + allowance + 1);
  await user.readStream(rangeRequest(bulk));
  await user.call(deleteRangeRequest(bulk));
}

async function useManyKeys({ round, known }: Ledger, user: KeyUser): Promise<void> {
  const { random } = round;
  // By default a server reads 1,000 keys in one step and 4,000 in one page. Simulated servers mostly have lower thresholds.
  const isFullSize = !round.testbed.isSimulated || random.chance(100_000);
  const batches = random.pick(isFullSize ? [9, 9, 18, 33] : [1, 2]);
  for (let batch = 0; batch < batches && round.isActive; batch++)
    await user.putMany(`k:${batch}/`, 128, batch % 2 === 0 ? (known.leases[0] ?? 0n) : 0n);
  const read = async (): Promise<void> => {
    await user.read({ ...user.grammar.read(), ...bulk });
    await user.read(rangeRequest({ ...bulk, keysOnly: true, limit: random.pick([0, 128 * batches - 28]) }));
  };
  const past = rangeRequest({ ...bulk, revision: known.revision });
  // Writes to the same keys overlap the long reads.
  await Promise.all([read(), user.putMany("k:0/", 100), user.call(user.grammar.write())]);
  await random.pick([
    () => user.readSimply(past, 50 * batches),
    () => user.readStream(past),
    () => user.read(past),
  ])();
  await Promise.all([user.readSimply(rangeRequest(bulk), 12 * batches), user.putMany("k:0/", 100)]);
  const conditions = [compare({ ...bulk, target: 0, result: 1, number: random.below(2) })];
  const first = { ...user.grammar.read(), ...bulk, limit: 5 };
  await user.call(txnRequest({ compare: conditions, success: [first], failure: [first] }));
  const deletion = deleteRangeRequest({ ...bulk, prevKv: random.chance(500_000) });
  await user.call(random.pick([deletion, txnRequest({ success: [first, deletion, first] })]));
}
