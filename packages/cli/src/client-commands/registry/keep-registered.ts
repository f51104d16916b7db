/**
 * `registry register --keep`, or with a command: the discovery library keeps the instance registered, and this module reports whether
 * its port accepts connections.
 */

import { connect } from "node:net";
import { setTimeout as wait } from "node:timers/promises";
import {
  type DiscoveryEvent,
  openRegistry,
  type RegisterOptions,
  type Registration,
  type Registry,
} from "@quorate/discovery";
import { type Registration as RegistrationMessage, RegistryCheck } from "@quorate/etcd-api";
import type { CommandContext } from "../command-context.ts";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal, untilOver } from "../command-io.ts";
import { type ChildResult, notStarted, runChild } from "../processes/child-command.ts";
import { runSupervised } from "../processes/supervisor.ts";
import { instanceJson, plain, registeredText, shownInstances } from "./instance-output.ts";
import type { RegistryCalls } from "./registry-calls.ts";

/** What to keep registered. */
export type KeepOptions = {
  readonly registration: RegistrationMessage;
  /** Empty: none. */
  readonly role: string;
  /** Empty: none. */
  readonly command: readonly string[];
  readonly drainMs: number;
};

type PortReport = NonNullable<RegisterOptions["initialReport"]>;

/** For an instance that names no TTL check: it is critical after 15 s of silence, and removed ten minutes later. */
const defaultCheck = RegistryCheck.create({
  id: "ttl",
  kind: "ttl",
  ttlMs: 15_000,
  removes: true,
  criticalMs: 600_000,
});
/** A closed port is probed so often, so that a process that starts gets calls as soon as it accepts them. */
const closedPortProbeMs = 250;
const stopMsMax = 10_000;
/** A registration can outlast its TTL by this much: leases count whole seconds, and an election extends them. */
const expirySlackMs = 5000;
const holderPollMs = 250;

/** Keeps an instance registered until a signal, the exit of its command or the loss of its role. Throws CommandFailure, ClientError. */
export async function keep(
  context: CommandContext,
  calls: RegistryCalls,
  options: KeepOptions,
): Promise<void> {
  const { io, output } = context;
  const { registration: message, role, command, drainMs } = options;
  const { namespace, service, id, address, port, tags, zone, weight } = message;
  const checks = message.checks.some(({ kind }) => kind === "ttl")
    ? message.checks
    : [...message.checks, defaultCheck];
  const ttlMs = Math.min(...checks.flatMap((check) => (check.kind === "ttl" ? [check.ttlMs] : [])));
  const stopMs = role === "" ? 0 : Math.min(ttlMs / 4, stopMsMax);
  // Fails as the other commands do where there is no member, or no registry.
  await calls.namespaces();
  const clientOptions = calls.connection.clientOptions();
  const logEvent = eventLogger(io);
  const onEvent = (event: DiscoveryEvent): void => {
    logEvent(event);
    if (event.type === "endpoint-failed" || event.type === "endpoint-recovered")
      clientOptions.onEvent?.(event);
  };
  const registry = openRegistry({ ...clientOptions, namespace, cacheDir: null, onEvent });
  const interrupt = interruptSignal(io);
  /** Aborted to make the command exit. */
  const ending = new AbortController();
  /** Aborted when health reporting ends, just before the registration does. */
  const over = new AbortController();
  try {
    const initialReport = await probePort(message, ttlMs);
    const registerOptions: RegisterOptions = {
      ...{ service, id, address, port, tags, zone, weight, role, checks, stopMs, initialReport },
      meta: Object.fromEntries(message.meta.map(({ key, value }) => [key, value])),
      usesOwnTtlChecks: true,
      timeoutMs: clientOptions.requestTimeoutMs ?? 0,
      // A lost role is not taken again: the next registration waits for this callback.
      onLost: () => (role === "" ? undefined : untilOver(over.signal)),
    };
    const registration = await registerAfterHolder(io, registry, registerOptions, ttlMs, interrupt.signal);
    const [shown] = shownInstances(registration.record === null ? [] : [registration.record]);
    if (shown === undefined) throw new Error("the response to a registration has no instance");
    // Standard output belongs to the command.
    if (command.length > 0) io.stderr.write(`${registeredText(shown)}\n`);
    else
      output.show({
        simple: () => output.line(registeredText(shown)),
        json: () => ({ instance: instanceJson(shown) }),
      });
    void reportPort(registration, message, ttlMs, initialReport, over.signal);
    const roleLost = role === "" ? new AbortController().signal : registration.signal;
    const env = { QUORATE_INSTANCE_ID: id, QUORATE_FENCING_TOKEN: String(registration.fence) };
    const { signal } = ending;
    let child: Promise<ChildResult>;
    if (command.length === 0 || roleLost.aborted) child = untilOver(signal).then(() => ({ ok: true }));
    else if (role === "") child = runChild(io, command, { env, stdin: "inherit", signal });
    else child = runSupervised(io, command, { env, signal, claim: registration, stopMs, kind: "service" });
    await Promise.race([child, untilOver(interrupt.signal, roleLost)]);
    if (interrupt.signal.aborted) await drain(io, registration, drainMs);
    ending.abort();
    const result = await child;
    const isLost = roleLost.aborted;
    over.abort();
    const isRemoved = await registration.deregister().then(
      () => true,
      (cause: unknown) => {
        io.stderr.write(`${plain(id)} could not be deregistered, and will expire: ${messageOf(cause)}\n`);
        return false;
      },
    );
    if (isLost) {
      const text = `${plain(id)} lost its registration, and another instance may be ${plain(role)} now`;
      throw new CommandFailure(clientExitCode.failure, text);
    }
    if (!result.ok && !interrupt.signal.aborted) {
      // A command that ran has printed its own error.
      throw new CommandFailure(result.exitCode, result.exitCode === notStarted ? result.reason : "");
    }
    // With a command, the exit code is the command's.
    if (!isRemoved && command.length === 0) throw new CommandFailure(clientExitCode.failure, "");
  } finally {
    ending.abort();
    over.abort();
    await registry.close();
    interrupt.dispose();
  }
}

/** Registers. If another process has the ID and the role, it may have died a moment ago, so this waits one TTL for it to expire. */
async function registerAfterHolder(
  io: CommandIo,
  registry: Registry,
  options: RegisterOptions,
  ttlMs: number,
  signal: AbortSignal,
): Promise<Registration> {
  const held = `${options.id} is ${options.role} of ${options.service} in another process`;
  const endMs = performance.now() + ttlMs + expirySlackMs;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await registry.register(options);
    } catch (cause) {
      if (!messageOf(cause).includes(held) || performance.now() >= endMs) throw cause;
      if (isFirst) io.stderr.write(`${plain(held)}; waiting for it to stop or expire\n`);
      await wait(holderPollMs, undefined, { signal }).catch(() => undefined);
      if (signal.aborted) throw cause;
    }
  }
}

/** Logs what happens after the first registration, and each problem once. */
function eventLogger(io: CommandIo): (event: DiscoveryEvent) => void {
  let isRegistered = false;
  let problem = "";
  return (event) => {
    if (event.type === "registered") {
      if (isRegistered)
        io.stderr.write(`${plain(event.id)} had lost its registration, and is registered again\n`);
      isRegistered = true;
      problem = "";
    } else if (event.type === "endpoint-recovered") {
      problem = "";
    } else if (isRegistered && (event.type === "registration-refused" || event.type === "endpoint-failed")) {
      if (messageOf(event.error) !== problem) io.stderr.write(`${messageOf(event.error)}; trying again\n`);
      problem = messageOf(event.error);
    }
  };
}

/** Waits until the instance receives no more calls. */
async function drain(io: CommandIo, registration: Registration, limitMs: number): Promise<void> {
  const id = plain(registration.id);
  io.stderr.write(`${id} is draining\n`);
  try {
    const unconfirmed = await registration.drain({ limitMs });
    io.stderr.write(
      unconfirmed.length === 0
        ? `${id} is drained: it receives no more calls\n`
        : `${id} may still get calls from ${plain(unconfirmed.join(", "))}\n`,
    );
  } catch (cause) {
    io.stderr.write(`${id} is not drained: ${messageOf(cause)}\n`);
  }
}

/** Reports each change of the port's state until `signal` is aborted. */
async function reportPort(
  registration: Registration,
  message: RegistrationMessage,
  ttlMs: number,
  first: PortReport,
  signal: AbortSignal,
): Promise<void> {
  for (let last = first; message.port !== 0;) {
    const waitMs = Math.min(ttlMs / 3, last.health === "passing" ? ttlMs : closedPortProbeMs);
    await wait(waitMs, undefined, { signal }).catch(() => undefined);
    if (signal.aborted) return;
    const next = await probePort(message, ttlMs, signal);
    if (next.health !== last.health || next.output !== last.output)
      registration.report(next.health, next.output);
    last = next;
  }
}

/** Whether the instance's port, if it has one, accepts connections. */
async function probePort(
  { address, port }: RegistrationMessage,
  ttlMs: number,
  signal?: AbortSignal,
): Promise<PortReport> {
  if (port === 0) return { health: "passing", output: "" };
  const socket = connect({ host: address, port, timeout: ttlMs / 6 });
  const abort = (): void => void socket.destroy(new Error("the probe was canceled"));
  signal?.addEventListener("abort", abort);
  try {
    await new Promise((resolve, reject) => {
      socket.once("connect", resolve).once("error", reject);
      socket.once("timeout", () => reject(new Error("its port does not accept connections")));
    });
    return { health: "passing", output: "" };
  } catch (cause) {
    return { health: "critical", output: messageOf(cause) };
  } finally {
    signal?.removeEventListener("abort", abort);
    socket.destroy();
  }
}
