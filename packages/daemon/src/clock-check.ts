/**
 * Measures this machine's clock offset against a time server (SNTP, RFC 5905 §14). Members already compare their clocks with
 * each other; this shows which of them is wrong.
 */

import { randomBytes } from "node:crypto";
import { createSocket } from "node:dgram";
import { lookup } from "node:dns/promises";
import type { CodedLine } from "@quorate/foundation/log-events";
import { systemClock } from "@quorate/foundation/system-clock";
import { limitWait } from "@quorate/foundation/time-limit";
import type { Log } from "./log/log.ts";

/** A time server. */
export type TimeServer = { readonly host: string; readonly port: number };

/** A measurement: this clock is `offsetMs` behind, give or take the uncertainty. */
export type TimeResponse = { readonly offsetMs: number; readonly uncertaintyMs: number };

const packetBytes = 48;
/** Version 4, from a client. */
const clientHead = 0x23;
const serverMode = 4;
/** The strata of synchronised servers. 0 is a rejection, and 16 or more means unsynchronised. */
const stratumMax = 15;
/** The leap indicator of a server whose clock is not synchronised. */
const leapAlarm = 3;
/** A server that may be further from its reference than this is unfit (MAXDIST, RFC 5905 §7.2). */
const rootDistanceMsMax = 1000;
/** Seconds from 1900, where NTP begins, to 1970. */
const eraSeconds = 2_208_988_800;
const timeoutMs = 5000;
const lookupMsMax = 60_000;
/** The polling interval (RFC 4330 §10 requires at least 15 s). */
const everyMs = 10 * 60_000;
const retryMs = 60_000;
const offsetMsMax = 50;

/** Sends one query. @throws Error if there is no response, or the server is not synchronised */
export async function queryTime({ host, port }: TimeServer): Promise<TimeResponse> {
  const { address, family } = await limitWait(
    systemClock,
    lookup(host, { order: "ipv4first" }),
    lookupMsMax,
    () => new Error(`its name was not resolved within ${lookupMsMax / 1000} s`),
  );
  return new Promise((resolve, reject) => {
    const socket = createSocket(family === 6 ? "udp6" : "udp4");
    let hasEnded = false;
    const end = (settle: () => void): void => {
      if (hasEnded) return;
      hasEnded = true;
      clearTimeout(timer);
      socket.close();
      settle();
    };
    const timer = setTimeout(
      () => end(() => reject(new Error(`no response within ${timeoutMs / 1000} s`))),
      timeoutMs,
    );
    const question = Buffer.alloc(packetBytes);
    question[0] = clientHead;
    // The response echoes this value, which identifies it as ours. The value need not be the time.
    const mark = randomBytes(8);
    question.set(mark, 40);
    let sentMs = 0;
    let sentAtMs = 0;
    socket.on("message", (answer) => {
      if (answer.length < packetBytes || !answer.subarray(24, 32).equals(mark)) return;
      const elapsedMs = performance.now() - sentAtMs;
      if (!isSynchronised(answer)) {
        end(() => reject(new Error("its clock is not synchronised, or it rejects this client")));
        return;
      }
      const receivedMs = readTime(answer, 32);
      const answeredMs = readTime(answer, 40);
      const offsetMs = (receivedMs - sentMs + (answeredMs - (sentMs + elapsedMs))) / 2;
      const uncertaintyMs = Math.max(0, elapsedMs - (answeredMs - receivedMs)) / 2;
      end(() => resolve({ offsetMs, uncertaintyMs }));
    });
    socket.on("error", (error) => end(() => reject(error)));
    // With a callback, a failure to connect would go there and not to the error event.
    socket.connect(port, address);
    socket.once("connect", () => {
      sentMs = Date.now();
      sentAtMs = performance.now();
      socket.send(question);
    });
  });
}

/** The checks of RFC 4330 §5 on a response. */
function isSynchronised(packet: Buffer): boolean {
  const [head = 0, stratum = 0] = packet;
  const rootDistanceMs = ((packet.readUInt32BE(4) / 2 + packet.readUInt32BE(8)) * 1000) / 2 ** 16;
  return (
    (head & 7) === serverMode &&
    head >> 6 !== leapAlarm &&
    stratum > 0 &&
    stratum <= stratumMax &&
    packet.readBigUInt64BE(40) !== 0n &&
    rootDistanceMs <= rootDistanceMsMax
  );
}

/** Milliseconds since 1970, from seconds since 1900 and a fraction of one in 32 bits each. The seconds wrap in 2036. */
function readTime(packet: Buffer, at: number): number {
  return (
    ((packet.readUInt32BE(at) - eraSeconds) >>> 0) * 1000 + (packet.readUInt32BE(at + 4) * 1000) / 2 ** 32
  );
}

/** Polls the server, and logs when the clock is off and when it is correct again. Returns a function that stops it. */
export function watchClock(server: TimeServer, log: Pick<Log, "write">, periodMs = everyMs): () => void {
  const timeServer = `${server.host}:${server.port}`;
  let lastCode = "";
  let isEnded = false;
  let timer: NodeJS.Timeout | undefined;
  const report = (...line: CodedLine): void => {
    if (isEnded) return;
    const [code] = line;
    timer = setTimeout(poll, code === "time-server-failed" ? Math.min(retryMs, periodMs) : periodMs).unref();
    if (code !== lastCode) log.write(...line);
    lastCode = code;
  };
  const poll = (): void => {
    queryTime(server).then(
      ({ offsetMs, uncertaintyMs }) => {
        const fields = {
          timeServer,
          offsetMs: Math.round(offsetMs),
          uncertaintyMs: Math.round(uncertaintyMs),
        };
        if (Math.abs(offsetMs) - uncertaintyMs > offsetMsMax)
          report("clock-offset", "the clock of this machine is off: check its time service", fields);
        else report("clock-agrees", "the clock of this machine is right", fields);
      },
      (error: unknown) =>
        report("time-server-failed", "the time server cannot be queried", {
          timeServer,
          error: (error as Error).message,
        }),
    );
  };
  poll();
  return () => {
    isEnded = true;
    clearTimeout(timer);
  };
}
