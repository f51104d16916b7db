/** The script steps where Quorate intentionally differs from etcd 3.4, with reasons. */
export const knownDifferences: ReadonlyMap<string, string> = new Map([
  [
    "member list, after an update",
    "etcd 3.4 forgets on an update that the member is a learner; it stays one here",
  ],
]);
