/** A member of 0.6.0 applies the entries with which a restored cluster starts, and reaches the same state. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { createClient } from "@quorate/client";
import { freePorts, type Subprocess, scratch } from "@quorate/testkit";
import { onlyMember, program, quorate } from "@quorate/testkit/fixtures/processes";
import { previousRelease } from "../support/previous-release.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

test("a restored cluster with a member of 0.6.0 agrees, and that member gets the start record when it is upgraded", {
  timeout: 120_000,
}, async (context) => {
  const dir = scratch(context);
  const succeed = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runCommand(args);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  };
  const clientOf = (url: string) => {
    const client = createClient({ endpoints: [url] });
    context.after(() => client.close());
    return client;
  };
  const source = await onlyMember(join(dir, "source"));
  await serveHere(context, source.flags);
  await clientOf(source.client).counter("ids").next();
  await succeed("snapshot", "save", join(dir, "backup.db"), "--endpoints", source.client);

  const urls = (await freePorts(4)).map((port) => `http://127.0.0.1:${port}`);
  const [urlA = "", urlB = "", peerA = "", peerB = ""] = urls;
  const prepare = async (name: string, url: string, peer: string) => {
    const identity = [
      ...["--name", name, "--data-dir", join(dir, name)],
      ...["--initial-cluster", `a=${peerA},b=${peerB}`, "--initial-advertise-peer-urls", peer],
    ];
    await succeed("snapshot", "restore", join(dir, "backup.db"), ...identity);
    const args = [
      "serve",
      ...identity,
      "--listen-peer-urls",
      peer,
      "--listen-client-urls",
      url,
      "--advertise-client-urls",
      url,
    ];
    return (launcher: string): Subprocess => quorate(context, args, {}, "", launcher);
  };
  const [startA, startB] = [await prepare("a", urlA, peerA), await prepare("b", urlB, peerB)];
  const old = startB(join(previousRelease(context), "packages/cli/bin/quorate.js"));
  await Promise.all([startA(program), old].map((member) => member.line(/"event":"ready"/)));
  const { revision } = await clientOf(urlA).put("key", "value");
  assert.ok(revision > 1.5e15);
  assert.match(await succeed("verify", "--endpoints", `${urlA},${urlB}`), /All members hold the same/);
  assert.equal((await clientOf(urlB).get("/quorate/counter/ids", { revision: 2 }))?.text(), "1000");

  old.signal("SIGTERM");
  await old.ended;
  await startB(program).line(/"event":"ready"/);
  await assert.rejects(clientOf(urlB).counter("ids").next(), { code: "failed-precondition" });
  assert.equal((await clientOf(urlB).put("key", "again")).revision, revision + 1);
});
