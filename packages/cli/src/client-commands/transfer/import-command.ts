/**
 * `import`: copies keys from a running cluster, or from an export, into this cluster.
 */

import type { ConflictMode, ImportResult, LeaseMode, RpcClient } from "@quorate/operations";
import { inputOf } from "@quorate/terminal/file-arguments";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, badFeature, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import type { Connection } from "../connection.ts";
import { parseEndpoints, parseUser, readTlsFiles } from "../connection-flags.ts";
import { type FlagValues, text, toggle } from "../flags.ts";
import { bytesOf } from "../keys/key-range.ts";
import { runOperation } from "../run-operation.ts";
import { promptPassword } from "../users/password-prompt.ts";

const importFlags = {
  from: text("urls", "endpoints of the source cluster, separated by commas", { adds: true }),
  file: text("file", "read a file of 'quorate export' instead, optionally gzipped; - for standard input"),
  prefix: text("prefix", "only keys with this prefix", { isBytes: true }),
  leases: text(
    "mode",
    "keys with leases: keep (same lease IDs and TTLs), drop (the leases) or skip (the keys)",
    {
      initial: "keep",
    },
  ),
  "on-conflict": text("mode", "keys that already exist with a different value: fail, overwrite or keep", {
    initial: "fail",
  }),
  "allow-repeats": toggle(
    "import primitives even if this cluster's revision cannot be raised; fencing tokens can then fall, and slots repeat",
  ),
  "skip-verification": toggle("do not compare source and target afterwards"),
  "from-cacert": text("file", "verify the source cluster's certificates with this CA bundle"),
  "from-cert": text("file", "client certificate for the source cluster"),
  "from-key": text("file", "private key of --from-cert"),
  "from-insecure-skip-tls-verify": toggle("do not verify the source cluster's certificates (for tests only)"),
  "from-user": text("name[:password]", "user in the source cluster"),
  "from-password": text("password", "password of --from-user"),
} as const;

type ImportFlags = FlagValues<typeof importFlags>;

const details = `Reads the source at one revision, writes the keys that are missing in this cluster, and then verifies all
keys. An interrupted import can be repeated: keys that are already present are not written again. Revisions and versions
are not preserved. Leases keep their IDs and start with their full TTL, and their holders must keep them alive in this
cluster.

A state machine is copied whole, without the records of its running replicas. If this cluster has it in another state, the import
writes nothing, unless --on-conflict keep skips the machine. A machine in the format of Quorate 0.7.0 must first be converted with
'quorate machine activate'.

As after a restore, this cluster's revision skips to the time in microseconds, so that fencing tokens keep rising, and at-most-once
slots from before the import are skipped. With authentication, that needs root. Where it is not possible, as in etcd, a source with
primitives is rejected before anything is written, unless you give --allow-repeats.

A schedule is never overwritten. Raises and floors of counters are not copied. If the import
creates or changes a counter, its next() fails until you run 'quorate counter raise NAME NUMBER', because the source may
have given more IDs.`;

/** Adds the command. */
export function addImportCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "import",
    usage: "",
    summary: "import keys from a running etcd or Quorate cluster, or from an export",
    details,
    examples: [
      "quorate import --from http://10.0.0.1:2379,http://10.0.0.2:2379",
      "quorate import --from https://old:2379 --from-cacert ca.pem --prefix config/",
      "quorate import --file backup.jsonl",
    ],
    flags: importFlags,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "import takes flags only: --from or --file");
      const modes = readModes(flags);
      if ((flags.from === "") === (flags.file === ""))
        throw badArguments(
          "import needs one of --from URL,URL (a running cluster) and --file FILE (an export)",
        );
      if (context.output.format === "protobuf") throw badFeature("protobuf not supported as output format");
      const options = {
        ...modes,
        prefix: bytesOf(flags.prefix),
        verify: !flags["skip-verification"],
        allowRepeats: flags["allow-repeats"],
      };
      // Connects on first use, so that a bad file is reported before a password is requested.
      const target: RpcClient = { rpc: async (...request) => (await context.connect()).call(...request) };
      const source = flags.from === "" ? null : await connectToSource(context, flags);
      const from = source === null ? { file: inputOf(flags.file, io) } : { client: { rpc: source.call } };
      let result: ImportResult;
      try {
        result = await runOperation(io, ({ importKeys }, controls) =>
          importKeys(target, from, { ...options, ...controls }),
        );
      } finally {
        await source?.close();
      }
      report(context, result);
      for (const warning of warningsOf(result)) io.stderr.write(`Warning: ${warning}\n`);
      if (result.verification?.isComplete !== false) return;
      const { missing, different, examples } = result.verification;
      const text = `${missing} keys are missing and ${different} differ, for example ${examples.join(", ")}`;
      throw new CommandFailure(
        clientExitCode.failure,
        `${text}; another client is writing to the source or the target: run the import again`,
      );
    },
  });
}

function* warningsOf({ counters, possibleCounters, obstacle }: ImportResult): Generator<string> {
  if (counters > 0)
    yield `the import wrote ${counters} ${counters === 1 ? "counter" : "counters"}. An imported counter's next() fails until you raise it above every ID in use: quorate counter raise NAME NUMBER`;
  if (possibleCounters > 0)
    yield `${possibleCounters} of the written keys may be counters, so each PREFIX/counter/NAME has got the mark PREFIX/counter//imported/NAME. A marked counter's next() fails, and names the remedy. If the keys are your own, you can delete the marks.`;
  if (obstacle !== null) yield `${obstacle}. Fencing tokens can be lower than the source's.`;
}

type Modes = { readonly leases: LeaseMode; readonly onConflict: ConflictMode };

function readModes(flags: ImportFlags): Modes {
  const leases = (["keep", "drop", "skip"] as const).find((mode) => mode === flags.leases);
  if (leases === undefined) throw badFeature(`--leases ${flags.leases}: use keep, drop or skip`);
  const conflicts = (["fail", "overwrite", "keep"] as const).find((mode) => mode === flags["on-conflict"]);
  if (conflicts === undefined) {
    throw badFeature(`--on-conflict ${flags["on-conflict"]}: use fail, overwrite or keep`);
  }
  return { leases, onConflict: conflicts };
}

async function connectToSource({ io, settings }: CommandContext, flags: ImportFlags): Promise<Connection> {
  const tlsFiles = {
    cacert: flags["from-cacert"],
    cert: flags["from-cert"],
    key: flags["from-key"],
    skipVerify: flags["from-insecure-skip-tls-verify"],
  };
  const user = parseUser(flags["from-user"], flags["from-password"], "--from-user");
  const { openConnection } = await import("../connection.ts");
  return openConnection({
    ...settings,
    endpoints: parseEndpoints(flags.from, "--from"),
    usesTls: tlsFiles.cacert !== "" || tlsFiles.cert !== "",
    tls: readTlsFiles(tlsFiles, "--from-"),
    user:
      user === null
        ? null
        : {
            name: user.name,
            password: user.password ?? (await promptPassword(io, "Password of --from-user: ")),
          },
    log: null,
  });
}

function report(
  { output }: CommandContext,
  { revision, clusterId, counts, verification }: ImportResult,
): void {
  const rows: readonly (readonly [string, number])[] = [
    ["read", counts.read],
    ["written", counts.written],
    ["unchanged", counts.unchanged],
    ["skipped", counts.skipped],
    ["conflicts kept", counts.conflicts],
    ["leases granted", counts.leases],
  ];
  const checks: readonly (readonly [string, number])[] =
    verification === null
      ? []
      : [
          ["verified", verification.equal],
          ["missing", verification.missing],
          ["different", verification.different],
          ["expired", verification.expired],
          ["surplus", verification.surplus],
        ];
  const all = [...rows, ...checks];
  output.show({
    simple() {
      output.line(`revision ${revision} of cluster ${clusterId.toString(16)}`);
      for (const [name, count] of all) output.line(`${name}: ${count}`);
    },
    fields() {
      output.field("Revision", revision);
      for (const [name, count] of all) output.field(camelCase(name, true), count);
    },
    json: () => ({
      revision,
      clusterId: clusterId.toString(16),
      ...Object.fromEntries(all.map(([name, count]) => [camelCase(name, false), count])),
    }),
    table: () => ({ headings: ["what", "keys"], rows: all.map(([name, count]) => [name, String(count)]) }),
  });
}

function camelCase(name: string, startsHigh: boolean): string {
  const joined = name.replaceAll(/ ([a-z])/g, (_match, letter: string) => letter.toUpperCase());
  return startsHigh ? joined.charAt(0).toUpperCase() + joined.slice(1) : joined;
}
