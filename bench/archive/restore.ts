/**
 * The time of `quorate archive restore` for a snapshot and the log after it, at two sizes. It includes the probe of conditional
 * writes, which takes SeaweedFS up to several seconds at any size.
 */

import { randomBytes } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { encode, PutRequest, RequestOp, TxnRequest } from "@quorate/etcd-api";
import { Subprocess } from "@quorate/testkit";
import type { ProcessMachine } from "@quorate/testkit/fixtures/processes";
import { s3Environment } from "../../tests/support/seaweedfs.ts";
import { type Call, keyOf, puts } from "../etcd/calls.ts";
import { formatCount, formatNumber, startTable } from "../table.ts";
import { type Setup, secretFile, sendCalls, untilArchived } from "./setup.ts";

const valueBytes = 1024;
const keysPerCall = 50;

/** Transactions that put consecutive new keys. */
function newKeys(): Call {
  const success = Array.from({ length: keysPerCall }, () => {
    const requestPut = PutRequest.create({ key: Buffer.from(keyOf(0)), value: randomBytes(valueBytes) });
    return RequestOp.create({ request: { case: "requestPut", value: requestPut } });
  });
  const message = Buffer.from(encode(TxnRequest, TxnRequest.create({ success })));
  const [keyAt, stride] = [message.indexOf(keyOf(0)), message.length / keysPerCall];
  let number = 0;
  const next = (): Uint8Array => {
    for (let at = 0; at < keysPerCall; at++) message.write(keyOf(number++), keyAt + at * stride, "latin1");
    return message;
  };
  return { path: "/etcdserverpb.KV/Txn", next };
}

/** The CPU time of this process's children that have exited. */
function childSeconds(): number {
  const text = readFileSync("/proc/self/stat", "utf8");
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

/** One member gets `count` keys before it has an archive, so that they are in the first snapshot, and then as many puts to random keys. */
async function measure({ quorate, s3 }: Setup, count: number): Promise<readonly string[]> {
  const url = s3.urlOf(`restore-${count}`);
  await using cluster = await quorate.startCluster({ members: 1, environment: s3Environment });
  const [member] = cluster.machines as [ProcessMachine];
  await sendCalls(member.clientUrl, newKeys(), count / keysPerCall, 10);
  await member.stop("gracefully");
  member.flags.set("archive", url).set("archive-secret-file", secretFile);
  await member.serve();
  await untilArchived(cluster);
  await sendCalls(member.clientUrl, puts(256, count), count, 400);
  await untilArchived(cluster);
  await member.stop("kill");
  const snapshots = member.output.match(/"event":"archive-snapshot".*/g) ?? [];
  if (snapshots.length !== 1) throw new Error(`the archive should have one snapshot:\n${member.output}`);
  rmSync(member.dataDir, { recursive: true });

  const args = [
    "restore",
    url,
    "--archive-secret-file",
    secretFile,
    "--data-dir",
    join(cluster.directory, "restored"),
  ];
  const [startMs, startSeconds] = [performance.now(), childSeconds()];
  const restore = new Subprocess([process.execPath, quorate.launcher, "archive", ...args, "--yes"], {
    env: s3Environment,
  });
  const { code } = await restore.ended;
  const seconds = (performance.now() - startMs) / 1000;
  if (code !== 0 || !restore.output.includes(`Restored revision ${1 + count / keysPerCall + count} `))
    throw new Error(`the restore has failed:\n${restore.output}`);
  const mebibytes = Number(/"bytes":(\d+)/.exec(snapshots[0])?.[1]) / 2 ** 20;
  return [
    mebibytes.toFixed(0),
    formatCount(count),
    formatNumber(seconds),
    formatNumber(childSeconds() - startSeconds),
  ];
}

export async function measureRestore(setup: Setup): Promise<void> {
  console.log(
    "\nRestore of a snapshot with values of 1 KiB, and one put of 256 B per key; target: under 120 s, and linear",
  );
  const row = startTable({ "snapshot, MiB": 13, entries: 8, "time, s": 8, "CPU time, s": 11 });
  for (const count of setup.isQuick ? [10_000, 100_000] : [100_000, 1_000_000])
    row(await measure(setup, count));
}
