/**
 * The processes of an exploration. Each runs the real `MajorityWatch`, with its `ServingLease` and `SurvivorPoll`. What Raft, the transport and the
 * name server would tell it is an input, so that the search can choose it.
 */

import { hasWaited, MajorityWatch } from "../../src/lost-majority/majority-watch.ts";
import { SurvivorPoll } from "../../src/lost-majority/survivor-poll.ts";
import type { Failure, Listing, Poll } from "../../src/peer-discovery/discovery.ts";
import type { Status, StatusQuestion } from "../../src/peer-discovery/messages.ts";
import { findShortage } from "../../src/peer-discovery/shortage.ts";
import { nowMs, StateTable } from "./state-table.ts";

export const graceMs = 35_000;
export const tickMs = graceMs / 7;

/** Members are numbered from 1, and each has the address of its number. */
export type Cluster = {
  readonly incarnation: number;
  readonly members: readonly number[];
  readonly voters: readonly number[];
  /** The members that the name has not listed yet. */
  readonly unlisted?: readonly number[];
  readonly predecessor: Cluster | null;
};

/** What a member sees of its surroundings. */
export type Sight = {
  readonly hasLeader: boolean;
  readonly linked: readonly number[];
  readonly ended: readonly number[];
  readonly listed: readonly number[];
  readonly isComplete: boolean;
};

type Deps = ConstructorParameters<typeof MajorityWatch>[0];
type Member = {
  readonly watch: MajorityWatch;
  readonly cluster: Cluster;
  readonly id: number;
  sight: Sight;
  /** As on disk. */
  waits: MajorityWatch["waits"];
};
/** A process without data only responds to polls. */
type Newcomer = { readonly survivors: SurvivorPoll; readonly id: number };

const placement = { isTemporary: true, isBound: true, isListed: true, names: "app", recoverAfterMs: graceMs };
const blind: Sight = { hasLeader: false, linked: [], ended: [], listed: [], isComplete: false };
/** Added to the ID of a member for the process that has its address and not its data. */
const newIds = 100;

/** Beyond these ages, the times in these fields make no difference to a grant. Any other time matters for the grace period. */
const horizonTicks: Readonly<Record<string, number>> = {
  ...{ startedAtMs: 0, leaderAtMs: 0, leaderlessAtMs: 0, trustsLinksAtMs: 0 },
  ...{ listedUntilMs: 1, contactUntilMs: 1, listingAtMs: 1, checkedAtMs: 2, atMs: 2, untilMs: 2 },
  ...{ listedAtMs: 3, renewedAtMs: 6, inheritedAtMs: 6 },
};

/** Operations take the number of a process's state, and return the next one. */
export class Processes {
  readonly table = new StateTable<Member | Newcomer>((field) => (horizonTicks[field] ?? 8) * tickMs);
  private readonly deps = new Map<string, Deps>();
  /** The input and output of the running operation. */
  private sight = blind;
  private mentioned: number[] = [];
  readonly trustsName: boolean;
  private readonly forgetsRenewal: boolean;

  constructor(trustsName: boolean, forgetsRenewal: boolean) {
    this.forgetsRenewal = forgetsRenewal;
    this.trustsName = trustsName;
  }

  /** `previous` is the state of the process whose directory this one has. */
  start(id: number, cluster: Cluster | null, previous?: number): number {
    const { table } = this;
    if (cluster === null) return table.add({ id, survivors: new SurvivorPoll() });
    const key = `${id} ${table.numberOf(cluster)}`;
    const deps = this.deps.get(key) ?? this.makeDeps(id, cluster);
    this.deps.set(key, deps);
    const waits = previous === undefined ? null : this.asMember(previous, "waits", (one) => one.waits)[1];
    // The file may have the very last renewal. The wall clock stands at 0.
    const renewedAtMs =
      previous === undefined || this.forgetsRenewal
        ? Number.NEGATIVE_INFINITY
        : this.asMember(previous, "renewal", ({ watch }) => watch["lease"].lastRenewalAtMs - nowMs)[1];
    Object.assign(deps.life, { waits: { census: [], tenure: [], ...waits, renewedAtMs } });
    this.sight = blind;
    return table.add({ id, cluster, waits, watch: new MajorityWatch(deps), sight: table.constant(blind) });
  }

  age(state: number): number {
    return this.table.apply(state, "age", () => null, tickMs)[0];
  }

  /** The process that starts next finds the renewal in its directory older. */
  ageWhileDown(state: number): number {
    return this.table.apply(state, "down", (process) => {
      if ("watch" in process) process.watch["lease"]["inheritedAtMs"] -= tickMs;
    })[0];
  }

  /** Without a new `sight`, the previous one holds. The result is the poll that the member wants, if any. */
  check(state: number, sight: Sight | null) {
    const { table } = this;
    const input =
      sight === null
        ? "check"
        : `${Number(sight.hasLeader)}${sight.linked.join("")} ${sight.ended.join("")} ${Number(sight.isComplete)}${sight.listed.join("")}`;
    return this.asMember(state, input, (member) => {
      const { watch, id, cluster } = member;
      member.sight = table.constant(sight ?? { ...member.sight, listed: [], isComplete: false });
      this.sight = member.sight;
      const { hasLeader, listed, linked } = member.sight;
      this.mentioned = [...listed, ...linked];
      if (!watch.check(hasLeader) && !watch.wantsPoll && member.waits === null) return null;
      const question = table.constant({
        ask: "status",
        id,
        at: [String(id)],
        incarnation: cluster.incarnation,
        hasLeader,
      } as const);
      return { question, targets: [...new Set(this.mentioned)].filter((other) => other !== id) };
    });
  }

  answer(state: number, question: StatusQuestion): readonly [number, Status] {
    const { table } = this;
    return table.apply(state, `answer ${table.numberOf(question)}`, (process) => {
      const { id } = process;
      const addresses = [String(id)];
      if ("survivors" in process) {
        process.survivors.hear(question.id, question.hasLeader === true, nowMs);
        return table.constant({
          stage: "newcomer",
          node: { id: id + newIds, addresses },
          heard: process.survivors.report(nowMs),
        }) as unknown as Status;
      }
      const { watch, sight, cluster } = process;
      this.sight = sight;
      return table.constant<Status>({
        ...{ stage: "member", node: { id, addresses }, founding: null, contacts: [] },
        ...{
          incarnation: cluster.incarnation,
          hasLeader: sight.hasLeader,
          isRemoved: !cluster.members.includes(question.id),
        },
        shortage: findShortage(watch["deps"].engine),
        ...watch.answer(question),
      });
    });
  }

  /** Takes the responses to the poll that {@link check} has asked for. The result is the member's verdict. */
  observe(state: number, targets: readonly number[], results: readonly (Status | "absent" | "silent")[]) {
    const input = `observe ${targets.join("")} ${results.map((one) => this.table.numberOf(one)).join()}`;
    return this.asMember(state, input, (member) => {
      const { watch, sight } = member;
      const responses = new Map<string, Status | Failure>();
      for (const [at, result] of results.entries()) {
        const address = String(targets[at]);
        if (
          typeof result !== "string" &&
          result.stage === "member" &&
          result.incarnation === member.cluster.incarnation
        )
          watch.noteStatus(result, nowMs);
        responses.set(
          address,
          typeof result === "string"
            ? { address, text: "", cause: null, sign: result === "absent" ? result : undefined }
            : result,
        );
      }
      const poll: Partial<Poll> = { atMs: nowMs, listing: this.listing(), responses };
      const judgement = watch.observe(poll as Poll, sight.hasLeader, ({ hasLeader }) => hasLeader === true);
      const { census = [], tenure = [] } = watch.waits ?? {};
      member.waits = hasWaited({ census, tenure }) ? this.table.constant({ census, tenure }) : null;
      return judgement?.verdict ?? null;
    });
  }

  /** Whether a member lets requests pass. */
  isOpen(state: number): boolean {
    return this.asMember(
      state,
      "fence",
      ({ watch, sight }) => sight.hasLeader && watch["describeFence"]() === null,
    )[1];
  }

  private asMember<Result>(
    state: number,
    input: string,
    operation: (member: Member) => Result,
  ): readonly [number, Result] {
    return this.table.apply(state, input, (process) => {
      this.sight = (process as Member).sight;
      return operation(process as Member);
    });
  }

  private listing(): Listing {
    return { atMs: nowMs, addresses: this.sight.listed.map(String), isComplete: this.sight.isComplete };
  }

  private makeDeps(id: number, cluster: Cluster): Deps {
    const { table } = this;
    const { incarnation, predecessor } = cluster;
    const infoOf = (one: number) => ({
      id: one,
      name: `m${one}`,
      addresses: table.constant([String(one)]),
      placement: table.constant({
        ...placement,
        trustsName: this.trustsName,
        ...(cluster.unlisted?.includes(one) && { isBound: false, isListed: false }),
      }),
    });
    const versionOf = ({ members, voters }: Cluster, by: string) =>
      table.constant({
        by,
        members: members.map(infoOf),
        config: { voters, votersOutgoing: [], learners: members.filter((one) => !voters.includes(one)) },
      });
    const version = versionOf(cluster, predecessor === null ? "" : `rescue by m${id}`);
    const history = predecessor === null ? [version] : [versionOf(predecessor, ""), version];
    const roster = {
      history: () => history,
      list: () => version.members,
      get: (wanted: number) => version.members.find((one) => one.id === wanted),
      autopilot: predecessor === null ? {} : { continued: { incarnation, atMs: 0 } },
    };
    const isLinked = (peer: number): boolean => this.sight.linked.includes(peer);
    const conditions = { health: (peer: number) => (isLinked(peer) ? "alive" : "dead") };
    const discovery = {
      mention: (addresses: readonly string[]) => this.mentioned.push(...addresses.map(Number)),
      ...{ refreshedScope: () => undefined, wasListed: () => true },
    };
    const deps = {
      ...{ graceMs, self: infoOf(id), wallNow: () => 0 },
      ...{ isNew: false, directory: null },
      life: { firstTenureUntilMs: Number.NEGATIVE_INFINITY, contents: { verdict: null }, tokens: null },
      discovery: Object.defineProperty(discovery, "listing", { get: () => this.listing() }),
      engine: {
        ...{ id, clock: { now: () => nowMs }, replica: { roster }, incarnationGuard: { incarnation } },
        node: { config: version.config, lastIndex: 1, termAt: () => 1 },
        transport: { stats: (peer: number) => ({ connected: isLinked(peer) }) },
        conditions: Object.defineProperty(conditions, "hasLostQuorum", { get: () => !this.sight.hasLeader }),
      },
    };
    Object.defineProperty(deps, "ended", { get: () => new Set(this.sight.ended) });
    return Object.freeze(deps) as unknown as Deps;
  }
}
