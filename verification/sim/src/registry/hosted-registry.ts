/**
 * The production registry beside one simulated member, with its journal on the machine's disk. Calls pass through the server's own
 * code from gRPC's message framing on: admission, the leader guard, the handlers and the error table. This file adds observers.
 */

import { decode, RpcCode, registryService } from "@quorate/etcd-api";
import { type MemberClock, MemberError } from "@quorate/member";
import type { Prober, RegistrySettings } from "@quorate/registry";
import { openRegistryHost, type RegistryApi, type RegistryCaller } from "@quorate/registry-server";
import { registerRegistry, registryRules } from "@quorate/registry-server/service";
import {
  acceptCall,
  type CallEnvironment,
  type CallHead,
  type CallReceiver,
  type CallWire,
  makeCallEnvironment,
  rpcLimitsDefault,
} from "@quorate/rpc";
import { type BaseServices, makeBaseServices, toRpcError } from "@quorate/server/base-services";
import type { StoreMember } from "@quorate/store-member";
import type { ProcessGate } from "@quorate/testkit/process-gate";
import type { RandomStream } from "@quorate/testkit/random";
import { apNamespace, processAt } from "../observe/registry-names.ts";
import type { See } from "../observe/witness.ts";
import type { Machine } from "../world/machine.ts";
import { watchRegistryApi } from "./watched-api.ts";

/** What a plan may set for all registries. */
export type RegistryOptions = Pick<RegistrySettings, "timing" | "limits">;

/** What one incarnation of a member's registry depends on. */
export type HostDeps = {
  readonly machine: Machine;
  readonly gate: ProcessGate;
  readonly storeMember: StoreMember;
  readonly clock: MemberClock;
  readonly wallNow: () => number;
  readonly nowUs: () => number;
  readonly random: RandomStream;
  readonly prober: Prober;
  /** The AP service that a follower follows. */
  readonly followedBy: (follower: number) => string;
  readonly see: See;
  readonly options: RegistryOptions;
};

/** Carries the responses of one call to its client. */
export type ResponsePath = {
  /** `onArrival` runs in the client's process, just before it takes the message. */
  send(message: Uint8Array, onArrival?: () => void): void;
  end(code: RpcCode, text: string): void;
};

/** The bytes before every gRPC message: a flag and the length. */
export const messagePrefixBytes = 5;
const dataDirectory = "data";

/** Opens the journal and starts the registry. Never settles if the process dies first. */
export async function hostRegistry(deps: HostDeps): Promise<HostedRegistry> {
  const { machine, gate, storeMember, clock, wallNow, random, prober, see, options } = deps;
  watchRevocations(storeMember, see);
  const { api } = await openRegistryHost({
    ...{ storeMember, clock, wallNow, random, prober, settings: options },
    directory: dataDirectory,
    disk: machine.disk.attach(gate),
    onWarning: () => undefined,
    onEvent: (event) => see({ kind: "registry", event }),
    watchJournal({ journal, restored }) {
      see({ kind: "registry-began", records: restored.records });
      return {
        sync: () => journal.sync(),
        reserveIndex: (index) => journal.reserveIndex(index),
        append(records, all) {
          journal.append(records, all);
          for (const record of records) see({ kind: "registry-kept", record });
        },
      };
    },
  });
  watchRegistryApi(api, deps);
  return new HostedRegistry(api, deps);
}

/** Empties the journal of a machine whose process is down. */
export function eraseJournal(machine: Machine): void {
  const { memory } = machine.disk;
  try {
    memory.tamper(`${dataDirectory}/registry/journal`, { size: 0 });
  } catch {
    // The member had not created one yet.
  }
  machine.see({ kind: "registry-journal-lost" });
}

/** One member's registry, as its clients reach it. */
export class HostedRegistry {
  readonly registryApi: RegistryApi;
  readonly gate: ProcessGate;
  private readonly deps: HostDeps;
  private readonly environment: CallEnvironment;
  private readonly services: BaseServices;

  constructor(registryApi: RegistryApi, deps: HostDeps) {
    const { storeMember, clock, wallNow, random } = deps;
    this.registryApi = registryApi;
    this.gate = deps.gate;
    this.deps = deps;
    // Authentication stays disabled, so no secret is ever used.
    const fillRandom = <Bytes extends Uint8Array>(bytes: Bytes): Bytes => bytes;
    this.services = makeBaseServices(
      { storeMember, clock, wallNow, random, fillRandom, clusterId: 1n },
      registryRules,
      (router, core) => registerRegistry(router, core, registryApi),
    );
    const defer = (callback: () => void): void => clock.defer(callback);
    this.environment = makeCallEnvironment(
      {
        clock: {
          ...{ now: () => clock.now(), wallNow, defer, afterTask: defer },
          setTimer: (callback, delayMs) => clock.setTimer(callback, delayMs),
        },
        gatekeeper: this.services.gatekeeper,
        toRpcError,
        report: (_path, error) => failRunIfBug(error),
      },
      rpcLimitsDefault,
    );
  }

  /** Admits a request that does not come over gRPC, as the Consul API does. */
  async admit(address: string): Promise<RegistryCaller> {
    const request = { what: "registry", credentials: null, peer: `${address}:1`, isForRegistry: true };
    return (await this.services.callers.admit(request)).registry;
  }

  /** Starts a gRPC call. Returns the receiver of its requests, or null if it was rejected. */
  accept(head: CallHead, address: string, path: ResponsePath): CallReceiver | null {
    const follower = head.path === registryService.methods.follow.path ? processAt(address).number : null;
    let isOver = false;
    const noteEnd = (): void => {
      if (!isOver && follower !== null) this.deps.see({ kind: "follower-lost", follower });
      isOver = true;
    };
    const write = (frame: Uint8Array): boolean => {
      const message = frame.subarray(messagePrefixBytes);
      const report = follower === null ? null : this.reportList(follower, message);
      path.send(message, () => (isOver ? undefined : report?.()));
      return true;
    };
    const wire: CallWire = {
      write,
      end(frame, code, text) {
        if (frame !== null) write(frame);
        noteEnd();
        path.end(code, text);
      },
      pause: () => undefined,
      resume: () => undefined,
      bufferedBytes: 0,
    };
    const call = acceptCall(
      this.environment,
      this.services.router,
      head,
      { peer: `${address}:1`, certificateName: null },
      wire,
    );
    if (call === null || follower === null) return call;
    return {
      onBytes: (bytes) => call.onBytes(bytes),
      onHalfClose: () => call.onHalfClose(),
      onDrain: () => call.onDrain(),
      onClose() {
        call.onClose();
        noteEnd();
      },
    };
  }

  /** Takes the records behind a list now; the returned function reports them when the list has arrived. */
  private reportList(follower: number, message: Uint8Array): (() => void) | null {
    const { index, unchanged } = decode(registryService.methods.follow.response, message);
    if (unchanged) return null;
    const service = this.deps.followedBy(follower);
    const instances = this.registryApi.directory.instances(apNamespace, service);
    return () => this.deps.machine.see({ kind: "service-told", follower, service, index, instances });
  }
}

/** Turns a handler's bug, such as a TypeError, into an unhandled rejection, which fails the run. */
export function failRunIfBug(thrown: unknown): void {
  if (toRpcError(thrown).code !== RpcCode.unknown || thrown instanceof MemberError) return;
  if (!(thrown instanceof Error)) void Promise.reject(new Error(`a handler threw ${String(thrown)}`));
  else if (thrown.name !== "Error" && thrown.name !== "RpcError") void Promise.reject(thrown);
}

/** The invariants about leases must know which revocations were requested. */
function watchRevocations(storeMember: StoreMember, see: See): void {
  const execute = storeMember.execute.bind(storeMember);
  storeMember.execute = (command, options) => {
    if (command.kind === "lease-revoke") see({ kind: "lease-revoke-called", lease: command.id });
    return execute(command, options);
  };
}
