import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, chownSync, realpathSync, statSync, symlinkSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";

const user = process.geteuid?.();
const posix = { skip: user === undefined && "needs file modes" };

/** The cache's folder in a process with this temporary directory. */
function cacheIn(TMPDIR: string): string | null {
  const program = `require(${JSON.stringify(join(import.meta.dirname, "../src/compile-cache.ts"))}).enablePrivateCompileCache();
    require("node:module").getCompileCacheDir() ?? ""`;
  const folder = execFileSync(process.execPath, ["-p", program], {
    env: { TMPDIR },
    encoding: "utf8",
  }).trim();
  return folder === "" ? null : relative(realpathSync(TMPDIR), dirname(folder));
}

test("the compile cache is private, and is not used where other users could replace it", posix, (context) => {
  const temporary = scratch(context);
  chmodSync(temporary, 0o777);
  assert.equal(cacheIn(temporary), null);
  chmodSync(temporary, 0o1777);
  const usual = `node-compile-cache/user-${user}`;
  assert.equal(cacheIn(temporary), usual);
  assert.equal(statSync(join(temporary, usual)).mode & 0o777, 0o700);
  chmodSync(join(temporary, "node-compile-cache"), 0o777);
  symlinkSync(scratch(context), join(temporary, `node-compile-cache-${user}`));
  assert.equal(cacheIn(temporary), null);
});

test("the compile cache avoids the folders of another user", {
  skip: user !== 0 && "needs root",
}, (context) => {
  const temporary = scratch(context);
  cacheIn(temporary);
  chownSync(join(temporary, "node-compile-cache"), 65534, 65534);
  assert.equal(cacheIn(temporary), "node-compile-cache-0");
  chownSync(join(temporary, "node-compile-cache-0"), 65534, 65534);
  assert.equal(cacheIn(temporary), null);
});
