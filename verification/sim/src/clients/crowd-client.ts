/**
 * A crowd: very many sessions and leases created at once, as when a fleet starts. Most are never used again. Some write or
 * are renewed much later, after the session table has evicted them or members have been restored.
 */

import type { Session } from "@quorate/member";
import { type Outcome, putRequest } from "@quorate/store";
import { bytesOf } from "@quorate/testkit/text";
import type { Process } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { AuthUser } from "./auth-user.ts";
import type { CallLedger } from "./call-ledger.ts";
import { Client, storeMemberOf } from "./client.ts";
import { keyPrefix } from "./kv-call.ts";
import type { User } from "./workload.ts";

/** How a crowd behaves. */
export type CrowdLoad = {
  /** Sessions of one rush, and leases. */
  readonly size: number;
  /** Mean time between two rushes. */
  readonly everyMs: number;
  /** Mean time until one of them comes back. */
  readonly returnsEveryMs: number;
  readonly keys: number;
};

/** From some seconds to some hours. */
const ttlSeconds = [5, 20, 60, 300, 1200, 3600, 14_400] as const;
const timeoutMs = 3000;
/** Their keys are few, so that a lease takes over those of others. */
const leasedKeys = 40;

export class CrowdClient implements User {
  private readonly client: Client;
  private readonly load: CrowdLoad;
  private readonly ledger: CallLedger;
  private readonly user: AuthUser | null;
  /** Where the sessions were opened: they belong to that process. */
  private home: Process | null = null;
  private sessions: Session<Outcome>[] = [];
  private leases: bigint[] = [];
  private granted = 0;
  private writes = 0;
  private isOver = false;

  constructor(
    world: World,
    number: number,
    load: CrowdLoad,
    ledger: CallLedger,
    user: AuthUser | null = null,
  ) {
    this.client = new Client(world, 2000 + number, "crowd");
    this.load = load;
    this.ledger = ledger;
    this.user = user;
  }

  start(): void {
    this.client.after(1000 * this.client.random.between(500, 5000), () => this.rush());
    this.later(() => this.comeBack(), this.load.returnsEveryMs);
  }

  stop(): void {
    this.isOver = true;
  }

  private later(next: () => void, meanMs: number): void {
    this.client.after(1000 + this.client.random.delayUs(0, meanMs * 1000), next);
  }

  private rush(): void {
    if (this.isOver) return;
    const { size, everyMs } = this.load;
    this.client.leave();
    this.home = this.client.place.process;
    this.sessions = [];
    for (let number = 0; number < size; number++) {
      this.openSession();
      this.grant();
    }
    this.later(() => this.rush(), everyMs);
  }

  private openSession(): void {
    const { sessions } = this;
    this.client
      .callMember((running) => storeMemberOf(running).member.openSession({ timeoutMs }))
      .then(
        (session) => void sessions.push(session),
        () => undefined,
      );
  }

  private grant(): void {
    const { client } = this;
    const { random, nowUs: sentAtUs } = client;
    const lease = BigInt(client.number * 1_000_000 + ++this.granted);
    const ttl = random.pick(ttlSeconds);
    const key = random.chance(250_000) ? bytesOf(`l/crowd ${random.below(leasedKeys)}`) : null;
    client
      .call(async (storeMember) => {
        const options = { timeoutMs, principal: this.user?.principalAt(storeMember) ?? null };
        const granted = await storeMember.grantLease(lease, ttl, options);
        if (granted.ok && key !== null)
          await storeMember.execute(putRequest({ key, value: bytesOf(`lease ${lease}`), lease }), options);
        return granted.ok;
      })
      .then(
        (isGranted) => {
          if (!isGranted) return;
          this.leases.push(lease);
          client.world.witness.see(0, { kind: "lease-granted", lease, ttlMs: ttl * 1000, sentAtUs });
        },
        () => undefined,
      );
  }

  /** Uses a session or lease that has been idle since it was created. */
  private comeBack(): void {
    if (this.isOver) return;
    if (this.client.random.chance(500_000)) this.write();
    else this.keepAlive();
    this.later(() => this.comeBack(), this.load.returnsEveryMs);
  }

  private write(): void {
    const { random, number, place } = this.client;
    if (place.process !== this.home) this.sessions = [];
    if (this.sessions.length === 0) return;
    const session = random.pick(this.sessions);
    const key = `${keyPrefix}${random.below(this.load.keys)}`;
    const input = { kind: "put", key, value: `${number}.${++this.writes}`, inSession: true } as const;
    this.ledger.call(this.client, input, { session, timeoutMs, user: this.user }, ({ fate }) => {
      // It is unknown by now, or its member is gone.
      if (fate === "refused") this.sessions = this.sessions.filter((one) => one !== session);
    });
  }

  private keepAlive(): void {
    const { client, leases } = this;
    if (leases.length === 0) return;
    const lease = client.random.pick(leases);
    const sentAtUs = client.nowUs;
    client
      .call((storeMember) => storeMember.keepLeaseAlive(lease, { timeoutMs }))
      .then(
        ({ ttlSeconds: left }) => {
          if (left > 0)
            client.world.witness.see(0, { kind: "lease-kept", lease, ttlMs: left * 1000, sentAtUs });
          else this.leases = this.leases.filter((one) => one !== lease);
        },
        () => client.leave(),
      );
  }
}
