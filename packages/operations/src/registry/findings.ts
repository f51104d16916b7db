/**
 * Compares the outcomes of probes with the registry, and describes the differences.
 */

import { addressOf, ageText, plain, stateSinceMs } from "./instances.ts";
import type { ProbedInstance } from "./probe-instances.ts";

/** A difference between a running instance and its registration. */
export type RegistryFinding = {
  /**
   * `dead`: nothing responds. `unfit`: the instance reports that it cannot serve, but receives calls. `hidden`: it responds,
   * but receives none. `wrong-address`: a different process responds. `missing`: a running instance is not registered.
   * `two-primaries`: more than one instance claims the role.
   */
  readonly kind: "dead" | "unfit" | "hidden" | "wrong-address" | "missing" | "two-primaries";
  /** `critical` if it makes calls fail. */
  readonly severity: "warning" | "critical";
  readonly service: string;
  /** Empty if the finding concerns the whole service. */
  readonly id: string;
  readonly address: string;
  /** A description that follows the name of the instance or service. */
  readonly text: string;
};

/** A finding as a sentence. */
export function findingText({ service, id, address, text: what }: RegistryFinding): string {
  if (id === "") return `${plain(service)} ${what}`;
  return `${plain(id)} of ${plain(service)} at ${address} ${what}`;
}

/** What the comparison needs to know besides the probes. */
export type RegistryState = {
  /** Whether an instance with this ID is registered. */
  readonly isRegistered: (id: string) => boolean;
  /** The holder of a role in a CP namespace; null if there is none or it is unknown. */
  readonly holderOf: (service: string, role: string) => string | null;
  /** In milliseconds since 1970. */
  readonly nowMs: number;
};

/** The findings, most severe first. */
export function findDifferences(
  probed: readonly ProbedInstance[],
  state: RegistryState,
): readonly RegistryFinding[] {
  const findings = [
    ...probed.flatMap((each) => instanceFindings(each, state)),
    ...roleFindings(probed, state),
  ];
  return findings.toSorted(
    (one, other) =>
      Number(other.severity === "critical") - Number(one.severity === "critical") ||
      compareTexts(one.service, other.service) ||
      compareTexts(one.id, other.id),
  );
}

function compareTexts(one: string, other: string): number {
  return one < other ? -1 : Number(one > other);
}

function instanceFindings(
  { instance, result, identity }: ProbedInstance,
  { isRegistered, nowMs }: RegistryState,
): readonly RegistryFinding[] {
  const { registration, offered, health, draining, maintenance } = instance;
  const { service, id } = registration;
  const address = addressOf(registration);
  const finding = (
    kind: RegistryFinding["kind"],
    severity: RegistryFinding["severity"],
    text: string,
  ): RegistryFinding => {
    return { kind, severity, service, id, address, text };
  };
  if (result === null || (!result.isSilent && !result.isHeard)) return [];
  const output = plain(result.output);
  if (result.isSilent) {
    return offered
      ? [finding("dead", "critical", `does not respond, but receives calls: ${output}`)]
      : [finding("dead", "warning", `does not respond, and receives no calls: ${output}`)];
  }
  if (isOtherProcess({ instance, identity })) {
    const other = { service: identity.service || service, id: identity.id };
    const isOtherService = other.service !== service;
    const name = `${other.id || "an instance"}${isOtherService ? ` of ${other.service}` : ""}`;
    const text = `is not at its address: ${plain(name)} responds there`;
    const found = finding("wrong-address", offered && isOtherService ? "critical" : "warning", text);
    if (other.id === "" || isRegistered(other.id)) return [found];
    return [found, { ...finding("missing", "warning", "is running, but is not registered"), ...other }];
  }
  if (result.status === "critical" && offered && !demandsCredentials(output))
    return [finding("unfit", "warning", `reports that it cannot serve, but receives calls: ${output}`)];
  if (result.status !== "critical" && !offered && !draining && maintenance === "") {
    const since = ageText(nowMs - stateSinceMs(instance));
    const reason = registration.checks.find(({ status }) => status === health)?.output ?? "";
    return [
      finding(
        "hidden",
        "warning",
        `responds, but is ${health} and has received no calls for ${since}: ${plain(reason)}`,
      ),
    ];
  }
  return [];
}

/** Whether the process that responded identified itself as a different instance. */
export function isOtherProcess({
  instance: { registration },
  identity,
}: Pick<ProbedInstance, "instance" | "identity">): boolean {
  const { service, id } = identity;
  return (service !== "" && service !== registration.service) || isOtherId(id, registration.id);
}

/** Whether a process states another ID than the registered one, to which Consul's API may have added `@ADDRESS:PORT`. */
export function isOtherId(stated: string, registered: string): boolean {
  return stated !== "" && stated !== registered && !registered.startsWith(`${stated}@`);
}

/** Whether the response only demands credentials, which the members may have. */
function demandsCredentials(output: string): boolean {
  return /^40[13] /.test(output);
}

const soleRole = "primary";

/** Only one instance of a service may claim to be primary. A CP namespace records which one. */
function roleFindings(
  probed: readonly ProbedInstance[],
  { holderOf }: RegistryState,
): readonly RegistryFinding[] {
  const claims = probed.filter(
    ({ result, identity }) => result?.isHeard === true && identity.role === soleRole,
  );
  const services = Map.groupBy(claims, ({ instance }) => instance.registration.service);
  return [...services].flatMap(([service, claimants]): RegistryFinding[] => {
    const common = { kind: "two-primaries", severity: "critical", service } as const;
    const places = claimants.map(({ instance: { registration }, identity }) => ({
      id: identity.id === "" ? registration.id : identity.id,
      address: addressOf(registration),
    }));
    const holder = holderOf(service, soleRole);
    if (holder !== null) {
      const text = `claims to be ${soleRole}, but ${plain(holder)} holds that role`;
      return places.filter(({ id }) => id !== holder).map((place) => ({ ...common, ...place, text }));
    }
    if (places.length < 2) return [];
    const text = `has ${places.length} instances that claim to be ${soleRole}: ${places.map(({ id, address }) => `${plain(id)} at ${address}`).join(", ")}`;
    return [{ ...common, id: "", address: "", text }];
  });
}
