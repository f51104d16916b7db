/**
 * A breadth-first search of all states of three members, within limits on how often each kind of input happens.
 * A state is the three sites, and what is left of the limits.
 */

import { memberIds } from "./member.ts";
import { limited, MemberStates } from "./member-states.ts";
import { type Facts, findViolation, highestCommit } from "./properties.ts";
import { type Start, type Step, writeScript } from "./script.ts";
import { type Effect, type Site, Sites } from "./sites.ts";
import { StateTable } from "./state-table.ts";

/**
 * How often each kind of input may happen, in all members together; at most 7 times. Default 0.
 *
 * - `campaign`: a member starts an election or a pre-vote, at any moment. Each adds at most one term.
 * - `propose`, `heartbeat`, `transfer`: at a leader. Each leader also appends its empty entry.
 * - `crash`: a member loses its memory, and starts again.
 * - `read`: a read at any member. `forward`: the arrival of a forwarded one.
 * - `change`: a joint change that leaves any one of the voters, and its automatic end.
 * - `compact`: a member makes a snapshot, and drops its log.
 */
export type Limits = { readonly [Kind in (typeof limited)[number]]?: number };

/** The bounds of one search. */
export type Bounds = Start & {
  readonly limits: Limits;
  /** Whether a message is lost once its receiver has synced a later term, and has responded to it. States then forget earlier terms. */
  readonly losesOldMessages: boolean;
};

/** What a search found. */
export type SearchResult = {
  /** The distinct states of the group that it has reached, and those of single members. */
  readonly states: number;
  readonly memberStates: number;
  /** The number of steps to the farthest state. */
  readonly depth: number;
  /** The violation that the fewest steps reach, or null if the search has visited every state. */
  readonly failure: { readonly violation: string; readonly script: string } | null;
};

/** A state's row has the three sites, and then the limits, of three bits each. */
const limitsColumn = memberIds.length;
const limitBits = 3;
const limitMax = 2 ** limitBits - 1;

/** Visits every state within the bounds, until one violates a property. */
export function search(bounds: Bounds): SearchResult {
  return new Search(bounds).run();
}

class Search {
  private readonly bounds: Bounds;
  private readonly members: MemberStates;
  private readonly sites: Sites;
  private readonly table = new StateTable(limitsColumn + 1);
  /** The combinations of facts that were checked. */
  private readonly checked = new StateTable(memberIds.length);
  private readonly factsRow = new Int32Array(memberIds.length);

  constructor(bounds: Bounds) {
    this.bounds = bounds;
    this.members = new MemberStates(bounds);
    this.sites = new Sites(this.members, bounds.losesOldMessages);
  }

  run(): SearchResult {
    const { table, bounds } = this;
    const limits = limited.reduce(
      (all, kind, at) => all | ((bounds.limits[kind] ?? 0) << (limitBits * at)),
      0,
    );
    table.add(Int32Array.of(...memberIds.map((id) => this.sites.first(id).number), limits), 0);
    let violation: string | null = null;
    for (let number = 0; number < table.size && violation === null; number++)
      this.expand(number, (next) => {
        if (violation === null && table.add(next, number)) violation = this.check(next);
      });
    const last = table.size - 1;
    let depth = 0;
    for (let number = last; number > 0; number = table.parent(number)) depth++;
    const failure =
      violation === null ? null : { violation, script: writeScript(bounds, this.stepsTo(last)) };
    return { states: table.size, memberStates: this.members.size, depth, failure };
  }

  /** Calls `visit` with each state that one step leads to. It reuses that row. */
  private expand(number: number, visit: (next: Int32Array) => void): void {
    const { members, sites } = this;
    const row = this.table.row(number);
    const next = new Int32Array(row.length);
    const left = row[limitsColumn] as number;
    for (let place = 0; place < memberIds.length; place++) {
      const site = this.siteAt(row, place);
      for (const possible of sites.actionsOf(site)) {
        const shift = limitBits * possible.limit;
        if (possible.limit >= 0 && ((left >> shift) & limitMax) === 0) continue;
        const action =
          possible.input.kind === "read" ? members.read(highestCommit(this.factsAt(row))) : possible;
        next.set(row);
        if (action.limit >= 0) next[limitsColumn] = left - (1 << shift);
        this.takeEffect(next, place, sites.perform(site, action));
        visit(next);
      }
    }
  }

  private takeEffect(row: Int32Array, place: number, { site, sent }: Effect): void {
    row[place] = site.number;
    for (const arrival of sent)
      this.takeEffect(row, arrival.to - 1, this.sites.post(this.siteAt(row, arrival.to - 1), arrival));
  }

  private check(row: Int32Array): string | null {
    for (let place = 0; place < memberIds.length; place++)
      this.factsRow[place] = this.siteAt(row, place).state.facts;
    return this.checked.add(this.factsRow, 0) ? findViolation(this.factsAt(row)) : null;
  }

  /** The steps from the first state to this one. */
  private stepsTo(number: number): readonly Step[] {
    if (number === 0) return [];
    const { table, sites } = this;
    const before = this.stepsTo(table.parent(number));
    const steps: Step[] = [];
    let found: Step[] | undefined;
    sites.trace = (step) => void steps.push(step);
    this.expand(table.parent(number), (next) => {
      const taken = steps.splice(0);
      if (next.join() === table.row(number).join()) found ??= taken;
    });
    sites.trace = null;
    return [...before, ...(found ?? [])];
  }

  private siteAt(row: Int32Array, place: number): Site {
    return this.sites.all[row[place] as number] as Site;
  }

  private factsAt(row: Int32Array): readonly Facts[] {
    return memberIds.map((_, place) => this.members.facts[this.siteAt(row, place).state.facts] as Facts);
  }
}
