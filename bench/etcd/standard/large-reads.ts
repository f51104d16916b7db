/**
 * Reads of long histories and of a whole store, at the leader. Values have 256 bytes.
 */

import assert from "node:assert/strict";
import { type Client, connect } from "@quorate/client";
import { findLeader } from "../../../tests/support/leader.ts";
import { bulk, type Call, keyOf } from "../calls.ts";
import { runLoad } from "../load.ts";
import type { Row, Scenario, Trial } from "./trial.ts";

const versions = 1000;
const keys = 100_000;
const keysPerTransaction = 100;
const all = { prefix: "bench/" };

async function connectToLeader({ cluster }: Trial): Promise<Client> {
  return connect({ endpoints: [(await findLeader(cluster)).leader], requestTimeoutMs: 600_000 });
}

/** Sends `count` transactions, and returns the store's revision. */
async function write(client: Client, { path, next }: Call, count: number): Promise<number> {
  let left = count;
  const load = { path, next: () => (left-- > 0 ? next() : null), inFlight: 10, seconds: Infinity };
  assert.equal((await runLoad(client.endpoint, load)).failed, 0, "failed transactions");
  return (await client.range({ key: "any" })).revision;
}

const oldList: Row = {
  name: "list of 100 keys with 1,000 versions each, at an old revision",
  unit: "µs",
  growsWith: { count: versions, noun: "versions" },
};

/** Reads the middle of the history, which is equally far for a search from either end. */
const history: Scenario = {
  rows: [oldList],
  async run(trial) {
    await using client = await connectToLeader(trial);
    const count = trial.sized(versions);
    const revision = (await write(client, bulk(null), count)) - Math.floor(count / 2);
    await trial.repeat(oldList, 300, async () => {
      const { keyValues } = await client.range(all, { revision });
      assert.equal(
        keyValues.filter(({ modRevision }) => modRevision === revision).length,
        keysPerTransaction,
      );
    });
  },
};

const growsWith = { count: keys, noun: "keys" };
const paging: Row = { name: "paging through 100,000 keys after later writes", unit: "µs", growsWith };
const hash: Row = { name: "HashKV of 100,000 keys", unit: "µs", growsWith };
const snapshot: Row = { name: "snapshot of 100,000 keys", unit: "µs", growsWith };

/** Updates, deletes and creates 100 keys each, spread over the range. */
async function writeLater(client: Client, count: number): Promise<void> {
  for (let step = 0; step < 100; step++) {
    const number = Math.floor((step * count) / 100);
    await Promise.all([
      client.put(keyOf(number), "updated"),
      client.delete(keyOf(number + 1)),
      client.put(`${keyOf(number)}/created`, "created"),
    ]);
  }
}

const wholeStore: Scenario = {
  rows: [paging, hash, snapshot],
  async run(trial) {
    await using client = await connectToLeader(trial);
    const transactions = trial.sized(keys / keysPerTransaction);
    const count = transactions * keysPerTransaction;
    const revision = await write(client, bulk(count), transactions);
    await writeLater(client, count);
    await trial.repeat(paging, 1, async () => {
      let read = 0;
      for await (const _ of client.iterate(all, { revision, pageSize: 500 })) read++;
      assert.equal(read, count, "the number of keys in all pages");
    });
    // Each call hashes another revision, so that no cached result can serve it.
    let hashed = revision;
    await trial.repeat(hash, 5, () => client.maintenance.hashKv(++hashed));
    await trial.repeat(snapshot, 3, async () => {
      let bytes = 0;
      for await (const { blob } of client.maintenance.snapshot()) bytes += blob.length;
      assert.ok(bytes > 0, "the snapshot is empty");
    });
  },
};

export const largeReads: readonly Scenario[] = [history, wholeStore];
