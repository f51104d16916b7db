/**
 * `export`: keys and values of one revision in a file of lines, or on standard output.
 */

import { createHash, type Hash } from "node:crypto";
import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import type { Command } from "commander";
import { isStandardOutput, type WriteOutput, writeOutput } from "../../files/output-file.ts";
import type { CommandContext } from "../command-context.ts";
import { defineCommand } from "../command-definition.ts";
import { badArguments, badFeature, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import type { Connection } from "../connection.ts";
import { integer, text, toggle } from "../flags.ts";
import { bytesOf, prefixRange } from "../keys/key-range.ts";
import { ProgressBar } from "../output/progress-bar.ts";
import { type ExportLine, formatLine } from "./export-format.ts";
import { readKeyPages } from "./key-pages.ts";
import { encryptedPrefixes, sealRecords } from "./sealed-records.ts";

const details = `Writes lines of JSON: a header with revision and cluster, the keys with their values in base64, and a last line with a
checksum. All keys are as of one revision, however long it takes. A file is there only when it is whole. 'quorate import
--file' reads it.

Values that the cluster encrypts are encrypted in the file, too, and can be imported where the same key is; --plain writes them in
clear.

With --consistency s a single member answers with what it has, without a leader: the way to the keys of a survivor. Writes that
had not reached it are missing, and leases are given ten minutes, for only a leader knows their times.`;

/** Adds the command. */
export function addExportCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "export",
    usage: "<filename or ->",
    summary: "write keys and values to a file, as lines of JSON",
    details,
    examples: [
      "quorate export backup.jsonl",
      "quorate export --prefix config/ - | gzip > config.jsonl.gz",
      "quorate export --endpoints 10.0.0.1:2379 --consistency s survivor.jsonl",
    ],
    flags: {
      prefix: text("prefix", "only keys that begin with it", { isBytes: true }),
      rev: integer("revision", 0, "as of a revision; 0 for the newest"),
      consistency: text("mode", "linearizable (l), or serializable (s): whatever the member has", {
        initial: "l",
      }),
      plain: toggle("write values in clear that the cluster encrypts"),
    },
    async run({ args, flags }, context) {
      const [path] = args;
      if (path === undefined || path === "" || args.length > 1) {
        throw badArguments("export needs one argument: a file's name, or - for standard output");
      }
      if (flags.consistency !== "l" && flags.consistency !== "s")
        throw badFeature(`unknown consistency flag "${flags.consistency}"; use l or s`);
      if (flags.rev < 0) throw badArguments(`--rev ${flags.rev}: give a revision, or 0 for the newest`);
      await exportToFile(context, await context.connect(), flags, path);
    },
  });
}

type ExportFlags = {
  readonly prefix: string;
  readonly rev: number;
  readonly consistency: string;
  readonly plain: boolean;
};

async function exportToFile(
  context: CommandContext,
  connection: Connection,
  flags: ExportFlags,
  path: string,
): Promise<void> {
  const { io } = context;
  const interrupt = interruptSignal(io);
  try {
    const keys = await writeOutput(
      path,
      { stdout: io.stdout, mode: 0o600, signal: interrupt.signal },
      (write) => exportTo(context, connection, flags, write, interrupt.signal),
    );
    if (!isStandardOutput(path)) io.stderr.write(`${keys} keys exported to ${path}\n`);
  } catch (cause) {
    if (interrupt.signal.aborted)
      throw new CommandFailure(clientExitCode.signalled, "interrupted; nothing was saved");
    if (!(cause instanceof Error && "syscall" in cause)) throw cause;
    throw new CommandFailure(
      clientExitCode.io,
      `the export could not be saved to ${path}: ${messageOf(cause)}`,
      {
        cause,
      },
    );
  } finally {
    interrupt.dispose();
  }
}

/** Writes everything and returns how many keys there were. */
async function exportTo(
  context: CommandContext,
  connection: Connection,
  flags: ExportFlags,
  write: WriteOutput,
  signal: AbortSignal,
): Promise<number> {
  const prefix = bytesOf(flags.prefix);
  const hash = createHash("sha256");
  const bar = new ProgressBar(context.io, "export", 0);
  const seenLeases = new Set<bigint>();
  const isStale = flags.consistency === "s";
  const prefixes = flags.plain ? [] : await encryptedPrefixes(connection);
  const hasSealed = prefixes.length > 0;
  const secondsOf = isStale ? staleLeaseSeconds(connection) : (id: bigint) => grantedSeconds(connection, id);
  let keys = 0;
  let isFirst = true;
  try {
    for await (const page of readKeyPages(connection, prefixRange(prefix), flags.rev, isStale)) {
      signal.throwIfAborted();
      bar.total = page.count;
      const lines: ExportLine[] = [];
      if (isFirst) {
        const { revision, clusterId, count } = page;
        lines.push({ kind: "header", header: { revision, clusterId, prefix, keys: count, hasSealed } });
      }
      isFirst = false;
      for (const record of await sealRecords(connection, prefixes, page.kvs)) {
        if (record.lease !== 0n && !seenLeases.has(record.lease)) {
          seenLeases.add(record.lease);
          lines.push({
            kind: "lease",
            id: record.lease,
            ttlSeconds: await secondsOf(record.lease),
          });
        }
        lines.push({ kind: "record", record });
      }
      keys += page.kvs.length;
      await write(sum(hash, lines));
      bar.add(page.kvs.length);
    }
  } catch (cause) {
    throw isStale ? cause : explainNoLeader(cause);
  } finally {
    bar.finish();
  }
  if (isStale) context.io.stderr.write("as one member has it: writes that had not reached it are missing\n");
  await write(formatLine({ kind: "end", keys, sha256: hash.digest("hex") }));
  return keys;
}

function sum(hash: Hash, lines: readonly ExportLine[]): string {
  const joined = lines.map(formatLine).join("");
  hash.update(joined);
  return joined;
}

/** Names the way that needs no leader to whoever has none. */
function explainNoLeader(cause: unknown): unknown {
  if (!isWithoutLeader(cause)) return cause;
  const text = `${messageOf(cause)}; --consistency s exports what one member has, without a leader`;
  return new CommandFailure(clientExitCode.failure, text, { cause });
}

function isWithoutLeader(cause: unknown): boolean {
  return (
    cause instanceof Error && "code" in cause && (cause.code === "no-leader" || cause.code === "timeout")
  );
}

/** What a lease is given whose time nobody knows. */
const unknownLeaseSeconds = 600;
const askLeaderMs = 1000;

/** As {@link grantedSeconds}; once no leader answers, none is asked again. */
function staleLeaseSeconds(connection: Connection): (id: bigint) => Promise<number> {
  let hasLeader = true;
  return async (id) => {
    if (!hasLeader) return unknownLeaseSeconds;
    try {
      return await grantedSeconds(connection, id, askLeaderMs);
    } catch (cause) {
      if (!isWithoutLeader(cause)) throw cause;
      hasLeader = false;
      return unknownLeaseSeconds;
    }
  };
}

/** The seconds a lease was granted; 0 if it has ended. */
export async function grantedSeconds(
  connection: Connection,
  id: bigint,
  timeoutMs?: number,
): Promise<number> {
  const request = LeaseTimeToLiveRequest.create({ id });
  const limits = timeoutMs === undefined ? {} : { timeoutMs };
  const { ttl, grantedTTL } = await connection.call(leaseService.methods.leaseTimeToLive, request, limits);
  return ttl < 0 ? 0 : grantedTTL;
}
