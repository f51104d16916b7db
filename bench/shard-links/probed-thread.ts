/**
 * The thread of `join()`, with two probes: when heartbeats arrive, and how much CPU time the thread uses without running a timer.
 */

import { BroadcastChannel } from "node:worker_threads";
import { MessageType } from "@quorate/raft";
import { TcpTransport } from "@quorate/transport";
import { DurationSample, type Percentiles } from "../percentiles.ts";

/** What has happened since the last report. */
export type ThreadReport = {
  /** The times between the leader's periodic heartbeats, as they arrived. */
  readonly gapsMs: readonly number[];
  /** The thread's CPU time between two runs of a timer of 2 ms. */
  readonly busyMs: Percentiles;
  /** The requests for a vote or a pre-vote that have arrived. */
  readonly voteRequests: number;
};

let [gapsMs, busyMs, voteRequests] = [[] as number[], new DurationSample(), 0];
let heardAtMs: number | null = null;
let lastRound = 0;

// oxlint-disable-next-line typescript/unbound-method -- it is called with its object
const { start } = TcpTransport.prototype;
TcpTransport.prototype.start = function (handlers) {
  start.call(this, {
    ...handlers,
    onMessage(message) {
      if (message.type === MessageType.MsgVote || message.type === MessageType.MsgPreVote) voteRequests++;
      // A heartbeat that begins a round confirms a read. Counting it would hide the lateness of the next one.
      if (message.type === MessageType.MsgHeartbeat && message.context > lastRound)
        lastRound = message.context;
      else if (message.type === MessageType.MsgHeartbeat) {
        const nowMs = performance.now();
        if (heardAtMs !== null) gapsMs.push(nowMs - heardAtMs);
        heardAtMs = nowMs;
      }
      handlers.onMessage(message);
    },
  });
};

let lastCpu = process.threadCpuUsage();
setInterval(() => {
  const cpu = process.threadCpuUsage();
  busyMs.add((cpu.user + cpu.system - lastCpu.user - lastCpu.system) / 1000);
  lastCpu = cpu;
}, 2);

const channel = new BroadcastChannel("probes");
channel.addEventListener("message", () => {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a channel has no origin
  channel.postMessage({ gapsMs, busyMs: busyMs.percentiles(), voteRequests } satisfies ThreadReport);
  [gapsMs, busyMs, voteRequests] = [[], new DurationSample(), 0];
});

await import("../../packages/quorate/src/join/thread/member-thread.ts");
