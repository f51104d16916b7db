/**
 * The schemas of faults and selectors in scenario files.
 */

import type { DiskOperation } from "@quorate/storage";
import * as v from "valibot";
import { memberStates } from "../plan/pairs.ts";
import type { Fault, FaultKind, Selector } from "../plan/plan.ts";
import {
  allOf,
  anyObject,
  choice,
  flag,
  list,
  object,
  parse,
  peek,
  ScenarioError,
  type Schema,
  text,
  timeMaxMs,
  whole,
} from "./field-schemas.ts";

/** For each member of a union that `Tag` discriminates, the schemas of its other fields. The compiler checks that none is missing. */
type Variants<Union extends Readonly<Record<Tag, string>>, Tag extends string> = {
  readonly [Variant in Union as Variant[Tag]]: {
    readonly [Field in Exclude<keyof Variant, Tag>]: Schema<Variant[Field]>;
  };
};

const bytesMax = 1_000_000_000_000;
const time = whole(0, timeMaxMs);
const period = whole(1, timeMaxMs);
const percent = whole(0, 100);

const modes: Variants<Selector, "mode"> = {
  one: {},
  all: {},
  fixed: { value: whole(0, 100) },
  "fixed-percent": { value: percent },
  "random-max-percent": { value: percent },
  "x-role": { value: choice(["leader", "follower", "learner"]) },
  "x-target": {
    value: choice(["minority", "majority", "minority-third", "majorities-ring", "bridge", "primaries"]),
  },
  "x-names": { value: list(text) },
  "x-met": {},
};

/** A selector, whose other fields depend on its mode. */
function selector(modeDefault: "one" | "all"): Schema<Selector> {
  const mode = v.nullish(choice(Object.keys(modes) as Selector["mode"][]), modeDefault);
  return v.lazy((input) => {
    const given = v.safeParse(mode, peek(input, "mode"));
    return object({ mode, ...(given.success ? modes[given.output] : {}) }) as Schema<Selector>;
  });
}

const direction = choice(["to", "from", "both"]);
const target = v.exactOptional(selector("all"));
const links = { direction: v.exactOptional(direction), target };
const link = v.pipe(text, v.regex(/^(\w+)>(?!\1$)\w+$/, "write a direction between two members: a>b"));
const diskMethod = choice(
  allOf<DiskOperation["kind"]>()([
    "write",
    "datasync",
    "sync-directory",
    "read",
    "open",
    "close",
    "lock",
    "list",
    "size",
    "rename",
    "remove",
    "truncate",
    "preallocate",
    "create-directory",
  ]),
);

const kinds: Variants<FaultKind, "kind"> = {
  "network-delay": { latencyMs: time, jitterMs: v.nullish(time, 0), ...links },
  "network-loss": { percent, ...links },
  "network-duplicate": { percent, ...links },
  "network-reorder": { percent, byMs: time, ...links },
  "network-bandwidth": { bytesPerSecond: whole(1, bytesMax), ...links },
  "network-partition": { direction: v.nullish(direction, "both"), target },
  "x-link-cut": { links: list(link) },
  "x-clog": { target },
  "x-snapshot-cut": { atBytes: whole(0, bytesMax) },
  "x-slow-snapshots": { byMs: time },
  "pod-kill": {
    losesPower: v.nullish(flag, false),
    keepsUnsyncedPercent: v.nullish(percent, 0),
  },
  "x-aimed-power-loss": {
    moment: choice(["segment-border", "writes-together"]),
    keepsUnsyncedPercent: v.nullish(percent, 50),
  },
  "pod-failure": {},
  "x-restart-storm": { everyMs: period },
  "x-wipe-and-rejoin": {},
  "x-event-loop-pause": {},
  "x-late-timers": { upToMs: period },
  "x-busy-loop": { everyMs: period, upToMs: period },
  "x-write-load": { perSecond: whole(1, 100_000) },
  "stress-cpu": { workers: whole(1, 64) },
  "stress-memory": { mebibytes: whole(1, 1_048_576) },
  "io-latency": { delayMs: time, percent: v.nullish(percent, 100) },
  "io-fault": { errno: choice(["EIO", "ENOSPC"]), methods: list(diskMethod) },
  "x-io-stall": {},
  "x-torn-write": {},
  "x-lost-write": {},
  "x-misdirected-write": {},
  "x-fsync-lie": {},
  "x-bit-rot": { flips: v.nullish(whole(1, 1000), 1) },
  "time-offset": { offsetMs: whole(-timeMaxMs, timeMaxMs) },
  "x-clock-drift": { ppm: whole(-900_000, 900_000) },
  "x-clock-strobe": { periodMs: period, offsetMs: time },
  "x-membership": { change: choice(["add", "add-absent", "remove", "replace", "promote", "update"]) },
  "x-transfer-leadership": {},
  "x-isolate": {},
  "x-client-cut": { direction: v.nullish(direction, "both") },
  "x-client-delay": { latencyMs: time },
  "x-custom": { name: text, parameters: v.nullish(v.unknown(), null) },
};

export const faultKinds = Object.keys(kinds) as readonly FaultKind["kind"][];
const kind = choice(faultKinds);

/** Reads an item of `faults`. Its default ID is its position, such as `f1`. @throws ScenarioError */
export function readFault(value: unknown, position: number): Fault {
  const path = `faults[${position}]`;
  const fields = parse(anyObject(), value, path);
  const schema = object({
    id: v.nullish(text, `f${position + 1}`),
    atMs: time,
    when: v.exactOptional(choice(memberStates)),
    durationMs: v.nullish(time, null),
    selector: v.optional(selector("one"), {}),
    kind,
    ...kinds[parse(kind, fields["kind"], `${path}.kind`)],
  });
  const fault = parse(schema, fields, path) as Fault;
  const waiting = (["selector", "target"] as const).find((field) => peek(fields[field], "mode") === "x-met");
  if (waiting === undefined || fault.when !== undefined) return fault;
  const remedy = 'set "when" to the state that the fault waits for, or use another selector';
  throw new ScenarioError(`${path}.${waiting}`, fields[waiting], remedy);
}
