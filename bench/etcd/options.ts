/**
 * The benchmark's command line.
 */

import { parseArgs } from "node:util";
import { readNumber, readPath, UsageError } from "../command-line.ts";

const usage = `Measures Quorate beside etcd: three members of each, on this machine, under the same loads.

  npm run bench -- etcd [options]

  --only TEXT      only the rows whose name contains TEXT; may be repeated
  --list           print the names of the rows, and measure nothing
  --rounds N       rounds, each on new clusters (default 3; with --growth 1)
  --size FACTOR    multiply the numbers of calls, keys and objects (default 1)
  --growth         measure the rows that depend on the data's size at two sizes, 1 : 10
  --kind KIND      quorate, etcd or both (default both; with --growth quorate)
  --checkout DIR   measure the existing build in DIR/dist (default: build this checkout)
  --against DIR    measure the build in DIR/dist too, in the part standard
  --part PART      standard (default); other: single keys, watches and maintenance;
                   scale: --keys keys against ten times as many
  --keys N         keys in the parts other and scale (default 1000000)
  --seconds N      duration of a load in the part other (default 2)

ETCD and KUBE_APISERVER name executables. By default, Go builds etcd, and kube-apiserver
comes from the PATH or from conda-forge.`;

const { values } = parseArgs({
  options: {
    only: { type: "string", multiple: true, default: [""] },
    list: { type: "boolean", default: false },
    rounds: { type: "string" },
    size: { type: "string", default: "1" },
    growth: { type: "boolean", default: false },
    kind: { type: "string" },
    against: { type: "string" },
    checkout: { type: "string" },
    part: { type: "string", default: "standard" },
    keys: { type: "string", default: "1000000" },
    seconds: { type: "string", default: "2" },
    help: { type: "boolean", default: false },
  },
});

if (values.help) {
  console.log(usage);
  process.exit(0);
}

function readChoice<const Choice extends string>(
  option: string,
  text: string,
  all: readonly Choice[],
): Choice {
  const choice = all.find((each) => each === text);
  if (choice === undefined) throw new UsageError(`${option} is "${text}"; use one of: ${all.join(", ")}`);
  return choice;
}

function readPositive(option: string, text: string): number {
  const value = Number(text);
  if (Number.isFinite(value) && value > 0) return value;
  throw new UsageError(`${option} must be a number above 0, not "${text}"`);
}

export const { growth: isGrowth, list: isList } = values;
export const part = readChoice("--part", values.part, ["standard", "scale", "other"]);
export const kind = readChoice("--kind", values.kind ?? (isGrowth ? "quorate" : "both"), [
  "quorate",
  "etcd",
  "both",
]);
export const rounds = readNumber("--rounds", values.rounds ?? (isGrowth ? "1" : "3"), 1);
export const size = readPositive("--size", values.size);
export const checkout = readPath(values.checkout);
export const against = readPath(values.against);
export const seconds = readPositive("--seconds", values.seconds);
export const keys = readNumber("--keys", values.keys, 0);

if (part !== "standard" && (isGrowth || isList || against !== null))
  throw new UsageError(`--growth, --list and --against do not apply to --part ${part}`);

/** Whether `--only` selects the row. */
export function isSelected(name: string): boolean {
  return values.only.some((text) => name.toLowerCase().includes(text.toLowerCase()));
}
