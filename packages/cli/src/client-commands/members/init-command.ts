/**
 * `init`: orders a replica or a server on this machine to found its cluster.
 */

import { isAbsolute, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connectToNode, type InitReport, type LocalNode } from "@quorate/daemon/init-socket";
import { findDirectories } from "@quorate/quorate/replica-directories";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { defaultEndpoint, flagFromEnvironment, replicaScheme } from "../connection-flags.ts";
import { text } from "../flags.ts";
import type { Output } from "../output/output.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";

const retryMs = 200;

/** Adds `init`. */
export function addInitCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "init",
    usage: "",
    summary: "found a new cluster, once, when its replicas or servers have started for the first time",
    details: `Run it on the machine or in the container of any one replica or server, as its user or as root. It needs no login. It
waits up to --command-timeout for nodes that are still starting, and fails if a cluster or a used archive exists.

Never run it automatically at each start: it would found an empty cluster whenever the volumes are missing.`,
    examples: ["quorate init", "quorate init --without 10.0.0.4:2380"],
    flags: {
      without: text("address", "a listed address that need not say that it is empty; may be repeated", {
        adds: true,
        isNeverEmpty: true,
      }),
    },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "init takes no arguments");
      rejectOtherFormats(context.output);
      const without = flags.without === "" ? [] : flags.without.split(",");
      const patienceMs = context.settings.commandTimeoutMs;
      const nodes = await findNodes(readTarget(context), patienceMs);
      try {
        const node = choose(nodes);
        if (node.folder !== process.cwd())
          context.io.stderr.write(`Using ${node.name}, in ${JSON.stringify(node.dataDir)}\n`);
        const report = await node.order({ without, patienceMs });
        if (report === null)
          throw new CommandFailure(
            clientExitCode.badConnection,
            `${node.name} has stopped responding, and may have founded the cluster. Run quorate init again to find out`,
          );
        show(context.output, node, report, without);
        if (report.outcome === "invalid") throw badArguments(report.message);
        if (report.outcome !== "founded") throw new CommandFailure(clientExitCode.failure, report.message);
      } finally {
        for (const node of nodes) node.close();
      }
    },
  });
}

/** The name or the directory in `--endpoints`; empty for any node. */
function readTarget({ settings: { endpoints }, io }: CommandContext): string {
  const [first = defaultEndpoint] = endpoints;
  if (first.startsWith(replicaScheme)) return first.slice(replicaScheme.length);
  // A server's shell may have that variable for the other commands.
  if (first === defaultEndpoint || flagFromEnvironment("endpoints", io.env) === endpoints.join()) return "";
  throw badArguments(
    `init uses no network endpoint; run it on the machine of a replica or a server, without --endpoints or with --endpoints ${replicaScheme}DATA_DIR`,
  );
}

/** Waits for a node that is starting. @throws CommandFailure if there is none */
async function findNodes(target: string, timeoutMs: number): Promise<readonly LocalNode[]> {
  const isDirectory = isAbsolute(target) || target.startsWith(".");
  for (const endMs = performance.now() + timeoutMs; ; await sleep(retryMs)) {
    const directories = isDirectory ? [resolve(target)] : findDirectories("init");
    const all = (await Promise.all(directories.map(connectToNode))).filter((node) => node !== null);
    const nodes = all.filter(({ name }) => isDirectory || target === "" || name === target);
    for (const node of all) if (!nodes.includes(node)) node.close();
    if (nodes.length > 0) return nodes;
    if (performance.now() >= endMs)
      throw new CommandFailure(
        clientExitCode.badConnection,
        `no server, and no replica with a dataDir or an archive, was found ${target === "" ? "on this machine" : `as ${target}`}. Start it, and run the command in its container, as its user or as root, or name its data directory: --endpoints ${replicaScheme}/path. Temporary replicas need no init`,
      );
  }
}

/** As for other commands, the nodes that run in the working directory come first. @throws CommandFailure */
function choose(all: readonly LocalNode[]): LocalNode {
  const here = all.filter(({ folder }) => folder === process.cwd());
  const nodes = here.length > 0 ? here : all;
  if (new Set(nodes.map(({ deployment }) => deployment)).size > 1)
    throw new CommandFailure(
      clientExitCode.badConnection,
      "nodes of several clusters run on this machine; choose one:",
      { details: nodes.map(({ dataDir, name }) => `  --endpoints ${replicaScheme}${dataDir}   # ${name}`) },
    );
  const first = nodes[0] as LocalNode;
  const fellows = all.filter(({ deployment }) => deployment === first.deployment);
  return fellows.find(({ hasCluster }) => hasCluster) ?? fellows.find(({ mayFound }) => mayFound) ?? first;
}

function show(output: Output, { name }: LocalNode, report: InitReport, without: readonly string[]): void {
  const { outcome, message, addresses, mayBeTruncated, archive } = report;
  output.show({
    json: () => ({
      ...{ node: name, outcome, message, archive, mayBeTruncated },
      addresses: addresses.map((one) => ({ ...one })),
    }),
    simple() {
      const width = Math.max(0, ...addresses.map(({ address }) => address.length));
      for (const { address, state, detail } of addresses) {
        const note = state !== "empty" && without.includes(address) ? " (passed over)" : "";
        output.line(`${address.padEnd(width)}  ${state.padEnd(6)}  ${detail}`.trimEnd() + note);
      }
      if (mayBeTruncated) output.line("The names may stand for further addresses, which were not polled.");
      if (archive === "empty" || archive === "used") output.line(`The archive is ${archive}.`);
      if (outcome === "founded") output.line("Founded a new cluster. Later starts need no init.");
    },
  });
}
