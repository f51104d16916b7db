/**
 * Keeps a running member findable: it keeps its entry in the member list current, and responds to polls.
 */

import { MemberError } from "@quorate/foundation/member-error";
import { none } from "@quorate/raft";
import { lockedOrigin } from "../ids.ts";
import type { Engine } from "../loop/engine.ts";
import type { Discovery } from "../peer-discovery/discovery.ts";
import {
  addressesPolledMax,
  decodeAdmitted,
  type MemberStatusResponse,
  type StatusQuestion,
} from "../peer-discovery/messages.ts";
import { findShortage } from "../peer-discovery/shortage.ts";
import type { Candidate } from "../replica/roster.ts";
import { settingName } from "../terms.ts";
import { departureIndex } from "./departure-proof.ts";
import type { IdentityGuard } from "./identity-guard.ts";

const registerEveryMs = 1000;
/** Members expect different numbers of voters for the length of a deploy. */
const disagreementMs = 60_000;
/** For so long after its start, a replica checks every second whether the names list it. */
const listingMs = 60_000;

export type PresenceDeps = {
  readonly engine: Engine;
  readonly self: Candidate;
  readonly discovery: Discovery;
  readonly guard: IdentityGuard;
  /** Asks the leader to add or update this member's entry. @throws MemberError */
  readonly register: () => Promise<unknown>;
};

export class Presence {
  private readonly deps: PresenceDeps;
  private readonly startedAtMs: number;
  private isBusy = false;
  private registerAtMs = 0;
  private reportedConflict = "";
  private agreedAtMs: number | null = null;

  constructor(deps: PresenceDeps) {
    const { engine, self, discovery } = deps;
    this.deps = deps;
    this.startedAtMs = engine.clock.now();
    // The other members rely on what an earlier process has recorded.
    const { names, isListed, isBound } = engine.replica.roster.get(self.id)?.placement ?? {};
    if (names === self.placement.names)
      discovery.marks = { ...discovery.marks, ...(isListed && { isListed }), ...(isBound && { isBound }) };
  }

  /** Called ten times per second. */
  poll(): void {
    const { engine, self } = this.deps;
    const { node, conditions, clock, replica } = engine;
    const nowMs = clock.now();
    const { roster } = replica;
    this.compareVoters(nowMs);
    const { names, isListed } = self.placement;
    if (names !== undefined && isListed !== true && nowMs - this.startedAtMs < listingMs)
      this.deps.discovery.refreshedScope();
    if (this.isBusy || nowMs < this.registerAtMs || conditions.isIsolated || roster.isRemoved(self.id))
      return;
    if (this.deps.guard.isSuspended || roster.isCurrent(self)) return;
    if (node.lead === none ? roster.get(self.id) !== undefined : roster.autopilot === null) return;
    this.registerAtMs = nowMs + registerEveryMs;
    this.occupy(() => (node.lead === none ? this.introduce() : this.register()));
  }

  /** Warns once if the expected number of voters does not take effect. */
  private compareVoters(nowMs: number): void {
    const { engine, self } = this.deps;
    const { expect = 0 } = self.placement;
    const { voters = expect, isPinned = false, isPaused = false } = engine.replica.roster.autopilot ?? {};
    if (this.agreedAtMs === null || expect === 0 || expect === voters || engine.node.lead === none)
      this.agreedAtMs = nowMs;
    if (nowMs - this.agreedAtMs < (isPinned ? registerEveryMs : disagreementMs)) return;
    this.agreedAtMs = Number.POSITIVE_INFINITY;
    const cause = isPinned
      ? `an operator has set that; change it with: quorate autopilot voters ${expect}`
      : isPaused
        ? "the autopilot is paused"
        : "other running members expect another number";
    const message = `${settingName("--expect")} is ${expect}, but the number of voters stays ${voters}, because ${cause}`;
    engine.emit({ kind: "membership", step: "voters-differ", message });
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

  /** A member that has received nothing yet knows no peers, so it must tell the leader where it is. */
  private async introduce(): Promise<void> {
    const { engine, self, discovery, guard } = this.deps;
    const member = guard.members[Math.floor(engine.clock.now()) % guard.members.length];
    if (member !== undefined)
      await discovery.ask(member.address, { ask: "join", candidate: self }, decodeAdmitted);
  }
}

/** A member's response to a poll. Static members respond too, so that no cluster is founded beside theirs. */
export function describeMembership(engine: Engine, question: StatusQuestion): MemberStatusResponse {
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
    .flatMap((peer) => transport.addressesOf(peer).slice(0, 1));
  const known =
    roster.get(question.id) ??
    roster.list().find(({ addresses }) => addresses.some((one) => question.at.includes(one)));
  const acknowledged = engine.status().progress.get(question.id)?.match ?? 0;
  const departedAt = departureIndex(roster, question.id);
  return {
    stage: "member",
    commit: engine.node.commit,
    ...(known && { requester: { name: known.name, addresses: known.addresses, acknowledged, departedAt } }),
    node: { id, addresses: advertised ?? [] },
    founding: founders.some((founder) => founder.id === question.id)
      ? {
          founders,
          incarnation: roster.incarnation,
          ...(roster.origin === lockedOrigin && { isLocked: true }),
        }
      : null,
    isRemoved: roster.provesRemoval(question.id, question.memberAt),
    shortage: findShortage(engine),
    contacts: contacts.slice(0, addressesPolledMax),
  };
}
