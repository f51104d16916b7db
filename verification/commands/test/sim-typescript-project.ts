/**
 * A TypeScript project that `tsc` accepts and Node cannot run, with a machine for `quorate sim`.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

const files: Readonly<Record<string, string>> = {
  "tsconfig.json": JSON.stringify({
    compilerOptions: { experimentalDecorators: true, paths: { "@app/*": ["./src/*"] } },
  }),
  "node_modules/hidden-names/package.json": "{}",
  "node_modules/hidden-names/index.js": 'module.exports = Object.fromEntries([["double", (n) => 2 * n]]);',
  "node_modules/modern/package.json": '{ "type": "module", "exports": "./index.js" }',
  "node_modules/modern/index.js": "export default await Promise.resolve(1);",
  "src/limits.json": '{ "most": 9 }',
  "src/legacy.cts": 'import path = require("node:path");\nexport = { folder: path.basename(__dirname) };',
  "src/parts/index.ts": 'export { Amount, Kind, Limit, Size, Units } from "./parts.js";',
  "src/parts/parts.ts": `
    export interface Amount { readonly kind: Kind; readonly count: number }
    export enum Kind { In, Out }
    export const enum Size { Small = 1 }
    export namespace Units { export const url = import.meta.url; }
    const mark = (target: object, name: string) => void Object.assign(target, { marked: name });
    export class Limit { constructor(readonly most: number) {} @mark check() {} }`,
  "src/machine.ts": `
    import assert from "node:assert";
    import { double } from "hidden-names";
    import one from "modern";
    import { defineMachine, Machine } from "quorate";
    import { Amount, Kind, Limit, Size, Units } from "@app/parts";
    import legacy from "./legacy.cjs";
    import limits from "./limits.json";
    { using _ = { [Symbol.dispose]() {} }; }
    const limit = new Limit(limits.most);
    assert.deepEqual([limit.most, limit["marked"], double(one), Size.Small, legacy.folder], [9, "check", 2, 1, "src"]);
    assert.match(Units.url, /parts.parts.ts$/);
    export const machine = defineMachine({
      initial: { total: 0 },
      commands: { move: (state, { kind, count }: Amount) => (state.total += kind === Kind.In ? count : -count) },
    });`,
  "src/workload.ts": `
    import { defineMachineWorkload } from "quorate/sim";
    import { machine } from "./machine";
    export const workload = defineMachineWorkload(machine, ({ random }) => ({ propose: "move", input: { kind: 0, count: random.below(9) } }));`,
};

/** Writes the project into a folder. */
export function writeTypeScriptProject(folder: string, type: "module" | "commonjs"): void {
  for (const [name, text] of Object.entries({ ...files, "package.json": JSON.stringify({ type }) })) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
}
