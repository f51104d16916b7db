/**
 * Programs and operators who use the registry's gRPC service directly. During the faults they change instances at random members; on
 * the healed cluster they run through the rest of the service, the health checks and the operators' tools.
 */

import { type RegisteredInstance, registryService } from "@quorate/etcd-api";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { checkApi, checkPermissions } from "./api-script.ts";
import { Script } from "./checks.ts";
import { checkProbes, checkProtection, checkTools } from "./health-script.ts";
import { type Change, Ledger, type Mark, marks } from "./ledger.ts";
import { Namespace, type RegistryRpc } from "./namespace.ts";

const { methods } = registryService;
const service = "ledger";

export const registryWorkload: Workload = {
  name: "registry",
  percent: 35,
  invariants: {
    XG1: "every member lists what was acknowledged",
    XG2: "a removed instance never comes back",
    XG10: "registry calls return what is documented",
    XG11: "health checks report an instance's state",
    XG12: "the registry's tools report the truth",
  },
  async run(round) {
    const namespace = new Namespace(round, round.random.pick(["ap", "ap", "cp"] as const));
    const ledger = new Ledger<ServerMachine>();
    if (await namespace.create())
      await Promise.all(["a", "b"].map((name) => write(round, namespace, name, ledger)));
    await round.healed;
    if (!round.isRolledBack) {
      await namespace.converge((listed) => {
        const shown = [...listed].map(([id, instance]) => [id, marksOf(instance)] as const);
        return ledger.check(new Map(shown), round.wipedMachines);
      }, service);
      await runScripts(round, namespace);
    }
    await namespace.remove();
  },
};

async function runScripts(round: Round, namespace: Namespace): Promise<void> {
  await namespace.settle();
  const scripts = [
    Script.run(round, "XG10", "api", (script) => checkApi(script, namespace)),
    Script.run(round, "XG10", "permissions", (script) => checkPermissions(script, namespace)),
  ];
  if (namespace.mode === "ap")
    scripts.push(
      Script.run(round, "XG11", "probes", (script) => checkProbes(script, namespace)),
      Script.run(round, "XG11", "protection", (script) => checkProtection(script, namespace)),
      Script.run(round, "XG12", "tools", (script) => checkTools(script, namespace)),
    );
  await Promise.all(scripts);
}

async function write(
  round: Round,
  namespace: Namespace,
  name: string,
  ledger: Ledger<ServerMachine>,
): Promise<void> {
  const { random } = round;
  const application = round.startApplication(name);
  const rpc = namespace.connect(application, { requestTimeoutMs: 1500 });
  for (let number = 1; round.isActive; number++) {
    const instance = { id: `${name}${number}`, fence: 0 };
    const later = random.sample<Change>([...marks, "deregister"], random.between(0, 3));
    for (const change of ["register" as const, ...later]) {
      await round.pace(500, application);
      const machines = round.enabledMachines;
      if (machines.length === 0 || (change === "update" && instance.fence === 0)) continue;
      const machine = random.pick(machines);
      const outcome = await round.attempt(send(round, rpc.at(machine.clientUrl), change, instance));
      const effect =
        outcome.kind === "unknown" ? "maybe" : outcome.kind === "ok" && outcome.value ? "done" : "none";
      round.note(`${change} ${instance.id} at ${machine.name}: ${effect}`);
      ledger.record(instance.id, change, effect, machine);
    }
  }
}

/** Returns whether the member knew the instance. */
async function send(
  { random }: Round,
  rpc: RegistryRpc,
  change: Change,
  instance: { readonly id: string; fence: number },
): Promise<boolean> {
  const { id } = instance;
  const fence = random.pick([0, instance.fence]);
  switch (change) {
    case "register":
      instance.fence = (await rpc.register({ service, id })).fence;
      return true;
    case "update":
      await rpc.register({ service, id, tags: ["updated"] }, { update: true, formerFence: instance.fence });
      return true;
    case "maintenance":
      return (await rpc.call(methods.setMaintenance, { id, on: true })).known;
    case "drain":
      return (await rpc.call(methods.drain, { id, fence, limitMs: 50 })).known;
    case "deregister":
      return (await rpc.call(methods.deregister, { id, fence, byOperator: random.below(4) === 0 })).known;
  }
}

function marksOf({ registration, maintenance, draining }: RegisteredInstance): readonly Mark[] {
  const isShown = {
    update: registration?.tags.length === 1,
    maintenance: maintenance !== "",
    drain: draining,
  };
  return marks.filter((mark) => isShown[mark]);
}
