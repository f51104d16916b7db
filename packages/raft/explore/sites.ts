/**
 * A site is a member's state together with its inbox: the set of messages that were ever sent to it. A message stays there when it
 * arrives, which covers loss, repetition and any order.
 *
 * An arrival that changes nothing but adds responses is taken at once. More messages only allow more steps, so no violation is missed.
 */

import type { NodeId } from "../src/index.ts";
import type { Action, Arrival, MemberState, MemberStates } from "./member-states.ts";
import type { Step } from "./script.ts";

/** The messages to one member, in the order of their numbers. */
type Inbox = readonly Arrival[];

export type Site = {
  readonly number: number;
  readonly state: MemberState;
  readonly inbox: Inbox;
  /** The actions that change it; null until they are needed. */
  actions: readonly Action[] | null;
  /** The known effects of actions, by twice their number, and of messages that are sent to it, by one more. */
  readonly effects: Map<number, Effect>;
};

/** The next site, and the messages that leave on the way. */
export type Effect = { readonly site: Site; readonly sent: readonly Arrival[] };

export class Sites {
  /** By their numbers. */
  readonly all: Site[] = [];
  /** While it is set, effects are computed again, and it gets the steps that they take. */
  trace: ((step: Step) => void) | null = null;
  private readonly members: MemberStates;
  private readonly losesOldMessages: boolean;
  private readonly inboxes = new Map<string, Inbox>();
  private readonly sites = new Map<MemberState, Map<Inbox, Site>>();

  constructor(members: MemberStates, losesOldMessages: boolean) {
    this.members = members;
    this.losesOldMessages = losesOldMessages;
  }

  /** A member's site at the start. */
  first(id: NodeId): Site {
    return this.siteOf(this.members.first(id), []);
  }

  /** The limited actions, and the others that change the member. */
  actionsOf(site: Site): readonly Action[] {
    const { state, inbox } = site;
    return (site.actions ??= [...state.actions, ...inbox].filter(
      (action) => action.limit >= 0 || this.members.transition(state, action).next !== state,
    ));
  }

  /** The member takes an action. */
  perform(site: Site, action: Action): Effect {
    const known = site.effects.get(2 * action.number);
    if (known !== undefined && this.trace === null) return known;
    this.trace?.({ id: site.state.id, input: action.input });
    const { next, sent } = this.members.transition(site.state, action);
    const effect = this.takeResponses(next, site.inbox, sent);
    site.effects.set(2 * action.number, effect);
    return effect;
  }

  /** A message is sent to the member. */
  post(site: Site, arrival: Arrival): Effect {
    const known = site.effects.get(2 * arrival.number + 1);
    if (known !== undefined && this.trace === null) return known;
    const { state, inbox } = site;
    const arrivals = [...inbox, arrival].sort((one, other) => one.number - other.number);
    const effect = inbox.includes(arrival) ? { site, sent: [] } : this.takeResponses(state, arrivals, []);
    site.effects.set(2 * arrival.number + 1, effect);
    return effect;
  }

  /** An arrival that is taken here leaves the core as it is, so one pass finds them all. */
  private takeResponses(
    first: MemberState,
    arrivals: readonly Arrival[],
    sentBefore: readonly Arrival[],
  ): Effect {
    let state = first;
    const all = new Set(sentBefore);
    for (const arrival of arrivals) {
      if (arrival.limit >= 0) continue;
      const { next, sent } = this.members.transition(state, arrival);
      if (next.core !== state.core) continue;
      this.trace?.({ id: state.id, input: arrival.input });
      for (const each of sent) all.add(each);
      state = next;
    }
    const kept = arrivals.filter(
      ({ term }) => !this.losesOldMessages || term === 0 || term >= state.durableTerm,
    );
    return {
      site: this.siteOf(state, kept),
      sent: all.size === new Set(sentBefore).size ? sentBefore : [...all],
    };
  }

  private siteOf(state: MemberState, arrivals: readonly Arrival[]): Site {
    const key = arrivals.map(({ number }) => number).join();
    const inbox = this.inboxes.getOrInsert(key, arrivals);
    return this.sites
      .getOrInsertComputed(state, () => new Map())
      .getOrInsertComputed(inbox, () => {
        const site: Site = { number: this.all.length, state, inbox, actions: null, effects: new Map() };
        this.all.push(site);
        return site;
      });
  }
}
