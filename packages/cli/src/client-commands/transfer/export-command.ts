/**
 * `export`: writes the keys and values of one revision to a file or to standard output.
 */

import { isStandardOutput, outputOf } from "@quorate/terminal/file-arguments";
import type { Command } from "commander";
import { defineCommand } from "../command-definition.ts";
import { badArguments, badFeature } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { integer, text, toggle } from "../flags.ts";
import { bytesOf } from "../keys/key-range.ts";
import { runOperation } from "../run-operation.ts";

const details = `Writes JSON Lines: a header with the revision and cluster ID, the keys and values in base64, and a final
line with a checksum. All keys are read at one revision. The file appears only when it is complete.
'quorate import --file' reads it.

Values that the cluster encrypts stay encrypted in the file, and can be imported into a cluster with the same key.
--plain writes them as plaintext.

With --consistency s, one member responds from its local state without a leader, which lets you export a survivor's
keys. Writes that had not reached that member are missing, and leases get a TTL of ten minutes, because only a leader
knows the real TTLs.`;

/** Adds the command. */
export function addExportCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "export",
    usage: "<filename or ->",
    summary: "export keys and values to a JSON Lines file",
    details,
    examples: [
      "quorate export backup.jsonl",
      "quorate export --prefix config/ - | gzip > config.jsonl.gz",
      "quorate export --endpoints 10.0.0.1:2379 --consistency s survivor.jsonl",
    ],
    flags: {
      prefix: text("prefix", "only keys with this prefix", { isBytes: true }),
      rev: integer("revision", 0, "read at this revision; 0 for the latest"),
      consistency: text("mode", "linearizable (l), or serializable (s), which may return stale data", {
        initial: "l",
      }),
      plain: toggle("write encrypted values as plaintext"),
    },
    async run({ args, flags }, context) {
      const [path] = args;
      if (path === undefined || path === "" || args.length > 1) {
        throw badArguments("export needs one argument: a file's name, or - for standard output");
      }
      if (flags.consistency !== "l" && flags.consistency !== "s")
        throw badFeature(`unknown consistency flag "${flags.consistency}"; use l or s`);
      if (flags.rev < 0) throw badArguments(`--rev ${flags.rev}: give a revision, or 0 for the newest`);
      const { call } = await context.connect();
      const serializable = flags.consistency === "s";
      const options = {
        prefix: bytesOf(flags.prefix),
        revision: flags.rev,
        serializable,
        plaintext: flags.plain,
        onWarning: (message: string) => void io.stderr.write(`Warning: ${message}\n`),
      };
      const { keys } = await runOperation(io, ({ exportKeys }, controls) =>
        exportKeys({ rpc: call }, outputOf(path, io), { ...options, ...controls }),
      );
      if (serializable)
        io.stderr.write(
          "exported from one member's local state: writes that had not reached that member are missing\n",
        );
      if (!isStandardOutput(path)) io.stderr.write(`${keys} keys exported to ${path}\n`);
    },
  });
}
