/**
 * `registry register`: once, or as long as this process or a command runs.
 */

import type { Registration } from "@quorate/etcd-api";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import { duration, text, toggle } from "../flags.ts";
import { type ChildResult, notStarted, runChild } from "../leases/child-command.ts";
import { untilOver } from "../leases/lock-command.ts";
import {
  addressOf,
  instanceJson,
  isWhole,
  plain,
  type ShownInstance,
  shownInstances,
  standingJson,
  tellStanding,
} from "./instance-output.ts";
import { KeptInstance } from "./kept-instance.ts";
import { readRegistration, registrationFlags } from "./registration-flags.ts";
import { openRegistry, type RegistryCalls, registryFlags } from "./registry-calls.ts";

const details = `Without --keep or a command the instance stays registered until somebody removes it, and members look at it as --checks says.

With --keep this process stays, reports whether the port takes connections, and registers the instance again if it is lost. Behind
'--' stands a command: the instance is registered as long as that runs. Its environment has QUORATE_INSTANCE_ID and
QUORATE_FENCING_TOKEN, and its exit code is passed on. With --role it is ended if the registration is lost.

At SIGTERM or Ctrl-C the instance is drained, then the command gets SIGTERM, and at its end the instance is removed: no call is
lost. A second signal ends this process at once. Ctrl-C in a terminal reaches the command at the same time.`;

/** Adds the command. */
export function addRegister(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "register",
    usage: "<service> [-- command arg...]",
    summary: "register an instance of a service, or a command while it runs",
    details,
    examples: [
      "quorate registry register db --address 10.0.0.7 --port 5432 --checks tcp",
      "quorate registry register web --port 8080 -- node server.js",
    ],
    flags: {
      ...registryFlags,
      ...registrationFlags,
      role: text("role", "in a consistent namespace: only one instance of the service has it, as in primary"),
      keep: toggle("stay, and keep it registered"),
      deadline: duration(
        30_000,
        "with --keep or a command: how long to wait at the end until nobody sends calls",
      ),
    },
    async run({ args, dashAt, flags }, context) {
      const operands = dashAt < 0 ? args : args.slice(0, dashAt);
      const command = dashAt < 0 ? null : args.slice(dashAt);
      const [service] = operands;
      if (service === undefined) throw badArguments("registry register needs the name of a service");
      if (operands.length > 1)
        throw badArguments(`too many arguments at "${operands[1]}": a command stands behind --`);
      if (command?.length === 0) throw badArguments("there is no command behind --");
      const registry = await openRegistry(context, flags);
      const registration = await readRegistration(service, flags.namespace, flags, registry.connection);
      const { role, deadline } = flags;
      if (flags.keep || command !== null) {
        await keep(context, registry, {
          registration,
          role,
          command: command ?? [],
          drainMs: Math.ceil(deadline),
        });
        return;
      }
      const { instance, standing } = await registry.register({ registration, role });
      const [shown] = shownInstances(instance === null ? [] : [instance]);
      if (shown === undefined) throw new Error("a registration was answered without an instance");
      context.output.show({
        simple: () => context.output.line(registeredText(shown)),
        json: () => ({ instance: instanceJson(shown), standing: standingJson(standing) }),
      });
      if (context.output.format !== "json" && registration.checks.length === 0)
        context.io.stderr.write("Nobody looks whether it lives: see --checks and --keep\n");
      if (standing !== null && !isWhole(standing)) tellStanding(context, flags.namespace, standing);
    },
  });
}

function registeredText({ registration }: ShownInstance): string {
  return `${plain(registration.id)} is registered: ${plain(registration.service)} at ${addressOf(registration)}`;
}

type Stay = {
  readonly registration: Registration;
  readonly role: string;
  /** Empty: none. */
  readonly command: readonly string[];
  readonly drainMs: number;
};

/** Keeps an instance until a signal, or the end of its command. */
async function keep(context: CommandContext, registry: RegistryCalls, stay: Stay): Promise<void> {
  const { io, output } = context;
  const { registration, role, command, drainMs } = stay;
  const { id } = registration;
  const kept = new KeptInstance(io, registry, registration, role);
  const interrupt = interruptSignal(io);
  const over = new AbortController();
  const ending = new AbortController();
  try {
    const shown = await kept.register();
    // What the command prints stands by itself.
    if (command.length > 0) io.stderr.write(`${registeredText(shown)}\n`);
    else
      output.show({
        simple: () => output.line(registeredText(shown)),
        json: () => ({ instance: instanceJson(shown) }),
      });
    const reporting = kept.report(over.signal);
    const env = { QUORATE_INSTANCE_ID: id, QUORATE_FENCING_TOKEN: String(kept.fence) };
    const child =
      command.length === 0
        ? untilOver(interrupt.signal, ending.signal).then((): ChildResult => ({ ok: true }))
        : runChild(io, command, { env, stdin: "inherit", signal: ending.signal });
    const losing = reporting.then(
      () => null,
      (cause: unknown) => cause,
    );
    await Promise.race([child, untilOver(interrupt.signal), losing]);
    if (interrupt.signal.aborted) await leave(io, registry, id, drainMs);
    ending.abort();
    const result = await child;
    over.abort();
    const lost = await losing;
    const isRemoved = await kept.deregister().then(
      () => true,
      (cause: unknown) => {
        io.stderr.write(`${plain(id)} is not removed, and expires by itself: ${messageOf(cause)}\n`);
        return false;
      },
    );
    if (lost instanceof Error) throw lost;
    if (!result.ok && !interrupt.signal.aborted) {
      // What ran has said for itself why it failed.
      throw new CommandFailure(result.exitCode, result.exitCode === notStarted ? result.reason : "");
    }
    // With a command, the exit code is the command's.
    if (!isRemoved && command.length === 0) throw new CommandFailure(clientExitCode.failure, "");
  } finally {
    over.abort();
    ending.abort();
    interrupt.dispose();
  }
}

/** Waits until nobody sends calls there. */
async function leave(io: CommandIo, registry: RegistryCalls, id: string, drainMs: number): Promise<void> {
  io.stderr.write(`${plain(id)} is draining\n`);
  try {
    const { unconfirmed } = await registry.drain(id, drainMs, new AbortController().signal);
    const who = plain(unconfirmed.join(", "));
    io.stderr.write(
      unconfirmed.length === 0
        ? `${plain(id)} is drained: nobody sends calls to it any more\n`
        : `${plain(id)} may still get calls from ${who}\n`,
    );
  } catch (cause) {
    io.stderr.write(`${plain(id)} is not drained: ${messageOf(cause)}\n`);
  }
}
