/**
 * `registry verify`: checks that instances match their registrations.
 */

import type { RegistryFinding, RegistryVerification, RegistryVerifyOptions } from "@quorate/operations";
import { findingText } from "@quorate/operations/findings";
import { type Column, framed, paint, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectEmpty } from "../command-definition.ts";
import { badFeature, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { duration, type Flags, type FlagValues, integer, text } from "../flags.ts";
import type { GoJson } from "../output/go-json.ts";
import { runOperation } from "../run-operation.ts";
import { plain, reportStaleness, stalenessJson } from "./instance-output.ts";
import { registryFlags } from "./registry-calls.ts";

/** The flags that control probing. */
export const probeFlags = {
  timeout: duration(2000, "timeout for probing an instance"),
  parallel: integer("count", 32, "number of instances to probe concurrently"),
  http: text("path", "probe all instances by HTTP at this path, not only those with an HTTP check"),
} as const satisfies Flags;

/** Adds the command. */
export function addVerify(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "verify",
    usage: "[service]...",
    summary: "probe instances directly and report differences from their registration",
    details: `Probes every instance from this machine at its registered address, with its HTTP or gRPC check, or otherwise
with a TCP connection. Link-local addresses are never probed.

An instance can identify itself, which reveals a different process at its address. To do so, it responds to the HTTP
check with JSON that has "service" and "id", and "role" if it is a primary.

Exit codes: 0 all instances match their registration; 7 some do not but no calls fail, or none could be probed; 8 calls
go to a dead or wrong instance, or a service has two primaries.`,
    examples: ["quorate registry verify", "quorate registry verify web --http /health -w json"],
    flags: { ...registryFlags, ...probeFlags },
    async run({ args, flags }, context) {
      rejectEmpty(args, "the name of a service");
      const options = verifyOptions(args, flags);
      const client = { rpc: (await context.connect()).call };
      const verification = await runOperation(io, (library, controls) =>
        library.verifyRegistry(client, { ...options, ...controls }),
      );
      showVerification(context, flags.namespace, verification);
      const { findings, isUnverified } = verification;
      if (findings.length === 0 && !isUnverified) return;
      const isWrong = findings.some(({ severity }) => severity === "critical");
      throw new CommandFailure(isWrong ? clientExitCode.wrong : clientExitCode.imperfect, "");
    },
  });
}

/** Converts the arguments and flags to the library's options. Throws CommandFailure. */
export function verifyOptions(
  services: readonly string[],
  { namespace, timeout, parallel, http }: FlagValues<typeof probeFlags & typeof registryFlags>,
): RegistryVerifyOptions {
  if (timeout < 1) throw badFeature("--timeout must be above 0");
  if (parallel < 1) throw badFeature(`--parallel ${parallel}: it must be at least 1`);
  if (http !== "" && !http.startsWith("/")) throw badFeature(`--http ${http}: give a path, as in /health`);
  return { namespace, services, timeoutMs: Math.ceil(timeout), parallel, httpPath: http };
}

const findingColumns: readonly Column<RegistryFinding>[] = [
  { title: "SEVERITY", cell: ({ severity }) => severity },
  { title: "DIFFERENCE", cell: ({ kind }) => kind },
  { title: "SERVICE", cell: ({ service }) => plain(service) },
  { title: "ID", cell: ({ id }) => plain(id) },
  { title: "ADDRESS", cell: ({ address }) => address },
  { title: "WHAT", cell: ({ text: what }) => what },
];

function showVerification(
  context: CommandContext,
  namespace: string,
  verification: RegistryVerification,
): void {
  const { io, output } = context;
  const { probedCount, skipped, isUnverified, findings, staleness } = verification;
  const style = styleOf(io);
  output.show({
    simple() {
      for (const finding of findings) {
        const { severity } = finding;
        const head = paint(severity.padEnd(8), severity === "critical" ? "bad" : "warn", style);
        output.line(`${head}  ${findingText(finding)}`);
      }
      const bad = new Set(findings.map(({ id }) => id)).size;
      const what = bad === 0 ? "all as registered" : `${bad} with differences`;
      const rest = skipped.length === 0 ? "" : `; ${skipped.length} not probed`;
      if (isUnverified) output.line("no instance could be probed");
      else
        output.line(`${probedCount} ${probedCount === 1 ? "instance" : "instances"} probed, ${what}${rest}`);
      for (const { id, why } of skipped) io.stderr.write(`${plain(id)} was not probed: ${plain(why)}\n`);
    },
    table: () => framed(findingColumns, findings),
    json: () => ({
      namespace,
      asked: probedCount,
      unasked: skipped,
      differences: findings.map(findingJson),
      standing: stalenessJson(staleness),
    }),
  });
  reportStaleness(context, namespace, staleness);
}

function findingJson({ kind, severity, service, id, address, text: what }: RegistryFinding): GoJson {
  return { severity, kind, service, id, address, text: what };
}
