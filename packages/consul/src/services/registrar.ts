/**
 * Carries out the writes of Consul's agent and catalog APIs.
 *
 * A service that a client registers from this member's own host is host-bound: it stays with this member and fails with it.
 * Any other is floating. `identity.ts` decides which instance an ID means.
 */

import { backoffMs, pause } from "@quorate/foundation";
import {
  type Check,
  type Health,
  hidingAttribute,
  homeMemberOf,
  hostMemberOf,
  type Instance,
  isHidden,
  keyOf,
  namespacePrefix,
  originOf,
  type Registration,
  registeredAtAttribute,
  registrationOf,
  withFallbackId,
} from "@quorate/registry";
import type { RegistryApi, RegistryCaller } from "@quorate/registry-server";
import { RpcCode, RpcError } from "@quorate/server";
import { badRequest, ConsulError } from "../http/response.ts";
import type { CatalogDeps, ServiceCatalog } from "./catalog.ts";
import type { DefinedCheck } from "./check-definition.ts";
import { findCheck, nodeMaintenancePrefix } from "./description.ts";
import { hasNodeAddress, Identities, originsOf } from "./identity.ts";
import { isTakenOver, nodeNamespace, nodeRegistration } from "./nodes.ts";
import { attributeNames, checked, serviceNamespace } from "./service-definition.ts";
import { newestFenceAt } from "./suspects.ts";

/** The registry calls that check the caller's permissions. */
export type RegistryAccess = Pick<
  RegistryApi,
  | "directory"
  | "modeOf"
  | "register"
  | "deregister"
  | "report"
  | "setMaintenance"
  | "setHiding"
  | "demandService"
  | "standing"
>;

/** The description of a host in `catalog/register`. */
export type HostDefinition = Parameters<typeof nodeRegistration>[0];

/** What a {@link Registrar} depends on. */
export type RegistrarDeps = Pick<CatalogDeps, "clock" | "registry"> & {
  readonly api: RegistryAccess;
  /** Logs a warning for the operator. */
  readonly warn: (message: string) => void;
};

/** How many services are warned about. */
const warningsMax = 1000;
/** In a CP namespace: how often a registration is placed again because its ID was taken meanwhile, and the pauses in between. */
const retriesMax = 6;
const retryBackoff = { firstMs: 20, maxMs: 640 };

/** Registers, changes and removes services, checks and nodes. */
export class Registrar {
  private readonly catalog: ServiceCatalog;
  private readonly identities: Identities;
  private readonly deps: RegistrarDeps;
  private readonly api: RegistryAccess;
  private readonly warned = new Set<string>();

  constructor(catalog: ServiceCatalog, deps: RegistrarDeps) {
    this.catalog = catalog;
    this.identities = new Identities(catalog, deps.registry);
    this.deps = deps;
    this.api = deps.api;
  }

  /** Registers a service through the agent API, or updates it. @throws ConsulError, RpcError */
  async register(registration: Registration, replacesChecks: boolean, caller: RegistryCaller): Promise<void> {
    for (let retries = 0; ; retries++) {
      try {
        return await this.registerOnce(registration, replacesChecks, caller);
      } catch (error) {
        const isTaken =
          error instanceof RpcError &&
          (error.code === RpcCode.alreadyExists || error.code === RpcCode.aborted);
        if (!isTaken || retries === retriesMax) throw error;
        // The directory follows the store, and shows the other registration in a moment.
        await pause(this.deps.clock, backoffMs(retries + 1, retryBackoff));
      }
    }
  }

  private async registerOnce(
    given: Registration,
    replacesChecks: boolean,
    caller: RegistryCaller,
  ): Promise<void> {
    const { nodes } = this.catalog;
    const isConsistent = this.api.modeOf(serviceNamespace) === "cp";
    const complete = {
      ...given,
      address: given.address || nodes.self.Address,
      // Instances of a CP namespace have no owner, and their leases remove them.
      node: isConsistent ? nodes.self.Node : "",
      checks: this.withAliases(given.checks, caller),
      attributes: {
        ...given.attributes,
        ...(given.address === "" ? { [attributeNames.addressOf]: "node" } : {}),
        [attributeNames.consulId]: given.id,
      },
    };
    const { id, fallbackId, origin, former, duplicates } = this.identities.place(complete, caller.address);
    // A hidden instance has probably ended, and a new fence tells its neighbours that it is the later one.
    const isNewLife = former !== null && isHidden(former);
    const mark = isNewLife ? undefined : former?.attributes[hidingAttribute];
    const attributes = { ...complete.attributes, ...(mark === undefined ? {} : { [hidingAttribute]: mark }) };
    const placed = checked(
      withFallbackId(this.deps.registry, { ...complete, id, attributes }, fallbackId, origin),
    );
    const isLocal = nodes.isLocal(caller.address);
    // The probes that a remote client defined must not gain access to this host.
    const dropsProbes =
      isLocal &&
      former?.checks.some(isProbed) === true &&
      !nodes.isLocal(former.attributes[attributeNames.registeredFrom] ?? "");
    // The checks that another host defined for another endpoint say nothing about this one.
    const isSuccessor =
      former !== null &&
      !originsOf(this.catalog, caller.address).includes(originOf(former)) &&
      (former.address !== placed.address || former.port !== placed.port);
    const options = {
      isNewLife,
      replacesChecks: replacesChecks || dropsProbes || isSuccessor,
      keepsRoleHolder: isSuccessor,
      hostMember: isLocal && !isConsistent ? nodes.selfId : null,
      formerFence: isConsistent && former === null ? 0 : null,
    };
    const instance = await this.api.register(placed, options, permitted(placed, caller));
    for (const duplicate of duplicates) await this.remove(duplicate, caller, true);
    this.warnOf(given.service);
    const ofNode = nodes.record(nodes.self.Node)?.maintenance ?? null;
    const maintenance =
      (isNewLife ? former.maintenance : null) ?? (ofNode === null ? null : nodeMaintenancePrefix + ofNode);
    if (maintenance !== null && instance.maintenance === null)
      await this.maintain(instance, maintenance, caller);
  }

  /** Removes a service, whichever member checks it. @throws ConsulError 404 */
  async deregister(id: string, caller: RegistryCaller): Promise<void> {
    await this.remove(this.find(id, caller), caller);
  }

  /** The instance that a caller means by an ID. @throws ConsulError 404; 400 if it may mean several */
  find(id: string, caller: RegistryCaller): Instance {
    const instance = this.identities.service(id, caller.address);
    if (instance !== null) return instance;
    throw unknownService(id);
  }

  /** {@link find} for a response, which shows no hidden instance. */
  findListed(id: string, caller: RegistryCaller): Instance {
    const instance = this.find(id, caller);
    if (isHidden(instance)) throw unknownService(id);
    return instance;
  }

  /** The ID with which the agent API lists an instance for a caller. */
  listedId(instance: Instance, caller: RegistryCaller): string {
    return this.identities.listedId(instance, caller.address);
  }

  /** Records the status that a client reports for a check. @throws ConsulError 404 if the check is not registered */
  async report(check: string, status: Health, output: string, caller: RegistryCaller): Promise<void> {
    const instance = this.identities.check(check, caller.address);
    // Some clients register again because of the status, others because of the words about the TTL.
    const unknown = `Unknown check ID ${JSON.stringify(check)}: it does not have associated TTL; register it again`;
    if (instance === null) throw new ConsulError(404, unknown);
    const { namespace, id } = instance;
    const [verdict] = await this.api.report(
      [{ namespace, id, fence: null, check: findCheck(instance, check)?.id ?? check, status, output }],
      permitted(instance, caller),
    );
    if (verdict === "unknown-check")
      throw new ConsulError(500, `CheckID ${JSON.stringify(check)} does not have associated TTL`);
    if (verdict !== "taken") throw new ConsulError(404, unknown);
    if (isHidden(instance) && originsOf(this.catalog, caller.address).includes(originOf(instance)))
      await this.show(instance);
  }

  /** Adds a check to a service, or (null) to this host. @throws ConsulError 404 */
  async addCheck(service: string | null, check: DefinedCheck, caller: RegistryCaller): Promise<void> {
    const { nodes } = this.catalog;
    if (service === null) {
      await this.change(nodes.record(nodes.self.Node) ?? nodeRegistration(nodes.self), [check], caller);
      return;
    }
    const instance = this.identities.service(service, caller.address);
    if (instance === null) throw new ConsulError(404, `ServiceID ${JSON.stringify(service)} does not exist`);
    await this.change(instance, [check], caller);
  }

  /** Removes a check. @throws ConsulError 404 */
  async removeCheck(check: string, caller: RegistryCaller): Promise<void> {
    const instance = this.identities.check(check, caller.address);
    if (instance === null)
      throw new ConsulError(
        404,
        `Unknown check ID ${JSON.stringify(check)}. Ensure that the check ID is passed, not the check name.`,
      );
    await this.dropCheck(instance, check, caller);
  }

  /** Puts a service into maintenance mode, or ends that mode if `reason` is null. @throws ConsulError 404 */
  async setMaintenance(id: string, reason: string | null, caller: RegistryCaller): Promise<void> {
    const instance = this.find(id, caller);
    const { nodes } = this.catalog;
    // The maintenance of the service's node continues.
    const ofNode = isTakenOver(instance)
      ? null
      : (nodes.record(nodes.of(instance).Node)?.maintenance ?? null);
    const marked = reason ?? (ofNode === null ? null : nodeMaintenancePrefix + ofNode);
    // The member that checks the instance may know that it is gone.
    if (!(await this.maintain(instance, marked, caller))) throw unknownService(id);
  }

  /** {@link setMaintenance} for this node. Its services are marked too, because the registry's other clients know no nodes. */
  async setNodeMaintenance(reason: string | null, caller: RegistryCaller): Promise<void> {
    const { self } = this.catalog.nodes;
    await this.api.setMaintenance(nodeNamespace, self.Node, reason, caller);
    const affected = this.catalog
      .on(self)
      .filter((each) => each.seq > 0 && !isTakenOver(each))
      .filter(({ maintenance }) => maintenance?.startsWith(nodeMaintenancePrefix) ?? reason !== null);
    const marked = reason === null ? null : nodeMaintenancePrefix + reason;
    await Promise.all(affected.map((instance) => this.maintain(instance, marked, caller)));
  }

  // --- external nodes

  /** Registers or updates an external node. A member maintains its own record. */
  async registerHost(
    host: HostDefinition,
    isKept: boolean,
    checks: readonly DefinedCheck[],
    caller: RegistryCaller,
  ): Promise<void> {
    const known = this.catalog.nodes.record(host.Node);
    const isMember = this.catalog.nodes.ofCluster.some(({ node }) => node.Node === host.Node);
    const isSame = isMember || (known !== null && isKept);
    if (isSame && checks.length === 0) return;
    await this.change(isSame && known !== null ? known : nodeRegistration(host), checks, caller);
    const node = this.catalog.nodes.find(host.Node);
    if (isSame || node === null) return;
    const moved = this.catalog
      .on(node)
      .filter((each) => hasNodeAddress(each) && each.address !== host.Address);
    await Promise.all(moved.map((instance) => this.update(instance, { address: host.Address }, caller)));
  }

  /** Registers a service of a node, or changes the one that the node's agent has with this ID. */
  async registerAt(host: string, registration: Registration, caller: RegistryCaller): Promise<void> {
    const { id, address, attributes } = registration;
    const known = this.at(host, id);
    if (known !== null && known.attributes[attributeNames.external] === undefined) {
      await this.update(known, overridden(known, registration), caller);
      if (isHidden(known)) await this.show(known);
      return;
    }
    const hosts = this.catalog.nodes.find(host)?.Address ?? "";
    const addressOf = address === "" ? { [attributeNames.addressOf]: "node" } : {};
    const complete = {
      ...registration,
      id: `${id}@${host}`,
      node: host,
      address: address || hosts,
      attributes: {
        ...attributes,
        ...addressOf,
        [attributeNames.consulId]: id,
        [attributeNames.external]: "true",
      },
    };
    await this.api.register(checked(complete), { replacesChecks: false }, caller);
  }

  /** Records the status of a check that belongs to a service on `host`. @throws ConsulError 400 */
  async reportAt(host: string, service: string, check: DefinedCheck, caller: RegistryCaller): Promise<void> {
    const instance = this.serviceAt(host, service);
    await this.change(instance, [{ ...check, id: findCheck(instance, check.id)?.id ?? check.id }], caller);
  }

  /** A node's service by its ID. @throws ConsulError 400 */
  serviceAt(host: string, service: string): Instance {
    const instance = this.at(host, service);
    if (instance !== null) return instance;
    throw badRequest(`Missing service registration: ${host} has no service ${JSON.stringify(service)}`);
  }

  /**
   * Removes a check, a service, or, if neither is named, a whole node. Removing something that does not exist succeeds.
   */
  async deregisterAt(host: string, service: string, check: string, caller: RegistryCaller): Promise<void> {
    const { nodes } = this.catalog;
    if (check !== "") {
      const node = nodes.find(host);
      const there = [nodes.record(host), ...(node === null ? [] : this.catalog.on(node))];
      const instance = there.find((each) => each !== null && findCheck(each, check) !== undefined) ?? null;
      if (instance !== null) await this.dropCheck(instance, check, caller);
      return;
    }
    if (service !== "") {
      const instance = this.at(host, service);
      if (instance !== null) await this.remove(instance, caller);
      return;
    }
    const node = nodes.find(host);
    if (node === null) return;
    const member = nodes.ofCluster.find((each) => each.node.Node === host);
    // A running agent would register its services again, and floating ones do not run on a member's host.
    if (member !== undefined && member.health !== "failed") return;
    const there = this.catalog.on(node).filter((each) => member === undefined || hostMemberOf(each) !== null);
    await Promise.all(there.map((instance) => this.remove(instance, caller)));
    if (member === undefined)
      await this.api.deregister(nodeNamespace, host, { by: byConsul(caller) }, caller);
  }

  /** @throws ConsulError 400 if floating instances of several hosts have the ID */
  private at(host: string, service: string): Instance | null {
    const node = this.catalog.nodes.find(host);
    return node === null ? null : this.identities.onNode(node, service);
  }

  /** Replaces the IDs in alias checks by registry IDs. */
  private withAliases(checks: readonly DefinedCheck[], { address }: RegistryCaller): readonly DefinedCheck[] {
    return checks.map((check) =>
      check.probe.kind === "alias"
        ? {
            ...check,
            probe: { kind: "alias", instance: this.identities.aliased(check.probe.instance, address) },
          }
        : check,
    );
  }

  /** Warns once about a name that HTTP accepts but DNS cannot serve. */
  private warnOf(service: string): void {
    const { warned } = this;
    if (warned.has(service) || warned.size >= warningsMax) return;
    const others = this.api.directory.spellings(serviceNamespace, service).filter((name) => name !== service);
    const isName = service.split(".").every((label) => /^(?!-)[A-Za-z\d-]{1,63}(?<!-)$/.test(label));
    if (others.length === 0 && isName) return;
    warned.add(service);
    const reason = isName
      ? `has the same DNS name as ${others.join(", ")}`
      : "is not a valid DNS label, which has at most 63 letters, digits and hyphens";
    this.deps.warn(`the service ${JSON.stringify(service)} cannot be resolved reliably by DNS: it ${reason}`);
  }

  /** Adds checks to a service or a node, or changes them. */
  private async change(
    known: Instance | Registration,
    checks: readonly DefinedCheck[],
    caller: RegistryCaller,
  ): Promise<void> {
    const { nodes } = this.catalog;
    // A node has no client of its own: it belongs to the first one that adds a probe.
    const isFree = known.namespace === nodeNamespace && !known.checks.some(isProbed);
    const from = isFree
      ? caller.address
      : (known.attributes[attributeNames.registeredFrom] ?? caller.address);
    const isSameHost =
      from === caller.address ||
      (hostMemberOf(known) === nodes.selfId && nodes.isLocal(from) && nodes.isLocal(caller.address));
    // Probes may go to the host from which an instance was registered, and only that host may define them.
    if (checks.some(isProbed) && !isSameHost)
      throw badRequest(
        `Invalid check: only ${from}, which registered ${known.id}, may add a check that probes it`,
      );
    const attributes = { ...known.attributes, [attributeNames.registeredFrom]: from };
    await this.update(
      known,
      { checks: merged(known.checks, this.withAliases(checks, caller)), attributes },
      caller,
    );
  }

  private async dropCheck(instance: Instance, check: string, caller: RegistryCaller): Promise<void> {
    const dropped = findCheck(instance, check);
    await this.update(instance, { checks: instance.checks.filter((each) => each !== dropped) }, caller, true);
  }

  /** Changes a registration. Its binding and its origin stay, whoever calls at whichever member. */
  private async update(
    known: Instance | Registration,
    changes: Partial<Registration>,
    caller: RegistryCaller,
    replacesChecks = false,
  ): Promise<void> {
    const changed = { ...registrationOf(known), ...changes };
    const home = homeMemberOf(known) ?? ("owner" in known ? known.owner : 0);
    const attributes = {
      ...changed.attributes,
      ...(home === 0 ? {} : { [registeredAtAttribute]: String(home) }),
    };
    const address = changed.attributes[attributeNames.registeredFrom] ?? caller.address;
    // An update never revives an instance that was deregistered meanwhile, and does not end a drain.
    const incarnation = "fence" in known ? { isUpdate: true, formerFence: known.fence } : {};
    const options = { replacesChecks, hostMember: hostMemberOf(known), ...incarnation };
    try {
      await this.api.register(checked({ ...changed, attributes }), options, {
        ...permitted(known, caller),
        address,
      });
    } catch (error) {
      if (error instanceof RpcError && error.code === RpcCode.notFound)
        throw new ConsulError(404, error.message);
      throw error;
    }
  }

  /** Shows a hidden instance that has proved to run. */
  private async show(known: Instance): Promise<void> {
    const instance = this.catalog.directory.instance(keyOf(known));
    if (instance?.fence === known.fence && isHidden(instance))
      await this.api.setHiding(instance, newestFenceAt(this.catalog, instance));
  }

  private maintain(instance: Instance, reason: string | null, caller: RegistryCaller): Promise<boolean> {
    return this.api.setMaintenance(instance.namespace, instance.id, reason, permitted(instance, caller));
  }

  private async remove(instance: Instance, caller: RegistryCaller, keepsRoleHolder = false): Promise<void> {
    const { namespace, id } = instance;
    await this.api.deregister(
      namespace,
      id,
      { by: byConsul(caller), keepsRoleHolder },
      permitted(instance, caller),
    );
  }
}

function unknownService(id: string): ConsulError {
  return new ConsulError(
    404,
    `Unknown service ID ${JSON.stringify(id)}. Ensure that the service ID is passed, not the service name.`,
  );
}

/** Whether a member connects to the instance for this check. */
function isProbed({ probe }: Check | DefinedCheck): boolean {
  return probe.kind !== "ttl" && probe.kind !== "alias" && probe.kind !== "none";
}

function merged(known: readonly DefinedCheck[], added: readonly DefinedCheck[]): readonly DefinedCheck[] {
  return [...added, ...known.filter(({ id }) => !added.some((check) => check.id === id))];
}

/**
 * What `catalog/register` changes of an agent's service. Consul's agent soon restores the fields that such a request leaves out,
 * so they stay here.
 */
function overridden(known: Instance, given: Registration): Partial<Registration> {
  const kept = { ...known.attributes };
  if (given.address !== "") delete kept[attributeNames.addressOf];
  if (given.port !== 0) delete kept[attributeNames.ports];
  const isEmpty = (values: object): boolean => Object.keys(values).length === 0;
  return {
    service: given.service,
    tags: given.tags,
    address: given.address || known.address,
    port: given.port || known.port,
    meta: isEmpty(given.meta) ? known.meta : given.meta,
    taggedAddresses: isEmpty(given.taggedAddresses) ? known.taggedAddresses : given.taggedAddresses,
    weights: given.weights.passing === 1 && given.weights.warning === 1 ? known.weights : given.weights,
    checks: merged(
      known.checks,
      given.checks.map((check) => ({ ...check, id: findCheck(known, check.id)?.id ?? check.id })),
    ),
    attributes: { ...kept, ...given.attributes },
  };
}

/** A permission on the key with the ID that the client gave also covers the registry ID that a second host gets for it. */
function permitted(
  { namespace, service, id, attributes }: Registration,
  caller: RegistryCaller,
): RegistryCaller {
  const givenId = attributes[attributeNames.consulId] ?? id;
  if (givenId === id || givenId === service || attributes[attributeNames.external] !== undefined)
    return caller;
  const prefix = `${namespacePrefix(namespace)}${service}/`;
  const demand: RegistryCaller["demand"] = (access, key, rangeEnd) => {
    try {
      caller.demand(access, key, rangeEnd);
    } catch (error) {
      if (!Buffer.from(prefix + id).equals(key)) throw error;
      caller.demand(access, Buffer.from(prefix + givenId), rangeEnd);
    }
  };
  return { ...caller, demand };
}

function byConsul({ address }: RegistryCaller): string {
  return `${address}, through Consul's API`;
}
