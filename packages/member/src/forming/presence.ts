/**
 * Keeps a running member findable, and finds the others. It keeps its own entry in the member list current and, while it has no
 * leader, looks for peers that have moved. That needs no quorum, so all members may move at once.
 */

import { type NodeId, none } from "@quorate/raft";
import type { Engine } from "../loop/engine.ts";
import { MemberError } from "../member-error.ts";
import type { Candidate } from "../replica/roster.ts";
import type { Discovery } from "./discovery.ts";
import { addressesPolledMax, decodeAdmitted, type MemberStatusResponse } from "./messages.ts";

/** The first search starts so long after the leader was lost, which is after an ordinary election. Later pauses grow. */
const searchAfterMs = 500;
const searchEveryMsMax = 5000;
const registerEveryMs = 1000;

export type PresenceDeps = {
  readonly engine: Engine;
  readonly self: Candidate;
  readonly discovery: Discovery;
  /** Asks the leader to add or update this member's entry. @throws MemberError */
  readonly register: () => Promise<unknown>;
};

export class Presence {
  private readonly deps: PresenceDeps;
  private isBusy = false;
  private leaderlessSinceMs: number | null = null;
  private searchAtMs = 0;
  private registerAtMs = 0;
  private reportedConflict = "";

  constructor(deps: PresenceDeps) {
    this.deps = deps;
  }

  /** Called ten times per second. */
  poll(): void {
    const { engine, self } = this.deps;
    const { node, conditions, clock, replica } = engine;
    const nowMs = clock.now();
    if (node.lead !== none) this.leaderlessSinceMs = null;
    else if (this.leaderlessSinceMs === null) {
      this.leaderlessSinceMs = nowMs;
      this.searchAtMs = nowMs + searchAfterMs;
    }
    if (this.isBusy || conditions.isIsolated || replica.roster.isRemoved(self.id)) return;
    if (node.lead === none) {
      if (nowMs >= this.searchAtMs) this.occupy(() => this.search());
    } else if (nowMs >= this.registerAtMs && replica.roster.autopilot !== null) {
      this.registerAtMs = nowMs + registerEveryMs;
      if (!replica.roster.isCurrent(self)) this.occupy(() => this.register());
    }
  }

  private occupy(work: () => Promise<void>): void {
    this.isBusy = true;
    work().then(
      () => (this.isBusy = false),
      (error: unknown) => this.deps.engine.fail("this member could not announce itself", error),
    );
  }

  private async register(): Promise<void> {
    try {
      await this.deps.register();
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      const isConflict = error.code === "name-exists" || error.code === "address-exists";
      if (!isConflict || error.message === this.reportedConflict) return;
      this.reportedConflict = error.message;
      this.deps.engine.emit({ kind: "membership", step: "publish", message: error.message });
    }
  }

  private async search(): Promise<void> {
    const { engine, self, discovery } = this.deps;
    const { statuses } = await discovery.poll();
    if (!engine.isRunning) return;
    const members = [...statuses].filter(([, { stage }]) => stage === "member");
    for (const [, { node }] of members) engine.transport.locate?.(node.id, node.addresses);
    // A member that has received nothing yet knows no peers, so it must tell the leader where it is.
    const [address] = members[Math.floor(engine.clock.now()) % Math.max(1, members.length)] ?? [];
    if (address !== undefined && engine.replica.roster.get(self.id) === undefined)
      await discovery.ask(address, { ask: "join", candidate: self }, decodeAdmitted);
    const nowMs = engine.clock.now();
    const leaderlessMs = nowMs - (this.leaderlessSinceMs ?? nowMs);
    this.searchAtMs = nowMs + Math.min(searchEveryMsMax, Math.max(searchAfterMs, leaderlessMs / 10));
  }
}

/** A member's response to the node `asker`. Static members respond too, so that no cluster is founded beside theirs. */
export function describeMembership(engine: Engine, asker: NodeId): MemberStatusResponse {
  const { id, advertised, replica, transport, conditions } = engine;
  const { roster } = replica;
  const [first] = roster.history();
  const founders = (first?.version === 1 ? first.members : []).flatMap(
    ({ id, name, addresses, placement }) =>
      placement === undefined ? [] : [{ id, name, addresses, placement }],
  );
  const contacts = transport
    .peers()
    .filter((peer) => conditions.health(peer) === "alive")
    .flatMap((peer) => transport.addressesOf?.(peer).slice(0, 1) ?? []);
  return {
    stage: "member",
    node: { id, addresses: advertised ?? [] },
    founding: founders.some((founder) => founder.id === asker)
      ? { founders, incarnation: roster.birth }
      : null,
    isRemoved: roster.isRemoved(asker),
    contacts: contacts.slice(0, addressesPolledMax),
  };
}
