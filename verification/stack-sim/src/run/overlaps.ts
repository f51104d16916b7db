/**
 * Counts which features and operations have taken effect in the same run, on one cluster or its successors.
 */

const effects = [
  "authentication",
  "encryption",
  "self-forming",
  "archive",
  "automatic recovery",
  "archive restore",
  "backup",
  "snapshot restore",
  "rescue",
  "force",
  "membership change",
  "isolation",
  "maintenance",
  "repair",
  "neighbours",
] as const;

/** What an operator reports once it has seen the result. A name in the plan does not count. */
export type Effect = (typeof effects)[number];

type Marks = ReadonlyMap<string, number>;

export function effectMark(effect: Effect): string {
  return `in effect: ${effect}`;
}

/** Returns the marks of one run, with one more for each pair of its effects. */
export function withOverlaps(marks: Marks): Marks {
  const pairs = pairsOf(effects.filter((effect) => marks.has(effectMark(effect))));
  return new Map([...marks, ...pairs.map((pair) => [overlapMark(pair), 1] as const)]);
}

/** The lines for a campaign's summary, from the summed marks of its runs. Many missing pairs are named only with `isFull`. */
export function describeOverlaps(marks: Marks, isFull: boolean): readonly string[] {
  if (!effects.some((effect) => marks.has(effectMark(effect)))) return [];
  const all = pairsOf(effects);
  const missing = all.filter((pair) => !marks.has(overlapMark(pair)));
  const named = isFull ? missing : missing.slice(0, 20);
  const rest =
    named.length < missing.length ? `, and ${missing.length - named.length} more (see --coverage)` : "";
  return [
    `overlaps: ${all.length - missing.length} of ${all.length} (two features or operations that took effect in one run)`,
    ...(missing.length > 0 ? [`never overlapped: ${named.join(", ")}${rest}`] : []),
    "not simulated: deploys of temporary replicas + anything but self-forming, archive and automatic recovery",
  ];
}

function pairsOf(some: readonly Effect[]): readonly string[] {
  return some.flatMap((one, at) => some.slice(at + 1).map((other) => `${one} + ${other}`));
}

function overlapMark(pair: string): string {
  return `overlap: ${pair}`;
}
