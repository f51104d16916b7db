/** `verify` and `recover-check`: the checks after a recovery. */

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { connect } from "@quorate/client";
import { AlarmAction, AlarmRequest, AlarmType, maintenanceService } from "@quorate/etcd-api";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { readBaseline } from "../../packages/cli/src/client-commands/recovery/baseline-file.ts";
import { runCommand } from "../support/run-client-command.ts";

type Member = { readonly sha256: string };
type Found = {
  readonly members: readonly Member[];
  readonly findings: readonly string[];
  readonly ramp: readonly { readonly workers: number }[];
  readonly corePaths: readonly object[];
  readonly figures: { writesPerSecond: number; memoryMiB: number; cpuMsPerThousand: number };
};
const parse = (text: string): Found => JSON.parse(text) as Found;
const shape = ["--ramp-seconds", "0", "--seconds", "1", "--workers", "4"];

describe("three members", () => {
  let cluster: ProcessTestbed;
  let baseline: string;
  before(async () => {
    cluster = await startTestbed("quorate");
    baseline = join(cluster.directory, "baseline.json");
  });
  after(() => cluster.stop());
  const run = (...args: readonly string[]) => runCommand([...args, "--endpoints", cluster.hosts]);

  test("verify queries all members, including those not given as endpoints", async () => {
    await run("put", "greeting", "hello");
    const [first = ""] = cluster.hosts.split(",");
    const { code, stdout, stderr } = await runCommand(["verify", "--endpoints", first]);
    assert.deepEqual([code, stderr], [0, ""]);
    assert.match(stdout, /^Keys at revision \d+:\n/);
    for (const { name } of cluster.machines)
      assert.match(stdout, new RegExp(`^${name} +[0-9a-f]{16}\\S* +same$`, "m"));
    const { members } = parse((await run("verify", "-w", "json")).stdout);
    assert.equal(new Set(members.map(({ sha256 }) => sha256)).size, 1);
  });

  test("the first check saves a baseline, a later one compares with it, and no key is left", async () => {
    const report = join(cluster.directory, "report.html");
    const data = join(cluster.directory, "report.json");
    const first = await run(
      "recover-check",
      ...shape,
      "--baseline",
      baseline,
      "--report",
      `${report},${data}`,
    );
    assert.deepEqual(
      [first.code, first.stderr],
      [0, `The metrics were saved as the baseline: ${baseline}\n`],
    );
    assert.match(first.stdout, /^ {2}works {2}a watch sees every change, in order$/m);
    assert.match(readFileSync(report, "utf8"), /<td class="text">a lock has one holder at a time<\/td>/);
    const { findings, corePaths, figures } = parse(readFileSync(data, "utf8"));
    assert.deepEqual([findings, corePaths.length], [[], 7]);
    assert.ok(figures.writesPerSecond > 0 && figures.memoryMiB > 0 && figures.cpuMsPerThousand > 0);
    // Against a baseline 1000 times as fast, this run is a regression and the baseline is kept.
    const better = parse(readFileSync(baseline, "utf8"));
    better.figures.writesPerSecond *= 1000;
    writeFileSync(baseline, JSON.stringify(better));
    const second = await run("recover-check", ...shape, "--baseline", baseline);
    assert.equal(second.code, 8);
    assert.match(second.stdout, /^Worse than the baseline: writes per second, [\d.]+ instead of \d+$/m);
    assert.deepEqual(parse(readFileSync(baseline, "utf8")), better);
    assert.equal((await run("get", "/quorate-recover-check/", "--prefix", "--count-only")).stdout, "0\n");
  });

  test("the ramp is reported, and a baseline without a ramp is accepted", async () => {
    const [page, data] = [join(cluster.directory, "ramp.html"), join(cluster.directory, "ramp.json")];
    const { stdout } = await run(
      ...["recover-check", ...shape, "--ramp-seconds", "2"],
      ...["--baseline", baseline, "--report", `${page},${data}`],
    );
    assert.match(
      stdout,
      /^Ramp\n +writers +writes\/s +median +p99 +failed\n +1 .* 0\n +2 .* 0\n\nUnder load\n.*\(before: /m,
    );
    assert.match(readFileSync(page, "utf8"), /<h2>Ramp<\/h2>.*<h2>Under load<\/h2>/s);
    assert.deepEqual(
      parse(readFileSync(data, "utf8")).ramp.map(({ workers }) => workers),
      [1, 2],
    );
    const long = await run("recover-check", "--ramp-seconds", "601");
    assert.match(long.stderr, /--ramp-seconds 601: give a number from 0 to 600/);
  });

  test("a write that fails during the ramp stops the check before the full load", async (t) => {
    const client = await connect({ endpoints: cluster.endpoints });
    t.after(async () => {
      await client.maintenance.disarm();
      await client.close();
    });
    const { leader } = await client.maintenance.status();
    const alarm = AlarmRequest.create({
      action: AlarmAction.ACTIVATE,
      alarm: AlarmType.NOSPACE,
      memberID: leader,
    });
    await client.rpc(maintenanceService.methods.alarm, alarm);
    const { code, stdout } = await run("recover-check");
    assert.equal(code, 8);
    assert.match(stdout, /^The ramp stopped at 1 of 50 writers, because writes failed: .*space exceeded/m);
    assert.doesNotMatch(stdout, /Under load/);
  });

  test("an invalid baseline, or one for a different load, is rejected up front", async () => {
    const path = join(cluster.directory, "other.json");
    writeFileSync(path, "{}");
    const none = await run("recover-check", "--baseline", path);
    assert.deepEqual([none.code, /is not a baseline file/.test(none.stderr)], [3, true]);
    const other = await run("recover-check", "--seconds", "2", "--workers", "4", "--baseline", baseline);
    assert.match(other.stderr, /was recorded with --seconds 1 --workers 4 --value-bytes 256: use the same/);
    const ending = await run("recover-check", "--report", "report.pdf");
    assert.match(ending.stderr, /--report report\.pdf: the file name must end in \.html or \.json/);
    assert.equal(existsSync("report.pdf"), false);
  });

  test("a report path that is unwritable or is the baseline's is rejected before the load", async () => {
    const missing = await run("recover-check", "--report", join(cluster.directory, "none", "AFTER.HTML"));
    assert.equal(missing.code, 6);
    assert.match(missing.stderr, /--report \S+AFTER\.HTML cannot be written: ENOENT/);
    const same = await run("recover-check", ...shape, "--baseline", baseline, "--report", baseline);
    assert.match(same.stderr, /--report would overwrite --baseline/);
  });

  test("a baseline is read as PowerShell saves it", () => {
    const load = { seconds: 1, workers: 4, valueBytes: 256 };
    const saved = join(cluster.directory, "BASELINE.JSON");
    writeFileSync(saved, `\ufeff${readFileSync(baseline, "utf8")}\r\n\r\n`);
    assert.deepEqual(readBaseline(saved, load), readBaseline(baseline, load));
    writeFileSync(saved, JSON.stringify({ ...readBaseline(baseline, load), load: null }));
    assert.throws(() => readBaseline(saved, load), /is not a baseline file/);
  });

  test("a member that is down is reported", async () => {
    const [, , lost] = cluster.machines;
    assert.ok(lost);
    await lost.stop("kill");
    const { code, stdout } = await run("verify");
    assert.equal(code, 7);
    assert.match(stdout, /^m3 +- .*\S/m);
    assert.match(stdout, /^The members that responded hold the same data; m3 returned no checksum\.$/m);
  });

  test("a failed check does not become the baseline", async () => {
    const unfit = join(cluster.directory, "unfit.json");
    const { code, stdout, stderr } = await runCommand([
      ...["recover-check", ...shape, "--baseline", unfit],
      ...["--endpoints", cluster.hosts.split(",")[0] ?? ""],
    ]);
    assert.equal(code, 8);
    assert.match(stdout, /m3 returned no checksum/);
    assert.match(stderr, /No baseline was written/);
    assert.equal(existsSync(unfit), false);
  });
});
