/**
 * A single write or read at a given time and member, for interactive use and for scenarios that need exactly one call.
 * Plans list them among the faults: `{ "kind": "x-custom", "name": "write", "atMs": 900, "selector": … }`.
 */

import type { CustomFault, CustomFaults } from "../faults/fault-driver.ts";
import { CallLedger } from "./call-ledger.ts";
import { Client } from "./client.ts";
import type { KvInput } from "./kv-call.ts";

/** The one key. No other client uses it. */
const key = "x";
const timeoutMs = 2000;
/** Numbers of these calls begin above those of all others. */
const firstNumber = 1_000_000;

/** Whether the number of a call is that of a single one. Clients of the whole grammar count far above them. */
export function isSingleCall(call: number): boolean {
  return call >= firstNumber && call < 1000 * firstNumber;
}

/** `write` puts a value that names the member and the millisecond of the write; `read` reads it linearizably. */
export const singleCalls: CustomFaults = {
  write: calling((place, nowMs) => ({ kind: "put", key, value: `${place}${nowMs}`, inSession: false })),
  read: calling(() => ({ kind: "get", key, isSerializable: false })),
};

function calling(ask: (place: string, nowMs: number) => KvInput): CustomFault {
  return ({ world, machines }) => {
    for (const place of machines) {
      // What was seen so far grows with every call, so no two have the same number.
      const number = firstNumber + world.witness.count;
      const ledger = new CallLedger(world.settings.leaseReads ?? false, number);
      const input = ask(place.name, Math.floor(world.time.nowUs / 1000));
      ledger.call(new Client(world, number, "single call"), input, { timeoutMs, place }, () => undefined);
    }
    return () => undefined;
  };
}
