/** What becomes of the data of a single replica when it closes, when it is killed, and when its log cannot grow. */

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { type JoinOptions, join } from "@quorate/quorate";
import { freePorts, Subprocess, scratch } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";

const log = { write: () => undefined };

/** The options of a temporary replica that can resume, in a temporary folder of its own. */
async function makePlace(context: TestContext): Promise<{ folder: string; options: JoinOptions }> {
  const [folder, [port], { TMPDIR }] = [scratch(context), await freePorts(1), process.env];
  context.after(() =>
    TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
  );
  process.env["TMPDIR"] = folder;
  return {
    folder,
    options: {
      peers: `127.0.0.1:${port}`,
      expect: 1,
      temporary: true,
      secret: "a secret of some length",
      host: "127.0.0.1",
      port,
      log,
    },
  };
}

test("the data of one replica outlast close() only with a dataDir", async (context) => {
  const { folder, options } = await makePlace(context);
  const values = [];
  for (const each of [{ dataDir: joinPath(folder, "data"), log }, options]) {
    {
      await using first = await join(each);
      await first.put("key", "kept");
    }
    await using second = await join(each);
    values.push((await second.get("key"))?.text());
  }
  assert.deepEqual(values, ["kept", undefined]);
});

test("a killed process restarts in its dataDir", async (context) => {
  const dataDir = joinPath(scratch(context), "data");
  const program = `const { join } = await import(${JSON.stringify(library)});
    const cluster = await join(${JSON.stringify({ dataDir })});
    await cluster.put("key", "kept");
    process.kill(process.pid, "SIGKILL");`;
  await new Subprocess([process.execPath, "--input-type=module", "--eval", program], { test: context }).ended;
  await using next = await join({ dataDir, log, startTimeoutMs: 60_000 });
  assert.equal((await next.get("key"))?.text(), "kept");
});

test("a temporary replica whose log cannot grow fails, and resumes with its data", async (context) => {
  const { folder, options } = await makePlace(context);
  const failure = Promise.withResolvers<Error>();
  await using first = await join({ ...options, onError: failure.resolve });
  await first.put("key", "kept");
  // A small volume needs root. This directory takes the name of the next segment, which then cannot be created either.
  const directory = readdirSync(folder).find((name) => name.startsWith("quorate-replica-")) ?? assert.fail();
  const obstacle = joinPath(folder, directory, "log", "log-spare");
  mkdirSync(obstacle);
  await assert.rejects(async () => {
    for (let count = 0; count < 100; count++) await first.put("large", new Uint8Array(1_000_000));
  });
  assert.match((await failure.promise).message, /log-spare/);
  rmSync(obstacle, { recursive: true });
  await using second = await join(options);
  assert.equal((await second.get("key"))?.text(), "kept");
});
