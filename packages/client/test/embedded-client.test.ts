import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

test("the client of an embedded member does not load the gRPC library", () => {
  const program = `(async () => {
    for (const module of process.argv.slice(1)) {
      await import(module);
      console.log("%s", Object.keys(require.cache).some((path) => path.includes("grpc-js")));
    }
  })()`;
  const modules = ["../src/embedded-client.ts", "../src/connect.ts"].map((path) => import.meta.resolve(path));
  const options = { encoding: "utf8", timeout: 60_000 } as const;
  assert.equal(execFileSync(process.execPath, ["-e", program, ...modules], options), "false\ntrue\n");
});
