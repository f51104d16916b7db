/**
 * The states of single members, and the transitions between them. Many states of the group share one, so the core runs only once for
 * each transition.
 */

import { type Message, MessageType, type NodeId } from "../src/index.ts";
import { fingerprint } from "./fingerprint.ts";
import { describeMessage, type Input } from "./input.ts";
import { Member } from "./member.ts";
import type { Facts } from "./properties.ts";
import { type Start, stepsTo } from "./script.ts";

/** What a search limits. `forward` is the arrival of a forwarded read, each of which begins a round. */
export const limited = [
  "campaign",
  "propose",
  "crash",
  "read",
  "forward",
  "heartbeat",
  "change",
  "transfer",
  "compact",
] as const;

/** An input with a number, and its place in {@link limited}, or −1. */
export type Action = { readonly number: number; readonly input: Input; readonly limit: number };

/** A state of one member. */
export type MemberState = {
  /** Equal for states that differ only in the responses to peers that wait for a write. */
  readonly core: string;
  readonly id: NodeId;
  readonly durableTerm: number;
  /** The number of its {@link Facts}. */
  readonly facts: number;
  /** What it can do, apart from receiving messages. */
  readonly actions: readonly Action[];
  readonly transitions: Map<Action, Transition>;
  /** The way to it: the state is rebuilt by repeating these inputs. */
  readonly origin: { readonly from: MemberState | NodeId; readonly input: Input | null };
};

/** The effect of an action. `sent` are the arrivals of the messages that leave. */
export type Transition = { readonly next: MemberState; readonly sent: readonly Arrival[] };

/** The action of receiving a message. */
export type Arrival = Action & { readonly to: NodeId; readonly term: number };

export class MemberStates {
  /** By their numbers. */
  readonly facts: Facts[] = [];
  private readonly start: Start;
  private readonly firstSteps;
  private readonly states = new Map<string, MemberState>();
  private readonly factNumbers = new Map<string, number>();
  private readonly actions = new Map<string, Action>();
  /** The member of the last transition. The next one often starts there. */
  private latest: { readonly state: MemberState; readonly member: Member } | null = null;

  constructor(start: Start) {
    this.start = start;
    this.firstSteps = stepsTo(start);
  }

  get size(): number {
    return this.states.size;
  }

  /** A member's state at the start. */
  first(id: NodeId): MemberState {
    return this.stateOf(this.rebuild(id), { from: id, input: null });
  }

  /** The action of a read that begins when `floor` is committed. */
  read(floor: number): Action {
    return this.actionOf({ kind: "read", floor });
  }

  transition(state: MemberState, action: Action): Transition {
    const known = state.transitions.get(action);
    if (known !== undefined) return known;
    const { input } = action;
    const member = this.latest?.state === state ? this.latest.member : this.rebuild(state);
    const sent = member.perform(input).map((message) => this.arrivalOf(message));
    const next = this.stateOf(member, { from: state, input });
    this.latest = { state: next, member };
    const transition = { next, sent };
    state.transitions.set(action, transition);
    return transition;
  }

  private rebuild(state: MemberState | NodeId): Member {
    if (typeof state === "number") {
      const member = new Member(state, this.start);
      for (const { id, input } of this.firstSteps) if (id === state) member.perform(input);
      return member;
    }
    const { from, input } = state.origin;
    const member = this.rebuild(from);
    if (input !== null) member.perform(input);
    return member;
  }

  private stateOf(member: Member, origin: MemberState["origin"]): MemberState {
    const held = member.heldResponses;
    const core = fingerprint(member, held);
    return this.states.getOrInsertComputed(`${core} ${member.describeHeld()}`, () => {
      const { facts } = member;
      return {
        ...{ core, id: facts.id, durableTerm: member.durableTerm, origin, transitions: new Map() },
        facts: this.factNumbers.getOrInsertComputed(fingerprint(facts), () => this.facts.push(facts) - 1),
        actions: member.inputs.map((input) => this.actionOf(input)),
      };
    });
  }

  private actionOf(input: Input): Action {
    const limit = limited.findIndex((kind) => kind === input.kind);
    return this.actions.getOrInsertComputed(JSON.stringify(input), () => ({
      number: this.actions.size,
      input,
      limit,
    }));
  }

  private arrivalOf(message: Message): Arrival {
    return this.actions.getOrInsertComputed(
      describeMessage(message),
      (): Arrival => ({
        ...{
          number: this.actions.size,
          input: { kind: "receive", message },
          to: message.to,
          term: message.term,
        },
        limit: message.type === MessageType.MsgReadIndex ? limited.indexOf("forward") : -1,
      }),
    ) as Arrival;
  }
}
