import assert from "node:assert/strict";
import fs from "node:fs";
import { rm } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { scratch } from "@quorate/testkit";
import { NodeDisk } from "../src/index.ts";
import { describeDiskContract } from "./disk-contract.ts";

describeDiskContract("NodeDisk", async () => {
  const directory = scratch();
  return { disk: new NodeDisk(), directory, dispose: () => rm(directory, { recursive: true }) };
});

test("NodeDisk reports a volume's free space, and names a missing path in its error", () => {
  const disk = new NodeDisk();
  assert.ok(disk.freeBytes(tmpdir()) > 0);
  assert.throws(() => disk.freeBytes(join(tmpdir(), "quorate-nothing")), { code: "not-found" });
});

/** Lets a function of `node:fs` fail with these codes, one per call, and then work again. */
function failWith(t: TestContext, name: "fsync" | "rename" | "unlink", codes: readonly string[]): void {
  const { mock } = t.mock.method(fs, name);
  for (const [call, code] of codes.entries()) {
    const fail = (...args: unknown[]): void =>
      (args.at(-1) as (error: Error) => void)(Object.assign(new Error(code), { code }));
    mock.mockImplementationOnce(fail as (typeof fs)[typeof name], call);
  }
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
}

for (const platform of ["linux", "darwin", "win32"] as const) {
  test(`NodeDisk on ${platform} ignores or retries only the errors that Windows causes`, {
    timeout: 30_000,
  }, async (t) => {
    const directory = scratch();
    t.after(() => fs.rmSync(directory, { recursive: true }));
    const [from, to] = [join(directory, "from"), join(directory, "to")];
    for (const path of [from, to]) fs.writeFileSync(path, "");
    t.mock.property(process, "platform", platform);
    failWith(t, "fsync", ["EIO", "EPERM"]);
    failWith(t, "rename", ["EPERM", "EBUSY"]);
    failWith(t, "unlink", ["EBUSY"]);
    const disk = new NodeDisk();
    await assert.rejects(disk.syncDirectory(directory), { code: "io" });
    for (const operation of [
      () => disk.syncDirectory(directory),
      () => disk.rename(from, to),
      () => disk.remove(to),
    ]) {
      if (platform === "win32") await operation();
      else await assert.rejects(operation, { code: "io" });
    }
    assert.deepEqual(await disk.list(directory), platform === "win32" ? [] : ["from", "to"]);
  });
}
