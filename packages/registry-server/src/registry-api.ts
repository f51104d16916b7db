/**
 * The registry API that front ends use: one set of calls for all namespaces, in either mode.
 */

import { RpcCode, RpcError } from "@quorate/etcd-api";
import { errorMessage, shellWord } from "@quorate/foundation";
import {
  type Beat,
  type BeatVerdict,
  clipText,
  type Directory,
  type DrainReport,
  type Hiding,
  hostMemberAttribute,
  type Instance,
  keepDisplacedInstances,
  keyOf,
  nameCharsMax,
  namespacePrefix,
  type Registration,
  RegistryFormatError,
  type RegistryNode,
  registeredAtAttribute,
  withHiding,
} from "@quorate/registry";
import { prefixEnd } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import {
  asServer,
  type ConsistentNamespaces,
  NamespaceError,
  type NamespaceMode,
  type StoreCaller,
} from "./consistent/consistent-namespaces.ts";
import type { RegistryMeters } from "./meters.ts";
import {
  type FailingMode,
  type IdMode,
  type NamespaceSettings,
  namespacesWithSettings,
  readSetting,
  writeSetting,
} from "./namespace-settings.ts";
import type { RegistryMemory } from "./registry-memory.ts";

/** The caller of a request. */
export type RegistryCaller = {
  /** The caller's address without a port. Health checks of its registrations may target it. */
  readonly address: string;
  /** The caller's identity in the store, for the keys of consistent namespaces. */
  readonly ask: StoreCaller;
  /**
   * Rejects a caller without this permission on the key range. In every namespace an instance counts as the key
   * `NAMESPACE/SERVICE/ID`.
   * @throws RpcError
   */
  readonly demand: (access: "read" | "write", key: Uint8Array, rangeEnd: Uint8Array) => void;
};

/** Options of a registration. */
export type RegistrationOptions = {
  readonly isNewLife?: boolean;
  readonly isAutomatic?: boolean;
  readonly replacesChecks?: boolean;
  /** In a consistent namespace: a role that only one instance of the service has. Empty: none. */
  readonly role?: string;
  /**
   * The caller's previous fence, so that a process that has since taken over the ID keeps it. Null: replace any holder.
   */
  readonly formerFence?: number | null;
  /** Changes only the live incarnation that has `formerFence`, and keeps its drain. Default false. */
  readonly isUpdate?: boolean;
  /** In a consistent namespace: fails while another incarnation of the ID holds a role. `isNewLife` implies it. Default false. */
  readonly keepsRoleHolder?: boolean;
  /** Binds the instance to this member's host. Default null: it is floating, whatever its attributes say. */
  readonly hostMember?: number | null;
};

/** The staleness of a response. */
export type QueryMetadata = {
  readonly mode: NamespaceMode;
  readonly member: string;
  readonly hasQuorum: boolean;
  readonly ageMs: number;
  readonly missing: readonly string[];
};

/** The dependencies of a {@link RegistryApi}. */
export type RegistryApiDeps = {
  readonly storeMember: StoreMember;
  readonly node: RegistryNode;
  readonly consistent: ConsistentNamespaces;
  readonly metrics?: RegistryMeters | undefined;
  /** @internal */
  readonly memory?: RegistryMemory | undefined;
};

/** The attribute that records the address from which an instance was registered. */
export const registeredFrom = "registeredFrom";
/** The namespace of requests that name none. */
export const defaultNamespace = "default";
const everyKey = Uint8Array.of(0);

/** The registry of one server. */
export class RegistryApi {
  /** The read view of all namespaces. */
  readonly directory: Directory;
  /** The part that needs no quorum. */
  readonly node: RegistryNode;
  private readonly deps: RegistryApiDeps;

  constructor(deps: RegistryApiDeps) {
    this.deps = deps;
    this.node = deps.node;
    this.directory = deps.node.directory;
    keepDisplacedInstances(deps.node, deps.storeMember.member.id);
  }

  /** The mode of a namespace; `ap` unless it was set. */
  modeOf(namespace: string): NamespaceMode {
    return this.deps.consistent.has(namespace) ? "cp" : "ap";
  }

  /** Whether hosts may share a service ID in a namespace; `per-host` unless it was set. */
  idModeOf(namespace: string): IdMode {
    return readSetting(this.deps.storeMember, namespace, "ids");
  }

  /** Whether a namespace is offered failing instances; `hide` unless it was set. */
  failingModeOf(namespace: string): FailingMode {
    return readSetting(this.deps.storeMember, namespace, "failing");
  }

  /** Namespaces that have a setting or services. */
  namespaces(): readonly string[] {
    const configured = [...this.deps.consistent.names, ...namespacesWithSettings(this.deps.storeMember)];
    const names = new Set([defaultNamespace, ...configured, ...this.directory.namespaces()]);
    return [...names].sort();
  }

  /** The current staleness of responses about a namespace. */
  standing(namespace: string): QueryMetadata {
    const { member } = this.deps.storeMember;
    const { missing, ageMs } = this.node.standing();
    const hasQuorum = member.lead !== 0 && !member.health().hasLostQuorum;
    return { mode: this.modeOf(namespace), member: member.name, hasQuorum, ageMs, missing };
  }

  /** Registers or updates an instance. @throws RpcError with the reason; MemberError; OverloadError */
  async register(
    registration: Registration,
    options: RegistrationOptions,
    caller: RegistryCaller,
  ): Promise<Instance> {
    const { namespace, service, id } = registration;
    this.demandInstance("write", namespace, service, id, caller);
    const known = this.directory.instance(keyOf(registration));
    // Taking over an ID requires permission to remove its current holder.
    if (known !== null && known.service !== service)
      this.demandInstance("write", namespace, known.service, id, caller);
    // The binding allows health checks of the member's own addresses, so a client cannot set it as an attribute.
    const attributes: Record<string, string> = {
      [registeredAtAttribute]: String(this.deps.storeMember.member.id),
      ...registration.attributes,
      [registeredFrom]: caller.address,
    };
    const { hostMember = null } = options;
    if (hostMember === null) delete attributes[hostMemberAttribute];
    else attributes[hostMemberAttribute] = String(hostMember);
    const complete = { ...registration, attributes };
    this.deps.memory?.admit(complete);
    if ((options.isUpdate === true ? this.modeOfInstance(namespace, id) : this.modeOf(namespace)) === "cp") {
      const written = asRpc(() => this.deps.consistent.register(complete, options, caller.ask));
      this.deps.memory?.reserve(complete, written);
      const instance = await written;
      await this.removeStray(namespace, id, { by: caller.address }, caller);
      return instance;
    }
    if (options.role !== undefined && options.role !== "") {
      const remedy = `quorate registry namespace ${shellWord(namespace)} --mode cp`;
      throw new RpcError(
        RpcCode.failedPrecondition,
        `only one ${options.role} can be guaranteed in a consistent namespace, and ${namespace} is always available; remedy: ${remedy}`,
      );
    }
    const registered = this.node.register(complete, options);
    if (!registered.ok) throw new RpcError(refusalCodes[registered.code], registered.message);
    await durably(this.node.commit(namespace, id));
    return registered.instance;
  }

  /**
   * Removes an instance permanently; with a fence, only that incarnation. False if there is none. @throws RpcError,
   * MemberError
   */
  async deregister(
    namespace: string,
    id: string,
    { fence = null, reason = "client", by, keepsRoleHolder = false }: DeregisterOptions,
    caller: RegistryCaller,
  ): Promise<boolean> {
    const known = this.demandKnown("write", namespace, id, caller);
    if (this.modeOf(namespace) === "cp") {
      const byHand = reason === "operator" ? by : null;
      const { consistent } = this.deps;
      if (keepsRoleHolder) {
        if (known === null || (await consistent.holdsRole(namespace, id))) return false;
        // A role comes only with a new incarnation, so the fence excludes one that is granted meanwhile.
        return this.deregister(namespace, id, { fence: fence ?? known.fence, reason, by }, caller);
      }
      const isStray = await this.removeStray(namespace, id, { fence, reason, by }, caller);
      const authorize = this.authorizer(caller);
      return (await consistent.deregister(namespace, id, fence, byHand, caller.ask, authorize)) || isStray;
    }
    const isKnown = known !== null && this.node.deregister(namespace, id, reason, by, fence);
    // A retry finds nothing to remove, and must not return before the first attempt's removal is durable.
    await durably(this.node.commit(namespace, id));
    return isKnown;
  }

  /**
   * Processes clients' heartbeats and statuses. Verdicts are in the order of the beats. @throws RpcError, MemberError
   */
  async report(beats: readonly NamedBeat[], caller: RegistryCaller): Promise<readonly BeatVerdict[]> {
    const modes = beats.map(({ namespace, id }) => this.modeOfInstance(namespace, id));
    const available: Beat[] = [];
    const consistent: Promise<BeatVerdict>[] = [];
    const authorize = this.authorizer(caller);
    for (const [place, { namespace, id, ...beat }] of beats.entries()) {
      this.demandKnown("write", namespace, id, caller);
      const complete = { ...withinLimits(beat), key: keyOf({ namespace, id }) };
      if (modes[place] === "ap") available.push(complete);
      else consistent.push(this.deps.consistent.report(complete, namespace, id, caller.ask, authorize));
    }
    const [ofAvailable, ofConsistent] = await Promise.all([
      this.node.report(available),
      Promise.all(consistent),
    ]);
    const verdicts = { ap: ofAvailable.values(), cp: ofConsistent.values() };
    const results = modes.map((mode) => verdicts[mode].next().value ?? "unknown-instance");
    this.deps.metrics?.noteReports(results);
    return results;
  }

  /**
   * Puts an instance into maintenance with a reason, or ends it (null). False if there is none. @throws RpcError,
   * MemberError
   */
  async setMaintenance(
    namespace: string,
    id: string,
    givenReason: string | null,
    caller: RegistryCaller,
  ): Promise<boolean> {
    this.demandKnown("write", namespace, id, caller);
    const reason = givenReason === null ? null : clipText(givenReason, "textChars");
    if (this.modeOfInstance(namespace, id) === "ap")
      return durably(this.node.setMaintenance(namespace, id, reason));
    return this.deps.consistent.edit(
      namespace,
      id,
      (known) => ({ ...known, maintenance: reason }),
      caller.ask,
    );
  }

  /**
   * Hides an instance (with a fence, only that incarnation) and waits until no client sends it calls, or until the
   * timeout.
   * @throws RpcError, MemberError
   */
  async drain(
    namespace: string,
    id: string,
    limitMs: number,
    caller: RegistryCaller,
    fence: number | null = null,
  ): Promise<DrainReport> {
    this.demandKnown("write", namespace, id, caller);
    if (this.modeOfInstance(namespace, id) === "ap")
      return durably(this.node.drain(namespace, id, limitMs, fence));
    let service = "";
    const hide = (instance: Instance): Instance => {
      ({ service } = instance);
      return { ...instance, isDraining: true };
    };
    const isKnown = await this.deps.consistent.edit(namespace, id, hide, caller.ask, fence);
    const unconfirmed = isKnown ? await this.node.untold(keyOf({ namespace, id }), service, limitMs) : [];
    return { isKnown, unconfirmed };
  }

  /**
   * Hides an instance from all lists, or shows it again. Returns false if it has changed since it was read, holds a role, or has no
   * room for the mark.
   * @throws RpcError, MemberError
   * @internal
   */
  async setHiding(read: Instance, hiding: Hiding): Promise<boolean> {
    const { namespace, id, fence, seq } = read;
    if (this.modeOfInstance(namespace, id) === "ap") return this.node.setHiding(read, hiding);
    const { consistent } = this.deps;
    // A role comes only with a new incarnation, so the fence excludes one that is granted meanwhile.
    if (hiding === "hidden" && (await consistent.holdsRole(namespace, id))) return false;
    let isMarked = false;
    const mark = (known: Instance): Instance => {
      const marked = known.seq === seq ? withHiding(known, hiding) : known;
      isMarked = marked !== known;
      return marked;
    };
    return (await consistent.edit(namespace, id, mark, asServer, fence)) && isMarked;
  }

  /** Chooses the mode of a namespace that has no instances, and waits until the reachable members use it. @throws RpcError, MemberError */
  async setMode(namespace: string, mode: NamespaceMode, caller: RegistryCaller): Promise<void> {
    if (this.modeOf(namespace) !== mode) await this.deps.consistent.catchUp(namespace);
    if (this.modeOf(namespace) !== mode) await this.changeMode(namespace, mode, caller);
    await this.node.announceModes();
  }

  /** Changes a setting of a namespace, and waits until the reachable members know it. @throws RpcError, MemberError */
  async configure<Name extends keyof NamespaceSettings>(
    namespace: string,
    name: Name,
    value: NamespaceSettings[Name],
    caller: RegistryCaller,
  ): Promise<void> {
    if (namespace === "" || namespace.includes("/")) {
      const text = `"${namespace}" is not a valid namespace name: it must not be empty or contain a slash`;
      throw new RpcError(RpcCode.invalidArgument, text);
    }
    await writeSetting(this.deps.storeMember, namespace, name, value, caller.ask);
    await this.node.announceModes();
  }

  private async changeMode(namespace: string, mode: NamespaceMode, caller: RegistryCaller): Promise<void> {
    const services = this.directory.services(namespace);
    if (services.length > 0) {
      throw new RpcError(
        RpcCode.failedPrecondition,
        `${namespace} has instances (${services.slice(0, 5).join(", ")}), which clients would no longer find; deregister them first`,
      );
    }
    await asRpc(() => this.deps.consistent.setMode(namespace, mode, caller.ask));
  }

  /** Rejects a caller that may not read a service or, with null, the whole namespace. @throws RpcError */
  demandService(namespace: string, service: string | null, caller: RegistryCaller): void {
    const prefix = Buffer.from(`${namespacePrefix(namespace)}${service === null ? "" : `${service}/`}`);
    caller.demand("read", prefix, prefixEnd(prefix) ?? everyKey);
  }

  /**
   * A member that had not heard that a namespace became consistent may have acknowledged a registration in it. Such a *stray* instance
   * works as in an AP namespace until it is removed or registered again. An instance of the store with the same ID hides it.
   */
  private modeOfInstance(namespace: string, id: string): NamespaceMode {
    const isStray =
      this.node.instance(namespace, id) !== null && !this.deps.consistent.hasInstance(namespace, id);
    return isStray ? "ap" : this.modeOf(namespace);
  }

  /** Returns false if there is none. */
  private async removeStray(
    namespace: string,
    id: string,
    { fence = null, reason = "client", by }: DeregisterOptions,
    caller: RegistryCaller,
  ): Promise<boolean> {
    const stray = this.node.instance(namespace, id);
    if (stray === null) return false;
    this.demandInstance("write", namespace, stray.service, id, caller);
    const isRemoved = this.node.deregister(namespace, id, reason, by, fence);
    await durably(this.node.commit(namespace, id));
    return isRemoved;
  }

  /** Checks the instance that a consistent namespace finds, which this member may not have shown when the request arrived. */
  private authorizer(caller: RegistryCaller): (instance: Instance) => void {
    return ({ namespace, service, id }) => this.demandInstance("write", namespace, service, id, caller);
  }

  private demandKnown(
    access: "read" | "write",
    namespace: string,
    id: string,
    caller: RegistryCaller,
  ): Instance | null {
    const known = this.directory.instance(keyOf({ namespace, id }));
    if (known !== null) this.demandInstance(access, namespace, known.service, id, caller);
    return known;
  }

  private demandInstance(
    access: "read" | "write",
    namespace: string,
    service: string,
    id: string,
    caller: RegistryCaller,
  ): void {
    caller.demand(access, Buffer.from(`${namespacePrefix(namespace)}${service}/${id}`), noEnd);
  }
}

/** A report that the instance's owner can read. A check or fence that cannot exist becomes one that merely does not. */
function withinLimits({ fence, check, status, output }: Omit<Beat, "key">): Omit<Beat, "key"> {
  return {
    fence: fence === null ? null : Math.max(0, fence),
    check: check !== null && (check.length > nameCharsMax || !check.isWellFormed()) ? "" : check,
    status,
    output: output === null ? null : clipText(output, "outputChars"),
  };
}

/** Converts the errors of a consistent namespace to RPC errors. */
async function asRpc<Value>(run: () => Promise<Value>): Promise<Value> {
  try {
    return await run();
  } catch (error) {
    if (error instanceof RegistryFormatError) throw new RpcError(RpcCode.invalidArgument, error.message);
    if (error instanceof NamespaceError) throw new RpcError(refusalCodes[error.code], error.message);
    throw error;
  }
}

/** Reports a change that could not be made durable so that a client tries another member. */
async function durably<Value>(committing: Promise<Value>): Promise<Value> {
  try {
    return await committing;
  } catch (cause) {
    const reason = errorMessage(cause);
    const message = `the change is in effect but may be lost: ${reason}; repeat it at another member`;
    throw new RpcError(RpcCode.unavailable, message, { cause });
  }
}

const noEnd = new Uint8Array();
const refusalCodes = {
  invalid: RpcCode.invalidArgument,
  changed: RpcCode.aborted,
  removed: RpcCode.failedPrecondition,
  taken: RpcCode.alreadyExists,
  gone: RpcCode.notFound,
  full: RpcCode.resourceExhausted,
} as const;

/** Options of a deregistration. */
export type DeregisterOptions = {
  /** Remove only this incarnation. Default: any. */
  readonly fence?: number | null;
  /** `operator` blocks automatic re-registration for a minute. Default `client`. */
  readonly reason?: "client" | "operator";
  /** Leaves an instance that holds a role, whose work may still run. Default false. */
  readonly keepsRoleHolder?: boolean;
  /** The requester, for logs and for queries about the removed instance. */
  readonly by: string;
};

/** A heartbeat that identifies its instance by name. */
export type NamedBeat = Omit<Beat, "key"> & { readonly namespace: string; readonly id: string };
