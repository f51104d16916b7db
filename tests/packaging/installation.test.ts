/** The packed file, and one installation of it by npm. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { before, describe, test } from "node:test";
import { promisify } from "node:util";
import { packageTypes, readApiList } from "../../scripts/package/api-list.ts";
import { readDependencies } from "../../scripts/package/workspace.ts";
import { describeLeanInstallation } from "./lean-installation.ts";
import { context, findTarball, packedPaths } from "./projects.ts";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);
const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as Record<string, unknown>;
const { project, env, fullTarball } = context;

before(findTarball);

test("the manifest names the dependencies of the workspace, which applications may import", () => {
  for (const kind of ["dependencies", "optionalDependencies"] as const)
    assert.deepEqual(manifest[kind], readDependencies(root, kind));
});

test("the manifest gives TypeScript's node10 resolution the types of every export", () => {
  const { types, typesVersions, exports } = manifest;
  assert.deepEqual({ types, typesVersions }, packageTypes(exports as Record<string, unknown>));
});

test("the package contains only runtime files, types, licence and README", () => {
  const packed = packedPaths();
  const expected =
    /^(?:package\.json|README\.md|LICENSE|dist\/[\w-]+\.c?js|dist\/(?:THIRD-PARTY-NOTICES\.txt|inlined-dependencies\.json|embedded\.cdx\.json|types\/package\.json)|dist\/scenarios\/[\w-]+\.json|dist\/types\/.+\.d\.ts|packages\/cli\/bin\/[\w-]+\.js)$/;
  assert.deepEqual(
    packed.filter((path) => !expected.test(path)),
    [],
  );
  for (const { output } of readApiList(root)) {
    assert.ok(packed.includes(`dist/${output}.js`), output);
    assert.ok(packed.includes(`dist/types/${output}.d.ts`), output);
  }
});

describe("installed from the packed file", () => {
  const folder = project("lean");
  let warnings = "";
  before(async () => {
    warnings = (await exec("npm", ["install", fullTarball()], { cwd: folder, env })).stderr;
  });

  test("its manifest has nothing that only a checkout needs, and npm warns of no script of its own", () => {
    const { scripts: _a, allowScripts: _b, workspaces: _c, devDependencies: _d, ...published } = manifest;
    assert.deepEqual(
      JSON.parse(readFileSync(join(folder, "node_modules/quorate/package.json"), "utf8")),
      published,
    );
    assert.doesNotMatch(warnings, /quorate@|deprecated/);
  });

  describeLeanInstallation(folder);
});
