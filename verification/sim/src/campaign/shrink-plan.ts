/**
 * Shrinking: reduces a failing plan to a smaller one that fails in the same way.
 *
 * Each step removes a piece and runs the plan again, keeping the result if it still violates the same invariant. Random
 * numbers come from named streams, so the remaining pieces draw the same numbers as before. Passes are ordered from the
 * largest reduction to the smallest, and repeat until a whole round removes nothing; any single further step would then
 * lose the failure. Faults are reduced by delta debugging (Zeller and Hildebrandt 2002).
 */

import type { Verdict } from "../invariants/verdict.ts";
import type { Fault, Plan } from "../plan/plan.ts";

/** Options of `shrinkPlan`. */
export type ShrinkOptions = {
  /** Runs a plan and returns its verdict. Must be deterministic. */
  readonly run: (plan: Plan) => Promise<Verdict>;
  /** The maximum number of runs. Default 400. */
  readonly runsMax?: number;
  /** Called after every run. */
  readonly onProgress?: (progress: ShrinkProgress) => void;
};

/** The progress of `shrinkPlan`. */
export type ShrinkProgress = {
  readonly runs: number;
  readonly runsMax: number;
  /** The smallest plan so far. */
  readonly plan: Plan;
};

/** The result of `shrinkPlan`. */
export type Shrunk = {
  readonly plan: Plan;
  /** The verdict of that plan. */
  readonly verdict: Verdict;
  readonly runs: number;
  /** Whether nothing more can be removed. False if the runs were used up or the failure cannot be shrunk. */
  readonly isMinimal: boolean;
};

const runsMaxDefault = 400;

/**
 * Shrinks a plan whose run ended with `verdict`. Plans that passed, were nondeterministic or were undecided are returned
 * unchanged.
 */
export async function shrinkPlan(plan: Plan, verdict: Verdict, options: ShrinkOptions): Promise<Shrunk> {
  if (failureOf(verdict) === null) return { plan, verdict, runs: 0, isMinimal: false };
  const shrinking = new Shrinking(plan, verdict, options);
  const isMinimal = await shrinking.toTheEnd();
  return { plan: shrinking.plan, verdict: shrinking.verdict, runs: shrinking.runs, isMinimal };
}

/**
 * What makes two failures the same: the invariant; of a crash its message without numbers. Null: nothing that could be
 * looked for again in a single run.
 */
export function failureOf(verdict: Verdict): string | null {
  switch (verdict.kind) {
    case "violation":
    case "liveness":
      return `${verdict.kind} ${verdict.invariant}`;
    case "crash":
      return `crash ${(verdict.text.split("\n")[0] ?? "").replace(/\d+/g, "#")}`;
    default:
      return null;
  }
}

/** One shrinking under way. */
class Shrinking {
  plan: Plan;
  verdict: Verdict;
  runs = 0;
  private readonly failure: string | null;
  private readonly options: ShrinkOptions;
  private readonly runsMax: number;

  constructor(plan: Plan, verdict: Verdict, options: ShrinkOptions) {
    this.plan = plan;
    this.verdict = verdict;
    this.options = options;
    this.failure = failureOf(verdict);
    this.runsMax = options.runsMax ?? runsMaxDefault;
  }

  /** Rounds of all passes until one gains nothing; false: the runs are used up. */
  async toTheEnd(): Promise<boolean> {
    // Whole-stack runs are slow, and each workload that is dropped first makes all later runs faster.
    if (this.plan.workload.kind === "stack") await this.inPass(plainerWorkload);
    let gained = true;
    while (gained && !this.isUsedUp) {
      gained = await this.withFewerFaults();
      for (const pass of passes) gained = (await this.inPass(pass)) || gained;
    }
    return !this.isUsedUp;
  }

  private get isUsedUp(): boolean {
    return this.runs >= this.runsMax;
  }

  private async withFewerFaults(): Promise<boolean> {
    const before = this.plan.faults.length;
    await reduceList(this.plan.faults, (faults) => this.take({ ...this.plan, faults }));
    return this.plan.faults.length < before;
  }

  /** Tries what a pass proposes, and asks it again after every success. */
  private async inPass(pass: Pass): Promise<boolean> {
    let gained = false;
    for (let again = true; again;) {
      again = false;
      for (const candidate of candidatesOf(pass, this.plan, this.verdict)) {
        if (!(await this.take(candidate))) continue;
        gained = true;
        again = true;
        break;
      }
    }
    return gained;
  }

  /** Runs a candidate; keeps it if it fails in the same way. */
  private async take(candidate: Plan): Promise<boolean> {
    if (this.isUsedUp) return false;
    this.runs++;
    const verdict = await this.options.run(candidate);
    const isSame = failureOf(verdict) === this.failure;
    if (isSame) {
      this.plan = candidate;
      this.verdict = verdict;
    }
    const { runs, runsMax, plan } = this;
    this.options.onProgress?.({ runs, runsMax, plan });
    return isSame;
  }
}

// --- what is tried

/**
 * Proposes plans that are smaller in one respect, the boldest first, of a plan that came to a verdict. One that has nothing to
 * propose for a plan is done with it.
 */
type Pass = (plan: Plan, verdict: Verdict) => Iterable<Plan>;

/** Nothing is run for less than this. */
const leastMs = 100;

/** In the order in which they are tried. */
const passes: readonly Pass[] = [
  endEarlier,
  fewerClients,
  plainerWorkload,
  fewerMembers,
  plainerNetwork,
  fewerSettings,
  shorterFaults,
  narrowerFaults,
  promptFaults,
  beginEarlier,
  luckier,
];

/** What a pass proposes, each different from the plan. */
function* candidatesOf(pass: Pass, plan: Plan, verdict: Verdict): Generator<Plan> {
  const before = JSON.stringify(plan);
  for (const candidate of pass(plan, verdict)) if (JSON.stringify(candidate) !== before) yield candidate;
}

/** Nothing that comes after the failure; if it shows after the safety phase only, a shorter one of those. */
function* endEarlier(plan: Plan, verdict: Verdict): Generator<Plan> {
  const atMs = "atUs" in verdict ? Math.ceil(verdict.atUs / 1000) + 1 : plan.safetyMs;
  const lengths =
    atMs < plan.safetyMs ? [atMs] : [2, 4, 8].map((part) => plan.safetyMs - Math.floor(plan.safetyMs / part));
  for (const safetyMs of lengths) {
    if (safetyMs < leastMs || safetyMs >= plan.safetyMs) continue;
    yield { ...plan, safetyMs, faults: plan.faults.filter(({ atMs: beginsMs }) => beginsMs < safetyMs) };
  }
}

/** Less time before and between the faults: all of them earlier, and the end with them; then one at a time. */
function* beginEarlier(plan: Plan): Generator<Plan> {
  const firstMs = Math.min(...plan.faults.map(({ atMs }) => atMs));
  if (!Number.isFinite(firstMs)) return;
  for (const byMs of [firstMs - leastMs, Math.floor(firstMs / 2), Math.floor(firstMs / 4)]) {
    if (byMs < leastMs || firstMs - byMs < leastMs || plan.safetyMs - byMs < leastMs) continue;
    const faults = plan.faults.map((fault) => ({ ...fault, atMs: fault.atMs - byMs }));
    yield { ...plan, safetyMs: plan.safetyMs - byMs, faults };
  }
  for (const fault of plan.faults) {
    const gapMs = fault.atMs - firstMs;
    if (gapMs >= 2 * leastMs) yield replaced(plan, { ...fault, atMs: firstMs + Math.floor(gapMs / 2) });
  }
}

/** Fewer who call, and fewer keys that they call about. */
function* fewerClients(plan: Plan): Generator<Plan> {
  const { workload } = plan;
  for (const clients of lower(workload.clients, 0)) {
    yield { ...plan, workload: { ...workload, clients } };
    // As many calls as before, by fewer.
    const thinkMs = Math.floor((workload.thinkMs * clients) / workload.clients);
    if (clients > 0) yield { ...plan, workload: { ...workload, clients, thinkMs } };
  }
  for (const keys of lower(workload.keys, 1)) yield { ...plan, workload: { ...workload, keys } };
}

/** Without watchers, leases, bursts and whatever else a plan asks for, one at a time. */
function* plainerWorkload(plan: Plan): Generator<Plan> {
  const { workload } = plan;
  for (const parameters of without(workload.parameters))
    yield { ...plan, workload: { ...workload, parameters } };
}

function* fewerMembers(plan: Plan): Generator<Plan> {
  for (let members = 1; members < plan.members; members++) yield { ...plan, members };
}

function* plainerNetwork(plan: Plan): Generator<Plan> {
  const { healedLatency: _, ...near } = plan;
  yield near;
  yield { ...plan, topology: "mesh" };
  yield { ...plan, latency: { minUs: 200, meanUs: 500 } };
  yield { ...plan, diskUs: { minUs: 500, meanUs: 1500 } };
}

function* fewerSettings(plan: Plan): Generator<Plan> {
  yield { ...plan, settings: {} };
  for (const settings of without(plan.settings)) yield { ...plan, settings };
  const { limits } = plan.settings;
  if (typeof limits !== "object" || limits === null) return;
  for (const fewer of without(limits as Readonly<Record<string, unknown>>))
    yield { ...plan, settings: { ...plan.settings, limits: fewer } };
}

function* shorterFaults(plan: Plan): Generator<Plan> {
  for (const fault of plan.faults) {
    const lastsMs = fault.durationMs ?? Math.max(0, plan.safetyMs - fault.atMs);
    if (lastsMs >= 2 * leastMs) yield replaced(plan, { ...fault, durationMs: Math.floor(lastsMs / 2) });
  }
}

/** One victim instead of several. */
function* narrowerFaults(plan: Plan): Generator<Plan> {
  for (const fault of plan.faults) {
    const { selector } = fault;
    if (selector.mode === "x-names") {
      for (const name of selector.value) {
        const value = selector.value.filter((other) => other !== name);
        if (value.length > 0) yield replaced(plan, { ...fault, selector: { mode: "x-names", value } });
      }
    } else if (selector.mode === "fixed" || selector.mode === "all" || selector.mode.endsWith("percent"))
      yield replaced(plan, { ...fault, selector: { mode: "one" } });
  }
}

/** Variants in which faults do not wait for a state, unless they target the member in that state. */
function* promptFaults(plan: Plan): Generator<Plan> {
  for (const { when, ...fault } of plan.faults)
    if (when !== undefined && fault.selector.mode !== "x-met") yield replaced(plan, fault);
}

/** Other seeds that are tried: with one of them less may do. */
const luckySeeds = 6;

/** Fewer members or a fault less, with other random numbers: who happens to lead decides much, and is nobody's merit. */
function* luckier(plan: Plan): Generator<Plan> {
  const seeds = Array.from({ length: luckySeeds }, (_, position) => position + 1);
  const variants = (smaller: Plan): Plan[] => seeds.map((seed) => ({ ...smaller, seed }));
  for (let members = Math.min(3, plan.members - 1); members >= 1 && members < plan.members; members++)
    yield* variants({ ...plan, members });
  for (const fault of plan.faults)
    yield* variants({ ...plan, faults: plan.faults.filter((other) => other !== fault) });
}

function replaced(plan: Plan, fault: Fault): Plan {
  return { ...plan, faults: plan.faults.map((other) => (other.id === fault.id ? fault : other)) };
}

/** Smaller whole numbers: the least, then half, then one less. */
function* lower(value: number, least: number): Generator<number> {
  const tried = new Set<number>();
  for (const candidate of [least, Math.floor(value / 2), value - 1]) {
    if (candidate < least || candidate >= value || tried.has(candidate)) continue;
    tried.add(candidate);
    yield candidate;
  }
}

function* without(fields: Readonly<Record<string, unknown>>): Generator<Readonly<Record<string, unknown>>> {
  for (const name of Object.keys(fields)) {
    const { [name]: _, ...rest } = fields;
    yield rest;
  }
}

/**
 * Delta debugging of a list (Zeller and Hildebrandt 2002): fewer and fewer of its items, as long as what is asked for still
 * happens. Calls `keeps` with sublists in order, ever smaller ones; true means that the sublist will do. Returns a list of which no
 * single item can be taken out. Parts begin as the whole list (nothing is left) and are halved down to single items.
 */
export async function reduceList<Item>(
  items: readonly Item[],
  keeps: (items: readonly Item[]) => Promise<boolean>,
): Promise<readonly Item[]> {
  let left = items;
  let size = left.length;
  while (size > 0 && left.length > 0) {
    let gained = false;
    // From the end: what comes late is more often of no consequence.
    for (let end = left.length; end > 0; end -= size) {
      const rest = [...left.slice(0, Math.max(0, end - size)), ...left.slice(end)];
      if (!(await keeps(rest))) continue;
      left = rest;
      gained = true;
    }
    if (size === 1 && !gained) break;
    size = Math.max(1, Math.floor(size / 2));
  }
  return left;
}
