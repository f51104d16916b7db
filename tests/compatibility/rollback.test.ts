/** A lone member passes between 0.8.0 and this checkout: after a crash, a skip to the clock, or with only its archive. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import * as current from "@quorate/quorate";
import { freePort, Subprocess, scratch } from "@quorate/testkit";
import { cheapPasswords, onlyMember, quorate } from "@quorate/testkit/fixtures/processes";
import { builtRelease, releasedLibrary, releasedProgram } from "../support/previous-release.ts";

const log = { write() {} };

/** An update compares revisions, so it fails in a replay that has missed the skip. Returns the count. */
async function countTwice(version: typeof current, dataDir: string): Promise<number | undefined> {
  await using replica = await version.join({ dataDir, log });
  const map = await replica.map<number>("counts");
  for (const _ of [1, 2]) await map.update("count", (count = 0) => count + 1);
  return map.get("count");
}

/** The options of the only replica of a cluster with peers. */
async function lonePlace() {
  const port = await freePort();
  return {
    peers: `127.0.0.1:${port}`,
    expect: 1,
    host: "127.0.0.1",
    port,
    secret: "a secret of some length",
  };
}

async function upgrade(context: TestContext) {
  const [old, dir] = [await releasedLibrary(), scratch(context)];
  const dataDir = join(dir, "data");
  assert.equal(await countTwice(old, dataDir), 2);
  return { old, dir, dataDir };
}

test("a replica that was closed after a skip rolls back to 0.8.0 with every write", async (context) => {
  const { old, dataDir } = await upgrade(context);
  assert.equal(await countTwice(current, dataDir), 4);
  assert.equal(await countTwice(old, dataDir), 6);
});

test("a release that crashes as soon as it has joined rolls back to 0.8.0", async (context) => {
  const { old, dataDir } = await upgrade(context);
  const program = `const { join } = await import(process.argv[1]);
    await join({ dataDir: process.argv[2] });
    process.kill(process.pid, "SIGKILL");`;
  const args = ["--input-type=module", "--eval", program, import.meta.resolve("@quorate/quorate"), dataDir];
  const { signal, stderr } = spawnSync(process.execPath, args, { encoding: "utf8" });
  assert.equal(signal, "SIGKILL", stderr);
  assert.equal(await countTwice(old, dataDir), 4);
});

test("0.8.0 replays a skip that is only in the log, and loses no write", async (context) => {
  const { old, dir, dataDir } = await upgrade(context);
  const [state, earlier] = [join(dataDir, "state"), join(dir, "earlier")];
  cpSync(state, earlier, { recursive: true });
  assert.equal(await countTwice(current, dataDir), 4);
  // A crash before the database's next commit leaves the skip only in the log.
  rmSync(state, { recursive: true });
  renameSync(earlier, state);
  assert.equal(await countTwice(old, dataDir), 6);
  assert.equal(await countTwice(current, dataDir), 8);
});

test("a temporary replica that is killed resumes its data in the other release", async (context) => {
  const [released, own] = [join(builtRelease(), "dist/index.js"), import.meta.resolve("@quorate/quorate")];
  const env = { ...process.env, TMPDIR: scratch(context) };
  const options = { ...(await lonePlace()), temporary: true };
  for (const [at, library] of [released, own, released].entries()) {
    const program = `const { join } = await import(${JSON.stringify(library)});
      const cluster = await join(${JSON.stringify(options)});
      console.log("start", await cluster.counter("starts").add());`;
    await using app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], { env });
    assert.equal(await app.line(/^start /), `start ${at + 1}`);
  }
});

test("an encrypted archive passes to the other release across a full stop", async (context) => {
  const old = await releasedLibrary();
  const archive = { url: scratch(context), secret: "the archive's own secret", autoRecover: true };
  const options = { ...(await lonePlace()), archive, log, signal: context.signal };
  for (const [at, version] of [old, current, old].entries()) {
    await using replica = await version.join({ ...options, bootstrap: "auto" });
    assert.equal((await replica.get("step"))?.text(), at === 0 ? undefined : `${at - 1}`);
    await replica.put("step", `${at}`);
  }
});

test("a server that was founded with a root password rolls back to 0.8.0, and still requires it", async (context) => {
  const dir = scratch(context);
  const { flags, client: url } = await onlyMember(dir);
  const credentials = { username: "root", password: "the first password" };
  writeFileSync(join(dir, "root-password"), credentials.password);
  writeFileSync(join(dir, "secret"), "a secret of some length");
  const args = ["serve", ...flags, ...cheapPasswords, `--peer-secret-file=${join(dir, "secret")}`];
  const member = quorate(context, [...args, `--root-password-file=${join(dir, "root-password")}`]);
  await member.line(/ready to serve client requests/);
  await member.stop("SIGKILL");
  await quorate(context, args, {}, "", releasedProgram()).line(/ready to serve client requests/);
  for (const [path, body] of [
    ["kv/range", '{"key":"YQ==","serializable":true}'],
    ["auth/user/add", '{"name":"other","password":"x"}'],
  ] as const) {
    const response = await fetch(`${url}/v3/${path}`, { method: "POST", body });
    assert.match(await response.text(), /user name is empty/);
  }
  await using client = await current.connect({ endpoints: [url], credentials });
  await client.put("a", "1");
});
