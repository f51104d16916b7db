/**
 * An application on members with small volumes: its loads, its record of writes, and the checks of what must still work.
 */

import type { Client } from "@quorate/client";
import { LeaseGrantRequest, LeaseKeepAliveRequest, leaseService } from "@quorate/etcd-api";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Outcome, Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";

export const volumeInvariants = {
  XF1: "on a small or full volume, no acknowledged write is lost",
  XF2: "a write that is rejected for lack of room has no effect",
  XF3: "while the reserve lasts, reads, renewals, releases and deletes work",
  XF4: "full volumes of a minority do not stop the other members",
  XF5: "writes resume without an operator when there is room again",
  XF6: "with compaction on quota, a load that rewrites a few keys is never rejected, unless a fault reports ENOSPC",
  XF7: "a load that outgrows the volumes is rejected as no-space",
};

const { leaseGrant, leaseKeepAlive } = leaseService.methods;
/** No lease expires within a run. */
const ttl = 3600;
const absent = "nothing";

/** What a key may hold: its last acknowledged write, or any whose outcome is unknown. A write is named by the start of its value. */
type Versions = { acknowledged: string; readonly unknown: Set<string>; readonly rejected: Set<string> };

export class VolumeUser {
  private readonly round: Round;
  private readonly client: Client;
  private readonly clients: ReadonlyMap<ServerMachine, Client>;
  private readonly keys = new Map<string, Versions>();
  private serial = 0;

  constructor(round: Round) {
    const application = round.startApplication("user");
    const at = (machine: ServerMachine): Client =>
      round.client(application, "root", { endpoints: [machine.clientUrl] });
    this.round = round;
    this.client = round.client(application, "root");
    this.clients = new Map(round.enabledMachines.map((machine) => [machine, at(machine)]));
  }

  /** One recorded put, through a machine or through any. The writes of one key must not overlap. */
  async put(name: string, bytes: number, machine?: ServerMachine): Promise<Outcome> {
    const write = `write ${++this.serial}`;
    const value = write.padEnd(bytes, ".");
    return this.record(name, write, this.clientAt(machine).put(this.round.prefix + name, value));
  }

  /** Puts new keys until each writer is rejected, which must happen within `bytesMax`. */
  async fill(valueBytes: number, bytesMax: number, writers: number): Promise<void> {
    const { round } = this;
    let leftBytes = bytesMax;
    const write = async (): Promise<void> => {
      while (leftBytes > 0) {
        const outcome = await this.put(`fill/${this.serial}`, valueBytes, this.anyMachine());
        if (isNoSpace(outcome)) return;
        if (outcome.kind === "ok") leftBytes -= valueBytes;
        else await round.sleep(200);
      }
      round.fail("XF7", `${bytesMax} bytes of keys were accepted`);
    };
    await Promise.all(Array.from({ length: writers }, write));
    round.note(`rejected after ${bytesMax - leftBytes} bytes`);
  }

  /** Each writer rewrites one key, until `totalBytes` are written. */
  async rewrite(valueBytes: number, totalBytes: number, writers: number): Promise<void> {
    const { round } = this;
    let leftBytes = totalBytes;
    const write = async (_: unknown, writer: number): Promise<void> => {
      while (leftBytes > 0) {
        const machine = this.anyMachine();
        const outcome = await this.put(`rewritten/${writer}`, valueBytes, machine);
        if (isNoSpace(outcome) && !round.injectsNoSpace)
          return round.fail("XF6", `${machine.name} rejects a put after ${totalBytes - leftBytes} bytes`);
        if (outcome.kind === "ok") leftBytes -= valueBytes;
        else await round.sleep(200);
      }
    };
    await Promise.all(Array.from({ length: writers }, write));
  }

  /** Grants a lease with a key, and puts another key. Returns the check that a machine reads, renews, releases and deletes them. */
  async hold(): Promise<(machine: ServerMachine) => Promise<void>> {
    const { round, client } = this;
    const name = `held/${++this.serial}`;
    const leased = `leased/${round.prefix}${this.serial}`;
    const { id } = await round.insist(() => client.rpc(leaseGrant, LeaseGrantRequest.create({ ttl })));
    await round.insist(() => client.put(leased, "", { lease: id }));
    while ((await this.put(name, 100)).kind !== "ok") await round.sleep(200);
    return async (machine) => {
      const own = this.clientAt(machine);
      const expect = (what: string, call: () => Promise<Outcome>): Promise<void> =>
        untilHealed(round, "XF3", async () => {
          const outcome = await call();
          if (outcome.kind === "ok" || outcome.error.code === "lease-not-found") return null;
          const text = `${what} at ${machine.name} fails: ${outcome.error.message}`;
          if (isNoSpace(outcome)) round.fail("XF3", text);
          return text;
        });
      await expect("a read", () => round.attempt(own.get(leased)));
      await expect("a renewal", () => round.attempt(this.renew(own, id)));
      await expect("a release", () => round.attempt(own.revokeLease(id)));
      await expect("a delete", () => this.record(name, absent, own.delete(round.prefix + name)));
      if ((await round.insist(() => own.get(leased))) !== null)
        round.fail("XF1", `${leased} has outlived the release of its lease`);
    };
  }

  /** Checks that each of these machines accepts several puts in a row. */
  async expectWrites(invariant: "XF4" | "XF5", machines: readonly ServerMachine[]): Promise<void> {
    await untilHealed(this.round, invariant, async () => {
      for (const machine of [...machines, ...machines, ...machines]) {
        const outcome = await this.put("probe", 2000, machine);
        if (outcome.kind !== "ok") return `a put at ${machine.name} fails: ${outcome.error.message}`;
      }
      return null;
    });
  }

  /** Deletes the keys of {@link fill}, and returns the revision after that. */
  async deleteFill(machine: ServerMachine): Promise<number> {
    const { round } = this;
    const prefix = `${round.prefix}fill/`;
    let revision = 0;
    await untilHealed(round, "XF3", async () => {
      const outcome = await round.attempt(this.clientAt(machine).delete({ prefix }));
      if (outcome.kind !== "ok") return `the keys cannot be deleted: ${outcome.error.message}`;
      ({ revision } = outcome.value);
      return null;
    });
    for (const [key, versions] of this.keys) if (key.startsWith(prefix)) versions.acknowledged = absent;
    round.note(`deleted the keys at revision ${revision}`);
    return revision;
  }

  compact(revision: number, machine: ServerMachine): Promise<void> {
    return untilHealed(this.round, "XF3", async () => {
      const outcome = await this.round.attempt(this.clientAt(machine).compact(revision));
      if (outcome.kind === "ok" || outcome.error.code === "compacted") return null;
      return `the history cannot be compacted: ${outcome.error.message}`;
    });
  }

  /** Compares the keys with the record, at a machine or at any. No write may be in progress. */
  async verify(machine?: ServerMachine): Promise<void> {
    const { round } = this;
    const all = await round.insist(() => this.clientAt(machine).getAll(round.prefix));
    const stored = new Map(all.map((one) => [one.keyText(), one.text().split(".", 1)[0]]));
    for (const [key, { acknowledged, unknown, rejected }] of this.keys) {
      const found = stored.get(key) ?? absent;
      if (found === acknowledged || unknown.has(found)) continue;
      if (rejected.has(found)) round.fail("XF2", `${key} has ${found}, which was rejected`);
      else round.fail("XF1", `${key} has ${found}, but ${acknowledged} was acknowledged`);
    }
  }

  private async record(name: string, write: string, call: Promise<unknown>): Promise<Outcome> {
    const { round, keys } = this;
    const key = round.prefix + name;
    const versions = keys.getOrInsertComputed(key, () => ({
      acknowledged: absent,
      unknown: new Set(),
      rejected: new Set(),
    }));
    const outcome = await round.attempt(call);
    if (isNoSpace(outcome)) round.mark("a write is rejected");
    if (outcome.kind === "ok") versions.acknowledged = write;
    else versions[outcome.kind === "refused" || isNoSpace(outcome) ? "rejected" : "unknown"].add(write);
    return outcome;
  }

  private async renew(client: Client, id: bigint): Promise<void> {
    const timeout = new AbortController();
    const cancel = this.round.testbed.clock.setTimer(() => timeout.abort(), 3000);
    try {
      const { stream } = await client.rpcDuplex(leaseKeepAlive, { signal: timeout.signal });
      stream.send(LeaseKeepAliveRequest.create({ id }));
      stream.end();
      for await (const response of stream)
        if (response.ttl !== ttl) this.round.fail("XF1", `lease ${id} is renewed for ${response.ttl} s`);
    } finally {
      cancel();
    }
  }

  private anyMachine(): ServerMachine {
    return this.round.random.pick([...this.clients.keys()]);
  }

  private clientAt(machine: ServerMachine | undefined): Client {
    return (machine && this.clients.get(machine)) ?? this.client;
  }
}

export function isNoSpace(outcome: Outcome): boolean {
  return outcome.kind !== "ok" && outcome.error.code === "no-space";
}
