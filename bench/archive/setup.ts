/**
 * What the parts of this benchmark share.
 */

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@quorate/client";
import { scratch } from "@quorate/testkit";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { type SeaweedFs, s3Environment } from "../../tests/support/seaweedfs.ts";
import { type Call, keyOf } from "../etcd/calls.ts";
import { runLoad } from "../etcd/load.ts";
import type { QuorateServer } from "../etcd/servers.ts";

export type Setup = {
  readonly quorate: QuorateServer;
  readonly s3: SeaweedFs;
  readonly rounds: number;
  readonly isQuick: boolean;
};

export const secretFile: string = join(scratch(), "secret");
writeFileSync(secretFile, randomBytes(32).toString("hex"));

/** Starts three members, with an encrypted archive unless `url` is null. */
export function startMembers(
  { quorate }: Setup,
  url: string | null,
  args: readonly string[] = [],
): Promise<ProcessTestbed> {
  const archive = url === null ? [] : ["--archive", url, "--archive-secret-file", secretFile];
  return quorate.startCluster({ args: [...archive, ...args], environment: s3Environment });
}

/** Resolves when the archive holds everything that was written so far. */
export async function untilArchived({ endpoints }: Pick<ProcessTestbed, "endpoints">): Promise<void> {
  await using client = await connect({ endpoints, requestTimeoutMs: 600_000 });
  await client.maintenance.waitForArchive();
}

/** Sends `count` calls as fast as possible. @throws Error if one fails */
export async function sendCalls(url: string, call: Call, count: number, inFlight: number): Promise<void> {
  let left = count;
  const next = (): Uint8Array | null => (left-- > 0 ? call.next() : null);
  const { failed } = await runLoad(url, { ...call, next, inFlight, seconds: 3600 });
  if (failed > 0) throw new Error(`${failed} of ${count} calls have failed`);
}

/** Puts values of 256 B at a steady rate. */
export async function putSteadily(url: string, perSecond: number, count: number): Promise<void> {
  await using client = await connect({ endpoints: [url] });
  const startMs = performance.now();
  for (let number = 0; number < count; number++) {
    await client.put(keyOf(number), "x".repeat(256));
    await sleep(Math.max(0, startMs + (1000 * (number + 1)) / perSecond - performance.now()));
  }
}
