/**
 * The default subject of a run: the store, with clients of keys, watches and leases.
 */

import { putRequest, systemPrincipal } from "@quorate/store";
import { assembleStoreMember } from "@quorate/store-member";
import { bytesOf } from "@quorate/testkit/text";
import { historyOf } from "../invariants/revision-history.ts";
import { watchMachine } from "../observe/watched-member.ts";
import type { WorkloadPlan } from "../plan/plan.ts";
import type { World } from "../world/world.ts";
import { AuthClient } from "./auth-client.ts";
import { AuthUser } from "./auth-user.ts";
import { CommittedOrder, checkCalls } from "./call-check.ts";
import { CallLedger } from "./call-ledger.ts";
import { CrowdClient } from "./crowd-client.ts";
import { SharedKnowledge } from "./grammar.ts";
import { GrammarClient } from "./grammar-client.ts";
import { type KvCall, keyHistory, kvModel } from "./kv-call.ts";
import { KvClient, type KvLoad, putBurst } from "./kv-client.ts";
import { LeaseClient, LeaseRemovals } from "./lease-client.ts";
import { ChurnClient, CompactionClient } from "./maintenance-clients.ts";
import { PassingWatcher } from "./passing-watcher.ts";
import { ReaderClient } from "./reader-client.ts";
import { singleCalls } from "./single-calls.ts";
import { WatchClient } from "./watch-client.ts";
import {
  type ResultProblem,
  type RunSubject,
  type RunWorkload,
  type SearchResult,
  searchCalls,
  type User,
} from "./workload.ts";
import type { WorkloadParameters } from "./workload-parameters.ts";

/** It keeps nothing, so one serves all runs. */
export const storeSubject: RunSubject = {
  async start(settings, { attachBackend, onStoreEvent, onMember, see, ...seams }) {
    const storeMember = await assembleStoreMember(
      { ...settings, onStoreEvent },
      {
        ...{ ...seams, onMember, backend: attachBackend() },
        observeMachine: (machine) => watchMachine(machine, see),
      },
    );
    return { member: storeMember.member, storeMember };
  },
  makeWorkload(world, plan) {
    if (plan.kind !== "kv") throw new RangeError(`the store has no workload of kind ${plan.kind}`);
    return new Workload(world, plan);
  },
  async probe({ storeMember }, name, nowUs, timeoutMs) {
    if (storeMember === null) return false;
    const command = putRequest({ key: bytesOf(`v/${name}`), value: bytesOf(`${nowUs}`) });
    // Nobody has to know which users there are by now.
    if (!(await storeMember.execute(command, { timeoutMs, principal: systemPrincipal })).ok) return false;
    await storeMember.confirm({ timeoutMs });
    return true;
  },
  faults: singleCalls,
};

const loadDefault: KvLoad = {
  thinkUs: 50_000,
  keys: 4,
  timeoutMs: 2000,
  shares: { get: 35, put: 30, cas: 15, delete: 5, scan: 5 },
  sessionsPercent: 30,
};
const searchStepsMax = 3_000_000;

/** Everybody who uses the cluster in a run, and whether they got what was promised. */
class Workload implements RunWorkload {
  private readonly ledger: CallLedger;
  private readonly world: World;
  private readonly order: CommittedOrder;
  private readonly removals = new LeaseRemovals();
  private readonly watchers: WatchClient[] = [];
  private readonly passing: PassingWatcher[] = [];
  private readonly holders: LeaseClient[] = [];
  readonly users: User[] = [];
  /** What became of the search for a linearization. */
  search: SearchResult = "not searched";

  constructor(world: World, plan: WorkloadPlan) {
    this.world = world;
    this.order = new CommittedOrder(historyOf(world.ghost));
    this.ledger = new CallLedger(world.settings.leaseReads ?? false);
    const {
      bursts = 0,
      watchers = 0,
      leases = 0,
      compacts = false,
      churns = false,
      auth = 0,
      readers = 0,
      grammar = 0,
      passing = 0,
      crowd,
      ...rest
    } = plan.parameters as WorkloadParameters;
    const load: KvLoad = { ...loadDefault, ...rest, thinkUs: plan.thinkMs * 1000, keys: plan.keys };
    const as = (what: string, number: number, withTokens = false): AuthUser | null =>
      auth === 0 ? null : new AuthUser(world, what, number, withTokens);
    const hearsay = new SharedKnowledge();
    const speakers = Math.min(grammar, Math.floor(plan.clients / 2));
    for (let number = 1; number <= plan.clients - speakers; number++)
      this.users.push(new KvClient(world, number, load, this.ledger, as("client", number, true)));
    for (let number = 1; number <= speakers; number++)
      this.users.push(new GrammarClient(world, number, load, hearsay, as("grammar", number, true)));
    for (let number = 1; number <= passing; number++)
      this.passing.push(new PassingWatcher(world, number, load.keys, hearsay));
    for (let number = 1; number <= bursts; number++)
      this.users.push(putBurst(world, number, plan.keys, this.ledger, as("burst", number)));
    for (let number = 1; number <= watchers; number++) this.watchers.push(new WatchClient(world, number));
    for (let number = 1; number <= leases; number++)
      this.holders.push(new LeaseClient(world, number, as("holder", number)));
    this.users.push(...this.watchers, ...this.passing, ...this.holders);
    if (crowd !== undefined)
      this.users.push(new CrowdClient(world, 1, { ...crowd, keys: plan.keys }, this.ledger, as("crowd", 1)));
    if (compacts) this.users.push(new CompactionClient(world));
    if (churns) this.users.push(new ChurnClient(world));
    for (let number = 1; number <= auth; number++) this.users.push(new AuthClient(world, number, plan.keys));
    for (let number = 1; auth > 0 && number <= readers; number++)
      this.users.push(new ReaderClient(world, number, plan.keys));
    world.witness.subscribe(this.order.take, ["applied"]);
    if (leases > 0) world.witness.subscribe(this.removals.take, ["store"]);
  }

  /** All calls of keys. */
  get calls(): readonly KvCall[] {
    return this.ledger.calls;
  }

  /**
   * Returns a violation in the responses, or null. With `searches`, key histories also get a linearizability search that is
   * independent of the committed order.
   */
  check(searches: boolean): ResultProblem | null {
    const problem = checkCalls(this.calls, this.order);
    if (problem !== null) return problem;
    for (const watcher of this.watchers) {
      const found = watcher.check(this.order);
      if (found !== null) return found;
    }
    for (const watcher of this.passing) {
      const found = watcher.check();
      if (found !== null) return found;
    }
    for (const holder of this.holders) {
      const found = holder.check(this.removals);
      if (found !== null) return found;
    }
    return searches ? this.searchAll() : null;
  }

  private searchAll(): ResultProblem | null {
    const { search, contradiction } = searchCalls(kvModel, keyHistory(this.calls), searchStepsMax);
    this.search = search;
    return contradiction === null
      ? null
      : { invariant: "linearizability", atUs: this.world.time.nowUs, text: contradiction };
  }
}
