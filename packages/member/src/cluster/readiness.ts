/**
 * Waits until a member that has just started may serve clients.
 */

import { pause } from "@quorate/foundation";
import { MemberError } from "@quorate/foundation/member-error";
import type { Engine } from "../loop/engine.ts";
import type { PeerServer } from "./peer-server.ts";

const retryMs = 50;

/** See `Member.ready`. */
export async function waitUntilReady(
  engine: Engine,
  server: PeerServer,
  quorumWaitMs: number,
  confirm: (timeoutMs: number) => Promise<unknown>,
): Promise<boolean> {
  const { clock, conditions, limits } = engine;
  const timeoutMs = Math.min(Math.max(quorumWaitMs, retryMs), limits.requestTimeoutMs);
  let contactAtMs = clock.now();
  while (engine.isRunning && !conditions.isIsolated && !conditions.isRemoved) {
    if (await succeeds(() => confirm(timeoutMs))) return true;
    // A read also times out while a long log or a snapshot is being transferred, which is worth waiting for.
    if (await succeeds(() => server.admin({ kind: "lags" }, timeoutMs))) contactAtMs = clock.now();
    else if (engine.isRecovered && clock.now() - contactAtMs >= quorumWaitMs) break;
    await pause(engine.clock, retryMs);
  }
  return false;
}

async function succeeds(call: () => Promise<unknown>): Promise<boolean> {
  try {
    await call();
    return true;
  } catch (error) {
    if (error instanceof MemberError) return false;
    throw error;
  }
}
