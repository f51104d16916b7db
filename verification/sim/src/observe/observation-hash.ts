/**
 * The fields of each observation that enter the run's hash: enough to distinguish different runs, and few enough to be
 * cheap.
 */

import type { Message, RaftEvent } from "@quorate/raft";
import type { ClientSeen, MachineSeen, Observation, RegistrySeen } from "./observation.ts";

const numbers = new Map<string, number>();

/** A word as a number that depends on nothing but the word. */
export function numberOf(word: string): number {
  const known = numbers.get(word);
  if (known !== undefined) return known;
  let hash = 0x811c9dc5;
  for (let at = 0; at < word.length; at++) hash = Math.imul(hash ^ word.charCodeAt(at), 0x0100_0193);
  numbers.set(word, hash);
  return hash;
}

/** Takes an observation in; its time, member and kind are in already. */
export function hashObservation(hash: RunningHash, observation: Observation): void {
  switch (observation.kind) {
    case "sent":
      hashMessage(hash, observation.message);
      break;
    case "received": {
      // All of it was taken in when it was sent.
      const { type, from, term, index } = observation.message;
      hash.number(type);
      hash.number(from);
      hash.number(term);
      hash.number(index);
      break;
    }
    case "raft":
      hashPlain(hash, observation.event);
      break;
    default:
      hashOther(hash, observation);
  }
}

type OtherThan<Kind> = Exclude<Observation, { readonly kind: Kind }>;

function hashOther(hash: RunningHash, observation: OtherThan<"sent" | "received" | "raft">): void {
  switch (observation.kind) {
    case "member":
    case "store":
      hash.number(numberOf(observation.event.kind));
      break;
    case "appended":
    case "log-read": {
      const { entries } = observation;
      const last = entries[entries.length - 1];
      hash.number(last === undefined ? 0 : last.index);
      hash.number(last === undefined ? 0 : last.term);
      break;
    }
    case "log-writing":
    case "log-durable": {
      const { entries } = observation.write;
      const last = entries[entries.length - 1];
      hash.number(last === undefined ? 0 : last.index);
      break;
    }
    case "links-measured":
      break;
    case "recovered":
      hash.number(observation.lastIndex);
      hash.number(observation.hardState.term);
      break;
    case "snapshot-durable":
    case "snapshot-installed":
      hash.number(observation.metadata.index);
      break;
    case "config":
      hash.number(observation.index);
      break;
    case "log-compacted":
      hash.number(observation.upTo);
      break;
    case "log-rolled":
      hash.number(observation.segment);
      break;
    case "applied":
      hash.number(observation.entry.index);
      hash.text(observation.digest);
      break;
    case "restored":
      hash.number(observation.index);
      hash.text(observation.digest);
      break;
    case "life":
    case "fault":
      hash.text(observation.what);
      break;
    case "fault-hit":
      // Only annotated, never hashed.
      break;
    case "ways":
      hash.number(observation.ways.length);
      break;
    case "machine-result":
    case "machine-answered":
    case "machine-snapshot":
    case "machine-strayed":
    case "machine-threw":
      hashMachineObservation(hash, observation);
      break;
    case "registry-began":
    case "registry-kept":
    case "registry":
    case "registry-shown":
    case "instance":
    case "registration-asked":
    case "registration-refused":
    case "instance-registered":
    case "instance-reported":
    case "removal-asked":
    case "failing-asked":
    case "release-asked":
    case "instance-drained":
    case "service-told":
    case "follower-lost":
    case "role-won":
    case "role-held":
    case "registry-journal-lost":
    case "registry-operation":
    case "instance-bound":
    case "instance-disconnected":
    case "instance-probed":
    case "instance-updated":
    case "drain-asked":
    case "cp-namespace-shown":
    case "primary":
      hashRegistryObservation(hash, observation);
      break;
    default:
      hashClientObservation(hash, observation);
  }
}

function hashMessage(hash: RunningHash, message: Message): void {
  hash.number(message.type);
  hash.number(message.to);
  hash.number(message.from);
  hash.number(message.term);
  hash.number(message.logTerm);
  hash.number(message.index);
  hash.number(message.commit);
  hash.number(message.context);
  hash.number(message.reject ? 1 : 0);
  hash.number(message.rejectHint);
  hash.number(message.entries.length);
}

function hashPlain(hash: RunningHash, event: RaftEvent): void {
  hash.number(event.term);
  hash.number(numberOf(event.kind));
  switch (event.kind) {
    case "role-changed":
      hash.number(event.role);
      hash.number(event.lead);
      break;
    case "entries-appended":
      hash.number(event.firstIndex);
      hash.number(event.lastIndex);
      break;
    case "commit-advanced":
      hash.number(event.commit);
      break;
    case "vote-granted":
    case "vote-refused":
    case "vote-ignored":
      hash.number(event.candidate);
      hash.number(event.candidateTerm);
      break;
    default:
      break;
  }
}

/** Takes an observation in; its kind is in already. */
function hashClientObservation(hash: RunningHash, seen: ClientSeen): void {
  switch (seen.kind) {
    case "read-called":
    case "read-failed":
    case "command-called":
    case "outcome-asked":
      hash.number(seen.call);
      break;
    case "outcome-told":
      hash.number(seen.call);
      hash.number(seen.outcome?.ok === true ? seen.outcome.response.revision : 0);
      break;
    case "read-told":
      hash.number(seen.call);
      hash.number(seen.result.ok ? seen.result.response.revision : 0);
      break;
    case "read-answered":
    case "command-answered":
      hash.number(seen.call);
      hash.number(seen.revision);
      break;
    case "compaction-answered":
      hash.number(seen.revision);
      break;
    case "permission-asked":
    case "permission-told":
    case "users-asked":
    case "users-told":
    case "command-told":
    case "auth-state":
      hashUsersObservation(hash, seen);
      break;
    case "watch-opened":
      hash.number(seen.watch);
      hash.number(seen.startRevision);
      break;
    case "watch-delivered":
      hash.number(seen.watch);
      hash.number(seen.groups.length);
      hash.number(seen.throughRevision);
      break;
    case "watch-progress":
      hash.number(seen.watch);
      hash.number(seen.revision);
      break;
    case "watch-ended":
      hash.number(seen.watch);
      hash.number(seen.compactRevision);
      break;
    case "lease-granted":
    case "lease-kept":
    case "lease-revoke-called":
      hash.text(seen.lease.toString());
      break;
    case "lease-told":
      hash.text(seen.lease.toString());
      hash.number(seen.ttlSeconds);
      hash.number(seen.keys?.length ?? 0);
      break;
    case "leases-listed":
      hash.number(seen.leases.length);
      hash.number(seen.index);
      break;
    case "replicated":
      hash.number(seen.index);
      hash.text(seen.digest);
      break;
    case "probe-called":
    case "probe-answered":
      hash.number(seen.probe);
      break;
    case "setup":
    case "liveness-begun":
    case "liveness-impossible":
    case "liveness-ended":
      break;
  }
}

type UsersSeen = Extract<
  ClientSeen,
  { readonly kind: `permission-${string}` | `users-${string}` | "command-told" | "auth-state" }
>;

function hashUsersObservation(hash: RunningHash, seen: UsersSeen): void {
  switch (seen.kind) {
    case "permission-asked":
    case "users-asked":
      hash.number(seen.call);
      hash.number(seen.authRevision);
      break;
    case "permission-told":
      hash.number(seen.call);
      hash.text(seen.code);
      hash.number(seen.revision);
      break;
    case "users-told":
      hash.number(seen.call);
      hash.text(seen.code);
      hash.text(seen.shown);
      break;
    case "command-told":
      hash.number(seen.call);
      hash.text(seen.code);
      break;
    case "auth-state":
      hash.number(seen.digest);
      break;
  }
}

/** Takes an observation in; its kind is in already. */
function hashMachineObservation(hash: RunningHash, seen: MachineSeen): void {
  switch (seen.kind) {
    case "machine-result":
      hash.number(seen.index);
      hash.text(seen.result);
      break;
    case "machine-answered":
      hash.number(seen.call);
      hash.text(seen.result);
      break;
    case "machine-snapshot":
      hash.number(seen.index);
      hash.text(seen.restored);
      break;
    case "machine-strayed":
    case "machine-threw":
      hash.number(seen.index);
      hash.text(seen.what);
      break;
  }
}

/** Takes an observation in; its kind is in already. */
function hashRegistryObservation(hash: RunningHash, seen: RegistrySeen): void {
  switch (seen.kind) {
    case "registry-began":
      hash.number(seen.records.length);
      break;
    case "registry-kept":
      hash.text(seen.record.id);
      hash.number(seen.record.fence);
      hash.number(seen.record.seq);
      hash.number(seen.record.changedUs);
      break;
    case "registry":
      hash.number(numberOf(seen.event.kind));
      break;
    case "registry-shown":
      hash.number(seen.instances.length);
      hash.number(seen.held.removals);
      break;
    case "instance":
      hash.number(numberOf(seen.what));
      hash.number(seen.process);
      break;
    case "instance-registered":
      hash.number(seen.process);
      hash.number(seen.fence);
      break;
    case "instance-reported":
      hash.number(seen.process);
      hash.number(numberOf(seen.verdict));
      break;
    case "registration-asked":
    case "registration-refused":
    case "removal-asked":
    case "instance-bound":
    case "instance-disconnected":
    case "instance-probed":
    case "drain-asked":
      hash.text(seen.key);
      break;
    case "failing-asked":
    case "registry-journal-lost":
      break;
    case "registry-operation":
      hash.number(seen.operation);
      hash.number(numberOf(seen.phase));
      break;
    case "instance-updated":
      hash.number(seen.after.fence);
      break;
    case "cp-namespace-shown":
      hash.number(seen.instances.length);
      break;
    case "release-asked":
      hash.text(seen.service);
      break;
    case "instance-drained":
      hash.text(seen.key);
      hash.number(seen.unconfirmed.length);
      break;
    case "service-told":
      hash.number(seen.follower);
      hash.number(seen.index);
      break;
    case "follower-lost":
      hash.number(seen.follower);
      break;
    case "role-won":
    case "role-held":
    case "primary":
      hash.number(seen.contender);
      hash.number(seen.fence);
      break;
  }
}

/**
 * One hash over everything that was seen, in order: two runs are the same if their hashes are. 53 bits that every value taken
 * in changes.
 */
export class RunningHash {
  private one = 0x243f6a88 | 0;
  private other = 0x85a308d3 | 0;

  /** Takes a number in: whole up to 2^53, or any other by its bits of precision that matter. */
  number(value: number): void {
    const low = value | 0;
    this.mix(low, low === value ? low >> 31 : restOf(value));
  }

  text(value: string): void {
    for (let at = 0; at < value.length; at++) this.mix(value.charCodeAt(at), 0);
    this.mix(value.length, 0);
  }

  private mix(low: number, rest: number): void {
    const one = Math.imul(this.one ^ low, 0x9e3779b1) ^ (this.one >>> 15);
    const other = Math.imul(this.other ^ rest ^ Math.imul(low, 0x2c1b3c6d), 0x5f356495);
    this.one = one;
    this.other = other ^ one ^ (other >>> 13);
  }

  bytes(value: Uint8Array): void {
    let one = this.one;
    let other = this.other;
    for (const byte of value) {
      one = Math.imul(one ^ byte, 0x9e3779b1);
      other = Math.imul(other ^ byte, 0x5f356495);
    }
    this.one = one ^ (one >>> 16);
    this.other = other ^ (other >>> 14);
    this.number(value.length);
  }

  /** The hash of everything so far. */
  get value(): number {
    const low = (this.one ^ (this.one >>> 16)) >>> 0;
    const high = (this.other ^ Math.imul(this.one, 0x27d4eb2f)) & 0x1f_ffff;
    return high * 0x1_0000_0000 + low;
  }
}

/** What does not fit into the low 32 bits. */
function restOf(value: number): number {
  const high = Math.floor(value / 0x1_0000_0000) | 0;
  return Number.isInteger(value) ? high : high ^ Math.floor((value % 1) * 1e9);
}
