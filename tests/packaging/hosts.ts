/**
 * Tests of the packed package in small projects that use Jest, Vitest and NestJS, installed by npm.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { before, describe, test } from "node:test";
import { promisify } from "node:util";
import { readApiList } from "../../scripts/package/api-list.ts";
import type { PackageTestContext } from "./client-package.ts";
import { node } from "./projects.ts";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);

const fixture = (name: string): string => readFileSync(join(import.meta.dirname, "hosts", name), "utf8");

/** The Jest tests in a checkout's guide, as one file. */
export function testingGuideIn(checkout: string): string {
  const page = readFileSync(join(checkout, "docs/guide-testing.md"), "utf8");
  return [...page.matchAll(/^```js\n(.*?)^```/gms)].map(([, block]) => block).join("\n");
}

const guide = testingGuideIn(root);
const guideForVitest = `import { afterEach, beforeEach, expect, test, vi } from "vitest";
${guide.replaceAll(/const (.+) = require\((.+)\)/g, "import $1 from $2").replaceAll("jest.", "vi.")}`;

const nest = (major: number): string[] => [
  ...["common", "core"].map((name) => `@nestjs/${name}@${major}`),
  ...["reflect-metadata@0.2", "rxjs@7"],
];
const typeScript = ["typescript@5", "@types/node@26"];
/** One installation serves all projects that run outside the drills. */
const testTools = ["jest@29", "vitest@5", "sinon@21", ...typeScript, ...nest(12)];

/** The client is injected by its type, so the test fails if the module and the application have different classes. */
const nestProgram = `
import "reflect-metadata";
import { Injectable, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { join } from "quorate";
import { Client } from "quorate/client";
import { QuorateModule, Scheduled, Singleton } from "quorate/nestjs";

@Injectable()
class Jobs {
  constructor(private readonly cluster: Client) {}

  @Scheduled("report", "* * * * * *")
  async report() {
    await this.cluster.put("done/report", "");
  }

  @Singleton("consumer")
  async consume() {
    await this.cluster.put("done/consumer", "");
  }
}

@Module({ imports: [QuorateModule.forRootAsync({ useFactory: () => join() })], providers: [Jobs] })
class AppModule {}

export async function runJobs(): Promise<string> {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
  const done = new Set<string>();
  for await (const item of app.get(Client).watch({ prefix: "done/", startRevision: 1 })) {
    if (item.kind === "events") for (const { keyValue } of item.events) done.add(keyValue.keyText());
    if (done.size === 2) break;
  }
  await app.close();
  return [...done].sort().join();
}
`;
const nestResult = "done/consumer,done/report";

function tsconfig(compilerOptions: object, files: readonly string[]): string {
  const common = {
    target: "es2023",
    strict: true,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  };
  return JSON.stringify({ compilerOptions: { ...common, ...compilerOptions }, files });
}

/** Registers the tests. */
export function describeHosts(context: PackageTestContext): void {
  const { env } = context;

  /** The folder of each list of packages. */
  const installations = new Map<readonly string[], Promise<string>>();

  async function installInto(cwd: string, packages: readonly string[]): Promise<string> {
    await exec("npm", ["install", context.fullTarball(), ...packages], { cwd, env, timeout: 300_000 });
    return cwd;
  }

  /** Creates a project. Those that name the same list share their `node_modules`. */
  async function install(
    name: string,
    packages: readonly string[],
    files: Record<string, string>,
  ): Promise<string> {
    const cwd = context.project(name, {
      "package.json": "{}",
      "scenario.cjs": fixture("scenario.cjs"),
      ...files,
    });
    const owner = await installations.getOrInsertComputed(packages, () => installInto(cwd, packages));
    if (owner !== cwd) symlinkSync(join(owner, "node_modules"), join(cwd, "node_modules"));
    return cwd;
  }

  // Installations mostly wait for downloads, so the projects run side by side.
  describe("host projects", { concurrency: true, timeout: 600_000 }, () => {
    // Projects that NestJS generated before version 11 have `module: commonjs`.
    for (const [major, options] of [
      [29, { module: "commonjs" }],
      [30, { module: "nodenext", isolatedModules: true }],
    ] as const) {
      describe(`Jest ${major}`, {
        concurrency: 1,
        timeout: 600_000,
        skip: major === 30 && context.isShort,
      }, () => {
        let cwd = "";
        before(async () => {
          const forTypeScript = [`@types/jest@${major}`, "ts-jest@29", ...typeScript, ...nest(11)];
          const packages = context.isShort === false ? [`jest@${major}`, ...forTypeScript] : testTools;
          cwd = await install(`jest-${major}`, packages, {
            "join.test.js": fixture("jest.cjs"),
            "guide.test.js": guide,
            "app.ts": nestProgram,
            "app.spec.ts": `import { runJobs } from "./app";
            test("jobs run", async () => expect(await runJobs()).toBe("${nestResult}"), 60_000);`,
            "tsconfig.json": tsconfig({ ...options, skipLibCheck: true }, ["app.ts", "app.spec.ts"]),
          });
        });
        const jest = (...args: string[]): Promise<string> =>
          node(cwd, "node_modules/jest/bin/jest.js", "--cacheDirectory=cache", ...args);

        test("runs CommonJS tests and the guide's examples without configuration", async () => {
          await jest("--testTimeout=60000", "join.test.js", "guide.test.js");
        });

        test("runs a NestJS 11 application with ts-jest", { skip: context.isShort }, async () => {
          await jest("--preset=ts-jest", "app.spec.ts");
        });

        test(`TypeScript 5 finds the types of every subpath with module: ${major === 29 ? "commonjs" : "node16"}`, {
          skip: context.isShort,
        }, async () => {
          const imports = readApiList(root).map(
            ({ specifier }, at) => `export * as m${at} from "${specifier}";`,
          );
          writeFileSync(join(cwd, "subpaths.ts"), imports.join("\n"));
          const settings = { module: major === 29 ? "commonjs" : "node16", noEmit: true, types: ["node"] };
          writeFileSync(
            join(cwd, "types.json"),
            tsconfig({ ...settings, skipLibCheck: true }, ["subpaths.ts", "app.ts"]),
          );
          assert.equal(await node(cwd, "node_modules/typescript/bin/tsc", "-p", "types.json"), "");
        });
      });
    }

    describe("a project of ES modules", { concurrency: 1, timeout: 600_000 }, () => {
      let cwd = "";
      before(async () => {
        cwd = await install("vitest", testTools, {
          "package.json": '{ "type": "module" }',
          "join.test.js": fixture("vitest.mjs"),
          "guide.test.js": guideForVitest,
          "sinon.js": fixture("sinon.mjs"),
          "app.ts": `${nestProgram} console.log(await runJobs());`,
          "tsconfig.json": tsconfig({ module: "nodenext", skipLibCheck: true }, ["app.ts"]),
        });
      });

      test("Vitest runs its tests and the guide's examples", async () => {
        await node(
          cwd,
          "node_modules/vitest/vitest.mjs",
          "run",
          "--testTimeout=60000",
          "--hookTimeout=60000",
        );
      });

      test("Sinon's fake timers can be installed before or after the import", async () => {
        for (const when of ["before", "after"]) assert.equal(await node(cwd, "sinon.js", when), "done");
      });

      test("a NestJS 12 application runs its jobs", async () => {
        await node(cwd, "node_modules/typescript/bin/tsc");
        assert.equal(await node(cwd, "app.js"), nestResult);
      });
    });
  });
}
