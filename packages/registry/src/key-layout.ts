/**
 * The store layout of a consistent namespace: one key per instance, as in etcd's `naming/endpoints`. gRPC resolvers
 * therefore find services unchanged (`etcd:///NAMESPACE/SERVICE`), and entries that other programs write are visible
 * here.
 */

import { FieldReader, RegistryFormatError } from "./records/field-reader.ts";
import type { Instance } from "./records/instance.ts";
import { packTags } from "./records/packed-tags.ts";
import { readRecord } from "./records/read-record.ts";

/** The prefix of the keys that mark namespaces as CP. */
export const namespacesPrefix = "quorate/registry/namespaces/";
/** The prefix of the keys that record the holders of roles. */
export const rolesPrefix = "quorate/registry/roles/";

/** The prefix of the temporary keys that record removals by an operator. */
export const removalsPrefix = "quorate/registry/removals/";

/** The prefix of a namespace's instance keys. */
export function namespacePrefix(namespace: string): string {
  return `${namespace}/`;
}

/** The key of an instance. @throws RegistryFormatError if a name would make the key ambiguous */
export function instanceKey({
  namespace,
  service,
  id,
}: Pick<Instance, "namespace" | "service" | "id">): string {
  for (const name of [namespace, service]) {
    if (name.includes("/"))
      throw new RegistryFormatError(
        `"${name}" has a slash, which names in a consistent namespace cannot have`,
      );
  }
  return `${namespacePrefix(namespace)}${service}/${id}`;
}

/** The service and ID in the key of an instance; null if the key is not one. */
export function splitInstanceKey(
  namespace: string,
  key: string,
): { readonly service: string; readonly id: string } | null {
  const [, service, id] = /^([^/]+)\/(.+)$/s.exec(key.slice(namespacePrefix(namespace).length)) ?? [];
  return service === undefined || id === undefined ? null : { service, id };
}

/** The key that records the single holder of a role. */
export function roleKey(namespace: string, service: string, role: string): string {
  return `${rolesPrefix}${namespace}/${service}/${role}`;
}

/**
 * The attribute of an instance whose role belongs to one process, which names its fence in every call. Without it, the role belongs to
 * whoever uses the ID, such as a script that repeats its registration.
 */
export const processRoleAttribute = "processRole";

/** Why an ID cannot be registered: another incarnation of it has the role with this key. */
export function roleHeldText(id: string, key: string): string {
  const [, service, ...role] = key.slice(rolesPrefix.length).split("/");
  return `${id} is ${role.join("/")} of ${service} in another process; stop that process, or wait for its TTL if it has died`;
}

/** The key that blocks automatic re-registration after a removal by an operator. Its value names the operator. */
export function removalKey(namespace: string, id: string): string {
  return `${removalsPrefix}${namespace}/${id}`;
}

/** The key that keeps an instance's maintenance and drain after its own key has expired. */
export function outOfServiceKey(namespace: string, id: string): string {
  return `quorate/registry/out-of-service/${namespace}/${id}`;
}

/** The value of an instance: the address that resolvers read, with the other fields in its metadata. */
export function encodeEndpoint(instance: Omit<Instance, "fence" | "seq" | "owner" | "changedUs">): string {
  const { address, port } = instance;
  const host = address.includes(":") ? `[${address}]` : address;
  return JSON.stringify({
    Op: 0,
    Addr: port === 0 ? host : `${host}:${port}`,
    Metadata: { quorate: packTags(instance) },
  });
}

/** The version of a key. Its fence is the revision at which it was created. */
export type KeyVersion = { readonly createRevision: number; readonly version: number };

/** Decodes an instance; null if the key holds none. An entry from another program is healthy and has only an address. */
export function readEndpoint(
  namespace: string,
  key: string,
  value: string,
  { createRevision, version }: KeyVersion,
): Instance | null {
  const names = splitInstanceKey(namespace, key);
  if (names === null) return null;
  const { service, id } = names;
  const order = { fence: createRevision, seq: version, owner: 0, changedUs: 0 };
  try {
    const fields = new FieldReader(JSON.parse(value), key);
    const own = fields.optional("Metadata", (metadata) => {
      const isOurs = typeof metadata === "object" && metadata !== null && "quorate" in metadata;
      return isOurs ? new FieldReader(metadata, key).optional("quorate", (inside) => inside) : null;
    });
    if (own !== null) {
      const record = readRecord({ ...(own as object), ...order, namespace, service, id });
      return record.kind === "instance" ? record : null;
    }
    return { ...foreign, ...order, ...addressOf(fields.text("Addr", 512)), namespace, service, id };
  } catch {
    return null;
  }
}

const foreign = {
  kind: "instance",
  tags: [],
  meta: {},
  taggedAddresses: {},
  weights: { passing: 1, warning: 1 },
  zone: "",
  node: "",
  attributes: {},
  checks: [],
  registeredMs: 0,
  maintenance: null,
  isDraining: false,
  protection: null,
  flapping: null,
} as const;

function addressOf(text: string): { readonly address: string; readonly port: number } {
  const [, host, port] = /^(.*):(\d{1,5})$/.exec(text) ?? [];
  if (host === undefined || port === undefined) return { address: text, port: 0 };
  return { address: host.replace(/^\[(.*)\]$/, "$1"), port: Math.min(65_535, Number(port)) };
}
