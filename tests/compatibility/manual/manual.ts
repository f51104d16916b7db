/**
 * The snippets and examples of 0.8.0's manual compile and run with the packed package of this checkout. The tests are part of
 * tests/packaging/manuals.test.ts, because the tutorial has fixed ports.
 */

import assert from "node:assert/strict";
import { readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { before, describe, test } from "node:test";
import type { PackageTestContext } from "../../packaging/client-package.ts";
import { compileSnippets, documentsIn, editSnippet, snippetsOf } from "../../packaging/snippets.ts";
import { extractCommit, release } from "../../support/previous-release.ts";
import { type Break, breaks } from "./breaks.ts";
import { type Manual, runs } from "./runs.ts";

const root = resolve(import.meta.dirname, "../../..");
const limit = { timeout: 240_000 };

function editFile(file: string, edit: (text: string) => string): void {
  writeFileSync(file, edit(readFileSync(file, "utf8")));
}

function applyEdit(folder: string, { name, edit: { from, to } }: Break): void {
  const [file = "", number] = name.split("#");
  const replace = (text: string): string => text.replaceAll(from, () => to);
  editFile(join(folder, file), (text) => {
    const edited = number === undefined ? replace(text) : editSnippet(text, Number(number), replace);
    assert.ok(edited !== text, `${name} does not contain ${from}`);
    return edited;
  });
}

/** Registers the tests. `install` puts the package and its peer dependencies into a project. */
export function describeReleasedManual(
  { project, env, freePorts }: PackageTestContext,
  install: (folder: string) => Promise<void>,
): void {
  /** Creates a project with the package and the manual, after these upgrade steps. */
  async function openManual(name: string, applied: readonly Break[]): Promise<Manual> {
    const folder = project(name);
    await install(folder);
    // An upgraded project need not have this optional package.
    rmSync(join(folder, "node_modules/esbuild"), { force: true });
    for (const library of ["fastify", "@verrou"])
      symlinkSync(join(root, "node_modules", library), join(folder, "node_modules", library));
    extractCommit(release, folder, ["*.md", "examples"]);
    for (const one of applied) applyEdit(folder, one);
    // The README of an internal package imports it by its workspace name, which is not published.
    const snippets = snippetsOf(documentsIn(folder), folder).filter(
      ({ text }) => !text.includes('"@quorate/'),
    );
    return { folder, env, freePorts, snippets };
  }

  const compile = (manual: Manual): Promise<string> =>
    compileSnippets(manual, manual.snippets, manual.folder);

  describe("the manual of 0.8.0", () => {
    let manual: Manual;
    before(async () => {
      manual = await openManual("manual", breaks);
    });

    test("its snippets and examples compile", limit, async () => {
      assert.ok(manual.snippets.length >= 50);
      assert.equal(await compile(manual), "");
    });

    for (const { title, run } of runs) test(title, limit, (context) => run(manual, context));

    for (const [at, one] of breaks.entries())
      test(`${one.name} needs the upgrade step: ${one.step}`, limit, async (context) => {
        const { name, step, error } = one;
        const changelog = readFileSync(join(root, "CHANGELOG.md"), "utf8");
        assert.ok(step !== "" && changelog.includes(step), `CHANGELOG.md lacks the step: ${step}`);
        // The tests above have all edits. Without only this one, any failure is due to it.
        const whole = await openManual(`manual-${at}`, breaks.toSpliced(at, 1));
        const snippets = whole.snippets.filter((snippet) =>
          [snippet.name, snippet.name.split("#")[0]].includes(name),
        );
        const unedited = { ...whole, snippets };
        const compilerErrors = await compile(unedited);
        const own = runs.filter(({ covers }) => covers(name, snippets));
        if (error === null) {
          assert.equal(compilerErrors, "");
          assert.deepEqual(
            own.map(({ title }) => title),
            [],
            `${name} is run, so its entry needs an error`,
          );
        } else if (compilerErrors !== "") assert.match(compilerErrors, error);
        else
          await assert.rejects(
            async () => {
              for (const { run } of own) await run(unedited, context);
            },
            error,
            `${name} works without the edit`,
          );
      });
  });
}
