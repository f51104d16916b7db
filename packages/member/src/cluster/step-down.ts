/**
 * Leadership transfer with safety checks (thesis §3.10): the target must be able to take over immediately.
 */

import { definiteError, indeterminateError } from "@quorate/foundation/member-error";
import { type NodeId, none, type Outcome, Role } from "@quorate/raft";
import type { Engine } from "../loop/engine.ts";
import { requestKind } from "../peer-requests.ts";
import { tickMs } from "../timing.ts";
import { waitFor } from "./waiting.ts";

/** Options of a leader's step-down. */
export type StepDownOptions = {
  /** The successor; 0 or absent: the live voter with the longest log. */
  readonly to?: NodeId;
  /** Skips the checks of health and lag; the successor still gets the whole log first. */
  readonly force?: boolean;
};

/** The successor that a step-down would choose now, and any objections to it. */
export type StepDownPlan = {
  /** The current leader. */
  readonly lead: NodeId;
  /** The member that would take over; 0 if none could. */
  readonly to: NodeId;
  /** The objections to the transfer; empty if there are none. */
  readonly objections: readonly string[];
  /** Whether it can be forced all the same. */
  readonly canForce: boolean;
};

/** Which peers respond now. The failure detector takes a member that has just died for alive, up to an election timeout. */
class LivenessPoll {
  private readonly engine: Engine;
  /** Whether each peer responded to its latest completed probe. */
  private readonly answered = new Map<NodeId, boolean>();
  private readonly inFlight = new Set<NodeId>();

  constructor(engine: Engine) {
    this.engine = engine;
  }

  /** Whether a peer has responded to its latest probe. Sends the next one, one at a time. */
  readonly isPresent = (peer: NodeId): boolean =>
    this.probe(peer) === true && this.engine.conditions.health(peer) === "alive";

  /** Whether the latest probe of a peer has failed. Sends the next one, one at a time. */
  readonly isGone = (peer: NodeId): boolean => this.probe(peer) === false;

  private probe(peer: NodeId): boolean | undefined {
    const { engine, answered, inFlight } = this;
    if (!inFlight.has(peer)) {
      inFlight.add(peer);
      const end = (isAnswered: boolean) => (): void => {
        inFlight.delete(peer);
        answered.set(peer, isAnswered);
      };
      const options = { timeoutMs: Math.max(probeMsMin, 4 * (engine.transport.stats(peer)?.srttMs ?? 0)) };
      engine.transport
        .request(peer, requestKind.probe, new Uint8Array(0), options)
        .then(end(true), end(false));
    }
    return answered.get(peer);
  }
}

/** The shortest time that a peer is given to respond to a probe. */
const probeMsMin = 1000;

/** When a successor that has not taken over is first told again. */
const firstReminderMs = 40;

type Presence = (peer: NodeId) => boolean;

/**
 * The longest election timeout, and at least a second: writes continue during the wait, and a busy host is no reason to
 * reject.
 */
function patienceMs({ timing }: Engine): number {
  return Math.max(1000, (timing.electionTicks + timing.electionSpreadTicks) * tickMs);
}

/** Everything that speaks against handing over to one that must have the log up to `commit`; empty if nothing does. */
function objections(engine: Engine, to: NodeId, commit: number, isPresent: Presence): readonly string[] {
  const { config, progress, lastIndex } = engine.status();
  const { stepDownLagMax } = engine.limits;
  const found: string[] = [];
  if (to === none) return ["no live voter could take over"];
  if (!config.voters.includes(to)) return [`member ${to} is not a voter`];
  const others = config.voters.filter((id) => id !== engine.id);
  const silent = others.filter((id) => !isPresent(id));
  if (silent.length > 0) found.push(`member ${silent.join(", ")} does not respond to heartbeats`);
  const stalled = others.filter((id) => id !== to && !silent.includes(id) && !engine.progress.isHealthy(id));
  if (stalled.length > 0) found.push(`member ${stalled.join(", ")} does not keep up with the log`);
  const known = progress.get(to);
  const lag = lastIndex - (known?.match ?? 0);
  if (lag > stepDownLagMax)
    found.push(`member ${to} is ${lag} entries behind, at most ${stepDownLagMax} allowed`);
  if ((known?.match ?? 0) < commit)
    found.push(`the last committed entry (${commit}) is not durable at member ${to} (${known?.match ?? 0})`);
  return found;
}

/**
 * Reports what {@link stepDown} would do, without changing anything. An objection counts only if it lasts for an
 * election timeout: a new leader does not know its followers' logs yet, and under load a healthy follower is nearly
 * always slightly behind the majority.
 * @throws MemberError `no-leader`
 */
export async function planStepDown(engine: Engine, wanted: NodeId | undefined): Promise<StepDownPlan> {
  const { commit } = engine.status();
  const { isPresent } = new LivenessPoll(engine);
  const unopposed = (): StepDownPlan | null => {
    const plan = planNow(engine, wanted, commit, isPresent);
    return plan.objections.length === 0 ? plan : null;
  };
  return (await waitFor(engine, unopposed, patienceMs(engine))) ?? planNow(engine, wanted, commit, isPresent);
}

/** The plan of a forced step-down. Unless the successor is named, it is one that responds now. */
async function planForced(engine: Engine, wanted: NodeId = none): Promise<StepDownPlan> {
  const { isPresent, isGone } = new LivenessPoll(engine);
  const { node, conditions } = engine;
  const isDecided = (): true | null =>
    node.role !== Role.leader ||
    conditions.bestSuccessor(isPresent) !== none ||
    conditions.bestSuccessor((peer) => !isGone(peer)) === none ||
    null;
  if (wanted === none) await waitFor(engine, isDecided, patienceMs(engine));
  return planNow(engine, wanted, engine.status().commit, isPresent);
}

function planNow(
  engine: Engine,
  wanted: NodeId | undefined,
  commit: number,
  isPresent: Presence,
): StepDownPlan {
  const { node, conditions, id } = engine;
  if (node.role !== Role.leader) throw definiteError("no-leader", "this member is not the leader");
  const to = wanted === undefined || wanted === none ? conditions.bestSuccessor(isPresent) : wanted;
  if (to === id) return { lead: id, to, objections: [], canForce: true };
  return {
    lead: id,
    to,
    objections: objections(engine, to, commit, isPresent),
    canForce: isAble(engine, to),
  };
}

function isAble({ node }: Engine, to: NodeId): boolean {
  return to !== none && node.config.voters.includes(to);
}

/**
 * Hands leadership over; resolves with the new leader. An operator's request has a `check`, which may reject it at the last moment.
 * @throws MemberError `refused` with every objection; `timeout` if the successor did not take over in time.
 */
export async function stepDown(
  engine: Engine,
  options: StepDownOptions,
  check?: () => void,
): Promise<NodeId> {
  const isAny = options.to === undefined || options.to === none;
  const plan = await (options.force === true
    ? planForced(engine, options.to)
    : planStepDown(engine, options.to));
  const { to, objections: reasons, canForce } = plan;
  check?.();
  if (to === engine.id) return to;
  if (reasons.length > 0 && (!canForce || options.force !== true)) {
    throw definiteError("refused", `leadership was not transferred: ${reasons.join("; ")}`, { reasons });
  }
  if (check !== undefined && options.force === true && !isAny) {
    // A paused successor would take over whenever it resumes.
    const { isPresent } = new LivenessPoll(engine);
    if ((await waitFor(engine, () => isPresent(to) || null, patienceMs(engine))) === null)
      throw definiteError("refused", `member ${to} does not respond; name another successor`);
    check();
  }
  return handOver(engine, to, isAny);
}

/**
 * Transfers this member's leadership to another member, and resolves when that member is the leader.
 * @throws MemberError `not-leader`, `bad-transferee`, `unhealthy`, `timeout`
 */
export async function transferLeadership(engine: Engine, to: NodeId): Promise<NodeId> {
  checkLeading(engine);
  const { node } = engine;
  if (!node.config.voters.includes(to)) {
    const what = node.config.learners.includes(to) ? "a learner" : "not a member";
    throw definiteError("bad-transferee", `leadership cannot be transferred to ${to}, which is ${what}`);
  }
  if (to === engine.id) return to;
  const { isPresent } = new LivenessPoll(engine);
  const isReady = (): true | null => (isPresent(to) && engine.progress.isHealthy(to)) || null;
  const hasAnswered = await waitFor(engine, isReady, patienceMs(engine));
  checkLeading(engine);
  if (hasAnswered === null) {
    throw definiteError(
      "unhealthy",
      `leadership was not transferred to member ${to}, which does not ${isPresent(to) ? "keep up with the log" : "respond"}`,
    );
  }
  const lead = await handOver(engine, to, false);
  if (lead === to) return lead;
  throw indeterminateError(
    "timeout",
    `member ${lead} became the leader instead of ${to}; request the transfer from that member`,
  );
}

function checkLeading(engine: Engine): void {
  engine.checkRunning();
  const { role, lead } = engine.node;
  if (role === Role.leader) return;
  const text = lead === none ? "no leader is known" : `member ${lead} is`;
  throw definiteError("not-leader", `this member is not the leader; ${text}`);
}

/** Transfers leadership. With `isAny`, another successor is chosen if the first becomes unavailable. */
async function handOver(engine: Engine, successor: NodeId, isAny: boolean): Promise<NodeId> {
  const { node, conditions } = engine;
  const { isPresent, isGone } = new LivenessPoll(engine);
  let to = successor;
  const ask = (): Outcome => {
    engine.catchUp();
    return node.transferLeadership(to);
  };
  const outcome = ask();
  if (!outcome.ok) throw definiteError("refused", outcome.message);
  engine.wake();
  const { electionTicks, electionSpreadTicks } = engine.timing;
  const timeoutMs = 2 * (electionTicks + electionSpreadTicks) * tickMs + 500;
  const beganAtMs = engine.clock.now();
  let remindAfterMs = firstReminderMs;
  const poll = (): NodeId | null => {
    if (node.lead !== none && node.lead !== engine.id) return node.lead;
    if (node.role !== Role.leader) return null;
    if (isGone(to)) {
      // Writes are rejected during a transfer, so none is started again for an unreachable member.
      const other = isAny ? conditions.bestSuccessor(isPresent) : none;
      if (other === none) return null;
      to = other;
      if (ask().ok) engine.wake();
    }
    // A successor declines if it has not applied the last membership change. The core would reject writes for an election timeout,
    // and then give up.
    if (engine.clock.now() - beganAtMs >= remindAfterMs) {
      remindAfterMs *= 1.5;
      engine.remindSuccessor();
    }
    if (node.status().transferee === none && ask().ok) engine.wake();
    return null;
  };
  const lead = await waitFor(engine, poll, timeoutMs);
  if (lead === null)
    throw indeterminateError(
      "timeout",
      `member ${to} did not take over within ${timeoutMs} ms; this member may still be the leader`,
    );
  return lead;
}
