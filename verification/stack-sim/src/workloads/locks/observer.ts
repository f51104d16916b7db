/**
 * Follows the leader of a name, through the client's `observe` or the Election service's.
 */

import { type Client, type KeyValue, toBytes } from "@quorate/client";
import { electionService } from "@quorate/etcd-api";
import type { Contention } from "./contention.ts";

type Leader = Pick<KeyValue, "createRevision" | "modRevision" | "value">;

export class Observer {
  /** The latest leader that was reported. */
  latest: Leader | null = null;
  readonly kind: "client" | "service";
  private readonly contention: Contention;
  private readonly name: string;

  constructor(contention: Contention, kind: Observer["kind"], name: string) {
    this.contention = contention;
    this.kind = kind;
    this.name = name;
  }

  /** Observes until the signal is aborted, and starts again after an error. */
  async run(signal: AbortSignal): Promise<void> {
    const { round } = this.contention;
    const client = round.client(round.startApplication("observer"));
    for (;;) {
      const outcome = await round.attempt(this.follow(client, signal));
      if (signal.aborted) return;
      if (outcome.kind === "ok" && this.kind === "client") round.fail("XL7", "observe ended by itself");
      await round.sleep(300);
    }
  }

  private async follow(client: Client, signal: AbortSignal): Promise<void> {
    const name = toBytes(this.contention.round.prefix + this.name);
    if (this.kind === "client") {
      for await (const leader of client.observe(name, { signal })) this.see(leader);
      return;
    }
    const options = { signal, requiresLeader: true };
    for await (const { kv } of client.rpcStream(electionService.methods.observe, { name }, options))
      this.see(kv);
  }

  private see(leader: Leader | null): void {
    if (leader === null) return;
    const { contention, latest } = this;
    contention.noteLeader(this.name, leader);
    this.latest = leader;
    if (latest === null) return;
    if ((leader.createRevision - latest.createRevision || leader.modRevision - latest.modRevision) < 0)
      contention.round.failUnlessRolledBack(
        "XL7",
        `the ${this.kind}'s observer saw the leader ${leader.createRevision}@${leader.modRevision} after ${latest.createRevision}@${latest.modRevision}`,
      );
  }
}
