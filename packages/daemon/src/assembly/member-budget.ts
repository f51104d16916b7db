/**
 * Creates a server's memory budget.
 */

import { MemoryBudget, memoryBudgetBytesMin, memoryShares } from "@quorate/budget";
import { bytesText } from "@quorate/foundation";
import type { MemberClock } from "@quorate/member";
import { settingName } from "@quorate/member/terms";
import { defaultMemoryBudgetBytes, LineLimit, type Logger, type ServerSettings } from "@quorate/server";
import { memoryGauge } from "./memory-gauge.ts";

/** The other half is for Node itself, garbage that is not collected yet, and the database's pages. */
const defaultFraction = 1 / 2;
/** A simulated server must behave the same on every machine. */
const simulatedBudgetBytes = 4 * 1024 ** 3;

/** @throws Error if the budget cannot hold the largest request */
export function makeBudget(
  { memoryBudgetBytes = 0, requestBytesMax }: ServerSettings,
  { clock, measuresProcess }: { readonly clock: MemberClock; readonly measuresProcess: boolean },
  log: Logger,
): MemoryBudget {
  const bytesMin = memoryBudgetBytesMin(requestBytesMax);
  if (memoryBudgetBytes !== 0 && !(Number.isSafeInteger(memoryBudgetBytes) && memoryBudgetBytes >= bytesMin))
    throw new Error(
      `memoryBudgetBytes (${memoryBudgetBytes}) must be a whole number of at least ${bytesMin}, which requests of ${requestBytesMax} bytes need; raise it, or lower requestBytesMax`,
    );
  const totalBytes =
    memoryBudgetBytes ||
    (measuresProcess
      ? defaultMemoryBudgetBytes(defaultFraction, requestBytesMax)
      : Math.max(simulatedBudgetBytes, bytesMin));
  const lines = new LineLimit(() => clock.now());
  const budget = new MemoryBudget(
    memoryShares(totalBytes, requestBytesMax),
    clock,
    ({ peer, user }, bytes) => {
      if (lines.take(peer) === null) return;
      log(
        "response-dropped",
        `dropped a response of ${bytesText(bytes)} that its client did not read, because other calls need the memory; fix the client, or raise ${settingName("--memory-budget")}`,
        { peer, bytes, ...(user === null ? {} : { user }) },
      );
    },
  );
  const { pool } = budget;
  const chargedBytes = (): number =>
    pool.requestBytes + pool.responseBytes + pool.shares.poolBytes - pool.unreservedBytes;
  // Other runtimes only imitate V8's statistics and flags.
  if (measuresProcess && !("bun" in process.versions || "deno" in process.versions))
    pool.measureFill = memoryGauge(defaultMemoryBudgetBytes(1, 0), chargedBytes);
  return budget;
}
