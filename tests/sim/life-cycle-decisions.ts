/**
 * `npm run decisions`: prints every step and verdict of the life cycle in 400 fixed seeds, with its virtual time. The seeds reach every
 * verdict. Compare the output before and after a change that should leave the behaviour as it is. It takes about four minutes.
 */

import { StackSimulation, stackPlan } from "@quorate/stack-sim";
import { LifeCycle } from "../../packages/member/src/life-cycle/life-cycle.ts";

/** How many of the first seeds with each operator are run. */
const seedsByOperator = new Map([
  ["orchestrator", 220],
  ["archive-recovery", 50],
  ["neighbours", 50],
  ["self-forming", 40],
  ["disaster", 20],
  ["membership", 20],
]);

const latest = new WeakMap<LifeCycle, string>();

function print(life: LifeCycle, decision: string): void {
  if (latest.get(life) !== decision) console.log(life["clock"].now().toFixed(3), decision);
  latest.set(life, decision);
}

// oxlint-disable-next-line typescript/unbound-method -- both are called with their object
const { next, noteVerdict } = LifeCycle.prototype;
LifeCycle.prototype.next = function () {
  const step = next.call(this);
  print(this, `${step.kind} ${step.reason}`);
  return step;
};
LifeCycle.prototype.noteVerdict = function (verdict) {
  print(this, `verdict ${verdict}`);
  return noteVerdict.call(this, verdict);
};

for (let seed = 1; [...seedsByOperator.values()].some((left) => left > 0); seed++) {
  const plan = stackPlan(seed, { hasFaults: true });
  const found = [...seedsByOperator].find(
    ([name, left]) => left > 0 && plan.workload.parameters[name] === true,
  );
  if (found === undefined) continue;
  seedsByOperator.set(found[0], found[1] - 1);
  console.log(`seed ${seed}: ${found[0]}`);
  console.log((await new StackSimulation(plan).run()).verdict.kind);
}
