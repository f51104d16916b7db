/**
 * Runs Consul's own API tests, unchanged, against members. Go fetches them as a module, and each starts a `consul`
 * program. `go/expected.json` lists those that must pass, and why the others cannot.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { before, describe, test } from "node:test";
import { Subprocess, scratch } from "@quorate/testkit";
import { buildWithGo, programPath } from "../server/go-client.ts";
import { hostAgents } from "./go/agent-host.ts";

type Expected = {
  readonly passes: readonly string[];
  /** The tests that cannot pass, with the reason. */
  readonly fails: Readonly<Record<string, string>>;
};

const module = resolve(import.meta.dirname, "go");
const program = programPath("consul-api.test");
const { passes, fails } = JSON.parse(readFileSync(join(module, "expected.json"), "utf8")) as Expected;

/** Each test waits several seconds for its agent to start. */
const parallel = 4;
/**
 * Consul's harness gives an agent two seconds to respond, and some tests measure time, so they can fail on a busy machine. A test
 * that fails in parallel with others is retried alone.
 */
const triesAlone = 2;

/** The first build of the tests takes minutes. */
const reason =
  process.env["QUORATE_LONG_TESTS"] === undefined
    ? "it builds Consul's tests from source: npm run test:drills"
    : await buildWithGo(module, ["test", "-c", "-o", program, "github.com/hashicorp/consul/api"]);

describe("Consul's own tests", { skip: reason ?? false }, () => {
  /** The result and the output of each test. */
  const results = new Map<string, { readonly end: string; readonly lines: readonly string[] }>();
  const directory = scratch();

  before(async () => {
    const host = await hostAgents(directory);
    const run = async (names: readonly string[], atOnce: number): Promise<void> => {
      const args = ["-test.v", `-test.parallel=${atOnce}`, `-test.run=^(${names.join("|")})$`];
      const tests = new Subprocess([program, ...args], {
        cwd: directory,
        env: { ...process.env, ...host.env, TMPDIR: directory },
        stdio: ["ignore", "pipe", "ignore"],
      });
      await tests.ended;
      let lines: string[] = [];
      for (const line of tests.stdout) {
        lines.push(line);
        const [, end, name] = /^--- (PASS|FAIL|SKIP): (\w+)/.exec(line) ?? [];
        if (end === undefined || name === undefined) continue;
        results.set(name, { end, lines });
        lines = [];
      }
    };
    await run([...passes, ...Object.keys(fails)], parallel);
    for (let tries = 0; tries < triesAlone; tries++) {
      const failed = passes.filter((name) => results.get(name)?.end !== "PASS");
      if (failed.length > 0) await run(failed, 1);
    }
    host.close();
  });

  for (const name of passes) {
    test(name, () => {
      const { end, lines } = results.get(name) ?? { end: "it did not run", lines: [] };
      assert.equal(end, "PASS", lines.join("\n"));
    });
  }

  for (const [name, why] of Object.entries(fails)) {
    test(`${name} cannot pass: it ${why}`, () => {
      assert.notEqual(results.get(name)?.end, "PASS", "it does: move it to those that must");
    });
  }
});
