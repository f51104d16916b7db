/**
 * Isolation of a member by an operator. An isolated member serves no requests, and neither casts nor counts votes. It
 * stays isolated across restarts, so that a supervisor cannot undo the decision. To Raft it is a partitioned member, so
 * its votes and log are preserved.
 *
 * The leader decides on one request at a time, and checks that the others keep a quorum. Because an isolated member's
 * links are down, it is reactivated by an anonymous inquiry at its address, which any member may send.
 */

import { errorMessage } from "@quorate/foundation";
import { encodeText } from "@quorate/foundation/bytes";
import { definiteError, indeterminateError, type MemberError } from "@quorate/foundation/member-error";
import { decodeText } from "@quorate/foundation/record-reader";
import { majoritySize, type NodeId, none, Role } from "@quorate/raft";
import type { IsolationMark } from "@quorate/storage";
import { TransportError } from "@quorate/transport";
import type { Engine } from "../loop/engine.ts";
import { requestKind } from "../peer-requests.ts";
import { describeMember } from "../replica/roster.ts";
import { tickMs } from "../timing.ts";
import type { Inquired } from "./look-up.ts";
import type { Instant, PreconditionChecker, Preconditions } from "./preconditions.ts";
import { stepDown } from "./step-down.ts";
import { waitFor } from "./waiting.ts";

/** To the leader: have this member isolated. */
export type IsolateRequest = {
  readonly kind: "isolate";
  readonly id: NodeId;
  /** Isolates the member even if the remaining members lose their quorum. */
  readonly force: boolean;
  /** The requester, for display. */
  readonly by: string;
  readonly preconditions?: Preconditions;
};

/** To the leader: what speaks against it now? */
export type PlanIsolationRequest = { readonly kind: "plan-isolation"; readonly id: NodeId };

/** To the member itself: it was decided. */
export type LeaveRequest = {
  readonly kind: "leave";
  readonly force: boolean;
  readonly by: string;
  readonly preconditions?: Preconditions;
};

/** The dependencies of {@link Isolation}. */
export type IsolationDeps = {
  readonly engine: Engine;
  readonly checker: PreconditionChecker;
  readonly mark: IsolationMark;
  /** Sends an anonymous inquiry to an address. */
  readonly inquire: (address: string, question: Uint8Array) => Promise<Inquired>;
  /** Sends a request to another member. @throws MemberError */
  readonly ask: (peer: NodeId, request: LeaveRequest) => Promise<unknown>;
};

/** An inquiry that reinstates a member. */
type Reinstatement = {
  readonly reinstate: NodeId;
  readonly by: string;
  /** Null asks only for the member's clock. */
  readonly deadline: Instant | null;
};

/** The delay that lets the confirming response leave before the links are closed. */
const answerMs = 100;
/** Within an inquiry: few bytes are taken from strangers. */
const byLengthMax = 100;

/** Isolates and reinstates, for one member. */
export class Isolation {
  private readonly deps: IsolationDeps;
  private isDeciding = false;
  private cancelLeaving: (() => void) | null = null;

  constructor(deps: IsolationDeps) {
    this.deps = deps;
  }

  /** Whether this member is about to be isolated, and so must no longer be counted towards a quorum. */
  get isLeaving(): boolean {
    return this.cancelLeaving !== null;
  }

  /** Isolates a member. Leader only. @throws MemberError `refused` if the remaining members would have no quorum */
  async isolate({ id, force, by, preconditions }: IsolateRequest): Promise<void> {
    const { engine, ask, checker } = this.deps;
    if (engine.node.role !== Role.leader) throw definiteError("no-leader", "this member is not the leader");
    if (this.isDeciding)
      throw definiteError("change-pending", "another member is being isolated; wait until that finishes");
    this.isDeciding = true;
    try {
      if (this.isKnownToBeIsolated(id)) return;
      const risk = force ? null : await this.risk(id);
      if (risk !== null) throw risk;
      checker.check(preconditions);
      const request: LeaveRequest = {
        kind: "leave",
        force,
        by,
        preconditions: { deadline: preconditions?.deadline },
      };
      await (id === engine.id ? this.leave(request) : ask(id, request));
    } catch (error) {
      if (!this.isKnownToBeIsolated(id)) throw error;
    } finally {
      this.isDeciding = false;
    }
  }

  /** On the leader: the reasons not to isolate a member now. Empty if there are none, or it is already isolated. */
  async plan({ id }: PlanIsolationRequest): Promise<readonly string[]> {
    if (this.deps.engine.node.role !== Role.leader)
      throw definiteError("no-leader", "this member is not the leader");
    return this.isKnownToBeIsolated(id) ? [] : ((await this.risk(id))?.reasons ?? []);
  }

  /** Has this member isolated, in a moment. A leader hands over first. @throws MemberError */
  async leave({ force, by, preconditions }: Omit<LeaveRequest, "kind">): Promise<void> {
    const { engine, mark, checker } = this.deps;
    const { conditions, node, clock } = engine;
    if (conditions.isIsolated || this.isLeaving) return;
    checker.check(preconditions);
    this.cancelLeaving = () => undefined;
    try {
      if (node.role === Role.leader && conditions.bestSuccessor() !== none) {
        await stepDown(engine, { force: true }).catch((error: unknown) => {
          if (!force) throw error;
        });
      }
      await mark.set(`isolated by ${by}`).catch(failMark);
      await this.takeBackIfLate(preconditions);
    } catch (error) {
      this.cancelLeaving = null;
      throw error;
    }
    this.cancelLeaving = clock.setTimer(() => {
      this.cancelLeaving = null;
      conditions.isolate(true, by);
    }, answerMs);
  }

  /** A slow disk is a usual reason for an isolation, and the operator has stopped waiting for its marker. */
  private async takeBackIfLate(preconditions: Preconditions | undefined): Promise<void> {
    try {
      this.deps.checker.check(preconditions);
    } catch (error) {
      await this.deps.mark.clear().catch(failMark);
      throw error;
    }
  }

  /**
   * Reinstates a member. Resolves when the member has received the request, and usually when it responds again.
   * @throws MemberError
   */
  async reinstate(id: NodeId, by: string, deadline: Instant): Promise<void> {
    const { engine, inquire, checker } = this.deps;
    checker.check({ deadline });
    if (id === engine.id) return this.comeBack(by);
    const info = engine.replica.roster.get(id);
    if (info === undefined) throw definiteError("member-not-found", `there is no member ${id}`);
    const question = (until: Instant | null): Uint8Array =>
      encodeText(
        JSON.stringify({
          reinstate: id,
          by: by.slice(0, byLengthMax),
          deadline: until,
        } satisfies Reinstatement),
      );
    const heard: string[] = [];
    for (const address of info.addresses) {
      const first = await inquire(address, question(null));
      if (!first.ok) {
        heard.push(`${address}: ${first.text}`);
        continue;
      }
      const { clock } = JSON.parse(decodeText(first.bytes)) as { readonly clock: Instant };
      const answer = await inquire(address, question(checker.toClockOf(clock, deadline)));
      if (!answer.ok)
        throw indeterminateError("timeout", `${describeMember(info)} did not confirm: ${answer.text}`);
      return this.untilAlive(id);
    }
    throw definiteError("unreachable", `${describeMember(info)} could not be reached: ${heard.join("; ")}`);
  }

  /** Handles an inquiry; returns null if the inquiry is of another kind. @throws TransportError `refused` */
  async answer(bytes: Uint8Array): Promise<Uint8Array | null> {
    const question = decodeReinstatement(bytes);
    if (question === null) return null;
    const {
      engine: { id },
      checker,
    } = this.deps;
    const { reinstate, by, deadline } = question;
    if (reinstate !== id) {
      throw new TransportError("refused", `this is member ${id}, not ${reinstate}`, false);
    }
    if (deadline === null) return encodeText(JSON.stringify({ clock: checker.now() }));
    checker.check({ deadline });
    await this.comeBack(by);
    return encodeText(JSON.stringify({ status: "active" }));
  }

  private async comeBack(by: string): Promise<void> {
    const { engine, mark } = this.deps;
    this.cancelLeaving?.();
    this.cancelLeaving = null;
    await mark.clear().catch(failMark);
    engine.conditions.isolate(false, by);
  }

  private isKnownToBeIsolated(id: NodeId): boolean {
    const { conditions, id: self } = this.deps.engine;
    return id === self ? conditions.isIsolated : conditions.isPeerIsolated(id);
  }

  /** A reinstated member's links come up a moment later. Waiting for that lets the caller see the effect. */
  private async untilAlive(id: NodeId): Promise<void> {
    const { engine } = this.deps;
    if (engine.conditions.isIsolated) return;
    const { electionTicks, electionSpreadTicks } = engine.timing;
    const isBack = (): true | null => (engine.conditions.health(id) === "alive" ? true : null);
    await waitFor(engine, isBack, 2 * (electionTicks + electionSpreadTicks) * tickMs + 1000);
  }

  /** Null if enough other voters are healthy and respond now. Earlier responses may predate an isolation. */
  private async risk(id: NodeId): Promise<MemberError | null> {
    const { engine } = this.deps;
    const { voters, votersOutgoing } = engine.node.config;
    if (!voters.includes(id) && !votersOutgoing.includes(id)) return null;
    const others = [...new Set([...voters, ...votersOutgoing])].filter((voter) => voter !== id);
    const answers = await Promise.all(others.map((voter) => this.isPresent(voter)));
    const responding = others.filter((_voter, position) => answers[position]);
    const present = new Set(engine.progress.healthy(responding));
    const nameOf = (each: NodeId): string =>
      describeMember(engine.replica.roster.get(each) ?? { id: each, name: "" });
    for (const group of [voters, votersOutgoing]) {
      const needed = majoritySize(group.length);
      const count = group.filter((voter) => present.has(voter)).length;
      if (group.length === 0 || count >= needed) continue;
      const missing = group.filter((voter) => voter !== id && !present.has(voter));
      const reasons = [
        `without member ${nameOf(id)}, ${count} of ${group.length} voters are left, and ${needed} are needed: writes would stop`,
        ...missing.map(
          (voter) =>
            `member ${nameOf(voter)} does not ${responding.includes(voter) ? "keep up with the log" : "respond"}`,
        ),
      ];
      return definiteError("refused", `the member was not isolated: ${reasons.join("; ")}`, { reasons });
    }
    return null;
  }

  private async isPresent(id: NodeId): Promise<boolean> {
    const { engine } = this.deps;
    if (id === engine.id) return !this.isLeaving;
    try {
      const timeoutMs = engine.timing.electionTicks * tickMs + 1000;
      await engine.transport.request(id, requestKind.probe, new Uint8Array(0), { timeoutMs });
      return true;
    } catch (error) {
      if (error instanceof TransportError) return false;
      throw error;
    }
  }
}

/** Null if the bytes are another kind of request. */
function decodeReinstatement(bytes: Uint8Array): Reinstatement | null {
  let question: unknown;
  try {
    question = JSON.parse(decodeText(bytes));
  } catch {
    return null;
  }
  if (typeof question !== "object" || question === null || !("reinstate" in question)) return null;
  const { reinstate, by, deadline } = question as Reinstatement;
  if (!Number.isSafeInteger(reinstate)) return null;
  return {
    reinstate,
    by: typeof by === "string" ? by.slice(0, byLengthMax) : "somebody",
    deadline: deadline ?? null,
  };
}

/** For members without a place of their own for it: they forget it with their process. */
export function forgetfulMark(): IsolationMark {
  let isSet = false;
  return {
    isSet: async () => isSet,
    set: async () => {
      isSet = true;
    },
    clear: async () => {
      isSet = false;
    },
  };
}

/** The fallback for members that cannot send inquiries. */
export async function inquireNobody(): Promise<Inquired> {
  return { ok: false, isOtherCluster: false, text: "this member cannot send an inquiry to that address" };
}

function failMark(error: unknown): never {
  throw indeterminateError("failed", `the isolation marker could not be updated: ${errorMessage(error)}`, {
    cause: error,
  });
}
