/**
 * `archive status|verify|restore`.
 */

import { shellWord } from "@quorate/foundation";
import type { ArchiveStatus, Moment, OperationOptions } from "@quorate/operations";
import { isStandardOutput, outputOf } from "@quorate/terminal/file-arguments";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { confirmUntilAborted } from "../confirmation.ts";
import { type FlagValues, text, toggle } from "../flags.ts";
import { bytesOf } from "../keys/key-range.ts";
import { readAddresses } from "../members/new-cluster.ts";
import { hex } from "../output/go-text.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { runOperation } from "../run-operation.ts";
import { accessOf, momentFlag, secretFlag, targetOf } from "./archive-flags.ts";

const scratchFlag = {
  "scratch-dir": text(
    "dir",
    "where the store is rebuilt temporarily (default: the system's temporary directory)",
    { isNeverEmpty: true },
  ),
} as const;

const restoreFlags = {
  ...momentFlag,
  ...secretFlag,
  "data-dir": text("dir", "create a new cluster in this empty or missing directory", { isNeverEmpty: true }),
  name: text("name", "name of the new member", { initial: "default", isNeverEmpty: true }),
  "initial-advertise-peer-urls": text("urls", "peer URLs of the new member", {
    initial: "http://localhost:2380",
    isNeverEmpty: true,
  }),
  yes: toggle("confirm that the archived cluster is lost or stopped for good, without a prompt"),
  "despite-answers": toggle("continue even if something responds at the address of a former member"),
  export: text("file", "write the keys to this export file instead; - for standard output", {
    isNeverEmpty: true,
  }),
  prefix: text("prefix", "export only keys with this prefix", { isBytes: true }),
  ...scratchFlag,
} as const;

type RestoreFlags = FlagValues<typeof restoreFlags>;

/** Adds the commands. */
export function addArchiveCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "archive", "show, verify and restore a continuous backup");
  addStatus(group, io);
  addVerify(group, io);
  addRestore(group, io);
}

function addStatus(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "status",
    usage: "<archive>",
    summary: "show the moments that an archive can restore, and its gaps",
    details: `The archive is s3://BUCKET/PREFIX or a directory, as in --archive of 'quorate serve'. The command reads only
the archive, and needs no running member.

Exit code 7: the archive is damaged.`,
    examples: ["quorate archive status s3://backups/quorate"],
    flags: secretFlag,
    async run({ args, flags }, { output }) {
      const access = accessOf(args, flags);
      const status = await runOperation(io, ({ inspectArchive }, controls) =>
        inspectArchive(access, controls),
      );
      const { name, isEncrypted, clusterId, spans, valueKeys, damage } = status;
      output.show({
        simple: () => linesOf(status).forEach((line) => output.line(line)),
        json: () => ({
          ...{
            archive: name,
            isEncrypted,
            clusterId: hex(clusterId),
            valueKeys: [...valueKeys],
            damage: [...damage],
          },
          spans: spans.map((span) => ({ ...span, from: jsonOf(span.from), to: jsonOf(span.to) })),
        }),
        table: () => ({
          headings: ["generation", "from revision", "from", "to revision", "to", "snapshots", "segments"],
          rows: spans.map(({ generation, from, to, snapshots, segments }) =>
            [generation, from.revision, timeOf(from), to.revision, timeOf(to), snapshots, segments].map(
              String,
            ),
          ),
        }),
      });
      if (damage.length > 0) throw new CommandFailure(clientExitCode.imperfect, damage.join("; "));
    },
  });
}

function linesOf({ name, isEncrypted, clusterId, spans, valueKeys }: ArchiveStatus): readonly string[] {
  return [
    `${name}, the ${isEncrypted ? "encrypted" : "unencrypted"} archive of cluster ${hex(clusterId)}, can restore:`,
    ...spans.flatMap(({ generation, from, to }, at) => {
      const before = spans[at - 1];
      const between =
        before?.generation === generation
          ? "gap: these writes were not archived"
          : "the cluster was restored";
      return [
        ...(before === undefined ? [] : [`  (${between})`]),
        `  from ${describe(from)}`,
        `  to   ${describe(to)}`,
      ];
    }),
    ...(valueKeys.length === 0 ? [] : [`Its values need the encryption keys ${valueKeys.join(", ")}`]),
  ];
}

function addVerify(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "verify",
    usage: "<archive>",
    summary: "restore an archive temporarily, and compare it with the cluster's digests",
    details: `Downloads the last snapshot before the moment that --to names, applies the log, and compares the store with every digest
that the cluster recorded on the way. It changes nothing.`,
    examples: ["quorate archive verify s3://backups/quorate"],
    flags: { ...momentFlag, ...secretFlag, ...scratchFlag },
    async run({ args, flags }, { output }) {
      rejectOtherFormats(output);
      const access = accessOf(args, flags);
      const options = { ...targetOf(flags), ...scratchOf(flags) };
      const result = await runOperation(io, ({ verifyArchive }, controls) =>
        verifyArchive(access, { ...options, ...labelled(controls) }),
      );
      const { keys, entries, digests } = result;
      output.show({
        simple: () =>
          output.line(
            `Verified ${describe(result)}: ${keys} keys, ${entries} entries replayed, ${digests} digests equal`,
          ),
        json: () => ({ ...jsonOf(result), keys, entries, digests }),
      });
    },
  });
}

function addRestore(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "restore",
    usage: "<archive> [--data-dir {dir} | --export {file}] [--to {moment}]",
    summary: "restore any moment of an archive, as a new cluster or as an export",
    details: `With --data-dir, it creates a one-member cluster that replaces the archived one and takes its archive over.
The new cluster starts above every revision that was issued before, so fencing tokens never repeat. Other members then
join it with empty directories.

With --export, it writes the keys to a file for 'quorate import', and leaves the archive and its cluster alone. Use that
to bring a deleted prefix back, or to make a staging copy.

With neither flag, the command marks the chosen moment in the archive. The next node with automatic recovery continues from that
moment. Use that for
replicas without disks. If you omit --to, that node's cluster secret may differ from the old one.`,
    examples: [
      "quorate archive restore s3://backups/quorate --data-dir /var/lib/quorate --name a --initial-advertise-peer-urls http://10.0.0.1:2380",
      "quorate archive restore s3://backups/quorate --to 2027-01-05T09:30:00Z --prefix config/ --export config.jsonl",
    ],
    flags: restoreFlags,
    async run({ args, flags }, context) {
      rejectOtherFormats(context.output);
      if (flags["data-dir"] !== "" && flags.export !== "")
        throw badArguments(
          "archive restore takes either --data-dir, to replace a lost cluster, or --export, to get keys back",
        );
      if (flags.export === "" && flags.prefix !== "")
        throw badArguments("--prefix needs --export; a new cluster always gets all keys");
      await (flags.export === "" ? restoreCluster : restoreExport)(accessOf(args, flags), flags, context);
    },
  });
}

type Access = ReturnType<typeof accessOf>;

async function restoreExport(
  access: Access,
  flags: RestoreFlags,
  { io, output }: CommandContext,
): Promise<void> {
  const options = {
    ...targetOf(flags),
    ...scratchOf(flags),
    prefix: bytesOf(flags.prefix),
    onWarning: warningOn(io),
  };
  const result = await runOperation(io, ({ exportArchive }, controls) =>
    exportArchive(access, outputOf(flags.export, io), { ...options, ...labelled(controls) }),
  );
  const summary = `Exported ${result.keys} keys of ${describe(result)}`;
  if (isStandardOutput(flags.export)) return void io.stderr.write(`${summary}\n`);
  output.show({
    simple() {
      output.line(`${summary} to ${flags.export}`);
      io.stderr.write(
        result.keys === 0
          ? "Warning: no key matched at that moment; check --prefix, and give --to a moment before the deletion\n"
          : `To write them to a cluster: quorate import --file ${shellWord(flags.export)}\n`,
      );
    },
    json: () => ({ ...jsonOf(result), keys: result.keys, file: flags.export }),
  });
}

async function restoreCluster(
  access: Access,
  flags: RestoreFlags,
  { io, output }: CommandContext,
): Promise<void> {
  const { name, "data-dir": dataDir } = flags;
  if (/[=,\s]/.test(name)) throw badArguments(`--name ${name}: a member's name has no "=", comma or space`);
  const options = {
    ...{ ...targetOf(flags), name, onWarning: warningOn(io) },
    ...(dataDir === "" ? { dataDir: null, ...scratchOf(flags) } : { dataDir }),
    addresses: readAddresses(flags["initial-advertise-peer-urls"]),
    ignoreResponding: flags["despite-answers"],
  };
  const restored = await runOperation(io, ({ restoreArchive }, controls) => {
    const confirm = (status: ArchiveStatus): Promise<void> =>
      confirmUntilAborted(io, controls.signal, {
        question: `The new cluster takes ${status.name} over.
The members of the archived cluster must never serve again.
Is that cluster lost, or stopped for good? Type yes to restore: `,
        remedy: "add --yes if the archived cluster is lost or stopped for good",
        refusal: "not confirmed; nothing was changed",
      });
    return restoreArchive(access, { ...options, ...labelled(controls), ...(flags.yes ? {} : { confirm }) });
  });
  const { newRevision, clusterId, memberId, isHandedOver = false } = restored;
  const identity = [
    "--data-dir",
    dataDir,
    "--name",
    name,
    "--initial-advertise-peer-urls",
    flags["initial-advertise-peer-urls"],
  ];
  output.show({
    simple() {
      output.line(`Restored ${describe(restored)} to ${dataDir || "the archive"}`);
      output.line(`The new cluster continues at revision ${newRevision}`);
      if (isHandedOver)
        io.stderr.write("\nStart the replicas with automatic recovery: they continue from this moment.\n");
      if (dataDir === "") return;
      io.stderr.write(`
Start its member with the usual flags, including --archive, and with
  ${identity.map(shellWord).join(" ")}
If it uses --wal-dir, first empty that directory and move the contents of
${dataDir}/log there.
Then start the others with empty directories. With --join they join by
themselves; otherwise add each one: quorate member add NAME --peer-urls URL
If no member has a disk, delete the directory, and repeat this command without
--data-dir, --name and --initial-advertise-peer-urls.
`);
    },
    json: () => ({
      ...jsonOf(restored),
      newRevision,
      isHandedOver,
      dataDir,
      name,
      clusterId: hex(clusterId),
      memberId: hex(BigInt(memberId)),
    }),
  });
}

const phaseLabels: Readonly<Record<string, string>> = {
  snapshot: "loading the snapshot",
  log: "replaying the log",
  lease: "watching for the old cluster",
};

function labelled({ signal, onProgress }: Required<OperationOptions>): Required<OperationOptions> {
  return {
    signal,
    onProgress: (progress) =>
      onProgress({ ...progress, phase: phaseLabels[progress.phase] ?? progress.phase }),
  };
}

function scratchOf(flags: FlagValues<typeof scratchFlag>): { readonly scratchDir?: string } {
  return flags["scratch-dir"] === "" ? {} : { scratchDir: flags["scratch-dir"] };
}

function warningOn(io: CommandIo): (message: string) => void {
  return (message) => void io.stderr.write(`Warning: ${message}\n`);
}

function timeOf({ atMs }: Moment): string {
  return new Date(atMs).toISOString();
}

function describe(moment: Moment): string {
  return `revision ${moment.revision} (${timeOf(moment)})`;
}

function jsonOf(moment: Moment): { readonly revision: number; readonly time: string } {
  return { revision: moment.revision, time: timeOf(moment) };
}
