/**
 * Reports the calls of a member's `RegistryApi`, and their results, as observations. Calls over RPC and direct calls both pass here.
 */

import { RpcError } from "@quorate/etcd-api";
import { keyOf } from "@quorate/registry";
import type { RegistryApi } from "@quorate/registry-server";
import type { RegistryChange } from "../observe/observation.ts";
import { apNamespace, processAt } from "../observe/registry-names.ts";
import type { See } from "../observe/witness.ts";

/** The member's clocks, and where observations go. */
type Observer = { readonly see: See; readonly wallNow: () => number; readonly nowUs: () => number };

/** Wraps the API's methods so that they report their calls. */
export function watchRegistryApi(registryApi: RegistryApi, observer: Observer): void {
  const track = operationTracker(observer);
  watchRegistrations(registryApi, observer, track);
  watchReports(registryApi, observer);
  watchOrders(registryApi, observer, track);
}

/** Runs an explicit operation. `isDone` says whether its result acknowledges a change. */
type Track = <Result>(
  name: { readonly namespace: string; readonly id: string },
  change: RegistryChange,
  run: () => Promise<Result>,
  isDone: (result: Result) => boolean,
) => Promise<Result>;

function operationTracker({ see, wallNow }: Observer): Track {
  let last = 0;
  return async (name, change, run, isDone) => {
    if (name.namespace !== apNamespace) return run();
    const operation = ++last;
    const report = (phase: "called" | "acknowledged" | "unknown-instance" | "failed"): void =>
      see({
        kind: "registry-operation",
        operation,
        key: keyOf(name),
        change,
        phase,
        wallUs: wallNow() * 1000,
      });
    report("called");
    try {
      const result = await run();
      report(isDone(result) ? "acknowledged" : "unknown-instance");
      return result;
    } catch (error) {
      report("failed");
      throw error;
    }
  };
}

function watchRegistrations(registryApi: RegistryApi, { see, nowUs }: Observer, track: Track): void {
  const register = registryApi.register.bind(registryApi);
  registryApi.register = async (registration, options, caller) => {
    const { isAutomatic = false, isNewLife = false, formerFence = null, role = "" } = options;
    const { namespace, id, address, meta } = registration;
    const { kind, number } = processAt(caller.address);
    const key = keyOf(registration);
    const calledAtUs = nowUs();
    const isAp = namespace === apNamespace;
    const isUpdate = !isNewLife && formerFence !== null;
    const before = registryApi.directory.instance(key);
    if (isAp && !isUpdate) see({ kind: "registration-asked", key, isAutomatic });
    const change = { what: "register", address, version: meta["version"] ?? "" } as const;
    const run = (): ReturnType<typeof register> => register(registration, options, caller);
    const instance = await track(registration, change, run, () => true).catch((error: unknown) => {
      if (isAp && error instanceof RpcError && error.message.includes("removed by hand"))
        see({ kind: "registration-refused", key });
      throw error;
    });
    const { fence } = instance;
    if (isUpdate) see({ kind: "instance-updated", formerFence, before, after: instance });
    else if (isAp)
      see({ kind: "instance-registered", key, process: kind === "instance" ? number : 0, fence, calledAtUs });
    if (role !== "") see({ kind: "role-won", id, contender: number, fence, calledAtUs });
    return instance;
  };
}

function watchReports(registryApi: RegistryApi, { see, nowUs }: Observer): void {
  const doubt = registryApi.node.doubt.bind(registryApi.node);
  registryApi.node.doubt = (namespace, id) => {
    see({ kind: "instance-disconnected", key: keyOf({ namespace, id }) });
    doubt(namespace, id);
  };
  const report = registryApi.report.bind(registryApi);
  registryApi.report = async (beats, caller) => {
    const calledAtUs = nowUs();
    const verdicts = await report(beats, caller);
    const { kind, number } = processAt(caller.address);
    for (const [place, { namespace, id, fence }] of beats.entries()) {
      const verdict = verdicts[place] ?? "unknown-instance";
      // A client opens its stream with a heartbeat for no instance.
      if (id === "") continue;
      if (namespace === apNamespace) {
        const process = kind === "instance" ? number : 0;
        see({
          kind: "instance-reported",
          key: keyOf({ namespace, id }),
          process,
          fence,
          verdict,
          calledAtUs,
        });
      } else if (kind === "contender" && verdict === "taken" && fence !== null) {
        see({ kind: "role-held", id, contender: number, fence, calledAtUs });
      }
    }
    return verdicts;
  };
}

function watchOrders(registryApi: RegistryApi, { see }: Observer, track: Track): void {
  const deregister = registryApi.deregister.bind(registryApi);
  registryApi.deregister = (namespace, id, options, caller) => {
    see({ kind: "removal-asked", key: keyOf({ namespace, id }), by: options.reason ?? "client" });
    const run = (): Promise<boolean> => deregister(namespace, id, options, caller);
    return track({ namespace, id }, { what: "deregister" }, run, Boolean);
  };
  const setMaintenance = registryApi.setMaintenance.bind(registryApi);
  registryApi.setMaintenance = (namespace, id, reason, caller) => {
    const run = (): Promise<boolean> => setMaintenance(namespace, id, reason, caller);
    return track({ namespace, id }, { what: "maintenance", reason }, run, Boolean);
  };
  const drain = registryApi.drain.bind(registryApi);
  registryApi.drain = async (namespace, id, limitMs, caller, fence) => {
    const report = await drain(namespace, id, limitMs, caller, fence);
    // A successor without a fence continues the incarnation, and rightly ends its drain.
    if (report.isKnown && typeof fence === "number")
      see({
        kind: "instance-drained",
        key: keyOf({ namespace, id }),
        fence,
        unconfirmed: report.unconfirmed,
      });
    return report;
  };
}
