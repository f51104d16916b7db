/**
 * The address that a node advertises if it listens on all interfaces.
 */

import { pause } from "@quorate/foundation";
import { isLoopback } from "@quorate/foundation/loopback";
import { none } from "@quorate/raft";
import { findOwnHost, makeNodeClock, parseAddress } from "@quorate/transport";
import type { Host } from "../host.ts";
import { RestartRequest } from "../life-cycle/outcome.ts";
import type { Member } from "../member.ts";
import { storedRoster } from "../replica/stored-roster.ts";
import { throwIfAborted } from "../start-signal.ts";
import { readMemberIdentityOn } from "../stored-identity.ts";
import type { Forming } from "./settings.ts";

const nameRetryMs = 500;
const followEveryMs = 1000;
const lookUpWaitMs = 2000;
const networkWaitMs = 60_000;
const noRoute = `waiting up to ${networkWaitMs / 1000} s for a route to the other members`;
/** After this time, a node advertises its guessed address: other nodes may find it although its names to join do not resolve. */
const guessAfterMs = 300_000;

/** @internal */
export type OwnHostSearch = Pick<Forming, "names" | "expect"> & {
  readonly wildcard: string;
  readonly port: number;
  readonly logDir: string;
  readonly signal: AbortSignal | undefined;
  readonly onWaiting: (reason: string) => void;
};

/**
 * The IP address to advertise in place of a wildcard. If that depends on names that do not resolve yet, a member uses its route to the
 * members in its data, and a new node waits.
 * @throws MemberError `aborted`, `timeout`; TransportError `config`
 * @internal
 */
export async function waitForOwnHost(host: Host, search: OwnHostSearch): Promise<string> {
  const { names, wildcard, logDir, signal = new AbortController().signal } = search;
  const find = (targets: readonly string[]) => findOwnHost(targets, wildcard, search.port);
  // No port is open yet, so the host's timers would let the process exit.
  const clock = makeNodeClock({ keepsAlive: true });
  const guessAtMs = host.clock.now() + guessAfterMs;
  let reason = `waiting for the addresses of ${names.join(", ")}`;
  const networkAtMs = host.clock.now() + networkWaitMs;
  let reading: ReturnType<typeof recordedAddresses> | undefined;
  const readRecorded = () => (reading ??= recordedAddresses(host, logDir));
  /** A silent name server takes many seconds for each name. */
  const findSoon = async () => {
    const [lookUp, over] = [find(names), new AbortController()];
    const fallBack = async () => {
      await pause(clock, lookUpWaitMs, AbortSignal.any([signal, over.signal]));
      const known =
        over.signal.aborted || signal.aborted
          ? null
          : await find((await readRecorded()) ?? []).catch(() => null);
      return known?.doubt === null && known.isUnrouted === undefined ? known : lookUp;
    };
    try {
      return await Promise.race([lookUp, fallBack()]);
    } finally {
      over.abort();
      // The read has the log open, and the start needs the log.
      await reading;
    }
  };
  for (; ; await pause(clock, nameRetryMs, signal)) {
    const found = await unlessAborted(findSoon, signal, reason);
    if (found.doubt === null && found.isUnrouted !== true) return found.host;
    const recorded = await readRecorded();
    const hasRemotePeers =
      recorded !== null &&
      recorded.length > 1 &&
      !recorded.some((address) => isLoopback(parseAddress(address).host));
    if (found.doubt === null && !hasRemotePeers) return found.host;
    const known = await unlessAborted(() => find(recorded ?? []), signal, reason);
    if (known.doubt === null && known.isUnrouted !== true) return known.host;
    // Early in a boot, a machine may have only its loopback address, or that of a container bridge.
    if (hasRemotePeers && host.clock.now() < networkAtMs) {
      if (reason !== noRoute) search.onWaiting(noRoute);
      reason = noRoute;
      continue;
    }
    if (found.doubt === null) return found.host;
    if (known.doubt === null) return known.host;
    // A member and a sole founder can both run without the names.
    const mayGuess = recorded !== null || search.expect === 1 || host.clock.now() >= guessAtMs;
    if (mayGuess && found.host !== null) return found.host;
    if (found.doubt !== reason) search.onWaiting(found.doubt);
    reason = found.doubt;
  }
}

/**
 * Has a member restart when it is without a leader, and the machine has exchanged the address that {@link waitForOwnHost} has chosen for
 * a new one. Resolves when the member has ended.
 * @internal
 */
export async function followOwnHost(
  { clock }: Host,
  member: Member<unknown>,
  { names, wildcard, port }: Pick<OwnHostSearch, "names" | "wildcard" | "port">,
  chosen: string,
  ownIps: () => readonly string[],
): Promise<void> {
  // While the chosen interface is down, the default route has another interface's address, which the peers may not reach.
  const formerIps = [chosen, ...ownIps()];
  for (; member.isRunning && formerIps.length > 1 && !isLoopback(chosen); await pause(clock, followEveryMs)) {
    if (member.lead !== none || ownIps().includes(chosen)) continue;
    const found = await findOwnHost(names, wildcard, port).catch(() => null);
    if (
      found?.doubt !== null ||
      found.isUnrouted === true ||
      isLoopback(found.host) ||
      formerIps.includes(found.host)
    )
      continue;
    const text = `this machine's address has changed from ${chosen} to ${found.host}`;
    if (member.isRunning)
      member.fail("this member must restart", new RestartRequest("address-unavailable", text));
  }
}

/** A look-up cannot be canceled, and takes many seconds if the name server is silent. */
async function unlessAborted<Value>(
  lookUp: () => Promise<Value>,
  signal: AbortSignal,
  reason: string,
): Promise<Value> {
  throwIfAborted(signal, reason);
  const result = lookUp();
  const { promise, resolve } = Promise.withResolvers<unknown>();
  signal.addEventListener("abort", resolve);
  await Promise.race([result, promise]).finally(() => signal.removeEventListener("abort", resolve));
  throwIfAborted(signal, reason);
  return result;
}

/** The members' addresses in the latest snapshot. Null for a node without data. */
async function recordedAddresses(host: Host, logDir: string): Promise<readonly string[] | null> {
  try {
    const identity = await readMemberIdentityOn(host.disk, logDir);
    if (identity === null) return null;
    return (await storedRoster(host, logDir, identity))?.list().flatMap(({ addresses }) => addresses) ?? [];
  } catch {
    // The start repairs or reports it.
    return [];
  }
}
