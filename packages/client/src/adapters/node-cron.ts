/**
 * A run coordinator for node-cron, which runs each slot of a distributed task on one replica.
 *
 * Each task has one key with its latest claimed slot. The key only moves forward and has no lease, so a replica cannot
 * repeat a slot however late it is. A key per slot that expires, or is deleted on completion, would allow that.
 */

import { randomUUID } from "node:crypto";
import { explain } from "@quorate/coordination/coordination-errors";
import { rejectDuplicate } from "@quorate/coordination/duplicate-name";
import { ScheduleClock } from "@quorate/coordination/schedule-clock";
import { maintenanceService, StatusRequest } from "@quorate/etcd-api";
import { checkInteger, checkText } from "@quorate/etcd-client/arguments";
import { type OptionNames, warnOfUnknownOptions } from "@quorate/foundation/options";
import { systemClock } from "@quorate/foundation/system-clock";
import { type Client, ClientError, compare, op } from "../index.ts";
import { checkClient } from "./client-argument.ts";

/** Options of `createRunCoordinator`. */
export type RunCoordinatorOptions = {
  /** How long a claim waits for a quorum before its slot is skipped. Default: the client's `requestTimeoutMs`, 10,000. */
  readonly timeoutMs?: number;
};

/** What node-cron's `setRunCoordinator` and its task option `runCoordinator` take. */
export type RunCoordinator = {
  /**
   * Claims a slot, and resolves to whether this replica runs it. `key` is the task's name, a colon and the slot's ISO time.
   * @throws {ClientError} `no-quorum` or `busy`; `failed-precondition` if clocks disagree or the task's key is damaged; `already-exists`
   * if two tasks of one name claim a slot at once, unless `NODE_ENV` is `development`; `invalid`, `closed`
   */
  shouldRun(key: string): Promise<boolean>;
};

const optionNames: OptionNames<RunCoordinatorOptions> = { timeoutMs: true };
/** ISO times of this length sort as text in the order of time. */
const slotLength = "2000-01-01T00:00:00.000Z".length;
const nameLengthMax = 200;
/** A claim that is further ahead of a slot is reported. */
const clockSkewMsMax = 60_000;

/**
 * Creates a coordinator that gives each slot to at most one replica. It needs node-cron 4.6 or later.
 * @throws {ClientError} `invalid`
 */
export function createRunCoordinator(client: Client, options: RunCoordinatorOptions = {}): RunCoordinator {
  checkClient("createRunCoordinator", client);
  warnOfUnknownOptions("createRunCoordinator", options, optionNames);
  const { timeoutMs } = options;
  const timeout = timeoutMs === undefined ? {} : { timeoutMs: checkInteger("timeoutMs", timeoutMs, 1) };
  const readStatus = () => client.rpc(maintenanceService.methods.status, StatusRequest.create(), timeout);
  const clock = new ScheduleClock({ clock: systemClock, readStatus });
  const claiming = new Set<string>();
  return {
    async shouldRun(key) {
      // node-cron does not show its tasks, so a shared name appears only here. The second task would be skipped like another replica's.
      if (claiming.has(key)) rejectDuplicate(`node-cron task "${parseRunKey(key).name}"`);
      claiming.add(key);
      return claim(client, clock, key, timeout).finally(() => claiming.delete(key));
    },
  };
}

async function claim(
  client: Client,
  clock: ScheduleClock,
  runKey: string,
  options: RunCoordinatorOptions,
): Promise<boolean> {
  const { name, slot } = parseRunKey(runKey);
  const subject = `node-cron task "${name}"`;
  await clock.check().catch((error: unknown) => {
    throw explain(error, subject);
  });
  // The timer is node-cron's, so the slot cannot wait for the members' time.
  if (clock.problem !== null)
    throw new ClientError(
      "failed-precondition",
      `${subject} cannot claim ${slot}, because ${clock.problem}`,
      {
        remedy: "synchronize the clocks",
      },
    );
  const { prefix, replica } = client.coordination;
  const key = `${prefix}node-cron/${name}`;
  // The random part lets a repeated request recognise its own claim after a lost response.
  const value = `${slot} ${randomUUID()} ${replica}`;
  const advance = client.txn().if(compare.value(key).lessThan(slot)).do(op.put(key, value));
  const result = await client
    .txn()
    .if(compare.missing(key))
    .do(op.put(key, value))
    .else(advance.nested(), op.get(key))
    .commit({ ...options, repeatable: true })
    .catch((error: unknown) => {
      throw explain(error, subject);
    });
  const stored = result.succeeded ? value : (result.results[1]?.text() ?? "");
  if (stored === value) return true;
  if (Date.parse(stored.slice(0, slotLength)) - Date.parse(slot) <= clockSkewMsMax) return false;
  throw new ClientError(
    "failed-precondition",
    `${subject} cannot claim ${slot}, because its latest claim is ${JSON.stringify(stored.slice(0, 400))}`,
    { remedy: `check the replicas' clocks; to start afresh, delete the key ${key}` },
  );
}

function parseRunKey(key: string): { readonly name: string; readonly slot: string } {
  const slot = typeof key === "string" ? key.slice(-slotLength) : "";
  if (new Date(slot).toJSON() !== slot || key.at(-slotLength - 1) !== ":")
    throw new ClientError("invalid", `the run key ${JSON.stringify(key)} is not NAME:ISO-TIME`, {
      remedy: "use this coordinator with node-cron 4",
    });
  return { name: checkText("the name of a task", key.slice(0, -slotLength - 1), nameLengthMax), slot };
}
