/**
 * The command `machine free-ids`.
 */

import type { FreedIds, MachineTools } from "@quorate/client/machine-tools";
import { bytesText, formatDuration } from "@quorate/foundation";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { CommandContext } from "../command-context.ts";
import { badArguments } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { confirm } from "../confirmation.ts";

const consequence = "A command that is repeated with a freed ID will run again.";

/** Frees a percentage of a machine's IDs, after a confirmation unless `yes` is set. Throws CommandFailure, ClientError. */
export async function freeIds(
  io: CommandIo,
  { output }: CommandContext,
  [machine, name]: readonly [MachineTools, string],
  { percent, yes }: { readonly percent: number; readonly yes: boolean },
): Promise<void> {
  if (percent < 1 || percent > 100) throw badArguments("--percent must be from 1 to 100");
  const freed = await machine.freeIds(percent / 100, async (planned) => {
    if (yes) return;
    await confirm(io, {
      question: `This frees ${describe(planned, name)}.\n${consequence} Type yes to free them: `,
      remedy: "add --yes to free the IDs; a command that is repeated with a freed ID will run again",
      refusal: "not confirmed; nothing was changed",
    });
  });
  output.show({
    simple() {
      if (freed === null) return output.line(`The machine ${escapeText(name)} has no IDs to free`);
      output.line(`Freed ${describe(freed, name)}.`);
      output.line(consequence);
    },
    json: () => ({ name, ...(freed ?? { count: 0, bytes: 0 }) }),
  });
}

function describe({ count, bytes, youngestMs, leftCount, leftBytes }: FreedIds, name: string): string {
  const size = `${bytesText(bytes, 1024)} of ${bytesText(bytes + leftBytes, 1024)}`;
  const age = formatDuration(Math.floor(youngestMs / 1000) * 1e9);
  return `${count} of the ${count + leftCount} IDs of ${escapeText(name)} (${size}). The youngest of them is at least ${age} old`;
}
