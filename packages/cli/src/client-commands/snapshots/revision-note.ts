/**
 * What a restore or a rescue does to revisions, as a line of its plan and of its report.
 */

export function revisionNote({ bumpRevision }: { readonly bumpRevision?: number | undefined }): string {
  if (bumpRevision === undefined)
    return "revisions: continue above the time in microseconds when the cluster starts, so fencing tokens keep rising; the history is kept";
  return bumpRevision === 0
    ? "revisions: not bumped. Later revisions and fencing tokens of the old cluster are issued again"
    : `revisions: bumped by ${bumpRevision} and compacted, so watchers must read again. Fencing tokens repeat if the old cluster got further, as after an import; without --bump-revision they keep rising`;
}
