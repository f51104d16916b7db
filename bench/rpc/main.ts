/**
 * Measures the throughput of unary calls: `npm run bench -- rpc [CALLS]`. The server runs in its own process with an
 * empty handler, and h2load generates the load.
 */

import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { encode, kvService, RangeRequest, RangeResponse } from "@quorate/etcd-api";
import { Subprocess, scratch } from "@quorate/testkit";
import { Router } from "../../packages/rpc/src/calls/router.ts";
import { RpcServer } from "../../packages/rpc/src/listen/rpc-server.ts";
import { readNumber } from "../command-line.ts";
import { describeMachine } from "../environment.ts";

const callsDefault = 200_000;
const rounds = 3;

if (process.argv[2] === "--server") await answer();
else await measure(readNumber("CALLS", process.argv[2] ?? `${callsDefault}`, 1));

/** The server's process. */
async function answer(): Promise<void> {
  const router = new Router();
  const response = RangeResponse.create({ count: 1 });
  router.unary(kvService.methods.range, () => response);
  const front = await RpcServer.start({ urls: ["http://127.0.0.1:0"], router });
  console.log(front.urls[0]);
}

/** The client's process. */
async function measure(calls: number): Promise<void> {
  await using server = new Subprocess([process.execPath, import.meta.filename, "--server"]);
  const url = await server.line(/^http:/);
  const directory = scratch();
  console.log(describeMachine());
  for (let round = 1; round <= rounds; round++) console.log(`round ${round}: ${load(url, calls, directory)}`);
}

function load(url: string, calls: number, directory: string): string {
  const message = encode(RangeRequest, RangeRequest.create({ key: Buffer.from("some-key") }));
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  const file = join(directory, "body");
  writeFileSync(file, Buffer.concat([prefix, message]));
  const headers = ["-H", "content-type: application/grpc", "-H", "te: trailers"];
  const path = kvService.methods.range.path;
  const args = ["-n", String(calls), "-c", "4", "-m", "50", "-d", file, ...headers, url + path];
  const { stdout, error } = spawnSync("h2load", args, { encoding: "utf8" });
  if (error !== undefined) return `h2load cannot be run (${error.message}); install nghttp2's clients`;
  const rate = /finished in [^,]+, ([\d.]+) req\/s/.exec(stdout)?.[1] ?? "?";
  const done = /, (\d+) succeeded/.exec(stdout)?.[1] ?? "?";
  return `${rate} calls/s, ${done} of ${calls} answered`;
}
