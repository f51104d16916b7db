/**
 * Prints instances, and how stale a response about them may be.
 */

import type { Pair, RegisteredInstance, RegistryCheck, Standing } from "@quorate/etcd-api";
import { addressOf, ageText, plain, type ShownInstance, stateSinceMs } from "@quorate/operations/instances";
import { type Column, paint, type RowColour, styleOf } from "@quorate/terminal/table";
import type { CommandContext } from "../command-context.ts";
import type { GoJson } from "../output/go-json.ts";

export {
  addressOf,
  ageText,
  plain,
  type ShownInstance,
  shownInstances,
  stateSinceMs,
} from "@quorate/operations/instances";

/** State in a few words: `passing`, `critical, protected`. */
export function stateOf({
  health,
  draining,
  maintenance,
  protection,
  flappingUntilMs,
}: RegisteredInstance): string {
  const more = [
    draining ? "draining" : "",
    maintenance === "" ? "" : "maintenance",
    protection === "" ? "" : "protected",
    flappingUntilMs === 0 ? "" : "flapping",
  ];
  return [health, ...more.filter((word) => word !== "")].join(", ");
}

/** The colour of the instance's row. */
export function colourOf({ health, offered, draining }: RegisteredInstance): RowColour {
  if (draining) return "dim";
  if (!offered || health === "critical") return "bad";
  return health === "warning" ? "warn" : null;
}

/** Columns of a list of instances. `nowMs`: in milliseconds since 1970. */
export function instanceColumns(nowMs: number): readonly Column<ShownInstance>[] {
  return [
    { title: "ID", cell: ({ registration }) => plain(registration.id) },
    { title: "ADDRESS", cell: ({ registration }) => addressOf(registration) || "–" },
    { title: "HEALTH", cell: stateOf },
    { title: "ZONE", isExtra: true, cell: ({ registration }) => plain(registration.zone) || "–" },
    { title: "OWNER", isExtra: true, cell: ({ owner }) => plain(owner) || "–" },
    { title: "SINCE", isExtra: true, cell: (instance) => ageText(nowMs - stateSinceMs(instance)) },
    { title: "AGE", cell: ({ registeredMs }) => ageText(nowMs - registeredMs) },
  ];
}

/**
 * Reports a response's staleness on standard error, as a warning if it may be incomplete. JSON output includes it
 * instead.
 */
export function reportStaleness(
  { io, output }: CommandContext,
  namespace: string,
  standing: Standing | null,
): void {
  if (standing === null || output.format === "json") return;
  const text = stalenessText(namespace, standing);
  io.stderr.write(`${paint(text, isWhole(standing) ? "dim" : "warn", styleOf(io, "stderr"))}\n`);
}

/** Whether the responding member has a quorum and reaches all members. */
export function isWhole({ quorum, missingMembers }: Standing): boolean {
  return quorum && missingMembers.length === 0;
}

/**
 * One sentence: the responding member, the mode, whether there is a quorum, and which members have been unreachable for
 * how long.
 */
export function stalenessText(namespace: string, standing: Standing): string {
  const { mode, member, quorum, ageMs, missingMembers } = standing;
  const kind = mode === "cp" ? "consistent" : "always available";
  const missing = missingMembers.join(", ");
  const age = ageMs < 1000 ? `${Math.round(ageMs)}ms` : ageText(ageMs);
  const whole = ageMs === 0 ? "all members reachable" : `all members reached within ${age}`;
  const heard = missing === "" ? whole : `${plain(missing)} unreachable for ${age}`;
  const head = `${plain(namespace)} is ${kind}; response from ${member}: ${quorum ? "quorum" : "no quorum"}, ${heard}`;
  if (mode === "cp") return quorum ? head : `${head}; the result may be stale, and changes are rejected`;
  return missing === "" ? head : `${head}; later changes at those members are missing`;
}

/** The staleness of a response, as JSON. */
export function stalenessJson(standing: Standing | null): GoJson {
  if (standing === null) return null;
  const { mode, member, quorum, ageMs, missingMembers } = standing;
  return { mode, member, quorum, age_ms: ageMs, missing_members: missingMembers };
}

/** An instance as JSON, with every field present. */
export function instanceJson({ registration, ...instance }: ShownInstance): GoJson {
  const { namespace, service, id, address, port, tags, meta, taggedAddresses, zone, node } = registration;
  const { fence, seq, owner, health, offered, registeredMs, maintenance, draining } = instance;
  const { protection, protectedSinceMs, flappingChanges, flappingUntilMs } = instance;
  return {
    namespace,
    service,
    id,
    address,
    port,
    health,
    offered,
    tags,
    meta: mapOf(meta),
    zone,
    node,
    tagged_addresses: Object.fromEntries(
      taggedAddresses.map(({ name, ...place }) => [name, { address: place.address, port: place.port }]),
    ),
    weight: registration.weight,
    warning_weight: registration.warningWeight,
    fence,
    seq,
    owner,
    registered_ms: registeredMs,
    draining,
    maintenance: maintenance === "" ? null : maintenance,
    protection: protection === "" ? null : { reason: protection, since_ms: protectedSinceMs },
    flapping: flappingUntilMs === 0 ? null : { changes: flappingChanges, until_ms: flappingUntilMs },
    checks: registration.checks.map(checkJson),
  };
}

function checkJson(check: RegistryCheck): GoJson {
  const { id, name, kind, status, output, sinceMs, target, ttlMs, intervalMs, timeoutMs } = check;
  return {
    id,
    name,
    kind,
    status,
    output,
    since_ms: sinceMs,
    target,
    ttl_ms: ttlMs,
    interval_ms: intervalMs,
    timeout_ms: timeoutMs,
    remove_after_ms: check.removes ? check.criticalMs : null,
  };
}

function mapOf(pairs: readonly Pair[]): { readonly [name: string]: string } {
  return Object.fromEntries(pairs.map(({ key, value }) => [key, value]));
}

/** The line that confirms a registration. */
export function registeredText({ registration }: ShownInstance): string {
  return `${plain(registration.id)} is registered: ${plain(registration.service)} at ${addressOf(registration)}`;
}
