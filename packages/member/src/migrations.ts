/**
 * Reads facts that stored configurations have only in the text of their requester. Logs and snapshots of every release contain these
 * texts, so their wording is a stored format.
 */

/** Who has requested the configuration that a rescue or a recovery makes. Snapshots have no field for a code. */
export function rescueRequester(name: string): string {
  return `rescue by ${name}`;
}

export function isRescueRequester(by: string): boolean {
  return by.startsWith("rescue by");
}

/** Whether a configuration records a chosen number of voters. It counts only in a state without `isPinned`, as release 0.3.0 stored it. */
export function hasChosenVoters(by: string): boolean {
  return /^autopilot: (?:set to|started, with) \d+ voters/.test(by);
}
