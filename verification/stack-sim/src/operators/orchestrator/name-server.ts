/**
 * The DNS name of a deployment's pods, with its past records. Each pod can get a response of its own.
 */

import { type Clock, pause } from "@quorate/foundation";
import type { Pod } from "./pod.ts";

/** No addresses mean that the name does not exist. `failure` is an error of the name server, and `timeout` its silence. */
type Response = readonly string[] | "failure" | "timeout";

const timeoutMs = 10_000;

export class NameServer {
  /** The response to a pod, given the current records. */
  respond: (pod: Pod, records: readonly string[]) => Response = (_, records) => records;
  private readonly clock: Clock;
  private readonly history: { readonly atMs: number; readonly records: readonly string[] }[] = [];

  constructor(clock: Clock) {
    this.clock = clock;
  }

  publish(records: readonly string[]): void {
    this.history.push({ atMs: this.clock.now(), records });
  }

  /** The records as they were this long ago. */
  records(ageMs = 0): readonly string[] {
    const thenMs = this.clock.now() - ageMs;
    return this.history.findLast(({ atMs }) => atMs <= thenMs)?.records ?? [];
  }

  /** Rejects as the transport's `resolveName` does. */
  async lookUp(pod: Pod, lagMs: number): Promise<readonly string[]> {
    const response = this.respond(pod, this.records(lagMs));
    if (response === "timeout") await pause(pod.application.clock, timeoutMs, new AbortController().signal);
    if (typeof response !== "string" && response.length > 0) return response;
    const code = typeof response === "string" ? "EAI_AGAIN" : "ENOTFOUND";
    throw new Error(`the name cannot be resolved (${code})`, { cause: { code } });
  }
}
