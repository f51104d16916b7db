/**
 * What messages call settings and members. An operator of a server has flags and member IDs. An application has the options of `join()`,
 * and knows members only by name.
 */

const joinOptions = {
  "--join": "peers",
  "--expect": "the option expect",
  "--bootstrap-until": "bootstrap.until",
  "--peer-secret-file": "secret",
  "--insecure": "insecure: true",
  "--anonymous-clients": "anonymousClients: true",
  "--root-password-file": "server.rootPassword",
  "--archive-secret-file": "archive.secret",
  "--archive-encrypt=false": "archive.encrypt: false",
  "--force-new-cluster": "server: { forceNewCluster: true }",
  "--auto-repair=false": "server: { autoRepair: false }",
  "--initial-cluster-id": "server.joinClusterId",
  "--memory-budget": "server.memoryBudgetBytes",
};

let isApplication = false;

/** Applies to the calling thread, in which `join()` runs nothing but its member. */
export function useJoinTerms(): void {
  isApplication = true;
}

/** The name by which the reader of a message knows a flag. */
export function settingName(flag: keyof typeof joinOptions): string {
  return isApplication ? joinOptions[flag] : flag;
}

/** The command that founds a cluster, as the reader types it. */
export function initCommand(): string {
  return isApplication ? "npx quorate init" : "quorate init";
}

/** A member in a message. One that has no name yet is its ID. */
export function describeMember({ id, name }: { readonly id: number; readonly name: string }): string {
  if (name === "") return String(id);
  return isApplication ? name : `${name} (${id})`;
}
