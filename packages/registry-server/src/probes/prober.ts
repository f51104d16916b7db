/**
 * Runs health checks over the network, for the registry and for the command line.
 */

import { errorMessage } from "@quorate/foundation";
import { isLoopback } from "@quorate/foundation/loopback";
import { systemClock } from "@quorate/foundation/system-clock";
import type { MemberClock } from "@quorate/member";
import type { Sockets } from "@quorate/member/node";
import {
  type Check,
  homeMemberOf,
  hostMemberOf,
  type Instance,
  isLocalhost,
  type ProbeResult,
  type Prober,
} from "@quorate/registry";
import { AddressPolicy, canonicalAddress } from "./address-policy.ts";
import type { HostAddresses } from "./host-addresses.ts";
import { probeHttp } from "./http-probe.ts";
import { probeGrpc, probePing } from "./http2-probes.ts";
import { NameResolver } from "./name-resolver.ts";
import { type Place, ProbeDialer } from "./probe-dialer.ts";
import { ProbeError, type ProbeOutcome } from "./probe-outcome.ts";

/** Settings of the health-check prober. */
export type ProberSettings = {
  /**
   * Networks that checks may reach besides the address that registered the instance, such as `10.0.0.0/8` or
   * `fd00::/8`. Link-local addresses are never allowed.
   */
  readonly allowedNetworks: readonly string[];
  /** The CAs of instances' certificates, in PEM. Default: those that Node trusts. */
  readonly authorities?: readonly string[];
  /** The member that runs the checks, and the addresses of its host. Default: checks are not run by a member. */
  readonly host?: { readonly member: number; readonly addresses: Pick<HostAddresses, "has"> };
};

/** A simulation's clock and sockets. Host names do not resolve on them. */
export type ProberSeams = {
  readonly clock: Pick<MemberClock, "now" | "setTimer">;
  readonly sockets: Sockets;
};

/** The fields of an instance that determine which addresses may be checked. */
type Probed = Pick<Instance, "attributes"> & Partial<Pick<Instance, "address">>;

/** The result of a health check, with details for display. */
export type CheckResult = ProbeResult & {
  /**
   * Whether the instance responded. If it neither responded nor was silent, it was not probed; the output gives the
   * reason.
   */
  readonly isHeard: boolean;
  /** The start of the response body, or the empty string. */
  readonly answer: string;
};

/** Runs one health check against an instance. Never rejects. */
export type CheckRunner = (
  instance: Probed,
  check: Pick<Check, "probe" | "timeoutMs">,
) => Promise<CheckResult>;

/** The maximum length of a check's output in characters, which is what a record holds. */
const outputCharsMax = 4096;
/** Latency is reported in these steps, because an exact value would change the output on every check. */
const tookMs = [100, 300, 1000, 3000, 10_000] as const;

/**
 * Creates the registry's prober.
 * @throws Error that names an invalid network
 */
export function makeProber(settings: ProberSettings): Prober {
  return makeProberOn(null, settings);
}

/** Like {@link makeProber}, on the given seams, or on Node's if they are null. */
export function makeProberOn(seams: ProberSeams | null, settings: ProberSettings): Prober {
  const run = makeCheckRunnerOn(seams, settings);
  return async (instance, check) => {
    const { status, output, isSilent } = await run(instance, check);
    return { status, output, isSilent };
  };
}

/**
 * Creates a function that runs health checks. An instance's `registeredFrom` attribute is the address, without a
 * port, of the client that registered it.
 * @throws Error that names an invalid network
 */
export function makeCheckRunner(settings: ProberSettings): CheckRunner {
  return makeCheckRunnerOn(null, settings);
}

function resolveNothing(host: string): Promise<never> {
  return Promise.reject(new ProbeError(`a simulation cannot resolve ${host}; give an IP address`));
}

/** Like {@link makeCheckRunner}, on the given seams, or on Node's if they are null. */
export function makeCheckRunnerOn(
  seams: ProberSeams | null,
  { allowedNetworks, authorities, host }: ProberSettings,
): CheckRunner {
  const { clock, sockets } = seams ?? { clock: systemClock, sockets: null };
  const policy = new AddressPolicy(allowedNetworks);
  const ownHostPolicy = new AddressPolicy([]);
  const resolver = seams === null ? new NameResolver() : new NameResolver(resolveNothing);
  return async (instance, check) => {
    const refusal = (address: string): string | null => refusalOf(address, instance, policy, host);
    const isOwn = (address: string): boolean => refusalOf(address, instance, ownHostPolicy, host) === null;
    const ownAddresses = (): readonly string[] => ownAddressesOf(instance, host);
    const dialer = new ProbeDialer({ refusal, isOwn, ownAddresses, resolver, authorities, sockets });
    /** The outcome so far, which counts if the time is up before the body of a response has ended. */
    let partial: ProbeOutcome | null = null;
    const noteProgress = (outcome: ProbeOutcome): void => {
      partial = outcome;
    };
    const late = Promise.withResolvers<ProbeOutcome | null>();
    const cancelTimeout = clock.setTimer(() => late.resolve(partial), check.timeoutMs);
    const beganMs = clock.now();
    try {
      const outcome = await Promise.race([runCheck(check, dialer, noteProgress), late.promise]);
      if (outcome === null) {
        const output = `no response within ${check.timeoutMs} ms`;
        return { status: "critical", output, isSilent: true, isHeard: false, answer: "" };
      }
      const { status, said, answer } = outcome;
      const took = clock.now() - beganMs;
      const bound = tookMs.find((ms) => took <= ms);
      const time = bound === undefined ? "" : ` within ${bound} ms`;
      return {
        status,
        output: shown(`${said}${time}${answer === "" ? "" : `: ${answer}`}`),
        isSilent: false,
        isHeard: true,
        answer,
      };
    } catch (error) {
      const output = shown(messageOf(error));
      const { isHeard } = dialer;
      const isSilent = !isHeard && !(error instanceof ProbeError);
      return { status: "critical", output, isSilent, isHeard, answer: "" };
    } finally {
      cancelTimeout();
      dialer.close();
    }
  };
}

/** Returns why an instance's check may not connect to an address, or null. */
function refusalOf(
  to: string,
  instance: Probed,
  policy: AddressPolicy,
  host: ProberSettings["host"],
): string | null {
  const from = instance.attributes["registeredFrom"];
  if (host === undefined) return policy.refusal(to, from);
  const isBound = hostMemberOf(instance) !== null;
  if ((homeMemberOf(instance) ?? host.member) === host.member) {
    // A node's own record is host-bound even if a remote client added the check.
    const isOwn = isBound && from !== undefined && host.addresses.has(from) && host.addresses.has(to);
    return policy.refusal(to, isOwn ? to : from);
  }
  // An instance that advertises a loopback address is of use only where all members share one machine.
  const { address = "" } = instance;
  const isSameMachine = !isBound && isLoopback(address);
  if (isSameMachine || !isLocalhost(canonicalAddress(to) ?? to)) return policy.refusal(to, from);
  return `${to} means the host of the member that accepted the registration, and another member runs this check; register the instance again, or check an address that all members reach`;
}

/** The addresses at which a member reaches the host that registered an instance. */
function ownAddressesOf(instance: Probed, host: ProberSettings["host"]): readonly string[] {
  const from = instance.attributes["registeredFrom"];
  if (from === undefined) return [];
  const isLocal =
    isLocalhost(from) || (hostMemberOf(instance) !== null && host?.addresses.has(from) === true);
  const address = canonicalAddress(from);
  return isLocal ? ["127.0.0.1", "::1"] : address === null ? [] : [address];
}

async function runCheck(
  { probe }: Pick<Check, "probe">,
  dialer: ProbeDialer,
  onProgress: (outcome: ProbeOutcome) => void,
): Promise<ProbeOutcome> {
  switch (probe.kind) {
    case "http":
      return probeHttp(probe, dialer, onProgress);
    case "tcp": {
      await dialer.connect(
        parsePlace(probe.target),
        probe.tls === null ? null : { ...probe.tls, protocols: [] },
      );
      return { status: "passing", said: probe.tls === null ? "connected" : "connected by TLS", answer: "" };
    }
    case "grpc":
      return probeGrpc(probe, parsePlace(probe.target), dialer);
    case "h2ping":
      return probePing(probe, parsePlace(probe.target), dialer);
    default:
      throw new ProbeError(`checks of kind ${probe.kind} are not run over the network`);
  }
}

function parsePlace(target: string): Place {
  const [, v6, name, digits] = /^(?:\[([^\]]+)\]|([^:\s[\]]+)):(\d{1,5})$/.exec(target) ?? [];
  const host = v6 ?? name;
  const port = Number(digits);
  if (host === undefined || port === 0 || port > 65_535)
    throw new ProbeError(
      `"${target}" is not a valid check target; give host:port, or [address]:port for IPv6`,
    );
  return { host, port };
}

function messageOf(error: unknown): string {
  // Several addresses were tried.
  if (error instanceof AggregateError) return error.errors.map(messageOf).join("; ");
  return errorMessage(error);
}

/** Sanitizes text for display: an instance can send control characters, which terminals would execute. */
function shown(text: string): string {
  return text
    .replaceAll("\r\n", "\n")
    .replaceAll(/[^\P{Cc}\n\t]/gu, "\u{fffd}")
    .slice(0, outputCharsMax)
    .toWellFormed();
}
