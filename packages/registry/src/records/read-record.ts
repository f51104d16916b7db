/**
 * Validates, field by field, the records and registrations that come from clients, peers and the journal.
 */

import { checkText, FieldReader, RegistryFormatError } from "./field-reader.ts";
import type {
  Check,
  CheckDefinition,
  Endpoint,
  Flapping,
  Health,
  Instance,
  Probe,
  ProbeTls,
  Protection,
  RecordIndexes,
  Registration,
  RegistryRecord,
  RemovalReason,
  Stamps,
  Version,
} from "./instance.ts";
import { needsPacking, packTags, unpackTags } from "./packed-tags.ts";

/** Longest name of a namespace, a service or an instance, in characters. */
export const nameCharsMax = 255;
/** Longest registration, in characters of JSON: with its outputs, it must fit into a line of the journal. */
const registrationCharsMax = 128 * 1024;
/** Limits of the parts of a registration: items of its lists, and characters of its texts. */
export const registrationLimits = {
  tags: 4096,
  /** All tags together, as JSON. Packed, they take 24 of the attributes. */
  tagsChars: 96_000,
  meta: 64,
  addresses: 16,
  checks: 16,
  headers: 32,
  headerValues: 8,
  attributes: 32,
  textChars: 512,
  outputChars: 4096,
  bodyChars: 4096,
} as const;
const limits = registrationLimits;

const healths: readonly Health[] = ["passing", "warning", "critical"];
const reasons: readonly RemovalReason[] = ["client", "operator", "expired", "critical"];
const weightMax = 65_535;
const portMax = 65_535;
/** Longest interval between heartbeats: a year. */
const periodMsMax = 366 * 86_400_000;

/**
 * Truncates free text to what a record may hold. A record beyond its limits would be rejected by every peer, together with
 * all other records of its message, and by the journal at the next start.
 */
export function clipText(text: string, limit: "textChars" | "outputChars"): string {
  return text.slice(0, limits[limit]).toWellFormed();
}

/** Reads a registration. @throws RegistryFormatError that names the field */
export function readRegistration(value: unknown, path = ""): Registration {
  const fields = new FieldReader(value, path);
  const checks = fields.list("checks", limits.checks, readCheck);
  const twice = checks.find(({ id }, at) => checks.findIndex((other) => other.id === id) !== at);
  if (twice !== undefined) throw new RegistryFormatError(`two checks have the id ${twice.id}`);
  const registration = { ...readDescription(fields), checks };
  const { length } = JSON.stringify(registration);
  if (length > registrationCharsMax)
    throw new RegistryFormatError(
      `the registration has ${length} characters; at most ${registrationCharsMax} are allowed`,
    );
  checkTags(registration);
  checkAddresses(registration);
  return registration;
}

function checkTags(registration: Registration): void {
  if (!needsPacking(registration.tags)) return;
  const { length } = JSON.stringify(registration.tags);
  if (length > limits.tagsChars)
    throw new RegistryFormatError(
      `the tags have ${length} characters as JSON; at most ${limits.tagsChars} are allowed`,
    );
  if (Object.keys(packTags(registration).attributes).length > limits.attributes)
    throw new RegistryFormatError(
      `the tags have ${length} characters as JSON, too many beside the other fields of this registration; shorten them`,
    );
}

/**
 * Addresses end up in configuration files, headers and logs.
 * Migration: release 0.2.0 stored addresses with control characters, so `readRecord` does not check them.
 */
function checkAddresses({ address, node, taggedAddresses, checks, attributes }: Registration): void {
  const check = (name: string, text: string): void => {
    if (/[\p{Cc}\u2028\u2029]/u.test(text)) throw new RegistryFormatError(`${name} has control characters`);
  };
  check("address", address);
  check("node", node);
  check("socketPath", attributes["socketPath"] ?? "");
  for (const [name, endpoint] of Object.entries(taggedAddresses)) {
    check("a name in taggedAddresses", name);
    check(`taggedAddresses.${name}.address`, endpoint.address);
  }
  for (const [at, { probe }] of checks.entries()) {
    if ("url" in probe) check(`checks[${at}].probe.url`, probe.url);
    if ("target" in probe) check(`checks[${at}].probe.target`, probe.target);
    if ("tls" in probe) check(`checks[${at}].probe.tls.serverName`, probe.tls?.serverName ?? "");
  }
}

/** Reads a record. @throws RegistryFormatError */
export function readRecord(value: unknown, path = "record"): RegistryRecord {
  const fields = new FieldReader(value, path);
  if (fields.choice("kind", ["instance", "removal"]) === "removal") {
    return {
      kind: "removal",
      namespace: readName(fields, "namespace"),
      service: readName(fields, "service"),
      id: readName(fields, "id"),
      ...readVersion(fields),
      reason: fields.choice("reason", reasons),
      by: fields.text("by", limits.textChars),
      ...fields.optional("attributes", () => ({
        attributes: fields.map("attributes", limits.attributes, readText),
      })),
      ...("maintenance" in (value as object)
        ? { maintenance: fields.optional("maintenance", readNote) }
        : null),
      ...fields.optional("stamps", readStamps),
    };
  }
  return {
    kind: "instance",
    ...unpackTags(readDescription(fields)),
    ...readVersion(fields),
    checks: fields.list("checks", limits.checks, readKnownCheck),
    registeredMs: fields.count("registeredMs"),
    maintenance: fields.optional("maintenance", readNote),
    isDraining: fields.flag("isDraining"),
    protection: fields.optional("protection", readProtection),
    flapping: fields.optional("flapping", readFlapping),
    ...fields.optional("stamps", readStamps),
    ...(fields.optional("isAdopted", () => fields.flag("isAdopted")) === true ? { isAdopted: true } : null),
  } satisfies Instance;
}

function readDescription(fields: FieldReader): Omit<Registration, "checks"> {
  return {
    namespace: readName(fields, "namespace"),
    service: readName(fields, "service"),
    id: readName(fields, "id"),
    address: fields.text("address", limits.textChars),
    port: fields.count("port", portMax),
    tags: fields.list("tags", limits.tags, (value, path) => checkText(value, path, limits.tagsChars)),
    meta: fields.map("meta", limits.meta, readNote),
    taggedAddresses: fields.map("taggedAddresses", limits.addresses, readEndpoint),
    weights: fields.optional("weights", readWeights) ?? { passing: 1, warning: 1 },
    zone: fields.text("zone", nameCharsMax),
    node: fields.text("node", nameCharsMax),
    attributes: fields.map("attributes", limits.attributes, readText),
  };
}

/** Names appear in keys, paths and log lines, so they must not be empty or contain control characters. */
function readName(fields: FieldReader, name: string): string {
  const text = fields.text(name, nameCharsMax);
  if (text === "") throw new RegistryFormatError(`${name} is empty`);
  if (/\p{Cc}/u.test(text)) throw new RegistryFormatError(`${name} has control characters`);
  return text;
}

function readIndexes(value: unknown, path: string): RecordIndexes {
  const fields = new FieldReader(value, path);
  return {
    create: fields.count("create"),
    definition: fields.count("definition"),
    health: fields.count("health"),
  };
}

function readVersion(fields: FieldReader): Version {
  const indexes = fields.optional("indexes", readIndexes);
  return {
    fence: fields.count("fence"),
    seq: fields.count("seq"),
    owner: fields.count("owner"),
    changedUs: fields.count("changedUs"),
    ...(indexes === null ? {} : { indexes }),
  };
}

function readStamps(value: unknown, path: string): { readonly stamps: Stamps } {
  const fields = new FieldReader(value, path);
  const rare = (name: string): object | null => fields.optional(name, () => ({ [name]: fields.count(name) }));
  const [idUs, contentUs] = [fields.count("idUs"), fields.count("contentUs")];
  return {
    stamps: {
      idUs,
      contentUs,
      ...rare("maintenanceUs"),
      ...rare("drainUs"),
      ...rare("idDrainUs"),
      ...rare("statusUs"),
      ...rare("idStatusUs"),
      ...rare("firstUs"),
    },
  };
}

function readNote(value: unknown, path: string): string {
  return checkText(value, path, limits.textChars);
}

function readText(value: unknown, path: string): string {
  return checkText(value, path, limits.bodyChars);
}

function readEndpoint(value: unknown, path: string): Endpoint {
  const fields = new FieldReader(value, path);
  return { address: fields.text("address", limits.textChars), port: fields.count("port", portMax) };
}

function readWeights(value: unknown, path: string): Registration["weights"] {
  const fields = new FieldReader(value, path);
  return { passing: fields.count("passing", weightMax), warning: fields.count("warning", weightMax) };
}

function readProtection(value: unknown, path: string): Protection {
  const fields = new FieldReader(value, path);
  return {
    sinceMs: fields.count("sinceMs"),
    reason: fields.text("reason", limits.textChars),
    ...(fields.optional("isOffered", () => fields.flag("isOffered")) === true ? { isOffered: true } : null),
  };
}

function readFlapping(value: unknown, path: string): Flapping {
  const fields = new FieldReader(value, path);
  return { changes: fields.count("changes"), untilMs: fields.count("untilMs") };
}

function readKnownCheck(value: unknown, path: string): Check {
  const fields = new FieldReader(value, path);
  return { ...readCheck(value, path), sinceMs: fields.count("sinceMs"), isSilent: fields.flag("isSilent") };
}

function readCheck(value: unknown, path: string): Registration["checks"][number] {
  const fields = new FieldReader(value, path);
  const definition: CheckDefinition = {
    id: readName(fields, "id"),
    name: fields.text("name", limits.textChars),
    notes: fields.text("notes", limits.textChars),
    probe: readProbe(fields),
    intervalMs: fields.count("intervalMs", periodMsMax),
    timeoutMs: fields.count("timeoutMs", periodMsMax),
    successBeforePassing: fields.count("successBeforePassing", 1000),
    failuresBeforeWarning: fields.count("failuresBeforeWarning", 1000),
    failuresBeforeCritical: fields.count("failuresBeforeCritical", 1000),
    removeAfterMs: fields.optional("removeAfterMs", () => fields.count("removeAfterMs")),
  };
  return {
    ...definition,
    status: fields.choice("status", healths),
    output: fields.text("output", limits.outputChars),
  };
}

function readProbe(check: FieldReader): Probe {
  const fields = check.optional("probe", (value, path) => new FieldReader(value, path));
  if (fields === null) throw new RegistryFormatError("a check has no probe");
  const kind = fields.choice("kind", ["ttl", "http", "tcp", "grpc", "h2ping", "alias", "none"]);
  switch (kind) {
    case "ttl":
      return { kind, ttlMs: fields.count("ttlMs", periodMsMax) };
    case "http":
      return {
        kind,
        url: fields.text("url", limits.bodyChars),
        method: fields.text("method", 32),
        headers: fields.map("headers", limits.headers, (value, path) =>
          new FieldReader({ value }, path).list("value", limits.headerValues, readText),
        ),
        body: fields.text("body", limits.bodyChars),
        followsRedirects: fields.flag("followsRedirects"),
        tls: fields.optional("tls", readTls),
      };
    case "grpc":
      return {
        kind,
        target: fields.text("target", limits.textChars),
        service: fields.text("service", limits.textChars),
        tls: fields.optional("tls", readTls),
      };
    case "alias":
      return { kind, instance: fields.text("instance", nameCharsMax) };
    case "none":
      return { kind };
    default:
      return {
        kind,
        target: fields.text("target", limits.textChars),
        tls: fields.optional("tls", readTls),
      };
  }
}

function readTls(value: unknown, path: string): ProbeTls {
  const fields = new FieldReader(value, path);
  return { serverName: fields.text("serverName", limits.textChars), skipVerify: fields.flag("skipVerify") };
}
