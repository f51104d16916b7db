/**
 * `txn`: runs a script's requests atomically, at one revision.
 */

import { kvService } from "@quorate/etcd-api";
import type { Command } from "commander";
import { defineCommand } from "../command-definition.ts";
import { badArguments } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { toggle } from "../flags.ts";
import { LineReader } from "../line-reader.ts";
import { showTxn } from "./kv-output.ts";
import { checkMapEntry } from "./kv-requests.ts";
import { readTxnScript } from "./txn-script.ts";

const details = `Standard input has three sections, each ended by an empty line: the comparisons, the requests to run if all
comparisons succeed, and the requests to run otherwise.

  value("key") = "text"     a comparison
  put key "a value"         a request

A comparison tests value, mod, create, version or lease (in hexadecimal) with =, !=, < or >. A request is a put, get or del, with
that command's flags.

Strings in double quotes use Go's escapes: \\n, \\", \\x00.`;

/** Adds the command. */
export function addTxnCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "txn",
    usage: "",
    summary: "run a transaction: compare, then apply requests atomically",
    details,
    examples: ["quorate txn -i", `printf 'mod("k") = "0"\\n\\nput k first\\n\\nget k\\n\\n' | quorate txn`],
    flags: { interactive: toggle("prompt for each section", { short: "i" }) },
    async run({ args, flags }, context) {
      const { io, output, connect } = context;
      if (args.length > 0)
        throw badArguments(`txn command does not accept argument "${args[0]}"; it reads its input`);
      const lines = new LineReader(io);
      try {
        const prompt = flags.interactive ? (text: string) => output.line(text) : () => {};
        const request = await readTxnScript(lines, prompt);
        for (const { request: one } of [...request.success, ...request.failure])
          if (one?.case === "requestPut") await checkMapEntry(one.value, context);
        const connection = await connect();
        showTxn(output, await connection.call(kvService.methods.txn, request));
      } finally {
        lines.close();
      }
    },
  });
}
