/**
 * The same loads on a past release and on the current commit, with the defaults of small containers. What the release served within
 * the container's memory, the current commit must serve too.
 *
 * `QUORATE_DRILL_RELEASE` names another commit than that of 0.8.0. `QUORATE_DRILL_CASES` selects titles by a regular expression.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { freePort, Subprocess, scratch, until } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { builtRelease, release } from "../support/previous-release.ts";
import { loads, type Rejections, registryLoads } from "./container-loads.ts";

type Case = { readonly kind: "server" | "join"; readonly limitMiB: number; readonly load: string };

const { QUORATE_DRILL_RELEASE: commit = release, QUORATE_DRILL_CASES: pattern = "" } = process.env;
const skip =
  process.env["QUORATE_LONG_TESTS"] !== "1"
    ? "a drill: set QUORATE_LONG_TESTS=1"
    : spawnSync("unshare", ["-rm", "true"]).status !== 0 && "unshare cannot create a mount namespace";

/** The prefix of a command that sees this much memory, so that Node and Quorate choose their defaults for it. Nothing is enforced. */
function contained(dir: string, limitMiB: number): string[] {
  const file = join(dir, "meminfo");
  writeFileSync(
    file,
    readFileSync("/proc/meminfo", "utf8").replace(/^(Mem\w+):.*/gm, `$1: ${limitMiB * 1024} kB`),
  );
  return ["unshare", "-rm", "sh", "-c", 'mount --bind "$0" /proc/meminfo && exec "$@"', file];
}

/** Runs a case on a build. A server gets the release's client, because a newer one may work around a rejection. */
async function run(context: TestContext, { kind, limitMiB, load }: Case, build: string, released: string) {
  const dir = scratch(context);
  const node = [...contained(dir, limitMiB), process.execPath];
  const { flags, client } = await onlyMember(dir);
  const consulUrl = `http://127.0.0.1:${await freePort()}`;
  const serve = [...node, join(build, "dist/main.js"), "serve", ...flags, "--listen-consul-urls", consulUrl];
  await using server = kind === "server" ? new Subprocess(serve, { test: context }) : null;
  if (server !== null)
    await until(() =>
      fetch(`${client}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
  const library = join(server === null ? build : released, "dist");
  const args = [
    join(import.meta.dirname, "container-loads.ts"),
    library,
    load,
    `${limitMiB / 256}`,
    client,
    consulUrl,
  ];
  await using program = new Subprocess(
    server === null ? [...node, ...args, join(dir, "data")] : [process.execPath, ...args],
    { test: context },
  );
  let peakMiB = 0;
  const measure = async (): Promise<void> => {
    const status = await readFile(`/proc/${(server ?? program).pid}/status`, "utf8").catch(() => "");
    peakMiB = Math.max(peakMiB, Number(/RssAnon:\s+(\d+)/.exec(status)?.[1] ?? 0) >> 10);
  };
  const timer = setInterval(() => void measure(), 50);
  const rejections = await program.line(/^rejections /, 0, 600_000).then(
    (line) => JSON.parse(line.slice("rejections ".length)) as Rejections,
    (error: unknown): Rejections => ({ "set-up": String(error) }),
  );
  clearInterval(timer);
  return { rejections, peakMiB };
}

test(`containers: no call is rejected that ${commit} served`, {
  skip,
  timeout: 3_600_000,
}, async (context) => {
  const [released, current] = [builtRelease(commit), builtRelease("HEAD")];
  const cases = [256, 1024].flatMap((limitMiB): Case[] => [
    ...Object.keys({ ...loads, ...registryLoads }).map((load) => ({
      kind: "server" as const,
      limitMiB,
      load,
    })),
    ...Object.keys(loads).map((load) => ({ kind: "join" as const, limitMiB, load })),
  ]);
  for (const each of cases) {
    const title = `${each.kind} in ${each.limitMiB} MiB: ${each.load}`;
    if (!new RegExp(pattern).test(title)) continue;
    await context.test(title, { timeout: 1_500_000 }, async (inner) => {
      const before = await run(inner, each, released, released);
      const now = await run(inner, each, current, released);
      inner.diagnostic(`${commit}: ${JSON.stringify(before)}; HEAD: ${JSON.stringify(now)}`);
      if (before.peakMiB > each.limitMiB) return inner.skip(`${commit} exceeded the container's memory`);
      assert.equal(now.rejections["set-up"], undefined);
      assert.deepEqual(
        Object.entries(now.rejections).filter(([call]) => !(call in before.rejections)),
        [],
      );
      if (Object.keys(before.rejections).length === 0)
        assert.ok(
          now.peakMiB <= each.limitMiB,
          `${now.peakMiB} MiB of anonymous memory exceed the container's`,
        );
    });
  }
});
