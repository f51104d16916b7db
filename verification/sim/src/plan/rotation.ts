/**
 * Chooses by seed so that any range of seeds gets each choice in proportion to its weight (default 1). Independent draws would leave
 * some out of a short campaign. Seeds step through the choices by the golden ratio, which also spreads every second seed evenly
 * (Knuth, The Art of Computer Programming, §6.4). `phase`, in [0, 1), is as evenly spread over the seeds of one choice. @internal
 */
export function pickInRotation<Choice extends { readonly weight?: number }>(
  seed: number,
  choices: readonly Choice[],
): { readonly choice: Choice; readonly phase: number } {
  const total = choices.reduce((sum, { weight = 1 }) => sum + weight, 0);
  let left = ((Math.imul(seed, 0x9e37_79b9) >>> 0) / 2 ** 32) * total;
  const choice = choices.find(({ weight = 1 }) => (left -= weight) < 0) as Choice;
  return { choice, phase: 1 + left / (choice.weight ?? 1) };
}
