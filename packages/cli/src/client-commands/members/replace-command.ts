/**
 * `member replace`: replaces a member with a new one.
 */

import { shellWord } from "@quorate/foundation";
import type { ReplaceOptions, ReplaceResult } from "@quorate/operations";
import { nameOf } from "@quorate/operations/operator-requests";
import type { Command } from "commander";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { text } from "../flags.ts";
import { isOperationError } from "../operation-failure.ts";
import type { Output } from "../output/output.ts";
import { runOperation } from "../run-operation.ts";
import { checkMemberName, readPeerUrls, startHint } from "./joining-member.ts";

const details = `Adds the new member as a learner, prints the command that starts it, waits until it has caught up, and swaps
the two members in one configuration change. If it is interrupted, run the same command again to resume. The old
member's process exits by itself, unless it is isolated or cut off; stop it in that case.`;

/** Adds the command to the group `member`. */
export function addReplaceCommand(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "replace",
    usage: "<old memberID|name> <new name>",
    summary: "replace a member with a new one",
    details,
    examples: ["quorate member replace n3 n4 --peer-urls http://10.0.0.4:2380"],
    flags: { "peer-urls": text("urls", "peer URLs of the new member, separated by commas") },
    async run({ args, flags }, context) {
      const [old, name] = args;
      if (old === undefined || name === undefined)
        throw badArguments(
          "member replace needs two arguments: the member to replace, and the name of the new member",
        );
      rejectExtraArguments(args, 2, "member replace takes two members; separate peer URLs by commas");
      checkMemberName(name);
      const options: ReplaceOptions = {
        old,
        name,
        peerUrls: readPeerUrls(flags["peer-urls"]),
        onStatus: (line) => io.stderr.write(`${line}\n`),
        onLearnerAdded: (learner) => io.stderr.write(`${startHint(learner)}\n`),
      };
      const result = await runOperation(io, ({ replaceMember }, { signal }) =>
        replaceMember(context.cluster, { ...options, signal }),
      ).catch(addRemedy);
      showResult(context.output, options, result);
    },
  });
}

function addRemedy(error: unknown): never {
  if (!isOperationError(error)) throw error;
  if (error.code === "aborted")
    throw new CommandFailure(
      clientExitCode.signalled,
      `${error.message}; run the same command again to resume`,
    );
  if (error.code !== "same-peer-urls") throw error;
  const { oldId, name = "", peerUrls = "" } = error.data;
  throw new CommandFailure(
    clientExitCode.failure,
    `${error.message}. If the old member is down and its address must be reused: quorate member remove ${oldId}, then quorate member add ${shellWord(name)} --peer-urls ${shellWord(peerUrls)}`,
  );
}

function showResult(
  output: Output,
  options: ReplaceOptions,
  { id, name, role, replaced }: ReplaceResult,
): void {
  const shown = nameOf({ id, name: name || options.name });
  const old = replaced === null ? options.old : nameOf(replaced);
  output.show({
    simple() {
      if (replaced !== null) output.line(`Member ${shown} has replaced ${old}`);
      else
        output.line(
          `Nothing was changed: ${shown} is already a voting member, and there is no member ${old}`,
        );
    },
    json: () => ({ id, name, role, replaced: replaced?.id ?? options.old, changed: replaced !== null }),
    table: () => ({ headings: ["ID", "Name", "Role", "Replaced"], rows: [[id, name, role, old]] }),
  });
}
