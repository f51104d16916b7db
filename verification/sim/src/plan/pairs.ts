/**
 * Pairs: a state of a member, and an event that occurs in that state. Bugs are common in rare combinations, so runs count
 * the pairs that they cover, and plans are directed at them. This file has only the names; `observe/situations.ts` detects
 * them in a run.
 */

/** Who can be in a state: who leads, who does not, both; or a process that does nothing by itself at the moment. */
type Whose = "leader" | "other" | "any" | "halted";

const whoseState = {
  leading: "leader",
  /** A leadership transfer is waiting for its target to catch up. */
  transferring: "leader",
  "lease-reads": "leader",
  /** A membership change is in its log and not in force. */
  "changing-members": "leader",
  /** It turned proposals away, and has committed nothing since. */
  refusing: "leader",
  following: "other",
  campaigning: "other",
  learning: "other",
  /** A snapshot is on its way to it; then it takes the log's place, and then the state's. */
  "awaiting-snapshot": "other",
  "taking-snapshot": "other",
  "loading-snapshot": "other",
  removed: "other",
  /** Ten entries and more of which it does not know that they are committed. */
  "long-tail": "any",
  joint: "any",
  "making-snapshot": "any",
  writing: "any",
  /** A segment of the log was begun, and nothing in it is durable. */
  "new-segment": "any",
  stalled: "any",
  "without-quorum": "any",
  isolated: "any",
  /** It does not reach a majority, or is not reached by one. */
  "cut-off": "any",
  /** Half a second after a restart, at most. */
  restarted: "any",
  /** There are users, and their permissions are not asked for. */
  "users-unchecked": "any",
  "sessions-full": "any",
  watched: "any",
  paused: "halted",
  starting: "halted",
} as const satisfies Readonly<Record<string, Whose>>;

/** To whom an event can happen; `halted`: to any process, whatever it does. */
const whoseEvent = {
  killed: "halted",
  "power-lost": "halted",
  paused: "halted",
  resumed: "halted",
  "cut-off": "halted",
  /** It ended by itself. */
  failed: "any",
  elected: "other",
  deposed: "leader",
  "transfer-asked": "leader",
  "snapshot-arrived": "other",
  "snapshot-loaded": "other",
  "log-cut": "any",
  "tail-replaced": "other",
  "members-changed": "any",
  "lease-ended": "any",
  compacted: "any",
  "users-changed": "any",
  /** A watch was told that it has everything; one lost to a compaction what it still needed. */
  "watch-told": "any",
  "watch-overtaken": "any",
  stalled: "any",
  // A leader hands over or steps down before either.
  "quorum-lost": "other",
  isolated: "other",
} as const satisfies Readonly<Record<string, Whose>>;

export type MemberState = keyof typeof whoseState;
export type MemberEvent = keyof typeof whoseEvent;
export type Pair = readonly [state: MemberState, event: MemberEvent];

/** All of them; the place of a state is its bit. */
export const memberStates = Object.keys(whoseState) as readonly MemberState[];
export const memberEvents = Object.keys(whoseEvent) as readonly MemberEvent[];

/** What cannot be for other reasons than who leads. */
const never: Readonly<Partial<Record<MemberState, readonly MemberEvent[]>>> = {
  paused: ["paused"],
  starting: ["resumed"],
  "cut-off": ["cut-off"],
  stalled: ["stalled"],
  "without-quorum": ["quorum-lost"],
  // Nothing reaches it, and it reaches nobody.
  isolated: ["isolated", "snapshot-arrived", "elected", "tail-replaced"],
  // A member that is elected was a candidate, and one that finds a leader stops campaigning.
  following: ["elected"],
  campaigning: ["snapshot-arrived", "snapshot-loaded", "tail-replaced"],
  learning: ["elected"],
  removed: ["elected"],
  // A member does not campaign until it has installed the snapshot.
  "taking-snapshot": ["elected", "snapshot-loaded"],
  "loading-snapshot": ["elected"],
};

/** Whether a pair can come about at all. */
function isPossible([state, event]: Pair): boolean {
  if (never[state]?.includes(event) === true) return false;
  const whose: Whose = whoseState[state];
  const toWhom: Whose = whoseEvent[event];
  if (toWhom === "halted") return true;
  return whose === "any" || (whose !== "halted" && (toWhom === "any" || toWhom === whose));
}

/** All pairs that can come about. */
export const possiblePairs: readonly Pair[] = memberStates.flatMap((state) =>
  memberEvents.map((event): Pair => [state, event]).filter(isPossible),
);

/** What only members with the store come to. */
const ofStore: ReadonlySet<string> = new Set<MemberState | MemberEvent>([
  ...(["users-unchecked", "watched"] as const),
  ...(["lease-ended", "compacted", "users-changed", "watch-told", "watch-overtaken"] as const),
]);

/** `transferring/killed`: how a pair is called where plans are directed at it. */
export function pairName([state, event]: Pair): string {
  return `${state}/${event}`;
}

/** The pair of a name, or null. */
export function pairNamed(name: string): Pair | null {
  return possiblePairs.find((pair) => pairName(pair) === name) ?? null;
}

const markStart = "pair ";

/** How a run's coverage calls it. */
export function pairMark(pair: Pair): string {
  return `${markStart}${pairName(pair)}`;
}

/** Whether a mark of the coverage is one of a pair. */
export function isPairMark(mark: string): boolean {
  return mark.startsWith(markStart);
}

/** Pairs that a campaign may see; of members that replicate something else than the store fewer. */
export function pairsOf(hasStore: boolean): readonly Pair[] {
  return hasStore
    ? possiblePairs
    : possiblePairs.filter(([state, event]) => !ofStore.has(state) && !ofStore.has(event));
}
