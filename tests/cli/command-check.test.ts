/** `check`: load tests that clean up their keys. */

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { etcdIsAbsent, runEtcdctl, startEtcd } from "@quorate/testkit/fixtures/etcd";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { runCommand, startCommand } from "../support/run-client-command.ts";

describe("check", { skip: etcdIsAbsent }, () => {
  let etcd: ProcessTestbed;
  before(async () => {
    etcd = await startEtcd();
  });
  after(() => etcd.stop());
  const at = (): string[] => ["--endpoints", etcd.hosts];
  const countKeys = async (): Promise<string> =>
    (await runCommand(["get", "", "--prefix", "--count-only", ...at()])).stdout;

  test("perf prints four verdicts and deletes its keys", async () => {
    const { stdout } = await runCommand([
      "check",
      "perf",
      "--seconds",
      "1",
      "--auto-compact",
      "--auto-defrag",
      ...at(),
    ]);
    const lines = stdout.trimEnd().split("\n");
    // The verdicts depend on the machine's speed, so only their format is checked.
    assert.match(lines[0] ?? "", /^Compacted with revision \d+$/);
    assert.match(lines[1] ?? "", /^Defragmented "127\.0\.0\.1:\d+"$/);
    assert.match(lines[2] ?? "", /Throughput .*\d+ writes\/s$/);
    assert.match(lines[3] ?? "", /[Ss]lowest request took .*\d\.\d{6}s$/);
    assert.match(lines[4] ?? "", /Stddev .*\d\.\d{6}s$/);
    assert.match(lines[5] ?? "", /^(?:PASS|FAIL)$/);
    assert.equal(await countKeys(), "0\n");
  });

  test("an interrupt stops the load and deletes its keys", async () => {
    const running = startCommand(["check", "perf", ...at()]);
    while ((await countKeys()) === "0\n");
    running.interrupt();
    const { code, stderr } = await running.result;
    assert.deepEqual([code, stderr], [130, "Error: interrupted; the test keys were deleted\n"]);
    assert.equal(await countKeys(), "0\n");
  });

  test("existing keys are not touched", async () => {
    await runEtcdctl(etcd.hosts, ["put", "/quorate-check-perf/mine", "x"]);
    const { code, stderr } = await runCommand(["check", "perf", "--seconds", "1", ...at()]);
    assert.equal(code, 3);
    assert.match(stderr, /^Error: prefix "\/quorate-check-perf\/" has keys\. Delete them with 'quorate del/);
    assert.equal(await countKeys(), "1\n");
  });

  test("datascale reads the server's metrics", async () => {
    const { code, stderr } = await runCommand(["check", "datascale", "--endpoints", "127.0.0.1:1"]);
    assert.equal(code, 1);
    assert.match(stderr, /^Error: http:\/\/127\.0\.0\.1:1\/metrics: .*ECONNREFUSED/);
  });
});
