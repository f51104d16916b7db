/**
 * Situations: the observable states of each member, and how often each event occurred in each state. Faults can wait for a
 * state.
 */

import type { MemberEvent as ToldEvent } from "@quorate/member";
import { type ConfState, EntryType, type NodeId, type RaftEvent, Role } from "@quorate/raft";
import type { StoreEvent } from "@quorate/store";
import {
  type MemberEvent,
  type MemberState,
  memberEvents,
  memberStates,
  pairMark,
  possiblePairs,
} from "../plan/pairs.ts";
import type { CoverageCounts } from "./coverage.ts";
import { MemberMap } from "./member-map.ts";
import type { DirectedLink, LifecycleEvent, Observation } from "./observation.ts";
import type { Witness } from "./witness.ts";

/** Entries of a long tail. */
const longTail = 10;
/** A restart is a matter of the moment for so long. */
const restartedUs = 500_000;
/** More sessions than this are never counted: no run opens them. */
const sessionsCountedMax = 100;
/** The first byte of an entry that opens a session. */
const openSession = 0x12;

type MemberNow = {
  readonly id: NodeId;
  /** A bit for each state. */
  states: number;
  lastIndex: number;
  commit: number;
  watches: number;
  /** The blocked links from and to the member. */
  cutsFrom: number;
  cutsTo: number;
  lives: number;
  runningSinceUs: number;
  hasBelonged: boolean;
};

function bitOf(...states: readonly MemberState[]): number {
  return states.reduce((bits, state) => bits | (1 << memberStates.indexOf(state)), 0);
}

const leading = bitOf("leading");
const transferring = bitOf("transferring");
const leaseReads = bitOf("lease-reads");
const changingMembers = bitOf("changing-members");
const refusing = bitOf("refusing");
const following = bitOf("following");
const campaigning = bitOf("campaigning");
const learning = bitOf("learning");
const awaitingSnapshot = bitOf("awaiting-snapshot");
const takingSnapshot = bitOf("taking-snapshot");
const loadingSnapshot = bitOf("loading-snapshot");
const removed = bitOf("removed");
const hasLongTail = bitOf("long-tail");
const joint = bitOf("joint");
const makingSnapshot = bitOf("making-snapshot");
const writing = bitOf("writing");
const newSegment = bitOf("new-segment");
const stalled = bitOf("stalled");
const withoutQuorum = bitOf("without-quorum");
const isolated = bitOf("isolated");
const cutOff = bitOf("cut-off");
const restarted = bitOf("restarted");
const usersUnchecked = bitOf("users-unchecked");
const sessionsFull = bitOf("sessions-full");
const watched = bitOf("watched");
const paused = bitOf("paused");
const starting = bitOf("starting");

/** What ends with a leadership. */
const ofLeader = leading | transferring | leaseReads | changingMembers | refusing;

/** Of each event, in which states it counts. */
const countsIn: Readonly<Record<MemberEvent, number>> = Object.fromEntries(
  memberEvents.map((event) => [
    event,
    bitOf(...possiblePairs.filter((pair) => pair[1] === event).map(([state]) => state)),
  ]),
) as Record<MemberEvent, number>;

/** How the ends of processes are called in pairs. */
const lifecycleEvents = { killed: "killed", crashed: "power-lost", ended: "failed" } as const;

export class Situations {
  private readonly members = new MemberMap<MemberNow>();
  /** By event, how often it happened in which state. */
  private readonly seen = new Map<MemberEvent, Uint32Array>();
  private readonly sessionsMax: number;
  private sessions = 0;
  private lastSession = 0;
  /** States that a fault waits for. */
  private awaited = 0;
  private waiting: { readonly state: number; readonly call: (node: NodeId) => void }[] = [];

  /** `sessionsMax`: of the members' session tables. */
  constructor(witness: Witness, sessionsMax: number) {
    this.sessionsMax = sessionsMax;
    const take = (observation: Observation): void => this.take(observation);
    witness.subscribe(take, [
      ...(["raft", "member", "store", "life", "config", "ways", "log-writing", "log-durable"] as const),
      ...(["log-rolled", "snapshot-installed", "read-called"] as const),
      ...(["watch-opened", "watch-ended", "watch-progress"] as const),
      ...(sessionsMax <= sessionsCountedMax ? (["appended"] as const) : []),
    ]);
  }

  /** How often which pair came about, by the marks of `plan/pairs.ts`. */
  get counts(): CoverageCounts {
    const counts = new Map<string, number>();
    for (const [event, ofStates] of this.seen)
      for (const [place, state] of memberStates.entries()) {
        const count = ofStates[place] ?? 0;
        if (count > 0) counts.set(pairMark([state, event]), count);
      }
    return counts;
  }

  /** Who is in a state now. */
  those(state: MemberState): readonly NodeId[] {
    const bit = bitOf(state);
    return [...this.members].filter(([, member]) => (member.states & bit) !== 0).map(([id]) => id);
  }

  /**
   * Calls back once, when a member enters a state. The callback runs inside an observation, so it must only record the
   * fact.
   */
  await(state: MemberState, call: (node: NodeId) => void): void {
    const bit = bitOf(state);
    this.awaited |= bit;
    this.waiting.push({ state: bit, call });
  }

  private member(id: NodeId): MemberNow {
    let member = this.members.get(id);
    if (member === undefined) {
      member = {
        ...{ id, states: 0, lastIndex: 0, commit: 0, watches: 0, cutsFrom: 0, cutsTo: 0 },
        ...{ lives: 0, runningSinceUs: 0, hasBelonged: false },
      };
      this.members.set(id, member);
    }
    return member;
  }

  private enter(member: MemberNow, state: number): void {
    const isNew = (member.states & state) === 0;
    member.states |= state;
    if (!isNew || (this.awaited & state) === 0) return;
    const { waiting } = this;
    this.waiting = waiting.filter((one) => one.state !== state);
    this.awaited &= ~state;
    for (const one of waiting) if (one.state === state) one.call(member.id);
  }

  private leave(member: MemberNow, states: number): void {
    member.states &= ~states;
  }

  private put(member: MemberNow, state: number, isIn: boolean): void {
    if (isIn) this.enter(member, state);
    else this.leave(member, state);
  }

  /** Something happened to a member; counted before its states change by it. */
  private happen(member: MemberNow, event: MemberEvent, atUs: number): void {
    if (atUs - member.runningSinceUs > restartedUs) this.leave(member, restarted);
    let states = member.states & countsIn[event];
    if (states === 0) return;
    let counts = this.seen.get(event);
    if (counts === undefined) {
      counts = new Uint32Array(memberStates.length);
      this.seen.set(event, counts);
    }
    for (; states !== 0; states &= states - 1) {
      const place = 31 - Math.clz32(states & -states);
      counts[place] = (counts[place] ?? 0) + 1;
    }
  }

  private take(observation: Observation): void {
    const { node, atUs } = observation;
    if (observation.kind === "ways") {
      if (observation.isCut === true) this.takeCuts(observation.ways, observation.on, atUs);
      return;
    }
    if (node === 0) return;
    const member = this.member(node);
    switch (observation.kind) {
      case "raft":
        this.takeRaft(member, observation.event, atUs);
        break;
      case "member":
        this.takeMember(member, observation.event, atUs);
        break;
      case "store":
        this.takeStore(member, observation.event, atUs);
        break;
      case "life":
        this.takeLife(member, observation.what, atUs);
        break;
      case "config":
        if (observation.by === "entry") this.happen(member, "members-changed", atUs);
        this.takeConfig(member, observation.config);
        break;
      case "appended":
        for (const { type, index, data } of observation.entries)
          if (type === EntryType.normal && data[0] === openSession) this.takeSession(index);
        break;
      case "log-writing":
        this.enter(member, writing);
        break;
      case "log-rolled":
        this.enter(member, newSegment);
        break;
      case "log-durable":
        this.leave(member, writing | newSegment);
        break;
      case "snapshot-installed":
        // That of a new cluster comes from nobody.
        if ((member.states & takingSnapshot) !== 0) this.enter(member, loadingSnapshot);
        this.leave(member, takingSnapshot);
        break;
      case "read-called":
        if (observation.read === "lease" && (member.states & leading) !== 0) this.enter(member, leaseReads);
        break;
      case "watch-opened":
        member.watches++;
        this.enter(member, watched);
        break;
      case "watch-progress":
        this.happen(member, "watch-told", atUs);
        break;
      case "watch-ended":
        if (observation.compactRevision > 0) this.happen(member, "watch-overtaken", atUs);
        member.watches = Math.max(0, member.watches - 1);
        if (member.watches === 0) this.leave(member, watched);
        break;
      default:
        break;
    }
  }

  private takeRaft(member: MemberNow, event: RaftEvent, atUs: number): void {
    switch (event.kind) {
      case "entries-appended":
        member.lastIndex = event.lastIndex;
        if (event.lastIndex - member.commit >= longTail) this.enter(member, hasLongTail);
        break;
      case "commit-advanced":
        member.commit = event.commit;
        this.leave(member, member.lastIndex - event.commit < longTail ? refusing | hasLongTail : refusing);
        break;
      case "role-changed":
        this.takeRole(member, event.role, atUs);
        break;
      case "transfer-started":
        this.happen(member, "transfer-asked", atUs);
        this.enter(member, transferring);
        break;
      case "transfer-aborted":
      case "transfer-timed-out":
        this.leave(member, transferring);
        break;
      case "proposal-dropped":
        if ((member.states & leading) !== 0) this.enter(member, refusing);
        break;
      case "conf-change-proposed":
        this.enter(member, changingMembers);
        break;
      case "conflict-found":
        this.happen(member, "tail-replaced", atUs);
        break;
      case "snapshot-sent":
        this.enter(this.member(event.peer), awaitingSnapshot);
        break;
      case "snapshot-ignored":
      case "log-fast-forwarded":
        this.leave(member, awaitingSnapshot);
        break;
      case "log-restored":
        this.happen(member, "snapshot-arrived", atUs);
        this.leave(member, awaitingSnapshot);
        this.enter(member, takingSnapshot);
        break;
      default:
        break;
    }
  }

  private takeRole(member: MemberNow, role: Role, atUs: number): void {
    if (role === Role.leader) {
      this.happen(member, "elected", atUs);
      this.leave(member, following | campaigning);
      this.enter(member, leading);
      return;
    }
    if ((member.states & leading) !== 0) this.happen(member, "deposed", atUs);
    this.leave(member, ofLeader | following | campaigning);
    this.enter(member, role === Role.follower ? following : campaigning);
  }

  private takeMember(member: MemberNow, event: ToldEvent, atUs: number): void {
    switch (event.kind) {
      case "disk-stalled":
        this.happen(member, "stalled", atUs);
        this.enter(member, stalled);
        break;
      case "disk-recovered":
        this.leave(member, stalled);
        break;
      case "quorum-lost":
        this.happen(member, "quorum-lost", atUs);
        this.enter(member, withoutQuorum);
        break;
      case "quorum-regained":
        this.leave(member, withoutQuorum);
        break;
      case "isolated":
        if (event.on) this.happen(member, "isolated", atUs);
        this.put(member, isolated, event.on);
        break;
      case "snapshot-begun":
        this.enter(member, makingSnapshot);
        break;
      case "snapshot-done":
      case "snapshot-failed":
        this.leave(member, makingSnapshot);
        break;
      case "snapshot-restored":
        this.happen(member, "snapshot-loaded", atUs);
        this.leave(member, takingSnapshot | loadingSnapshot);
        break;
      case "log-compacted":
        this.happen(member, "log-cut", atUs);
        break;
      default:
        break;
    }
  }

  private takeStore(member: MemberNow, event: StoreEvent, atUs: number): void {
    switch (event.kind) {
      case "lease-removed":
        this.happen(member, "lease-ended", atUs);
        break;
      case "compacted":
        this.happen(member, "compacted", atUs);
        break;
      case "auth-changed":
        this.happen(member, "users-changed", atUs);
        this.put(member, usersUnchecked, !event.enabled);
        break;
      default:
        break;
    }
  }

  private takeLife(member: MemberNow, what: LifecycleEvent, atUs: number): void {
    switch (what) {
      case "started":
        member.lives++;
        member.commit = 0;
        member.lastIndex = 0;
        this.enter(member, starting);
        break;
      case "running":
        member.runningSinceUs = atUs;
        this.leave(member, starting);
        if ((member.states & (leading | campaigning)) === 0) this.enter(member, following);
        if (member.lives > 1) this.enter(member, restarted);
        if (this.sessions >= this.sessionsMax) this.enter(member, sessionsFull);
        break;
      case "paused":
        this.happen(member, "paused", atUs);
        this.enter(member, paused);
        break;
      case "resumed":
        this.happen(member, "resumed", atUs);
        this.leave(member, paused);
        break;
      case "killed":
      case "crashed":
      case "ended":
        this.happen(member, lifecycleEvents[what], atUs);
        // What was done to its ways stays.
        member.states &= cutOff;
        member.watches = 0;
        break;
      case "wiped":
        break;
    }
  }

  private takeConfig(member: MemberNow, config: ConfState): void {
    const { voters, votersOutgoing, learners } = config;
    const isLearner = learners.includes(member.id);
    const belongs = isLearner || voters.includes(member.id) || votersOutgoing.includes(member.id);
    member.hasBelonged ||= belongs;
    this.leave(member, changingMembers);
    this.put(member, joint, votersOutgoing.length > 0);
    this.put(member, learning, isLearner);
    this.put(member, removed, member.hasBelonged && !belongs);
  }

  /** Sessions are the same at all members, but for those that lag. */
  private takeSession(index: number): void {
    if (index <= this.lastSession) return;
    this.lastSession = index;
    if (++this.sessions !== this.sessionsMax) return;
    for (const [, member] of this.members) if (member.runningSinceUs > 0) this.enter(member, sessionsFull);
  }

  private takeCuts(ways: readonly DirectedLink[], on: boolean, atUs: number): void {
    const by = on ? 1 : -1;
    for (const [from, to] of ways) {
      this.member(from).cutsFrom += by;
      this.member(to).cutsTo += by;
    }
    const count = [...this.members].length;
    // So many of the others are out of reach that no majority is left.
    const enough = count - Math.floor(count / 2);
    for (const [, member] of this.members) {
      const isCut = Math.max(member.cutsFrom, member.cutsTo) >= enough;
      if (isCut && (member.states & cutOff) === 0) this.happen(member, "cut-off", atUs);
      this.put(member, cutOff, isCut);
    }
  }
}
