/**
 * How the members of a cluster agree on which prefixes are encrypted, and with which key.
 *
 * Each member's operator configures its prefixes and keys. A member proposes whatever its configuration adds to the
 * cluster's: more prefixes, or a key that is listed before those in use. A member that lacks a required key exits, so a
 * new key is proposed only after every member, including learners, has confirmed that it has the key. No response
 * counts as "no".
 */

import { equalBytes } from "@quorate/foundation/bytes";
import {
  type CallOptions,
  FormatError,
  type Member,
  type MemberClock,
  MemberError,
  type MemberInfo,
} from "@quorate/member";
import {
  activeKey,
  type Command,
  type DigestJob,
  type EncryptionKeyName,
  type EncryptionState,
  isEncryptedKey,
  keyMissing,
  missingKey,
  type Outcome,
  type Store,
  type ValueKeys,
} from "@quorate/store";
import { decodeEncryptionAnswer, type EncryptionResponse, encodeStoreRequest } from "../peer-requests.ts";

/** How long another member may take to respond. */
const askTimeoutMs = 2000;

/** For a request that is about no key in particular. */
export const noKey: EncryptionKeyName = { id: "", check: new Uint8Array(0) };

/** A member's response. `unsupported`: it is still starting. */
type PollResponse = {
  readonly peer: MemberInfo;
  readonly answer: EncryptionResponse | "silent" | "unsupported";
};

/** The dependencies of a member's encryption components. */
export type EncryptionDeps = {
  readonly member: Member<Outcome>;
  readonly store: Store;
  readonly clock: MemberClock;
  readonly keys: ValueKeys;
  /** The prefixes that this member is configured to encrypt. */
  readonly prefixes: readonly Uint8Array[];
  /** Proposes a command of the cluster's own. */
  readonly propose: (command: Command, options?: CallOptions) => Promise<Outcome>;
  /** Runs a long read for a client. */
  readonly read: <Value>(start: () => DigestJob<Value>, options: CallOptions) => Promise<Value>;
  /** Resolves when the versions that were compacted so far are deleted from this member's store. */
  readonly compacted: () => Promise<void>;
  /** Receives one-line notices for the operator. */
  readonly onNotice: (text: string) => void;
};

/** Negotiates this member's encryption settings with the cluster. */
export class EncryptionNegotiator {
  private readonly deps: EncryptionDeps;
  private running: Promise<void> | null = null;
  /** Why the configuration is not in effect; null if nothing prevents it. */
  obstacle: string | null = null;

  constructor(deps: EncryptionDeps) {
    this.deps = deps;
  }

  /** The configured prefixes that are not in effect yet. */
  get openPrefixes(): readonly Uint8Array[] {
    const { store, prefixes } = this.deps;
    const inForce = store.encryption?.prefixes ?? [];
    return prefixes.filter((prefix) => !isEncryptedKey(inForce, prefix));
  }

  /** This member's response to a peer's query about a key. */
  answer({ id, check }: EncryptionKeyName): Omit<EncryptionResponse, "spare"> {
    const { store, keys } = this.deps;
    const asked = [{ id, check, isNeeded: true }];
    const hasKey = missingKey({ ...nothing, keys: asked }, keys.names) === null;
    return { hasKey, agreed: store.encryption };
  }

  /** Tries to bring this member's configuration into effect. Returns when that is done or currently impossible. */
  settle(): Promise<void> {
    this.running ??= this.settleOnce().finally(() => {
      this.running = null;
    });
    return this.running;
  }

  /**
   * For a member without state: checks that it has the keys that the leader reports as needed.
   * @throws StoreError `encryption-key`
   */
  async checkAgainstLeader(): Promise<void> {
    const { member, store, keys } = this.deps;
    if (store.encryption !== null || member.lead === 0 || member.isLeader) return;
    const answer = await ask(member, member.lead, noKey);
    // Only for an early, clear error: the store checks again when the leader's state arrives.
    if (typeof answer === "string" || answer.agreed === null) return;
    const missing = missingKey({ ...nothing, ...answer.agreed }, keys.names);
    if (missing !== null) throw keyMissing(missing.id, missing.isOther);
  }

  private async settleOnce(): Promise<void> {
    const other = this.renamed();
    if (other !== null) {
      this.hinder(
        `the encryption key "${other}" is not used: a different key had that ID before; give this key a new ID`,
      );
      return;
    }
    // The proposal is for this state, so that apply rejects it if another member changes the state during the poll.
    const agreed = this.deps.store.encryption;
    let obstacle: string | null = null;
    for (const key of this.candidates(agreed)) {
      // More prefixes for the current key make no member need anything new.
      const objection = agreed !== null && key === activeKey(agreed) ? null : await this.objection(key);
      if (objection === null) {
        await this.propose(agreed, key);
        break;
      }
      obstacle ??= `the encryption key "${key.id}" is not used yet: ${objection}`;
    }
    if (obstacle === null) this.obstacle = null;
    else this.hinder(obstacle);
  }

  /**
   * The candidate encryption keys, most preferred first; none if the configuration is in effect. A key is activated
   * only once, so members with outdated key files do not revert a rotation.
   */
  private candidates(agreed: EncryptionState | null): readonly EncryptionKeyName[] {
    const { keys } = this.deps;
    const isWanted = this.openPrefixes.length > 0;
    if (agreed === null) return isWanted ? keys.names : [];
    const used = keys.names.findIndex((name) => agreed.keys.some(({ id }) => id === name.id));
    const unused = used < 0 ? keys.names : keys.names.slice(0, used);
    return isWanted ? [...unused, activeKey(agreed)] : unused;
  }

  /** Proposes a key and this member's configured prefixes. */
  private async propose(agreed: EncryptionState | null, { id, check }: EncryptionKeyName): Promise<void> {
    const known = agreed?.keys ?? [];
    try {
      // If another member was first, the next poll finds what remains to be done.
      await this.deps.propose({
        kind: "encryption-set",
        version: agreed?.version ?? 0,
        prefixes: [...(agreed?.prefixes ?? []), ...this.openPrefixes],
        keys: known.at(-1)?.id === id ? known : [...known, { id, check, isNeeded: true }],
        isSwept: false,
      });
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
    }
  }

  /** The name of this member's first key, if the cluster has used it for another one. */
  private renamed(): string | null {
    const [first] = this.deps.keys.names;
    const known = this.deps.store.encryption?.keys.find(({ id }) => id === first?.id);
    if (first === undefined || known === undefined) return null;
    return equalBytes(known.check, first.check) ? null : first.id;
  }

  private hinder(text: string): void {
    if (this.obstacle !== text) this.deps.onNotice(text);
    this.obstacle = text;
  }

  /** Why a key cannot be used yet; null: every member has it. */
  private async objection(key: EncryptionKeyName): Promise<string | null> {
    let responses: readonly PollResponse[];
    try {
      responses = await pollMembers(this.deps.member, key);
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      return `the members cannot be polled (${error.code})`;
    }
    const names = (matches: (answer: PollResponse["answer"]) => boolean): string =>
      responses.flatMap(({ peer, answer }) => (matches(answer) ? [nameOf(peer)] : [])).join(", ");
    const lacking = names((answer) => typeof answer !== "string" && !answer.hasKey);
    const silent = names((answer) => answer === "silent");
    const unsupported = names((answer) => answer === "unsupported");
    const reasons = [
      lacking && `${lacking} must have it, too`,
      silent &&
        `no response from ${silent} (every member must confirm the key: start it, or remove it from the cluster)`,
      unsupported && `${unsupported} is still starting`,
    ];
    return reasons.filter((reason) => reason !== "").join("; ") || null;
  }
}

/**
 * Asks every other member about a key. If all respond, the list of members is confirmed with a quorum afterwards, since this
 * member may lag; one that was not in the list counts as silent.
 * @throws MemberError
 */
export async function pollMembers(
  member: Member<Outcome>,
  key: EncryptionKeyName,
): Promise<readonly PollResponse[]> {
  const others = (): readonly MemberInfo[] => member.members().filter(({ id }) => id !== member.id);
  const responses = await Promise.all(
    others().map(async (peer) => ({ peer, answer: await ask(member, peer.id, key) })),
  );
  if (responses.some(({ answer }) => typeof answer === "string")) return responses;
  const confirmed = await member.read(others, { timeoutMs: askTimeoutMs });
  return confirmed.map(
    (peer) => responses.find((one) => one.peer.id === peer.id) ?? { peer, answer: "silent" },
  );
}

/** A member's name; its ID as `member list` prints it if it has never run. */
export function nameOf({ id, name }: MemberInfo): string {
  return name === "" ? `member ${id.toString(16)}` : name;
}

async function ask(
  member: Member<Outcome>,
  peer: number,
  key: EncryptionKeyName,
): Promise<PollResponse["answer"]> {
  const bytes = encodeStoreRequest({ kind: "encryption", key });
  try {
    return decodeEncryptionAnswer(await member.request(peer, bytes, askTimeoutMs));
  } catch (error) {
    if (error instanceof MemberError) return error.code === "refused" ? "unsupported" : "silent";
    if (error instanceof FormatError) return "unsupported";
    throw error;
  }
}

const nothing = { version: 0, prefixes: [], keys: [], isSwept: false, resealings: 0 };
