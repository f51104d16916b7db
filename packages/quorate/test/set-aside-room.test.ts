import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";

const skip =
  spawnSync("unshare", ["-rm", "mount", "-t", "tmpfs", "tmpfs", tmpdir()]).status !== 0 &&
  "no right to mount a volume";

test("a temporary replica deletes recent set-aside data only when its volume runs out of room", {
  skip,
}, (context) => {
  const cleanUp = new URL("../src/join/directory/clean-up.ts", import.meta.url).href;
  const program = `
    import { execFileSync } from "node:child_process";
    import fs from "node:fs";
    import { removeSetAside } from ${JSON.stringify(cleanUp)};
    const folder = process.argv[1];
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=4m", "tmpfs", folder]);
    fs.writeFileSync(folder + "/removed-1.state", Buffer.alloc(1_000_000));
    for (const bytes of [1_000_000, 2_500_000]) {
      fs.writeFileSync(folder + "/state", Buffer.alloc(bytes));
      await removeSetAside(folder, "all-if-short");
      console.log(fs.readdirSync(folder).sort().join());
    }`;
  const command = ["-rm", process.execPath, "--input-type=module", "-e", program, scratch(context)];
  const { stdout, stderr } = spawnSync("unshare", command, { encoding: "utf8", timeout: 50_000 });
  assert.equal(stdout, "removed-1.state,state\nstate\n", stderr);
});
