/** `quorate sim` loads what `tsc` accepts. The package's tests do the same with the installed command, in workers. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { loadUserModules } from "../src/sim/user-modules.ts";
import { writeTypeScriptProject } from "./sim-typescript-project.ts";

const root = scratch();

for (const type of ["module", "commonjs"] as const) {
  test(`a project of type ${type} is loaded, and its modules share what they import`, async () => {
    writeTypeScriptProject(join(root, type), type);
    const paths = ["machine.ts", "workload.ts", "again.ts"].map((name) => join(root, type, "src", name));
    writeFileSync(paths[2] ?? "", 'export * from "./machine.js";');
    const [first, second, again] = (await loadUserModules(paths)).values();
    assert.equal(typeof first?.["machine"], "object");
    assert.equal(typeof second?.["workload"], "object");
    assert.equal(again?.["machine"], first?.["machine"]);
  });
}

test("an import that cannot be resolved is reported with its file and line", async () => {
  const path = join(root, "broken.ts");
  writeFileSync(path, '\nexport { machine } from "./nowhere";');
  await assert.rejects(
    loadUserModules([path]),
    /cannot be loaded: .*broken\.ts:2: Could not resolve "\.\/nowhere"/,
  );
});
