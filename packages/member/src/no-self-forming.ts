/**
 * Replaces the newcomer, the autopilot and the handover in the playground's bundle (the `browser` field of package.json). Only a
 * member that joins by name has them, and that needs Node.
 */

/** @throws RangeError always */
function needsNode(): never {
  throw new RangeError("joining by name needs Node");
}

export { needsNode as Autopilot, needsNode as Handover, needsNode as Newcomer };
