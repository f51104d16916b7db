/**
 * `snapshot save|status|restore|convert`.
 */

import { inputOf, isStandardOutput, outputOf } from "@quorate/terminal/file-arguments";
import type { Command } from "commander";
import { defineCommand, defineGroup } from "../command-definition.ts";
import { badArguments } from "../command-failure.ts";
import { type CommandIo } from "../command-io.ts";
import { byteSize, hex } from "../output/go-text.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { runOperation } from "../run-operation.ts";
import { restoreFlags } from "./restore-flags.ts";
import { revisionNote } from "./revision-note.ts";

/** Adds the commands. */
export function addSnapshotCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "snapshot", "save, inspect, restore and convert snapshots");
  addSave(group, io);
  addStatus(group, io);
  addRestore(group, io);
  addConvert(group, io);
}

function addSave(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "save",
    usage: "<filename>",
    summary: "save a snapshot of one member to a file",
    details: `Give exactly one endpoint. The file appears only after it has been checked against its SHA-256 and synced to
disk. Use - for standard output.`,
    examples: ["quorate snapshot save backup.db --endpoints 10.0.0.1:2379"],
    flags: {},
    async run({ args }, { io, output, connect, settings }) {
      const [path] = args;
      if (path === undefined || path === "" || args.length > 1)
        throw badArguments("snapshot save expects one argument");
      if (settings.endpoints.length > 1) {
        const given = settings.endpoints.join(",");
        throw badArguments(
          `snapshot save needs exactly one endpoint, but --endpoints ${given} names several`,
        );
      }
      const connection = await connect();
      const client = { rpc: connection.call, rpcStream: connection.serverStream };
      const { isLeaderless } = await runOperation(io, async ({ saveSnapshot }, controls) => {
        await connection.client.ready();
        return saveSnapshot(client, outputOf(path, io), controls);
      });
      if (isLeaderless)
        io.stderr.write(
          "Warning: this member cannot reach a quorum, so the snapshot may lack the latest writes.\n",
        );
      if (!isStandardOutput(path)) output.line(`Snapshot saved at ${path}`);
    },
  });
}

function addStatus(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "status",
    usage: "<filename>",
    summary: "check a snapshot file and show its hash, revision and size",
    details: `Checks the file and prints hash, revision, total keys and total size. For an etcd snapshot, total keys
counts all records, as etcdctl does. For a Quorate snapshot it counts the live keys. The file may be gzipped or a pipe.
Use - for standard input.`,
    examples: ["quorate snapshot status backup.db -w table"],
    flags: {},
    async run({ args }, { io, output }) {
      const [path] = args;
      if (path === undefined || args.length > 1)
        throw badArguments("snapshot status requires exactly one argument");
      const { hash, revision, totalKeys, totalBytes } = await runOperation(
        io,
        ({ inspectSnapshot }, controls) => inspectSnapshot(inputOf(path, io), controls),
      );
      const row = [hash.toString(16), String(revision), String(totalKeys), byteSize(totalBytes)];
      output.show({
        simple: () => output.line(row.join(", ")),
        fields() {
          output.field("Hash", hash);
          output.field("Revision", revision);
          output.field("Keys", totalKeys);
          output.field("Size", totalBytes);
        },
        json: () => ({ hash, revision, totalKey: totalKeys, totalSize: totalBytes }),
        table: () => ({ headings: ["hash", "revision", "total keys", "total size"], rows: [row] }),
      });
    },
  });
}

function addRestore(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "restore",
    usage: "<filename> --data-dir {dir} [options]",
    summary: "restore a snapshot into the data directory of a new cluster's member",
    details: `Accepts Quorate and etcd snapshots. Run it once for each member of --initial-cluster, with the same file,
and then start the members to form a new cluster. The directory must be empty or missing, and is created atomically. The
file may be gzipped or a pipe. Use - for standard input.

Clients of the old cluster may have seen later revisions than the snapshot has. So that none is issued twice, the new
cluster continues above both that revision and the time in microseconds, and keeps the history. With --bump-revision, it
skips exactly that many revisions, as in etcd; give the same number for every member.`,
    examples: [
      "quorate snapshot restore backup.db --data-dir /var/lib/quorate",
      "quorate snapshot restore backup.db --name a --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380 --initial-advertise-peer-urls http://10.0.0.1:2380",
    ],
    flags: restoreFlags,
    async run({ args, flags }, { io, output }) {
      const [path] = args;
      if (path === undefined || args.length > 1)
        throw badArguments("snapshot restore requires exactly one argument");
      rejectOtherFormats(output);
      const { restoreOptions } = await import("./restore-options.ts");
      const options = restoreOptions(flags);
      const { dataDir, name } = options;
      const { revision, id, clusterId, kind } = await runOperation(io, ({ restoreSnapshot }, controls) =>
        restoreSnapshot(inputOf(path, io), { ...options, ...controls }),
      );
      const ids = { clusterId: hex(clusterId), memberId: hex(BigInt(id)) };
      output.show({
        simple() {
          output.line(
            `Restored ${dataDir}: member ${name} of cluster ${ids.clusterId}, revision ${revision}`,
          );
          output.line(revisionNote(options));
        },
        json: () => ({ dataDir, name, ...ids, revision, kind }),
      });
    },
  });
}

function addConvert(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "convert",
    usage: "<filename> <etcd filename>",
    summary: "convert a Quorate snapshot to an etcd snapshot",
    details: `Converts keys with their history, leases, users, roles and alarms. \`etcdctl snapshot restore\` accepts the
result.`,
    examples: ["quorate snapshot convert backup.db for-etcd.db"],
    flags: {},
    async run({ args }, { io, output }) {
      const [path, target] = args;
      if (path === undefined || target === undefined || args.length > 2)
        throw badArguments("snapshot convert requires two arguments: the snapshot, and the file to write");
      if (isStandardOutput(target))
        throw badArguments("snapshot convert cannot write to standard output; name a file");
      const { revision, omitsRegistry } = await runOperation(io, ({ convertSnapshot }, controls) =>
        convertSnapshot(inputOf(path, io), target, controls),
      );
      if (omitsRegistry)
        io.stderr.write("Warning: etcd has no registry, so the services of AP namespaces were left out.\n");
      output.line(`Wrote ${target} for etcd, revision ${revision}`);
    },
  });
}
