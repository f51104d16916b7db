/**
 * `registry list|show`: lists services or their instances, and shows one instance in detail.
 */

import type { ListInstancesResponse, RegistryCheck, ServiceSummary } from "@quorate/etcd-api";
import { type Column, columnTable, framed, paint, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectEmpty, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import type { GoJson } from "../output/go-json.ts";
import {
  addressOf,
  ageText,
  colourOf,
  instanceColumns,
  instanceJson,
  plain,
  reportStaleness,
  type ShownInstance,
  shownInstances,
  stalenessJson,
  stateOf,
  stateSinceMs,
} from "./instance-output.ts";
import { openRegistry, registryFlags } from "./registry-calls.ts";

/** Adds `list`. */
export function addList(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "list",
    usage: "[service]",
    summary: "list services, or the instances of a service",
    details: `For each service, shows the numbers of all instances, of healthy ones, and of protected ones. An
instance is protected when its removal is delayed because many instances stopped responding at once. For each instance,
shows its address, its state, the member that owns it, the time in that state, and the time since it was registered.

Standard error shows how current the result is: which member responded, whether it has a quorum, and which members it
cannot reach.`,
    examples: ["quorate registry list", "quorate registry list web -w json"],
    flags: registryFlags,
    async run({ args, flags }, context) {
      const [service] = args;
      rejectEmpty(args, "the name of a service");
      rejectExtraArguments(args, 1, "registry list takes one service, or none for all services");
      if (service === undefined) await listServices(context, flags.namespace);
      else await listInstances(context, flags.namespace, service);
    },
  });
}

function healthyOf({ offered, offeredFailing }: ServiceSummary): number {
  return offered - offeredFailing;
}

const serviceColumns: readonly Column<ServiceSummary>[] = [
  { title: "SERVICE", cell: ({ name }) => plain(name) },
  { title: "INSTANCES", isNumber: true, cell: ({ instances }) => String(instances) },
  { title: "HEALTHY", isNumber: true, cell: (service) => String(healthyOf(service)) },
  { title: "PROTECTED", isNumber: true, cell: (service) => String(service.protected) },
  { title: "TAGS", isExtra: true, cell: ({ tags }) => plain(tags.join(",")) },
];

async function listServices(context: CommandContext, namespace: string): Promise<void> {
  const { io, output } = context;
  const { services, standing } = await (await openRegistry(context, { namespace })).services();
  output.show({
    simple() {
      if (services.length === 0)
        io.stderr.write(`${plain(namespace)} has no services; see 'quorate registry register --help'\n`);
      else
        printLines(
          context,
          columnTable(serviceColumns, services, styleOf(io), (service) => {
            if (healthyOf(service) === 0) return "bad";
            return healthyOf(service) < service.instances ? "warn" : null;
          }),
        );
    },
    table: () => framed(serviceColumns, services),
    json: () => ({
      namespace,
      services: services.map((service) => {
        const { name, tags, instances } = service;
        return { name, tags, instances, healthy: healthyOf(service), protected: service.protected };
      }),
      standing: stalenessJson(standing),
    }),
  });
  reportStaleness(context, namespace, standing);
}

async function listInstances(context: CommandContext, namespace: string, service: string): Promise<void> {
  const { io, output } = context;
  const response = await (await openRegistry(context, { namespace })).instances(service);
  const instances = shownInstances(response.instances);
  const columns = instanceColumns(Date.now());
  output.show({
    simple() {
      if (instances.length === 0)
        io.stderr.write(
          `${plain(service)} has no instances in ${plain(namespace)}; see 'quorate registry list'\n`,
        );
      else printLines(context, columnTable(columns, instances, styleOf(io), colourOf));
    },
    table: () => framed(columns, instances),
    json: () => instancesJson(namespace, service, response),
  });
  reportStaleness(context, namespace, response.standing);
}

function instancesJson(namespace: string, service: string, response: ListInstancesResponse): GoJson {
  return {
    namespace,
    service,
    instances: shownInstances(response.instances).map(instanceJson),
    index: response.index,
    standing: stalenessJson(response.standing),
  };
}

/** Adds `show`. */
export function addShow(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "show",
    usage: "<id>",
    summary: "show an instance in detail, including its health checks and their output",
    examples: ["quorate registry show web-1"],
    flags: registryFlags,
    async run({ args, flags }, context) {
      const [id] = args;
      if (id === undefined) throw badArguments("registry show needs the id of an instance");
      rejectEmpty(args, "the id of an instance");
      rejectExtraArguments(args, 1, "registry show takes one instance");
      const { namespace } = flags;
      const { instances, standing } = await (await openRegistry(context, flags)).instance(id);
      const [instance] = shownInstances(instances);
      if (instance === undefined) throw noInstance(id, namespace);
      context.output.show({
        simple: () => printLines(context, describe(context, instance)),
        json: () => ({ instance: instanceJson(instance), standing: stalenessJson(standing) }),
      });
      reportStaleness(context, namespace, standing);
    },
  });
}

/** A service has no instances. */
export function noService(service: string, namespace: string): CommandFailure {
  const text = `${plain(service)} has no instances in ${plain(namespace)}; see 'quorate registry list'`;
  return new CommandFailure(clientExitCode.failure, text);
}

/** There is no such instance. */
export function noInstance(id: string, namespace: string): CommandFailure {
  const text = `there is no instance ${plain(id)} in ${plain(namespace)}; 'quorate registry list SERVICE' shows those of a service`;
  return new CommandFailure(clientExitCode.failure, text);
}

/** The details of an instance, one per line. */
function describe({ io }: CommandContext, instance: ShownInstance): readonly string[] {
  const nowMs = Date.now();
  const { registration, fence, seq, owner, offered, registeredMs } = instance;
  const { service, id, namespace, tags, meta, weight, warningWeight, taggedAddresses, checks } = registration;
  const { maintenance, protection, protectedSinceMs, flappingChanges, flappingUntilMs } = instance;
  const state = `${stateOf(instance)} for ${ageText(nowMs - stateSinceMs(instance))}`;
  const facts: readonly (readonly [string, string])[] = [
    ["health", `${state}, ${offered ? "gets calls" : "gets no calls"}`],
    ["maintenance", maintenance],
    ["protected", protection === "" ? "" : `for ${ageText(nowMs - protectedSinceMs)}: ${protection}`],
    [
      "flapping",
      flappingUntilMs === 0
        ? ""
        : `${flappingChanges} failures; receives calls again in ${ageText(flappingUntilMs - nowMs)} if it stays healthy`,
    ],
    ["address", addressOf(registration)],
    ...taggedAddresses.map(({ name, address, port }) => [name, `${address}:${port}`] as const),
    ["node", registration.node],
    ["zone", registration.zone],
    ["tags", tags.join(", ")],
    ["meta", meta.map(({ key, value }) => `${key}=${value}`).join(", ")],
    ["weight", weight === warningWeight ? String(weight) : `${weight}, while warning ${warningWeight}`],
    ["owner", owner],
    ["registered", `${ageText(nowMs - registeredMs)} ago, ${new Date(registeredMs).toISOString()}`],
    ["fence", `${fence}, change ${seq}`],
  ];
  const style = styleOf(io);
  return [
    paint(`${plain(id)} of ${plain(service)} in ${plain(namespace)}`, "title", style),
    ...facts.flatMap(([name, text]) => (text === "" ? [] : [`  ${plain(name).padEnd(12)}${plain(text)}`])),
    ...checks.flatMap((check) =>
      describeCheck(check, nowMs).map((line, at) => {
        const colour = check.status === "critical" ? "bad" : check.status === "warning" ? "warn" : null;
        return at === 1 ? paint(line, colour, style) : line;
      }),
    ),
  ];
}

/** The maximum number of lines shown of a check's output. */
const linesMax = 5;

function describeCheck(check: RegistryCheck, nowMs: number): readonly string[] {
  const { id, name, notes, kind, status, output, sinceMs, target, ttlMs, intervalMs, removes, criticalMs } =
    check;
  const looks = {
    ttl: `heartbeat required every ${ageText(ttlMs)}`,
    alias: `alias of ${target}`,
    none: "no health check",
  }[kind];
  // A check's default name adds no information.
  const title = name === `${kind} check` ? "" : `${name}: `;
  const said = [notes, ...output.split("\n")].filter((line) => line.trim() !== "");
  const removal = removes ? `; removed after ${ageText(criticalMs)} in critical` : "";
  return [
    "",
    `  ${plain(id)}: ${status} for ${ageText(nowMs - sinceMs)}`,
    `    ${plain(`${title}${looks ?? `${kind} ${target} every ${ageText(intervalMs)}`}${removal}`)}`,
    ...said.slice(0, linesMax).map((line) => `    ${plain(line)}`),
    ...(said.length > linesMax ? [`    … ${said.length - linesMax} more lines; -w json shows all`] : []),
  ];
}

function printLines({ output }: CommandContext, lines: readonly string[]): void {
  for (const line of lines) output.line(line);
}
