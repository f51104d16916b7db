/**
 * `quorate registry`: the command group of the service registry, and its simple mutating commands.
 */

import { setTimeout as wait } from "node:timers/promises";
import type { DrainResponse, RegistryNamespace } from "@quorate/etcd-api";
import { ProgressLine, progressBar } from "@quorate/terminal/progress";
import { type Column, columnTable, framed, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup, rejectEmpty, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, badFeature, CommandFailure, clientExitCode } from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import { duration, text } from "../flags.ts";
import { addDiff } from "./diff-command.ts";
import { ageText, plain } from "./instance-output.ts";
import { addList, addShow, noInstance, noService } from "./list-commands.ts";
import { addRegister } from "./register-command.ts";
import { openRegistry, type RegistryCalls, registryFlags } from "./registry-calls.ts";
import { addRepair } from "./repair-command.ts";
import { addWatch } from "./service-watch.ts";
import { addVerify } from "./verify-command.ts";

/** Adds the commands. */
export function addRegistryCommands(program: Command, io: CommandIo): void {
  const summary = "register, discover, verify and repair service instances";
  const group = defineGroup(program, io, "registry", summary, registryFlags);
  addRegister(group, io);
  addList(group, io);
  addShow(group, io);
  addWatch(group, io);
  addDeregister(group, io);
  addDrain(group, io);
  addVerify(group, io);
  addDiff(group, io);
  addRepair(group, io);
  addRelease(group, io);
  addNamespace(group, io);
}

function addDeregister(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "deregister",
    usage: "<id>...",
    summary: "permanently remove instances, at whichever member they were registered",
    details: `The instances receive no more calls, and late heartbeats do not restore them. If a process is still running,
its client may register it again, but not within the next minute. To avoid losing calls, run 'quorate registry drain'
first.`,
    examples: ["quorate registry deregister web-1"],
    flags: registryFlags,
    async run({ args, flags }, context) {
      rejectEmpty(args, "the id of an instance");
      if (args.length === 0) throw badArguments("registry deregister needs the id of an instance");
      const registry = await openRegistry(context, flags);
      const results: { readonly id: string; readonly deregistered: boolean }[] = [];
      try {
        for (const id of args) results.push({ id, deregistered: await registry.deregister(id, 0, true) });
      } finally {
        // Report the completed removals even if a later request fails.
        if (results.length > 0)
          context.output.show({
            simple() {
              for (const { id, deregistered } of results)
                if (deregistered) context.output.line(`${plain(id)} is deregistered`);
            },
            json: () => results,
          });
      }
      const missing = results.filter(({ deregistered }) => !deregistered).map(({ id }) => id);
      if (missing.length > 0) throw noInstance(missing.join(" or "), flags.namespace);
    },
  });
}

function addDrain(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "drain",
    usage: "<id>",
    summary: "hide an instance and wait until callers stop using it",
    details: `The drain is complete when all watchers of the service, at every member, have confirmed the change and
cached responses have expired. The process can then finish its calls and exit. Exit code 5 means that the deadline
passed first: the missing confirmations are listed, and the instance stays hidden. Register the instance again to make
it visible.`,
    examples: ["quorate registry drain web-1 --deadline 1m && systemctl stop web"],
    flags: { ...registryFlags, deadline: duration(30_000, "maximum time to wait") },
    async run({ args, flags }, context) {
      const [id] = args;
      if (id === undefined) throw badArguments("registry drain needs the id of an instance");
      rejectEmpty(args, "the id of an instance");
      rejectExtraArguments(args, 1, "registry drain takes one instance");
      if (flags.deadline < 1 || flags.deadline > deadlineMsMax)
        throw badFeature(`--deadline must be above 0 and at most ${ageText(deadlineMsMax)}`);
      await drain(context, await openRegistry(context, flags), id, Math.ceil(flags.deadline));
    },
  });
}

/** The longest time that a member waits for a drain. */
const deadlineMsMax = 600_000;
const lookMs = 500;

async function drain(
  { io, output }: CommandContext,
  registry: RegistryCalls,
  id: string,
  limitMs: number,
): Promise<void> {
  const interrupt = interruptSignal(io);
  const progress = new ProgressLine(io.stderr, io.env);
  const beganMs = performance.now();
  let waitsFor: readonly string[] = [];
  const over = new AbortController();
  const draw = async (fence: number): Promise<void> => {
    while (!over.signal.aborted) {
      // The callers that have not confirmed yet.
      const poll = await registry.drain(id, 1, over.signal, fence);
      if (!poll.known) return;
      waitsFor = poll.unconfirmed;
      const tookMs = performance.now() - beganMs;
      progress.show(() => drainText(id, tookMs, limitMs, waitsFor));
      await wait(lookMs, undefined, { signal: over.signal });
    }
  };
  let report: DrainResponse;
  try {
    // Only this request has no fence, so no poll or retry can drain a successor.
    report = await registry.drain(id, 1, interrupt.signal);
    if (report.unconfirmed.length > 0) {
      const drained = registry.drain(id, limitMs, interrupt.signal, report.fence);
      if (io.stderr.isTTY === true && report.fence > 0) draw(report.fence).catch(() => undefined);
      const last = await drained;
      if (last.known) report = last;
    }
  } catch (cause) {
    if (!interrupt.signal.aborted) throw cause;
    throw new CommandFailure(clientExitCode.signalled, `interrupted; ${plain(id)} stays hidden`, { cause });
  } finally {
    over.abort();
    progress.clear();
    interrupt.dispose();
  }
  const { known, unconfirmed } = report;
  if (!known) throw noInstance(id, registry.namespace);
  const isDrained = unconfirmed.length === 0;
  output.show({
    simple() {
      if (isDrained) output.line(`${plain(id)} is drained: it receives no more calls`);
      else output.line(`${plain(id)} is hidden, but these may still send calls to it:`);
      for (const who of unconfirmed) output.line(`  ${plain(who)}`);
    },
    json: () => ({ id, drained: isDrained, unconfirmed }),
  });
  if (!isDrained) throw new CommandFailure(clientExitCode.interrupted, "");
}

function drainText(id: string, tookMs: number, limitMs: number, waitsFor: readonly string[]): string {
  const [first = "cached responses"] = waitsFor;
  const more = waitsFor.length > 1 ? ` and ${waitsFor.length - 1} more` : "";
  const time = `${ageText(tookMs)} of ${ageText(limitMs)}`;
  return `${progressBar(tookMs / limitMs)} ${plain(id)}: ${time}, waiting for ${plain(first)}${more}`;
}

function addRelease(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "release",
    usage: "<service>",
    summary: "end the protection of unresponsive instances",
    details: `When many instances of a service stop responding at once, the network may be the cause, so the remaining
ones are kept for up to ten minutes. If they really are gone, this command ends the protection. Instances that still
respond stay registered.`,
    examples: ["quorate registry release web"],
    flags: registryFlags,
    async run({ args, flags }, context) {
      const [service] = args;
      if (service === undefined) throw badArguments("registry release needs the name of a service");
      rejectEmpty(args, "the name of a service");
      rejectExtraArguments(args, 1, "registry release takes one service");
      const registry = await openRegistry(context, flags);
      const { released, gap } = await registry.release(service);
      if (released === 0 && (await registry.instances(service)).instances.length === 0)
        throw noService(service, flags.namespace);
      const what = released === 1 ? "1 instance" : `${released} instances`;
      context.output.show({
        simple: () => context.output.line(`${what} of ${plain(service)} released`),
        json: () => ({ service, released }),
      });
      if (gap !== null) throw new CommandFailure(clientExitCode.imperfect, gap);
    },
  });
}

const meanings: Readonly<Record<string, string>> = {
  ap: "always available: every member accepts registrations and serves queries, with or without a quorum",
  cp: "consistent: changes need a quorum, roles have one holder, and instances send their own heartbeats",
};

const idMeanings: Readonly<Record<string, string>> = {
  "per-host": "several hosts may register one service ID through Consul's API, and each has its own instance",
  unique: "a registration through Consul's API replaces the floating instance with the same service ID",
};

const failingMeanings: Readonly<Record<string, string>> = {
  hide: "an instance that fails a check gets no calls",
  offer: "protected instances stay in DNS and get the library's calls while too few healthy ones remain",
};

const namespaceColumns: readonly Column<RegistryNamespace>[] = [
  { title: "NAMESPACE", cell: ({ name }) => plain(name) },
  { title: "MODE", cell: ({ mode }) => mode },
  { title: "SERVICES", isNumber: true, cell: ({ services }) => String(services) },
  { title: "IDS", cell: ({ ids }) => ids },
  { title: "FAILING", cell: ({ failing }) => failing },
  { title: "DESCRIPTION", isExtra: true, cell: ({ mode }) => meanings[mode] ?? "" },
];

function addNamespace(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "namespace",
    usage: "[name]",
    summary: "list namespaces, or change the settings of one",
    details: `ap, ${meanings["ap"]}. Differences are merged after a partition. Use it for service discovery.

cp, ${meanings["cp"]}. Use it when a service must have only one primary.

The mode can be changed only while the namespace has no instances. The default is ap.

With --ids per-host, the default, ${idMeanings["per-host"]}.

With --ids unique, ${idMeanings["unique"]}. Use it for containers that keep their ID when their address changes, and behind a load balancer.

With --failing hide, the default, ${failingMeanings["hide"]}.

With --failing offer, ${failingMeanings["offer"]}. They are still reported as critical.

--ids and --failing can be changed at any time. Consul's API registers services in the namespace default.`,
    examples: [
      "quorate registry namespace",
      "quorate registry namespace core --mode cp",
      "quorate registry namespace default --ids unique",
    ],
    flags: {
      mode: text("mode", "cp: consistent; ap: always available", { isNeverEmpty: true }),
      ids: text("scope", "unique: a service ID names one instance; per-host: hosts may share it", {
        isNeverEmpty: true,
      }),
      failing: text("rule", "offer: protected instances may get calls; hide: they get none", {
        isNeverEmpty: true,
      }),
    },
    async run({ args, flags: { mode, ids, failing } }, context) {
      const [name] = args;
      rejectEmpty(args, "the name of a namespace");
      rejectExtraArguments(args, 1, "registry namespace takes one name, or none for all");
      if (mode !== "" && !Object.hasOwn(meanings, mode)) throw badFeature(`--mode ${mode}: give ap or cp`);
      if (mode !== "" && name === undefined) throw badArguments("--mode needs the name of a namespace");
      if (ids !== "" && !Object.hasOwn(idMeanings, ids))
        throw badFeature(`--ids ${ids}: give per-host or unique`);
      if (ids !== "" && name === undefined) throw badArguments("--ids needs the name of a namespace");
      if (failing !== "" && !Object.hasOwn(failingMeanings, failing))
        throw badFeature(`--failing ${failing}: give hide or offer`);
      if (failing !== "" && name === undefined) throw badArguments("--failing needs the name of a namespace");
      const registry = await openRegistry(context, { namespace: name ?? "" });
      if (failing !== "" && name !== undefined) await registry.setFailingMode(name, failing);
      if (mode !== "" && name !== undefined) await registry.setMode(name, mode);
      if (ids !== "" && name !== undefined) await registry.setIdMode(name, ids);
      const all = await registry.namespaces();
      const { output } = context;
      if (name === undefined) {
        output.show({
          simple() {
            for (const line of columnTable(namespaceColumns, all, styleOf(context.io))) output.line(line);
          },
          table: () => framed(namespaceColumns, all),
          json: () =>
            all.map((each) => ({
              name: each.name,
              mode: each.mode,
              services: each.services,
              ids: each.ids,
              failing: each.failing,
            })),
        });
        return;
      }
      const known = all.find((each) => each.name === name) ?? {
        mode: "ap",
        services: 0,
        ids: "per-host",
        failing: "hide",
      };
      // A change reaches the list a moment later.
      const present = mode === "" ? known.mode : mode;
      const presentIds = ids === "" ? known.ids : ids;
      const presentFailing = failing || known.failing;
      output.show({
        simple() {
          output.line(`${plain(name)} is ${meanings[present]}`);
          output.line(`${plain(name)} has ${presentIds} IDs: ${idMeanings[presentIds]}`);
          output.line(
            `${plain(name)} ${presentFailing}s failing instances: ${failingMeanings[presentFailing]}`,
          );
        },
        json: () => ({
          name,
          mode: present,
          services: known.services,
          ids: presentIds,
          failing: presentFailing,
        }),
      });
    },
  });
}
