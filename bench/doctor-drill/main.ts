/**
 * `npm run bench -- doctor-drill`: causes incidents and ordinary operations on real clusters, and grades what the doctor makes of
 * their logs. See README.md.
 */

import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { incidents } from "./incidents.ts";
import { operations } from "./operations.ts";
import { packRecordings } from "./packed.ts";
import { defaultProducts, findProduct, type Product, productNames } from "./products.ts";
import { type Job, recordAll, recordInSandbox, sandboxObstacle } from "./record.ts";
import type { Scenario } from "./scenario.ts";

const usage = `Usage: npm run bench -- doctor-drill [record | score | pack] [FLAG…]

Without a command it records and then scores. pack stores the recordings for the tests.

  --dir PATH          where the recordings are kept (doctor-drill in the temporary directory)
  --products A,B      of ${productNames.join(", ")}
  --only A,B          only these scenarios
  --parallel N        clusters that run at the same time, 1 to 16 (4)
  --etcd-3.7 PATH     the program; without this flag, Go builds it
  --etcd-3.3 PATH, --etcd-3.6 PATH, --old-quorate CHECKOUT
                      previous releases, for the rolling upgrades
  --verbose           also list each result that is "cannot tell" or a consequence only

Exit codes: 0 passed, 1 failed, 2 the drill could not run.`;

const scenarios: readonly Scenario[] = [...incidents, ...operations];
const text = { type: "string" } as const;

function readArguments() {
  return parseArgs({
    allowPositionals: true,
    options: {
      dir: { ...text, default: join(tmpdir(), "doctor-drill") },
      products: text,
      only: text,
      parallel: { ...text, default: "4" },
      "etcd-3.3": text,
      "etcd-3.6": text,
      "etcd-3.7": text,
      "old-quorate": text,
      verbose: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  });
}

type Flags = ReturnType<typeof readArguments>["values"];

/** The names in a comma-separated list. @throws Error for a name that is not known */
function namesIn(list: string, known: readonly string[]): readonly string[] {
  const names = list.split(",");
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`"${unknown}" is not one of ${known.join(", ")}`);
  return names;
}

function chooseScenarios(only: string | undefined): readonly Scenario[] {
  if (only === undefined) return scenarios;
  const names = namesIn(
    only,
    scenarios.map(({ name }) => name),
  );
  return scenarios.filter(({ name }) => names.includes(name));
}

async function record(products: readonly string[], chosen: readonly Scenario[], flags: Flags): Promise<void> {
  const parallel = Number(flags.parallel);
  if (!Number.isInteger(parallel) || parallel < 1 || parallel > 16)
    throw new Error(`--parallel must be from 1 to 16, not "${flags.parallel}"`);
  const obstacle = sandboxObstacle();
  if (obstacle !== null) throw new Error(obstacle);
  const jobs: Job[] = [];
  for (const name of products) {
    const product = await findProduct(name, flags);
    if (typeof product === "string") {
      console.error(`${name}: skipped, ${product}`);
      continue;
    }
    for (const scenario of chosen) {
      const reason = scenario.obstacle?.(product) ?? null;
      if (reason === null) jobs.push({ product, scenario, folder: resolve(flags.dir, name, scenario.name) });
      else console.error(`${name} ${scenario.name}: skipped, ${reason}`);
    }
  }
  if (!(await recordAll(jobs, parallel)))
    throw new Error("some scenarios were not recorded; repeat them with --only");
}

async function main(): Promise<number> {
  const { values: flags, positionals } = readArguments();
  const [command, ...rest] = positionals;
  if (command === "sandbox") {
    const [name, product = "", folder = ""] = rest;
    for (const scenario of chooseScenarios(name ?? ""))
      await recordInSandbox({ scenario, product: JSON.parse(product) as Product, folder });
    return 0;
  }
  if (flags.help || rest.length > 0 || ![undefined, "record", "score", "pack"].includes(command)) {
    console.log(usage);
    return flags.help ? 0 : 2;
  }
  if (command === "pack") {
    packRecordings(flags.dir);
    return 0;
  }
  const products = flags.products === undefined ? null : namesIn(flags.products, productNames);
  const chosen = chooseScenarios(flags.only);
  if (command !== "score") await record(products ?? defaultProducts, chosen, flags);
  if (command === "record") return 0;
  // Imported late, so that the sandboxes do not load the doctor.
  const { score } = await import("./score.ts");
  return score(flags.dir, products ?? productNames, chosen, flags.verbose) ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  console.error(error instanceof Error ? error.message : error);
  process.exitCode = 2;
}
// A scenario may leave a helper process running, which ends with the sandbox.
if (process.pid === 1) process.exit();
