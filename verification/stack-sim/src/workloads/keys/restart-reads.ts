/**
 * Serializable reads at single members, also as the first call after a kill that follows an acknowledged write.
 */

import type { Client } from "@quorate/client";
import {
  kvService,
  maintenanceService,
  PutRequest,
  RangeRequest,
  type ResponseHeader,
  StatusRequest,
} from "@quorate/etcd-api";
import { bytesOf } from "@quorate/sim";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";

/** A member that finds no leader serves its own log after ten election timeouts, of 300 ms by default. That log may be behind. */
export const quorumWaitMs = 2800;
const once = { once: true, timeoutMs: 1000 };

export const restartReadsWorkload: Workload = {
  name: "restart-reads",
  percent: 30,
  invariants: { XK7: "a member's reads never go backwards" },
  async run(round) {
    const reader = new MemberReader(round);
    const restart = async (): Promise<void> => {
      await round.think(round.random.below(round.activeMs));
      if (round.isActive) await round.operate(() => round.exclusively("membership", () => reader.restart()));
    };
    await Promise.all([reader.poll(), restart(), round.testbed.isSimulated ? restart() : null]);
    await round.healed;
    const client = round.client(round.startApplication("check"));
    await round.insist(() => client.delete({ prefix: round.prefix }));
  },
};

/** The revision that a member last reported, and when that request was sent. */
type Seen = { readonly revision: number; readonly sentMs: number };

class MemberReader {
  private readonly round: Round;
  private readonly application: Application;
  private readonly key: Uint8Array;
  private readonly seen = new Map<bigint, Seen>();

  constructor(round: Round) {
    this.round = round;
    this.application = round.startApplication("reader");
    this.key = bytesOf(`${round.prefix}state`);
  }

  /** Reads at all members, whose restarts are left to faults and operators. */
  async poll(): Promise<void> {
    const { round } = this;
    const clients = new Map(round.testbed.machines.map((machine) => [machine, this.connect(machine)]));
    while (round.isActive) {
      await Promise.all(round.enabledMachines.map((machine) => this.read(clients.get(machine) as Client)));
      await round.think(400);
    }
  }

  async restart(): Promise<void> {
    const { round } = this;
    if (!round.isActive || round.enabledMachines.length === 0) return;
    const machine = round.random.pick(round.enabledMachines);
    const client = this.connect(machine);
    const sentMs = round.nowMs;
    const put = await round.attempt(
      client.rpc(kvService.methods.put, PutRequest.create({ key: this.key }), once),
    );
    if (put.kind !== "ok") return;
    this.note(put.value.header, sentMs);
    round.note(`killing ${machine.name} after its write at revision ${put.value.header?.revision}`);
    await machine.stop("kill");
    machine.start();
    // A connection that fails is not retried at once, so the first one waits for the listener.
    await round.sleep(1);
    for (let delayMs = 2; round.nowMs < sentMs + quorumWaitMs; delayMs *= 1.1) {
      if (await this.read(client)) return round.mark("read after a kill");
      await round.sleep(delayMs);
    }
  }

  private connect({ clientUrl }: ServerMachine): Client {
    return this.round.client(this.application, "root", { endpoints: [clientUrl] });
  }

  /** Returns whether the member responded. */
  private async read(client: Client): Promise<boolean> {
    const { round } = this;
    const before = new Map(this.seen);
    const sentMs = round.nowMs;
    const request = RangeRequest.create({ key: this.key, serializable: true });
    const outcome = await round.attempt(client.rpc(kvService.methods.range, request, once));
    if (outcome.kind !== "ok" || outcome.value.header === null) return false;
    const { memberId, revision } = outcome.value.header;
    const last = before.get(memberId);
    if (last !== undefined && revision < last.revision) {
      if (round.nowMs < last.sentMs + quorumWaitMs && !(await this.mayBeIsolated(client))) {
        const text = `${client.endpoint} serves revision ${revision} after revision ${last.revision}`;
        round.failUnlessRolledBack("XK7", text);
      }
      this.seen.delete(memberId);
    }
    this.note(outcome.value.header, sentMs);
    return true;
  }

  private note(header: ResponseHeader | null, sentMs: number): void {
    if (header !== null && header.revision >= (this.seen.get(header.memberId)?.revision ?? 0))
      this.seen.set(header.memberId, { revision: header.revision, sentMs });
  }

  /** An isolated member does not wait for a leader when it starts. */
  private async mayBeIsolated(client: Client): Promise<boolean> {
    const status = await this.round.attempt(
      client.rpc(maintenanceService.methods.status, StatusRequest.create(), once),
    );
    return (
      status.kind !== "ok" || status.value.errors.some((text) => text.includes("this member is isolated"))
    );
  }
}
