/**
 * Another program that writes to the members' volumes.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";

/** `sudden` takes what is free once. `greedy` also takes whatever is freed later. */
export type Appetite = "sudden" | "greedy";

/** Fills the volumes but for `leftBytes`, runs `meanwhile`, and frees them. */
export async function whileFilled(
  round: Round,
  machines: readonly ServerMachine[],
  { appetite, leftBytes = 0 }: { readonly appetite: Appetite; readonly leftBytes?: number },
  meanwhile: () => Promise<void>,
): Promise<void> {
  const infrastructure = infrastructureOf(round.testbed);
  const names = machines.map(({ name }) => name).join();
  let cancel = (): void => undefined;
  const fill = (): void => {
    for (const machine of machines) infrastructure.fillVolume(machine, leftBytes);
    if (appetite === "greedy") cancel = round.testbed.clock.setTimer(fill, 1 + round.random.below(20));
  };
  round.note(`a ${appetite} program fills ${names} but for ${leftBytes} bytes`);
  fill();
  try {
    await meanwhile();
  } finally {
    cancel();
    for (const machine of machines) infrastructure.freeVolume(machine);
    round.note(`the program frees ${names}`);
  }
}
