/**
 * `registry watch`: a line for every change of a service's instances.
 */

import { setTimeout as wait } from "node:timers/promises";
import { FollowRequest, type ListInstancesResponse, registryService } from "@quorate/etcd-api";
import { paint, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectEmpty, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import {
  addressOf,
  colourOf,
  instanceJson,
  isWhole,
  plain,
  reportStaleness,
  type ShownInstance,
  shownInstances,
  stateOf,
} from "./instance-output.ts";
import { explained, openRegistry, type RegistryCalls, registryFlags } from "./registry-calls.ts";

const retryMs = 1000;

/** Adds the command. */
export function addWatch(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "watch",
    usage: "<service>",
    summary: "watch the instances of a service, one line per change",
    details: `Prints the current instances and then every change until interrupted, failing over to another member if
necessary. With -w json each line is an object with "change" (present, added, changed or removed) and the instance.
Drains do not wait for this watch.`,
    examples: ["quorate registry watch web", "quorate registry watch web -w json | jq .instance.health"],
    flags: registryFlags,
    async run({ args, flags }, context) {
      const [service] = args;
      if (service === undefined) throw badArguments("registry watch needs the name of a service");
      rejectEmpty(args, "the name of a service");
      rejectExtraArguments(args, 1, "registry watch takes one service");
      const interrupt = interruptSignal(context.io);
      try {
        await new ServiceWatch(context, await openRegistry(context, flags), service).run(interrupt.signal);
      } finally {
        interrupt.dispose();
      }
    },
  });
}

/** What happened to an instance. `former`: what it was before. */
type Change = {
  readonly kind: "present" | "added" | "changed" | "removed";
  readonly instance: ShownInstance;
  readonly former: ShownInstance | null;
};

class ServiceWatch {
  private readonly context: CommandContext;
  private readonly registry: RegistryCalls;
  private readonly service: string;
  /** Null until the first list. */
  private known: ReadonlyMap<string, ShownInstance> | null = null;
  private wasWhole = true;

  constructor(context: CommandContext, registry: RegistryCalls, service: string) {
    this.context = context;
    this.registry = registry;
    this.service = service;
  }

  /** Watches until interrupted. Throws ClientError or CommandFailure for errors that a retry cannot fix. */
  async run(signal: AbortSignal): Promise<void> {
    const { io } = this.context;
    let trouble = "";
    while (!signal.aborted) {
      try {
        for await (const list of this.open(signal)) {
          trouble = "";
          this.take(list);
          await this.context.output.drained();
        }
      } catch (cause) {
        if (signal.aborted) return;
        const isPassing = cause instanceof Error && "isTransient" in cause && cause.isTransient === true;
        if (this.known === null || !isPassing) throw explained(cause);
        if (trouble === "") io.stderr.write(`${messageOf(cause)}; trying again\n`);
        trouble = messageOf(cause);
      }
      await wait(retryMs, undefined, { signal }).catch(() => undefined);
    }
  }

  private async *open(signal: AbortSignal): AsyncGenerator<ListInstancesResponse, void, undefined> {
    const { namespace, connection } = this.registry;
    const options = { signal, requiresLeader: false };
    const { stream } = await connection.client.rpcDuplex(registryService.methods.follow, options);
    stream.send(FollowRequest.create({ namespace, service: this.service, client: "quorate registry watch" }));
    // An observer does not confirm drains.
    stream.end();
    yield* stream;
  }

  private take({ instances, standing }: ListInstancesResponse): void {
    const { io, output } = this.context;
    const present = new Map(shownInstances(instances).map((each) => [each.registration.id, each]));
    const changes = changesBetween(this.known, present);
    if (this.known === null && present.size === 0 && output.format !== "json")
      io.stderr.write(`${plain(this.service)} has no instances yet\n`);
    this.known = present;
    for (const change of changes) this.show(change);
    const isNowWhole = standing === null || isWhole(standing);
    if (isNowWhole !== this.wasWhole) reportStaleness(this.context, this.registry.namespace, standing);
    this.wasWhole = isNowWhole;
  }

  private show(change: Change): void {
    const { io, output } = this.context;
    const { kind, instance } = change;
    output.show({
      simple() {
        const colour = kind === "removed" ? "dim" : colourOf(instance);
        output.line(
          paint(`${new Date().toLocaleTimeString("en-GB")}  ${changeText(change)}`, colour, styleOf(io)),
        );
      },
      json: () => ({ change: kind, at_ms: Date.now(), instance: instanceJson(instance) }),
    });
  }
}

function changesBetween(
  known: ReadonlyMap<string, ShownInstance> | null,
  present: ReadonlyMap<string, ShownInstance>,
): readonly Change[] {
  const changes: Change[] = [];
  for (const [id, instance] of present) {
    const former = known?.get(id) ?? null;
    if (former === null) changes.push({ kind: known === null ? "present" : "added", instance, former });
    else if (former.fence !== instance.fence || former.seq !== instance.seq)
      changes.push({ kind: "changed", instance, former });
  }
  for (const [id, former] of known ?? [])
    if (!present.has(id)) changes.push({ kind: "removed", instance: former, former });
  return changes;
}

function changeText({ kind, instance, former }: Change): string {
  const { registration, health, fence } = instance;
  const head = `${plain(registration.id)}  ${addressOf(registration)}`;
  if (kind === "removed") return `${head}  removed`;
  const state = stateOf(instance);
  const output =
    registration.checks.find(({ status }) => status === health && health !== "passing")?.output ?? "";
  const why = output === "" ? "" : `: ${plain(output)}`;
  if (former === null) return `${head}  ${kind === "added" ? "registered, " : ""}${state}${why}`;
  if (former.fence !== fence) return `${head}  registered again, ${state}${why}`;
  const before = stateOf(former);
  return before === state ? `${head}  ${state}, changed${why}` : `${head}  ${before} -> ${state}${why}`;
}
