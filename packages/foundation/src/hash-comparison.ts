/**
 * Decides which hashes of members' data can be compared, and what a difference means. The corruption check, `verify` and the
 * doctor all use it.
 */

/** A member's hash. Two hashes are comparable only if every field but `member` and `hash` is equal. */
export type MemberHash<Member> = {
  readonly member: Member;
  readonly hash: number | string;
  /** Names the hash function and its input. If releases may differ in either, it includes the version. */
  readonly algorithm: string;
  readonly revision: number | string;
  /** Required for a hash that covers the history. */
  readonly compactRevision?: number;
  /** How often stored values were re-encrypted in place, which changes a hash without changing the revision. Default 0. */
  readonly reencryptions?: number;
};

/** The result for one set of comparable hashes. It says nothing about members outside the set. */
export type HashComparison<Member> = {
  readonly members: readonly Member[];
  /** `minority`: a majority of the cluster agrees and the rest differ. `split`: hashes differ, and no such majority agrees. */
  readonly outcome: "same" | "minority" | "split";
  /** The members that differ from the majority; empty unless the outcome is `minority`. */
  readonly differing: readonly Member[];
};

/** Splits hashes into comparable sets and compares each. `memberCount` includes the members that returned no hash. */
export function compareHashes<Member>(
  hashes: readonly MemberHash<Member>[],
  memberCount: number,
): readonly HashComparison<Member>[] {
  return Array.from(Map.groupBy(hashes, basisOf).values(), (comparable): HashComparison<Member> => {
    const members = comparable.map(({ member }) => member);
    const groups = [...Map.groupBy(comparable, ({ hash }) => hash).values()];
    if (groups.length === 1) return { members, outcome: "same", differing: [] };
    const majority = groups.find(({ length }) => length > memberCount / 2);
    if (majority === undefined) return { members, outcome: "split", differing: [] };
    const differing = comparable.filter((each) => !majority.includes(each)).map(({ member }) => member);
    return { members, outcome: "minority", differing };
  });
}

function basisOf({ algorithm, revision, compactRevision, reencryptions = 0 }: MemberHash<unknown>): string {
  return JSON.stringify([algorithm, revision, compactRevision, reencryptions]);
}
