/** A new archive without a secret is rejected by `join()`, `startServer()` and `quorate serve`, each in its own terms. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join as joinPath } from "node:path";
import { test } from "node:test";
import { join, startServer } from "@quorate/quorate";
import { scratch } from "@quorate/testkit";
import { onlyMember, run } from "@quorate/testkit/fixtures/processes";

const options = { timeout: 60_000 };
const log = { write: () => undefined };

test(
  "join() rejects a new archive without a secret, also before `quorate init` and with data",
  options,
  async (context) => {
    const [archive, dataDir] = [scratch(context), joinPath(scratch(context), "data")];
    const remedy = /needs a secret.*archive\.secret.*archive\.encrypt: false/;
    await assert.rejects(join({ archive, log }), remedy);
    await (await join({ dataDir, log })).close();
    await assert.rejects(join({ archive, dataDir, log }), remedy);
    await assert.rejects(
      join({ archive: { url: archive, secret: undefined }, dataDir, log }),
      /named but undefined/,
    );
    assert.deepEqual(readdirSync(archive), []);
  },
);

test("startServer() and serve reject a new archive without a secret", options, async (context) => {
  const [archive, dir] = [scratch(context), scratch(context)];
  const urls = ["http://127.0.0.1:0"];
  const settings = {
    archive,
    dataDir: joinPath(dir, "embedded"),
    listenClientUrls: urls,
    listenPeerUrls: urls,
  };
  await assert.rejects(startServer(settings), /needs a secret/);
  const { code, stderr } = await run(context, [
    "serve",
    ...(await onlyMember(dir)).flags,
    "--archive",
    archive,
  ]);
  assert.notEqual(code, 0);
  assert.match(stderr.join("\n"), /needs a secret.*--archive-secret-file.*--archive-encrypt=false/);
  assert.deepEqual(readdirSync(archive), []);
});
