/**
 * Registers and changes what Consul's clients name by their own IDs.
 *
 * For Consul an ID is one agent's affair: an agent is on every host, and `web` on three hosts is three instances. Here members take
 * the part of agents, clients may change from one to another, and an ID belongs to the cluster. An ID that says no more than the
 * service's name, which is what those get who give none, is therefore told apart by the address that it has; who names it later
 * means the one that he registered.
 */

import { type Check, type Health, type Instance, keyOf, type Registration } from "@quorate/registry";
import type { RegistryCaller, RegistryDesk } from "@quorate/server";
import { badRequest, ConsulError } from "../http/answer.ts";
import type { ServiceCatalog } from "./catalog.ts";
import type { DefinedCheck } from "./check-definition.ts";
import { consulIdOf } from "./description.ts";
import { nodeNamespace, nodeRegistration } from "./nodes.ts";
import { attributeNames, checked, serviceNamespace } from "./service-definition.ts";

/** The registry, for whoever may be somebody that may do something. */
export type ServiceDesk = Pick<
  RegistryDesk,
  | "directory"
  | "modeOf"
  | "register"
  | "deregister"
  | "report"
  | "setMaintenance"
  | "demandService"
  | "standing"
>;

/** What `catalog/register` says of a host. */
export type HostDefinition = Parameters<typeof nodeRegistration>[0];

/** Instances that an error names. */
const namesMax = 5;
/** Services about which somebody is warned. */
const warningsMax = 1000;

/** Carries out orders. */
export class Registrar {
  private readonly catalog: ServiceCatalog;
  private readonly desk: ServiceDesk;
  /** Takes sentences that whoever runs the cluster should read. */
  private readonly warn: (message: string) => void;
  private readonly warned = new Set<string>();

  constructor(catalog: ServiceCatalog, desk: ServiceDesk, warn: (message: string) => void) {
    this.catalog = catalog;
    this.desk = desk;
    this.warn = warn;
  }

  /** Registers a service of this agent, or changes what is said of it. @throws ConsulError, RpcError */
  async register(registration: Registration, replacesChecks: boolean, caller: RegistryCaller): Promise<void> {
    const { service, id, attributes } = registration;
    const isAddressed = registration.address !== "";
    const address = isAddressed ? registration.address : this.catalog.nodes.self.Address;
    const complete = {
      ...registration,
      address,
      checks: this.withAliases(registration.checks, caller),
      attributes: isAddressed ? attributes : { ...attributes, [attributeNames.addressOf]: "node" },
    };
    const { self } = this.catalog.nodes;
    // Nobody owns what all have agreed on.
    const node = this.desk.modeOf(serviceNamespace) === "cp" ? self.Node : "";
    const named = id === service ? this.distinguished(complete, caller) : complete;
    const instance = await this.desk.register({ ...named, node }, { replacesChecks }, caller);
    this.warnOf(service);
    const maintenance = this.catalog.nodes.record(self.Node)?.maintenance ?? null;
    if (maintenance !== null && instance.maintenance === null)
      await this.desk.setMaintenance(serviceNamespace, instance.id, nodeReason(maintenance), caller);
  }

  /** Removes a service, whoever looks after it. @throws ConsulError 404 */
  async deregister(id: string, caller: RegistryCaller): Promise<void> {
    const { namespace, id: known } = this.find(id, caller);
    await this.desk.deregister(namespace, known, { by: byConsul(caller) }, caller);
  }

  /** The instance that a caller means by an ID. @throws ConsulError 404; 400: he may mean several */
  find(id: string, caller: RegistryCaller): Instance {
    const exact = this.desk.directory.instance(keyOf({ namespace: serviceNamespace, id }));
    const named = this.catalog.withId(id, caller.address);
    const found = exact === null || named.includes(exact) ? named : [exact, ...named];
    const instance = this.choose(found, `Service ID ${JSON.stringify(id)}`, caller);
    if (instance !== null) return instance;
    throw new ConsulError(
      404,
      `Unknown service ID ${JSON.stringify(id)}. Ensure that the service ID is passed, not the service name.`,
    );
  }

  /** Takes the state that a client reports of a check. @throws ConsulError 404: it is registered no more, or never was */
  async report(check: string, status: Health, output: string, caller: RegistryCaller): Promise<void> {
    const instance = this.choose(
      this.catalog.withCheck(check, caller.address),
      `Check ID ${JSON.stringify(check)}`,
      caller,
    );
    // Some clients register again because of the status, others because of the words about the TTL.
    const unknown = `Unknown check ID ${JSON.stringify(check)}: it does not have associated TTL; register it again`;
    if (instance === null) throw new ConsulError(404, unknown);
    const { namespace, id } = instance;
    const [verdict] = await this.desk.report([{ namespace, id, fence: null, check, status, output }], caller);
    if (verdict === "unknown-check")
      throw new ConsulError(500, `CheckID ${JSON.stringify(check)} does not have associated TTL`);
    if (verdict !== "taken") throw new ConsulError(404, unknown);
  }

  /** Adds a check to a service, or (null) to this host. @throws ConsulError 404 */
  async addCheck(service: string | null, check: DefinedCheck, caller: RegistryCaller): Promise<void> {
    const { nodes } = this.catalog;
    if (service === null) {
      await this.change(nodes.record(nodes.self.Node) ?? nodeRegistration(nodes.self), [check], caller);
      return;
    }
    const named = this.catalog.withId(service, caller.address);
    const instance = this.choose(named, `Service ID ${JSON.stringify(service)}`, caller);
    if (instance === null) throw new ConsulError(404, `ServiceID ${JSON.stringify(service)} does not exist`);
    await this.change(instance, [check], caller);
  }

  /** Removes a check. @throws ConsulError 404 */
  async removeCheck(check: string, caller: RegistryCaller): Promise<void> {
    const instance = this.choose(
      this.catalog.withCheck(check, caller.address),
      `Check ID ${JSON.stringify(check)}`,
      caller,
    );
    if (instance === null)
      throw new ConsulError(
        404,
        `Unknown check ID ${JSON.stringify(check)}. Ensure that the check ID is passed, not the check name.`,
      );
    await this.dropCheck(instance, check, caller);
  }

  /** Takes a service out of service for a reason, or (null) back. @throws ConsulError 404 */
  async setMaintenance(id: string, reason: string | null, caller: RegistryCaller): Promise<void> {
    const { namespace, id: known } = this.find(id, caller);
    await this.desk.setMaintenance(namespace, known, reason, caller);
  }

  /** The same for this host, and all that runs on it: other ways of looking for services know no hosts. */
  async setNodeMaintenance(reason: string | null, caller: RegistryCaller): Promise<void> {
    const { nodes } = this.catalog;
    const former = nodes.record(nodes.self.Node)?.maintenance ?? null;
    await this.desk.setMaintenance(nodeNamespace, nodes.self.Node, reason, caller);
    for (const { namespace, id, maintenance } of this.catalog.on(nodes.self)) {
      const isFree = maintenance === null || (former !== null && maintenance === nodeReason(former));
      if (isFree)
        await this.desk.setMaintenance(namespace, id, reason === null ? null : nodeReason(reason), caller);
    }
  }

  // --- hosts that are no members

  /** Registers a host, or changes what is said of it; a member says that itself. */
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
  }

  /** Registers a service of a host. */
  async registerAt(host: string, registration: Registration, caller: RegistryCaller): Promise<void> {
    const { id, address, attributes } = registration;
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
    await this.desk.register(checked(complete), { replacesChecks: false }, caller);
  }

  /** Takes the state of a check of a service that a host has. @throws ConsulError 400 */
  async reportAt(host: string, service: string, check: DefinedCheck, caller: RegistryCaller): Promise<void> {
    const instance = this.at(host, service);
    if (instance === null)
      throw badRequest(`Missing service registration: ${host} has no service ${JSON.stringify(service)}`);
    await this.change(instance, [check], caller);
  }

  /** Removes a check, a service, or (neither is named) a host with all that it has. What is not there is removed. */
  async deregisterAt(host: string, service: string, check: string, caller: RegistryCaller): Promise<void> {
    const { nodes } = this.catalog;
    const by = { by: byConsul(caller) };
    if (check !== "") {
      const node = nodes.find(host);
      const there = [nodes.record(host), ...(node === null ? [] : this.catalog.on(node))];
      const instance = there.find((each) => each?.checks.some(({ id }) => id === check)) ?? null;
      if (instance !== null) await this.dropCheck(instance, check, caller);
      return;
    }
    if (service !== "") {
      const instance = this.at(host, service);
      if (instance !== null) await this.desk.deregister(instance.namespace, instance.id, by, caller);
      return;
    }
    const node = nodes.find(host);
    const isMember = nodes.ofCluster.some((member) => member.node.Node === host);
    if (node === null || isMember) return;
    for (const { namespace, id } of this.catalog.on(node))
      await this.desk.deregister(namespace, id, by, caller);
    await this.desk.deregister(nodeNamespace, host, by, caller);
  }

  private at(host: string, service: string): Instance | null {
    const node = this.catalog.nodes.find(host);
    const there = node === null ? [] : this.catalog.on(node);
    return there.find((instance) => consulIdOf(instance) === service) ?? null;
  }

  /** Other services, whose state is copied, by their ids in the registry. */
  private withAliases(checks: readonly DefinedCheck[], { address }: RegistryCaller): readonly DefinedCheck[] {
    return checks.map((check) => {
      const { probe } = check;
      const [known] = probe.kind === "alias" ? this.catalog.withId(probe.instance, address) : [];
      return known === undefined ? check : { ...check, probe: { kind: "alias", instance: known.id } };
    });
  }

  /** An instance with an ID that is only its service's name, by an id of its own. */
  private distinguished(registration: Registration, { address: from }: RegistryCaller): Registration {
    const { id, address, port, attributes } = registration;
    const own = `${id}@${address.includes(":") ? `[${address}]` : address}:${port}`;
    const isThere = (each: Instance): boolean => each.address === address && each.port === port;
    const known = this.catalog
      .withId(id, from)
      .filter((each) => each.attributes[attributeNames.external] === undefined);
    const former =
      known.find(isThere) ??
      // Who registers anew with another address, at the same member, means the same.
      known.find((each) => this.isOwn(each) && each.attributes[attributeNames.registeredFrom] === from);
    return checked({
      ...registration,
      id: former?.id ?? own,
      attributes: { ...attributes, [attributeNames.consulId]: id },
    });
  }

  /** Of several with the same ID the one that the caller registered, here, or at least somewhere. */
  private choose(
    found: readonly Instance[],
    what: string,
    { address: from }: RegistryCaller,
  ): Instance | null {
    const points = (instance: Instance): number =>
      (this.isOwn(instance) ? 2 : 0) + (instance.attributes[attributeNames.registeredFrom] === from ? 1 : 0);
    const most = found.reduce((best, each) => Math.max(best, points(each)), 0);
    const [instance = null, other] = found.filter((each) => points(each) === most);
    if (instance === null || other === undefined) return instance;
    const names = found.slice(0, namesMax).map(({ id }) => id);
    const more = found.length > namesMax ? ` and ${found.length - namesMax} others` : "";
    throw badRequest(`${what} may mean any of ${names.join(", ")}${more}: name one of these`);
  }

  /** Names that HTTP takes and DNS does not are told once: somebody may look for them there in vain. */
  private warnOf(service: string): void {
    const { warned } = this;
    if (warned.has(service) || warned.size >= warningsMax) return;
    const others = this.desk.directory
      .spellings(serviceNamespace, service)
      .filter((name) => name !== service);
    const isName = service.split(".").every((label) => /^(?!-)[A-Za-z\d-]{1,63}(?<!-)$/.test(label));
    if (others.length === 0 && isName) return;
    warned.add(service);
    const reason = isName
      ? `is the same name as ${others.join(", ")} there`
      : "is no name there: labels have letters, digits and hyphens, and 63 characters at most";
    this.warn(`the service ${JSON.stringify(service)} cannot be found by DNS as it should: it ${reason}`);
  }

  private isOwn({ owner }: Instance): boolean {
    return this.catalog.nodes.ofCluster.some(({ id, health }) => id === owner && health === "self");
  }

  /** Adds checks to what is registered, or changes them. */
  private async change(
    known: Instance | Registration,
    checks: readonly DefinedCheck[],
    caller: RegistryCaller,
  ): Promise<void> {
    const from = known.attributes[attributeNames.registeredFrom];
    const isLooking = checks.some(({ probe }) => !["ttl", "alias", "none"].includes(probe.kind));
    // Checks may go to the address from which an instance was registered, and by nobody else's order.
    if (isLooking && from !== undefined && from !== caller.address)
      throw badRequest(`Invalid check: only ${from}, which registered ${known.id}, may have it looked at`);
    const registration = checked({ ...registrationOf(known), checks: this.withAliases(checks, caller) });
    await this.desk.register(
      registration,
      { replacesChecks: false },
      { ...caller, address: from ?? caller.address },
    );
  }

  private async dropCheck(instance: Instance, check: string, caller: RegistryCaller): Promise<void> {
    const checks = instance.checks.filter(({ id }) => id !== check);
    const address = instance.attributes[attributeNames.registeredFrom] ?? caller.address;
    await this.desk.register(
      checked({ ...registrationOf(instance), checks }),
      { replacesChecks: true },
      { ...caller, address },
    );
  }
}

function registrationOf(known: Instance | Registration): Registration {
  const {
    namespace,
    service,
    id,
    address,
    port,
    tags,
    meta,
    taggedAddresses,
    weights,
    zone,
    node,
    attributes,
  } = known;
  const checks: readonly (Check | DefinedCheck)[] = known.checks;
  return {
    namespace,
    service,
    id,
    address,
    port,
    tags,
    meta,
    taggedAddresses,
    weights,
    zone,
    node,
    checks,
    attributes,
  };
}

/** Of an instance whose host is in maintenance. */
function nodeReason(reason: string): string {
  return `node maintenance: ${reason}`;
}

function byConsul({ address }: RegistryCaller): string {
  return `${address}, through Consul's API`;
}
