/**
 * The schemas of a scenario's `settings` and `workload.parameters`. They only validate: a plan keeps these values as they
 * were written, because the order of their fields can affect a run.
 */

import type { MemberLimits, Timing } from "@quorate/member";
import type { RegistrySettings } from "@quorate/registry";
import type { WatchLimits } from "@quorate/store";
import * as v from "valibot";
import type { WorkloadParameters } from "../clients/workload-parameters.ts";
import type { Plan } from "../plan/plan.ts";
import type { ServicePlan } from "../registry/population.ts";
import type { RegistryParameters } from "../registry/registry-subject.ts";
import type { LogSettings, MachineSettings } from "../world/subject.ts";
import {
  allOf,
  amount,
  anyObject,
  choice,
  flag,
  object,
  parse,
  peek,
  type Schema,
  text,
  whole,
} from "./field-schemas.ts";

/** An object whose fields are all optional. The compiler checks that none of `Options` is missing. */
function options<Options>(entries: Readonly<Record<keyof Options, Schema<unknown>>>): Schema<unknown> {
  const all = Object.entries<Schema<unknown>>(entries);
  return object(Object.fromEntries(all.map(([name, schema]) => [name, v.optional(schema)])));
}

/** The same for options that are all numbers. */
function amounts(names: readonly string[]): Schema<unknown> {
  return options(v.entriesFromList(names, amount));
}

/** An object whose field names the author chooses. */
function byName(value: Schema<unknown>): Schema<unknown> {
  return v.lazy((input) =>
    v.is(anyObject(), input) ? object(v.entriesFromList(Object.keys(input), value)) : anyObject(),
  );
}

const count = whole(0, 1_000_000);

const autoCompaction = v.lazy((input) => {
  const mode = peek(input, "mode");
  return object({
    mode: choice(["off", "periodic", "revision"]),
    ...(mode === "periodic" && { retentionMs: amount }),
    ...(mode === "revision" && { retention: amount }),
    ...v.entriesFromList(["onQuota", "nearQuota", "followsData"], v.optional(flag)),
  });
});

const settings = options({
  profile: choice(["default", "lan", "wan"]),
  timing: amounts(allOf<keyof Timing>()(["heartbeatMs", "electionMinMs", "electionMaxMs", "adaptionMax"])),
  limits: amounts(
    allOf<keyof MemberLimits>()([
      "proposalsMax",
      "proposalBytesMax",
      "commandBytesMax",
      "readsMax",
      "inboxMax",
      "uncommittedBytesMax",
      "messageBytesMax",
      "inflightMessagesMax",
      "inflightBytesMax",
      "sessionsMax",
      "snapshotEntries",
      "snapshotAgeMs",
      "catchUpEntries",
      "catchUpBytes",
      "unneededLogBytesMax",
      "laggardBytesMax",
      "flushEntries",
      "flushBytes",
      "flushIntervalMs",
      "scrubIntervalMs",
      "bufferedBytesMax",
      "requestTimeoutMs",
      "quorumLossMs",
      "diskStallMs",
      "changeTimeoutMs",
      "promotionLagMax",
      "stepDownLagMax",
    ]),
  ),
  watchLimits: amounts(
    allOf<keyof WatchLimits>()([
      "bufferEventsMax",
      "bufferBytesMax",
      "totalBytesMax",
      "catchUpRevisionsMax",
      "catchUpBytesMax",
    ]),
  ),
  log: amounts(
    allOf<Exclude<keyof LogSettings, "segmentBytes">>()([
      "batchBytesMax",
      "cacheBytesMax",
      "cacheEntriesMax",
      "snapshotsKept",
    ]),
  ),
  autoCompaction,
  leaseReads: flag,
  restWhenIdle: flag,
  strictReconfig: flag,
  compactHashCheck: flag,
  initialCorruptCheck: flag,
  promptLeaseExpiry: flag,
  quotaBytes: amount,
  flushEntriesMax: amount,
  rangePageRows: amount,
  corruptCheckMs: amount,
  leaseCheckpointMs: amount,
  segmentBytes: amount,
  pingMs: amount,
} satisfies Partial<Record<keyof MachineSettings, Schema<unknown>>>);

/** Parameters of every workload that runs on the core: plugins' clients, and the pauses of all clients. */
const common = { custom: byName(count), lullMs: amount };

const storeParameters = options<Omit<WorkloadParameters, "thinkUs" | "keys"> & typeof common>({
  ...common,
  ...v.entriesFromList(["bursts", "watchers", "leases", "auth", "readers", "grammar", "passing"], count),
  compacts: flag,
  churns: flag,
  timeoutMs: amount,
  sessionsPercent: whole(0, 100),
  shares: object(v.entriesFromList(["get", "put", "cas", "delete", "scan"], whole(0, 100))),
  crowd: object({ size: count, everyMs: amount, returnsEveryMs: amount }),
});

const service = options<ServicePlan>({
  instances: count,
  ttlMs: amount,
  lookMs: amount,
  removeAfterMs: v.nullable(amount),
  beside: v.nullable(text),
  ...v.entriesFromList(["isPlain", "isConsistent", "isHostBound", "callsAny"], flag),
});

const registryParameters = options<RegistryParameters & typeof common>({
  ...common,
  services: byName(service),
  registry: options({
    timing: amounts(
      allOf<keyof NonNullable<RegistrySettings["timing"]>>()([
        "gatherMs",
        "compareMs",
        "requestTimeoutMs",
        "replicateMs",
        "syncMs",
        "suspicionMs",
        "firstLookMs",
        "verifyMs",
        "protectionMs",
        "outputMs",
        "banMs",
      ]),
    ),
    limits: amounts(
      allOf<keyof NonNullable<RegistrySettings["limits"]>>()(["instancesMax", "removalsMax", "probesMax"]),
    ),
  }),
  contenders: count,
  callers: count,
  hasStandby: flag,
  offersFailing: flag,
});

/** Validates the settings and workload parameters of a core run. Whole-stack runs have their own. @throws ScenarioError */
export function checkOptions(plan: Pick<Plan, "settings" | "workload">): void {
  const { kind, parameters } = plan.workload;
  if (kind === "stack") return;
  parse(settings, plan.settings, "settings");
  parse(kind === "registry" ? registryParameters : storeParameters, parameters, "workload.parameters");
}
