/**
 * `npm run explore`: searches the states of the core, or runs a script that a search has printed. See the core's README.
 */

import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { runScript } from "./script.ts";
import { type Bounds, search } from "./search.ts";
import { longSearches, quickSearches } from "./searches.ts";

const all = { ...quickSearches, ...longSearches };
const usage = `usage: npm run explore -- [--long | NAME… | --script FILE]

  --long         the long searches, instead of those of a minute
  NAME           one of ${Object.keys(all).join(", ")}
  --script FILE  runs a script that a search has printed`;

function describeBounds({ limits, ...flags }: Bounds): string {
  const counts = Object.entries(limits).map(([kind, count]) => `${kind} ${count}`);
  return [...counts, ...Object.entries(flags).flatMap(([flag, isSet]) => (isSet ? flag : []))].join(", ");
}

/** False at the first violation. Standard output gets only its script. */
function runSearches(names: readonly string[]): boolean {
  const searches = names.map((name) => {
    if (!Object.hasOwn(all, name)) throw new Error(`there is no search named ${name}`);
    return [name, all[name] as Bounds] as const;
  });
  return searches.every(([name, bounds]) => {
    const startMs = performance.now();
    const { states, depth, failure } = search(bounds);
    const size = `${states.toLocaleString("en")} states, ${depth} steps deep`;
    console.error(
      `${name} (${describeBounds(bounds)}): ${size}, ${((performance.now() - startMs) / 1000).toFixed(1)} s`,
    );
    if (failure !== null) process.stdout.write(`# ${failure.violation}\n${failure.script}`);
    return failure === null;
  });
}

function runFile(path: string): boolean {
  const { violation, impossible } = runScript(readFileSync(path, "utf8"));
  for (const line of impossible) console.log(`cannot happen: ${line}`);
  console.log(violation ?? "all properties hold");
  return violation === null;
}

try {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { long: { type: "boolean" }, script: { type: "string" } },
  });
  const names =
    positionals.length > 0 ? positionals : Object.keys(values.long ? longSearches : quickSearches);
  process.exitCode = (values.script === undefined ? runSearches(names) : runFile(values.script)) ? 0 : 1;
} catch (error) {
  console.error(`${(error as Error).message}\n\n${usage}`);
  process.exitCode = 2;
}
