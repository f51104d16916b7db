/**
 * The buckets of a run, and the requests to them in virtual time.
 */

import type { Bucket } from "@quorate/archive";
import type { Clock } from "@quorate/foundation";
import type { ProcessGate, RandomStream } from "@quorate/sim";
import { type BucketLink, lostRequest, MemoryBucket } from "@quorate/testkit/memory-bucket";

/** `loss` drops some requests and some responses, and delivers some requests after their caller has given up. */
export type BucketFault = "delay" | "loss" | "outage";

/** A process that sends requests. */
export type BucketUser = { readonly ip: string; readonly gate: ProcessGate };

/** `ips` is null for a fault that affects everybody. */
type ActiveFault = { readonly fault: BucketFault; readonly ips: readonly string[] | null };

const lossFates = ["delivered", "delivered", "delivered", "request lost", "response lost", "late"] as const;

export class SimulatedBuckets {
  /** How often each IP address has tried to write the head of an archive. */
  readonly headWrites = new Map<string, number>();
  private readonly clock: Clock;
  private readonly random: RandomStream;
  private readonly buckets = new Map<string, MemoryBucket>();
  private readonly faults = new Set<ActiveFault>();

  constructor(clock: Clock, random: RandomStream) {
    this.clock = clock;
    this.random = random;
  }

  client(url: string, user: BucketUser): Bucket {
    return this.bucketAt(url).client(this.linkOf(user));
  }

  copy(url: string): Bucket {
    const copy = new MemoryBucket();
    for (const [key, stored] of this.bucketAt(url).objects) copy.objects.set(key, stored);
    return copy.client();
  }

  /** Affects the requests that are sent until the returned function is called. Those end within two seconds. */
  begin(fault: BucketFault, ips: ActiveFault["ips"]): () => void {
    const active = { fault, ips };
    this.faults.add(active);
    return () => void this.faults.delete(active);
  }

  private bucketAt(url: string): MemoryBucket {
    return this.buckets.getOrInsertComputed(url, () => new MemoryBucket());
  }

  private linkOf({ ip, gate }: BucketUser): BucketLink {
    const { clock, random } = this;
    const has = (wanted: BucketFault): boolean =>
      [...this.faults].some(({ fault, ips }) => fault === wanted && (ips?.includes(ip) ?? true));
    return (request, apply) =>
      new Promise((resolve, reject) => {
        if (!gate.isAlive) return;
        if (request.method === "put" && request.key === "head")
          this.headWrites.set(ip, (this.headWrites.get(ip) ?? 0) + 1);
        const fate = has("outage") ? "request lost" : has("loss") ? random.pick(lossFates) : "delivered";
        const travelMsMax = has("delay") ? random.pick([50, 200, 1000]) : 5;
        const [thereMs, backMs] = [random.between(1, travelMsMax), random.between(1, travelMsMax)];
        const respond = (delayMs: number, settle: () => void): void =>
          void clock.setTimer(() => gate.enter("arrivals", settle), delayMs);
        if (fate === "delivered") {
          clock.setTimer(() => {
            const value = apply();
            respond(backMs, () => resolve(value));
          }, thereMs);
          return;
        }
        // A connection is refused or reset at once, or it times out.
        const failMs = thereMs + random.below(random.pick([5, 100, 1000]));
        respond(failMs, () => reject(lostRequest()));
        if (fate === "response lost") clock.setTimer(apply, thereMs);
        if (fate === "late") clock.setTimer(apply, failMs + random.below(random.pick([50, 500, 5000])));
      });
  }
}
