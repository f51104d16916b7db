/**
 * Rewords a server's messages for an application, which has options instead of flags, and knows members only by name.
 */

const options: Readonly<Record<string, string>> = {
  "--join": "peers",
  "--bootstrap-expect": "expect",
  "--peer-secret-file": "secret",
  "--data-dir": "dataDir",
  "--archive": "archive",
  "--archive-secret-file": "archive.secret",
  "--zone": "zone",
  "--force-new-cluster": "server: { forceNewCluster: true }",
  "--force-new-cluster-bump-revision": "server.forceNewClusterBumpRevision",
  "--auto-repair=false": "server: { autoRepair: false }",
  "--initial-cluster-id": "server.joinClusterId",
  "--memory-budget": "server.memoryBudgetBytes",
};

export function inJoinTerms(text: string): string {
  return text
    .replaceAll(/--[a-z-]+(?:=false)?/g, (flag) => options[flag] ?? flag)
    .replaceAll("an expected number of founders", "the option expect")
    .replaceAll(/ \(\d{9,}\)/g, "");
}
