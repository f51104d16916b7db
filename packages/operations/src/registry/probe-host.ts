/**
 * What the registry's operations take from their machine: the network for probes, and time.
 */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { CheckRunner, ProberSettings } from "@quorate/registry-server/prober";

/** Probes and clocks for a registry operation. @internal */
export type ProbeHost = {
  readonly loadCheckRunner: (settings: ProberSettings) => Promise<CheckRunner>;
  /** Whether the host at an IP address reports a UDP port as closed in time. Absent: the network has no UDP services. */
  readonly refusesUdp?: (
    address: string,
    port: number,
    timeoutMs: number,
    signal: AbortSignal,
  ) => Promise<boolean>;
  /** Resolves after `delayMs`, or rejects when the signal is aborted. */
  readonly sleep: (delayMs: number, signal: AbortSignal) => Promise<void>;
  /** Monotonic, in milliseconds. */
  readonly now: () => number;
  /** In milliseconds since 1970. */
  readonly wallNow: () => number;
};

/** The option that replaces Node's probes and clocks. @internal */
export type ProbeHostOption = {
  /** For the simulator. @internal */
  readonly probeHost?: ProbeHost;
};

const udpRounds = 4;

const nodeHost: ProbeHost = {
  // Loaded lazily, to keep start-up fast.
  loadCheckRunner: async (settings) =>
    (await import("@quorate/registry-server/prober")).makeCheckRunner(settings),
  refusesUdp,
  sleep: (delayMs, signal) => sleep(delayMs, undefined, { signal }),
  now: () => performance.now(),
  wallNow: () => Date.now(),
};

/** The host that the options name, or Node's. */
export function probeHostOf({ probeHost = nodeHost }: ProbeHostOption): ProbeHost {
  return probeHost;
}

/** Sends empty datagrams. They are repeated, because hosts limit the rate of their ICMP errors. */
async function refusesUdp(
  address: string,
  port: number,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<boolean> {
  const socket = (await import("node:dgram")).createSocket(address.includes(":") ? "udp6" : "udp4");
  const failure = once(socket, "error").then(([error]) => error as NodeJS.ErrnoException);
  let isConnected = false;
  socket.connect(port, address);
  socket.once("connect", () => {
    isConnected = true;
    socket.send("");
  });
  try {
    for (let round = 0; round < udpRounds; round++) {
      if (isConnected) socket.send("");
      const error = await Promise.race([failure, sleep(timeoutMs / udpRounds, null, { signal })]);
      if (error !== null) return error.code === "ECONNREFUSED" || error.code === "ECONNRESET";
    }
    return false;
  } finally {
    socket.close();
  }
}
