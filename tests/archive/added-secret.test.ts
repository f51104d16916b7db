/** An archive without encryption becomes an encrypted one, on real processes. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch, until } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { makeServers, recovery } from "../support/replaceable-servers.ts";
import { runCommand } from "../support/run-client-command.ts";

const plain = "--archive-encrypt=false";

test("a plain archive gets a secret while its servers restart one at a time", {
  timeout: 300_000,
}, async (context) => {
  const [url, secretFile] = [scratch(context), join(scratch(context), "secret")];
  writeFileSync(secretFile, "the secret of the archive\r\n");
  const strict = ["--archive-secret-file", secretFile];
  const both = [...strict, plain];
  const members = await makeServers(context, true, ["--archive", url, ...recovery]);
  const endpoints = ["--endpoints", members.map((member) => member.url).join()];
  await Promise.all(members.map((member) => member.start(program, [plain])));
  const listed = (await runCommand(["member", "list", ...endpoints])).stdout.split("\n");
  let keys = 0;
  for (const changed of members) {
    assert.match((await runCommand(["archive", "status", url])).stdout, /the unencrypted archive/);
    await changed.stop("SIGTERM");
    await changed.start(program, both);
    for (const member of members) {
      const id = listed.find((line) => line.includes(member.url))?.split(",")[0] ?? assert.fail();
      await until(async () => (await runCommand(["move-leader", id, ...endpoints])).code === 0);
      const { revision } = await member.client.put(`key-${keys++}`, "v");
      await member.client.maintenance.waitForArchive(revision, { timeoutMs: 30_000 });
    }
    assert.match((await runCommand(["archive", "verify", url, ...both])).stdout, new RegExp(` ${keys} keys`));
  }
  await until(async () =>
    /the encrypted archive/.test((await runCommand(["archive", "status", url, ...strict])).stdout),
  );

  await Promise.all(members.map((member) => member.stop("SIGKILL")));
  const [first = assert.fail()] = members;
  first.wipe();
  await first.start(program, strict);
  await until(async () => (await first.client.get(`key-${keys - 1}`).catch(() => null))?.text() === "v");
});
