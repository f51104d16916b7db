/**
 * Converts the service definitions of Consul's clients to registrations.
 *
 * Fields that the registry lacks but clients read back are stored as attributes.
 */

import { type Registration, RegistryFormatError, readRegistration } from "@quorate/registry";
import { Fields } from "../http/fields.ts";
import { parsedToJson } from "../http/json.ts";
import { badRequest } from "../http/response.ts";
import { type DefinedCheck, readCheck, textOf } from "./check-definition.ts";

/** Where services of Consul's clients are in the registry. */
export const serviceNamespace = "default";

/** Attributes of instances that are registered here. */
export const attributeNames = {
  /** The ID by which clients know it, if that is not the registry's. */
  consulId: "consulId",
  /** `node`: the client gave no address, and the one that is there is the node's. */
  addressOf: "addressOf",
  /** The client's address: checks may go there. */
  registeredFrom: "registeredFrom",
  /** `true`: it was registered through the catalog, and is no agent's. */
  external: "external",
  enableTagOverride: "enableTagOverride",
  socketPath: "socketPath",
  region: "region",
  /** The named ports, as JSON. The default one is also the instance's port. */
  ports: "ports",
  /** A host's UUID, and its member ID if it is a member. */
  nodeId: "nodeId",
  member: "member",
  /** The fields of external proxies, as JSON. */
  kind: "kind",
  proxy: "proxy",
  connect: "connect",
} as const;

/** One of a service's named ports. */
export type NamedPort = { readonly Name: string; readonly Port: number; readonly Default: boolean };

/** The named ports of a service. Any client of the registry can write the attribute, so a malformed one counts as none. */
export function portsOf({ attributes }: Pick<Registration, "attributes">): readonly NamedPort[] {
  const text = attributes[attributeNames.ports];
  if (text === undefined) return [];
  try {
    return readPorts(new Fields({ Ports: JSON.parse(text) as unknown }));
  } catch {
    return [];
  }
}

/** Consul's bounds of metadata. */
const metaMax = 64;
const metaKeyCharsMax = 128;
const metaValueCharsMax = 512;

/** Reads the service of `agent/service/register`, with its checks. @throws ConsulError 400 */
export function readAgentService(fields: Fields): Registration {
  const name = textOf(fields, "Name");
  if (name === "") throw badRequest("Missing service name");
  if (textOf(fields, "Kind") !== "")
    throw badRequest(
      `Kind ${JSON.stringify(textOf(fields, "Kind"))} is not supported: proxies and gateways need a service mesh`,
    );
  if (fields.object("Connect")?.has("SidecarService") === true)
    throw badRequest("Connect.SidecarService is not supported: sidecars need a service mesh; leave it out");
  const id = textOf(fields, "ID") || name;
  const bodies = [fields.object("Check"), ...(fields.objects("Checks") ?? [])];
  const filled = bodies.filter((body) => body !== null && !body.isEmpty) as readonly Fields[];
  const checks = filled.map((body, at) => {
    const number = filled.length > 1 ? `:${at + 1}` : "";
    return readCheck(body, { id: `service:${id}${number}`, name: `Service '${name}' check` });
  });
  return checked({ ...readService(fields, id, name), checks });
}

/** Reads the service of `catalog/register`; its checks come beside it. @throws ConsulError 400 */
export function readCatalogService(fields: Fields, checks: readonly DefinedCheck[]): Registration {
  const name = textOf(fields, "Service");
  if (name === "") throw badRequest("Must provide service name with ID");
  const service = readService(fields, textOf(fields, "ID") || name, name);
  const attributes: Record<string, string> = { ...service.attributes };
  // Quorate only stores these fields, for the program that registered the proxy.
  if (textOf(fields, "Kind") !== "") attributes[attributeNames.kind] = textOf(fields, "Kind");
  for (const [field, attribute] of [
    ["Proxy", attributeNames.proxy],
    ["Connect", attributeNames.connect],
  ] as const) {
    const value = fields.value(field);
    if (value !== null) attributes[attribute] = parsedToJson(value);
  }
  return checked({ ...service, checks, attributes });
}

/** A registration in the form and within the bounds of the registry. @throws ConsulError 400 */
export function checked(registration: Registration): Registration {
  try {
    return readRegistration(registration);
  } catch (error) {
    if (error instanceof RegistryFormatError) throw badRequest(`Invalid registration: ${error.message}`);
    throw error;
  }
}

/** Metadata of a service or a node. @throws ConsulError 400 */
export function readMeta(
  fields: Fields,
  name: string,
  kind: "Service" | "Node",
): Readonly<Record<string, string>> {
  const meta = fields.pairs(name) ?? {};
  const entries = Object.entries(meta);
  const wrong = (why: string): Error => badRequest(`Invalid ${kind} Meta: ${why}`);
  if (entries.length > metaMax) throw wrong(`it cannot contain more than ${metaMax} key/value pairs`);
  for (const [key, value] of entries) {
    const pair = `Couldn't load metadata pair (${JSON.stringify(key.slice(0, metaKeyCharsMax))})`;
    if (key === "") throw wrong(`${pair}: Key cannot be blank`);
    if (!/^[\w-]+$/.test(key)) throw wrong(`${pair}: Key contains invalid characters`);
    if (key.length > metaKeyCharsMax)
      throw wrong(`${pair}: Key is too long (limit: ${metaKeyCharsMax} characters)`);
    if (value.length > metaValueCharsMax)
      throw wrong(`${pair}: Value is too long (limit: ${metaValueCharsMax} characters)`);
  }
  return meta;
}

/** Rejects wildcard addresses, at which no instance can be reached. @throws ConsulError 400 */
export function readAddress(fields: Fields, name: string): string {
  const address = textOf(fields, name);
  if (/^(0\.0\.0\.0|\[?::\]?)$/.test(address)) throw badRequest("Invalid service address");
  return address;
}

/** Only the scope `default` exists, and no peer. @throws ConsulError 400 */
export function checkScope(fields: Fields): void {
  for (const name of ["Namespace", "Partition"]) {
    const value = textOf(fields, name);
    if (value !== "" && value !== "default") throw badRequest(`Invalid ${name}: only default is supported`);
  }
  if (textOf(fields, "PeerName") !== "")
    throw badRequest("Invalid PeerName: Quorate does not support cluster peering");
}

function readService(fields: Fields, id: string, name: string): Registration {
  checkScope(fields);
  const locality = fields.object("Locality");
  const attributes: Record<string, string> = {};
  const note = (attribute: string, value: string): void => {
    if (value !== "") attributes[attribute] = value;
  };
  note(attributeNames.enableTagOverride, fields.flag("EnableTagOverride") === true ? "true" : "");
  note(attributeNames.socketPath, textOf(fields, "SocketPath"));
  note(attributeNames.region, locality === null ? "" : textOf(locality, "Region"));
  const ports = readPorts(fields);
  note(attributeNames.ports, ports.length === 0 ? "" : JSON.stringify(ports));
  const given = readPort(fields);
  const port = ports.find(({ Default }) => Default)?.Port ?? given;
  // Responses have both, and clients send back what they have read.
  if (given !== 0 && given !== port)
    throw badRequest(
      `Invalid Ports: Port is ${given}, but the default of Ports is ${port}; give only one of the two`,
    );
  return {
    namespace: serviceNamespace,
    service: name,
    id,
    address: readAddress(fields, "Address"),
    port,
    tags: fields.texts("Tags") ?? [],
    meta: readMeta(fields, "Meta", "Service"),
    taggedAddresses: fields.mapped("TaggedAddresses", (endpoint) => ({
      address: readAddress(endpoint, "Address"),
      port: readPort(endpoint),
    })),
    weights: readWeights(fields),
    zone: locality === null ? "" : textOf(locality, "Zone"),
    node: "",
    checks: [],
    attributes,
  };
}

function readPort(fields: Fields): number {
  const port = Number(fields.whole("Port") ?? 0n);
  if (port > 65_535) throw badRequest(`Invalid port: ${port} is above 65535`);
  return port;
}

function readPorts(fields: Fields): readonly NamedPort[] {
  const ports = (fields.objects("Ports") ?? []).map((each) => ({
    Name: textOf(each, "Name"),
    Port: readPort(each),
    Default: each.flag("Default") === true,
  }));
  if (ports.some(({ Name, Port }) => Name.trim() === "" || Port === 0))
    throw badRequest("Invalid Ports: each needs a Name and a Port above 0");
  if (new Set(ports.map(({ Name }) => Name)).size < ports.length)
    throw badRequest("Invalid Ports: each needs a Name of its own");
  if (ports.length > 0 && ports.filter(({ Default }) => Default).length !== 1)
    throw badRequest("Invalid Ports: mark exactly one of them as Default");
  return ports;
}

function readWeights(fields: Fields): Registration["weights"] {
  const weights = fields.object("Weights");
  if (weights === null || weights.isEmpty) return { passing: 1, warning: 1 };
  const passing = Number(weights.whole("Passing") ?? 1n);
  const warning = Number(weights.whole("Warning") ?? 1n);
  if (passing < 1) throw badRequest("Invalid Weights: Passing must be greater than 0");
  if (passing > 65_535 || warning > 65_535) throw badRequest("Invalid Weights: they must be at most 65535");
  return { passing, warning };
}
