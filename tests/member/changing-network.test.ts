import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { scratch } from "@quorate/testkit";

const skip =
  spawnSync("unshare", ["-n", "ip", "link", "add", "type", "veth"]).status !== 0 &&
  "needs ip, and the right to create namespaces and links";

test("a running member follows its machine to a new address", { skip, timeout: 120_000 }, async (context) => {
  const program = fileURLToPath(new URL("./changing-network.ts", import.meta.url));
  const args = ["-n", process.execPath, program, scratch(context)];
  const { stdout } = await promisify(execFile)("unshare", args, { signal: context.signal });
  const found = JSON.parse(stdout) as readonly { id: number }[];
  assert.deepEqual(
    found,
    ["10.9.0.1:2381", "10.8.0.2:2381"].map((address) => ({ id: found[0]?.id, addresses: [address] })),
  );
});
