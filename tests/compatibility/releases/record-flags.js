/**
 * Prints the commands and flags of a release, for flags.tsv: `node record-flags.js CHECKOUT`.
 */

import { globSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";

const checkout = resolve(process.argv[2]);
const load = (name) => {
  const [file] = globSync(`packages/*/src/**/${name}.ts`, { cwd: checkout });
  return import(pathToFileURL(resolve(checkout, file)).href);
};
const { flagTable } = await load("flag-table");
const { makeWholeProgram } = await load("whole-program");

function print(command, path) {
  const flags =
    path === "serve"
      ? flagTable.map(({ name }) => `--${name}`)
      : command.options.flatMap(({ long, short }) => [long, short].filter(Boolean));
  for (const flag of flags.toSorted()) console.log(`${path}\t${flag}`);
  for (const child of command.commands) print(child, `${path} ${child.name()}`);
}

for (const command of makeWholeProgram().commands) print(command, command.name());
