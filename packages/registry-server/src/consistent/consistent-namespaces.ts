/**
 * Consistent (CP) namespaces, which are kept in the store. Changes go through the log and each instance depends on a
 * lease, so a minority rejects both changes and renewals.
 *
 * Every member follows the keys in its own copy of the store and shows them in the directory, beside the AP namespaces.
 *
 * The fence of an instance is the create revision of its key. A role is a second key on the same lease, and it is
 * granted only together with a newly created instance key, so each holder of a role has a higher fence than all before
 * it. A role that was granted to a new incarnation belongs to that process: only a call with its fence, an operator's removal or the
 * end of the lease frees it.
 *
 * An instance that an operator has taken out of service also has a note: a key that outlasts it by a day, and from which its
 * automatic re-registration gets the drain and the maintenance.
 */

import { definiteError, indeterminateError, type MemberClock } from "@quorate/member";
import {
  type Beat,
  type BeatVerdict,
  type Check,
  clipText,
  type Directory,
  encodeEndpoint,
  type Instance,
  instanceKey,
  namespacesPrefix,
  outOfServiceKey,
  processRoleAttribute,
  type Registration,
  readEndpoint,
  readRegistration,
  removalKey,
  roleHeldText,
  roleKey,
} from "@quorate/registry";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  compare,
  deleteRangeRequest,
  type KeyValue,
  type Operation,
  prefixEnd,
  putRequest,
  type Result,
  rangeRequest,
  StoreError,
  systemPrincipal,
  type TxnResponse,
  txnRequest,
} from "@quorate/store";
import type { StoreCallOptions, StoreMember } from "@quorate/store-member";
import { KeyMirror, textOf } from "./key-mirror.ts";
import { type LeasedInstance, NamespaceMirror } from "./namespace-mirror.ts";

/**
 * Why a consistent namespace rejects a request. `changed`: a concurrent write interfered, so a retry may succeed.
 * `gone`: the incarnation to update has ended.
 */
export type NamespaceErrorCode = "invalid" | "taken" | "changed" | "removed" | "gone";

/** A rejected request, with a message for the caller. */
export class NamespaceError extends Error {
  override readonly name = "NamespaceError";
  readonly code: NamespaceErrorCode;

  constructor(code: NamespaceErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Calls the store with a caller's permissions. @throws the store's rejection; MemberError */
export type StoreCaller = <Response>(
  ask: (options: StoreCallOptions) => Promise<Result<Response>>,
) => Promise<Response>;

/** Throws if the caller may not change this instance. The store cannot check a ban or a renewal, which the server makes itself. */
type Authorize = (instance: Instance) => void;

/** `ap`: always available; `cp`: consistent. */
export type NamespaceMode = "ap" | "cp";

/** The options of a registration. */
export type ConsistentRegistration = {
  readonly isNewLife?: boolean;
  readonly isAutomatic?: boolean;
  /** Changes only the live incarnation with `formerFence`, which keeps its role and a drain. */
  readonly isUpdate?: boolean;
  /** Checks that are not named are removed. Default true. */
  readonly replacesChecks?: boolean;
  /** Empty: none. Default: the role that the incarnation has. */
  readonly role?: string;
  /** A holder of the ID with a higher fence keeps it; null: replace any holder. */
  readonly formerFence?: number | null;
  /** Fails while an incarnation of the ID other than `formerFence` holds a role. `isNewLife` implies it. Default false. */
  readonly keepsRoleHolder?: boolean;
};

/** The dependencies of {@link ConsistentNamespaces}. */
export type ConsistentNamespacesDeps = {
  readonly storeMember: StoreMember;
  readonly clock: MemberClock;
  /** Unix time in milliseconds, for display. */
  readonly wallNow: () => number;
  readonly directory: Directory;
};

/** An instance and its key. */
type Stored = { readonly instance: Instance; readonly kv: KeyValue };

/** Whether an incarnation is out of service. */
type Note = Pick<Instance, "fence" | "maintenance" | "isDraining">;

type Order = Pick<Instance, "fence" | "seq">;

/** What a registration writes. */
type Write = {
  readonly draft: Parameters<typeof encodeEndpoint>[0];
  readonly former: Stored | null;
  /** The key of the role to hold, and its present value. */
  readonly role: { readonly key: Uint8Array; readonly present: KeyValue | null } | null;
};

/** All consistent namespaces, as one member sees them. */
export class ConsistentNamespaces {
  private readonly deps: ConsistentNamespacesDeps;
  private readonly settings: KeyMirror;
  private readonly mirrors = new Map<string, NamespaceMirror>();
  /** The latest report in flight, by instance. */
  private readonly reports = new Map<string, Promise<unknown>>();

  constructor(deps: ConsistentNamespacesDeps) {
    this.deps = deps;
    this.settings = new KeyMirror(deps.storeMember, deps.clock, namespacesPrefix, (key, kv) =>
      this.noteMode(key.slice(namespacesPrefix.length), kv),
    );
  }

  /** Names of the namespaces, in order. */
  get names(): readonly string[] {
    return [...this.mirrors.keys()].sort();
  }

  has(namespace: string): boolean {
    return this.mirrors.has(namespace);
  }

  /** Whether this member's copy of the store has an instance with this ID. */
  hasInstance(namespace: string, id: string): boolean {
    return (this.mirrors.get(namespace)?.find(id) ?? null) !== null;
  }

  /** Resolves when this member shows all committed modes, and the committed instances of `namespace`. @throws MemberError */
  async catchUp(namespace?: string): Promise<void> {
    await this.deps.storeMember.confirm();
    await this.settings.caughtUp();
    if (namespace !== undefined) await this.caughtUp(namespace);
  }

  stop(): void {
    this.settings.stop();
    for (const mirror of this.mirrors.values()) mirror.keys.stop();
    this.mirrors.clear();
  }

  /** Makes a namespace consistent, or always available; for all members. */
  async setMode(namespace: string, mode: NamespaceMode, caller: StoreCaller): Promise<void> {
    if (namespace === "" || namespace.includes("/"))
      throw invalid(`"${namespace}" is not a valid namespace name: it must not be empty or contain a slash`);
    const key = Buffer.from(namespacesPrefix + namespace);
    const command =
      mode === "cp"
        ? putRequest({ key, value: Buffer.from(JSON.stringify({ mode })) })
        : deleteRangeRequest({ key });
    await caller((options) => this.deps.storeMember.execute(command, options));
    if (this.has(namespace) !== (mode === "cp")) this.noteMode(namespace, mode === "cp" ? noKey : null);
  }

  /**
   * Registers an instance on a lease of its own. A new service or role starts a new incarnation. A registration that is rejected
   * for its role leaves the instance as it was.
   * @throws NamespaceError, RegistryFormatError, MemberError; what the caller is rejected with
   */
  async register(
    registration: Registration,
    options: ConsistentRegistration,
    caller: StoreCaller,
  ): Promise<Instance> {
    const { namespace, id } = registration;
    const probed = registration.checks.find(({ probe }) => probe.kind !== "ttl");
    if (probed !== undefined) {
      throw invalid(
        `the check "${probed.id}" is of the kind ${probed.probe.kind}: instances of the consistent namespace ${namespace} report their own health; use a ttl check, or an AP namespace`,
      );
    }
    for (let tries = 0; tries < triesMax; tries++) {
      const instance = await this.tryRegister(registration, options, caller);
      if (instance !== null) return instance;
    }
    throw new NamespaceError("changed", `${id} was changed by another process at the same time; try again`);
  }

  /**
   * Removes an instance with its role and its lease. Returns false if it does not exist or has another fence. `byHand`
   * names the operator, if one did it: then the instance cannot register automatically for a while. With neither a fence nor an
   * operator, the role of a process is left to expire, because that process is still at work.
   */
  async deregister(
    namespace: string,
    id: string,
    fence: number | null,
    byHand: string | null,
    caller: StoreCaller,
    authorize?: Authorize,
  ): Promise<boolean> {
    const stored = await this.locate(namespace, id, fence, caller);
    if (stored === null) return false;
    const { instance, kv } = stored;
    authorize?.(instance);
    if (fence === null && byHand === null && hasProcessRole(instance) && kv.lease !== 0n)
      return (await this.change([sameIncarnation(kv)], [deleteRangeRequest({ key: kv.key })], caller))
        .succeeded;
    const roles = await this.rolesOf(instance);
    const isBanned = byHand !== null && (await this.noteRemoval(namespace, id, byHand));
    const own = deleteRangeRequest({ key: kv.key });
    // A caller may lack the permission for the roles, which `release` then removes.
    const removal = this.change([sameIncarnation(kv)], [own, ...roles.map(deleteIfUnchanged)], caller, [own]);
    if (!(await (isBanned ? removal.catch(failHalfway) : removal)).succeeded) return false;
    await this.release(stored, roles, caller);
    // If this fails, the note expires.
    const note = isOutOfService(instance) ? await this.findNote(instance).catch(() => null) : null;
    await this.revoke(note?.lease ?? 0n, asServer);
    return true;
  }

  /** Whether the instance with this ID holds a role. @throws MemberError */
  async holdsRole(namespace: string, id: string): Promise<boolean> {
    const leased = await this.current(namespace, id);
    return leased !== null && (await this.rolesOf(leased.instance)).length > 0;
  }

  /** Renews the lease of an instance, and writes its status if that has changed. The reports of an instance take effect in order. */
  report(
    beat: Beat,
    namespace: string,
    id: string,
    caller: StoreCaller,
    authorize?: Authorize,
  ): Promise<BeatVerdict> {
    const previous = this.reports.get(beat.key);
    const verdict = this.renew(beat, namespace, id, authorize).then(async (renewed) => {
      await previous;
      return typeof renewed === "string" ? renewed : this.writeStatus(beat, renewed, caller);
    });
    const settled = Promise.allSettled([previous, verdict]).then(() => {
      if (this.reports.get(beat.key) === settled) this.reports.delete(beat.key);
    });
    this.reports.set(beat.key, settled);
    return verdict;
  }

  /** Changes an instance, or with a fence only that incarnation; `change` may return it as it is. False if it does not exist. */
  async edit(
    namespace: string,
    id: string,
    change: (instance: Instance) => Instance,
    caller: StoreCaller,
    fence: number | null = null,
  ): Promise<boolean> {
    for (;;) {
      const stored = await this.locate(namespace, id, fence, caller);
      if (stored === null) return false;
      const { instance, kv } = stored;
      const changed = change(instance);
      if (changed === instance) return true;
      const put = putRequest({ key: kv.key, value: Buffer.from(encodeEndpoint(changed)), lease: kv.lease });
      if (!(await this.change([unchanged(kv)], [put], caller)).succeeded) continue;
      // A change with a fence is the process's own, and a process that drains itself does not register again.
      if (fence === null) await this.writeNote(changed).catch(failHalfway);
      return true;
    }
  }

  /** Returns null after a concurrent change between the read and the write. */
  private async tryRegister(
    registration: Registration,
    options: ConsistentRegistration,
    caller: StoreCaller,
  ): Promise<Instance | null> {
    const { namespace, service, id } = registration;
    const { isUpdate = false, formerFence = null } = options;
    const key = instanceKey(registration);
    const former = await this.locate(namespace, id, null, caller);
    // A key that is not an instance may be in the way.
    const occupant = former?.instance.service === service ? null : await this.find(key, caller);
    if (options.isAutomatic === true && !isUpdate) await this.refuseRemoved(namespace, id);
    if (former !== null && former.instance.fence > (formerFence ?? former.instance.fence))
      throw new NamespaceError("taken", `${id} was registered again by another process`);
    if (isUpdate && former?.instance.fence !== formerFence)
      throw new NamespaceError(
        "gone",
        `${id} is no longer registered with fence ${formerFence}; register it again`,
      );
    if (occupant !== null) {
      if (
        occupant.createRevision < (former?.kv.createRevision ?? 0) ||
        toStored(namespace, occupant) === null
      )
        await this.change([unchanged(occupant)], [deleteRangeRequest({ key: occupant.key })], caller);
      return null;
    }

    const kept = options.isNewLife === true && !isUpdate ? null : (former?.instance ?? null);
    const isSameService = kept?.service === service;
    const roles = former === null ? [] : await this.rolesOf(former.instance);
    if (former !== null) protectHolder(former.instance, roles, options);
    const held = roles.find(({ modRevision }) => isSameService && modRevision >= kept.fence);
    const heldRole = held === undefined ? "" : textOf(held.key).slice(roleKey(namespace, service, "").length);
    const role = isUpdate ? options.role || heldRole : (options.role ?? heldRole);
    const isResumed = options.isAutomatic === true && kept === null;
    const note = isResumed ? (former?.instance ?? readNote(await this.findNote(registration))) : null;
    const resumed = note !== null && note.fence >= (formerFence ?? 0) ? note : null;
    // It would hold the role without being offered, and keep the other candidates from it.
    if (role !== "" && resumed?.isDraining === true)
      throw new NamespaceError(
        "taken",
        `${id} is drained, so it cannot be ${role} of ${service}; restart its process`,
      );
    const isProcessRole = role !== "" && (kept === null ? options.isNewLife === true : hasProcessRole(kept));
    const write = {
      draft: {
        ...toDraft(registration, kept, options, Math.round(this.deps.wallNow())),
        attributes: withProcessRole(registration.attributes, isProcessRole),
        ...(resumed === null ? null : { maintenance: resumed.maintenance, isDraining: resumed.isDraining }),
      },
      former,
      role: role === "" ? null : await this.freeRole(registration, role, roles, formerFence, caller),
    };
    // The process relies on its TTL to stop in time, and Consul's API can add a check to any instance.
    if (isProcessRole && kept !== null && isTtlShorter(write.draft, kept))
      throw invalid(
        `the TTL of ${id} cannot be shortened while it is ${role} of ${service}; deregister it first`,
      );
    const order =
      former !== null && isSameService && role === heldRole
        ? await this.rewrite(write, former, caller)
        : await this.create(write, roles, caller);
    if (order === null) return null;
    const instance = { ...write.draft, ...order, owner: 0, changedUs: 0 };
    const wasOut = former !== null && isOutOfService(former.instance);
    if (!isUpdate && (wasOut || isOutOfService(instance))) await this.writeNote(instance).catch(failHalfway);
    return instance;
  }

  private findNote({ namespace, id }: Pick<Instance, "namespace" | "id">): Promise<KeyValue | null> {
    return this.find(outOfServiceKey(namespace, id), asServer);
  }

  /** Makes the note of an ID agree with its instance, or with `written` if that has expired since. */
  private async writeNote(written: Instance): Promise<void> {
    const { namespace, id } = written;
    const key = Buffer.from(outOfServiceKey(namespace, id));
    for (;;) {
      const stored = await this.locate(namespace, id, null, asServer);
      const known = await this.findNote(written);
      const { fence, maintenance, isDraining } = stored?.instance ?? written;
      const note: Note = { fence, maintenance, isDraining };
      // An instance without a lease does not expire.
      const isNeeded = isOutOfService(note) && stored?.kv.lease !== 0n;
      if (!isNeeded && known === null) return;
      const lease = isNeeded ? await this.grantLease(noteSeconds, asServer) : 0n;
      const { succeeded } = await this.change(
        [known === null ? absent(key) : unchanged(known), ...(stored === null ? [] : [unchanged(stored.kv)])],
        [
          isNeeded
            ? putRequest({ key, value: Buffer.from(JSON.stringify(note)), lease })
            : deleteRangeRequest({ key }),
        ],
        asServer,
      );
      await this.revoke(succeeded ? (known?.lease ?? 0n) : lease, asServer);
      if (succeeded) return;
    }
  }

  /** Changes an incarnation in place and restarts its TTL. Another TTL needs another lease. */
  private async rewrite({ draft, role }: Write, former: Stored, caller: StoreCaller): Promise<Order | null> {
    const { kv } = former;
    const seconds = ttlSecondsOf(draft);
    const keepsLease = seconds === ttlSecondsOf(former.instance) && (seconds === 0 || kv.lease !== 0n);
    const isRenewed = keepsLease && (await this.keepAlive(kv.lease));
    const lease = isRenewed ? kv.lease : await this.grantLease(seconds, caller);
    const operations = [putRequest({ key: kv.key, value: Buffer.from(encodeEndpoint(draft)), lease })];
    if (role !== null && !isRenewed) operations.push(putRole(role.key, draft.id, lease));
    const { succeeded, revision } = await this.change(
      [unchanged(kv), ...roleCondition(role)],
      operations,
      caller,
    );
    if (!isRenewed) await (succeeded ? this.release(former, [], caller) : this.revoke(lease, caller));
    if (succeeded) await this.untilRoleArchived(role, lease, revision);
    return succeeded ? { fence: kv.createRevision, seq: kv.version + 1 } : null;
  }

  /** Starts an incarnation, and ends the former one, which holds `formerRoles`. */
  private async create(
    { draft, former, role }: Write,
    formerRoles: readonly KeyValue[],
    caller: StoreCaller,
  ): Promise<Order | null> {
    const key = Buffer.from(instanceKey(draft));
    const lease = await this.grantLease(ttlSecondsOf(draft), caller);
    let conditions = [...(former === null ? [] : [unchanged(former.kv)]), ...roleCondition(role)];
    let removals: Operation[] = former === null ? [] : [deleteRangeRequest({ key: former.kv.key })];
    let reservation = 0n;
    let hasEnded = false;
    let fence = 0;
    try {
      if (former?.instance.service === draft.service) {
        // One transaction cannot delete and create the same key. The first of two reserves the role, so that losing a race for it
        // costs the instance nothing. The grant also fails under NOSPACE, before anything is deleted.
        if (lease === 0n) reservation = await this.grantLease(reservationSeconds, caller);
        const reserve = role === null ? [] : [putRole(role.key, draft.id, lease || reservation)];
        const { succeeded, revision } = await this.change(conditions, [...removals, ...reserve], caller);
        if (!succeeded) return null;
        hasEnded = true;
        conditions = role === null ? [] : [unchanged({ key: role.key, modRevision: revision })];
        removals = [];
      }
      const puts = [putRequest({ key, value: Buffer.from(encodeEndpoint(draft)), lease })];
      if (role !== null) puts.push(putRole(role.key, draft.id, lease));
      const changed = await this.change([absent(key), ...conditions], [...removals, ...puts], caller);
      if (!changed.succeeded) return null;
      hasEnded = true;
      fence = changed.revision;
      await this.untilRoleArchived(role, lease, fence);
      return { fence, seq: 1 };
    } catch (error) {
      if (hasEnded) failHalfway(error);
      throw error;
    } finally {
      if (fence === 0) await this.revoke(lease, caller);
      await this.revoke(reservation, caller);
      if (hasEnded && former !== null) await this.release(former, formerRoles, caller);
    }
  }

  /** A role without a TTL outlasts an automatic recovery too. The gate itself recognizes one on a long lease. */
  private async untilRoleArchived(role: Write["role"], lease: bigint, revision: number): Promise<void> {
    if (role !== null && lease === 0n) await this.deps.storeMember.archiveGate?.untilArchived(revision);
  }

  /** The key of a role that this instance may take. `own`: the roles of the incarnation that it replaces. @throws NamespaceError `taken` */
  private async freeRole(
    { namespace, service, id }: Registration,
    role: string,
    own: readonly KeyValue[],
    formerFence: number | null,
    caller: StoreCaller,
  ): Promise<Write["role"]> {
    const key = roleKey(namespace, service, role);
    const present = await this.find(key, caller);
    const holder = present === null ? id : textOf(present.value);
    if (present !== null && holder !== id) {
      // Without a lease, the key outlives its holder if a member stops between the two deletions.
      const holderKey = await this.find(instanceKey({ namespace, service, id: holder }), asServer);
      if (present.lease !== 0n || (holderKey !== null && holderKey.createRevision <= present.modRevision))
        throw new NamespaceError("taken", `${holder} is ${role} of ${service}`);
    } else if (present !== null && present.lease !== 0n && present.modRevision !== formerFence) {
      // The role of an instance whose key was removed lasts until its lease ends.
      if (!own.some((kv) => textOf(kv.key) === key)) throw new NamespaceError("taken", roleHeldText(id, key));
    }
    return { key: Buffer.from(key), present };
  }

  /** The role keys that name an instance, except those of earlier incarnations that are left to expire. */
  private async rolesOf({ namespace, service, id, fence }: Instance): Promise<readonly KeyValue[]> {
    const key = Buffer.from(roleKey(namespace, service, ""));
    const request = rangeRequest({ key, rangeEnd: prefixEnd(key) ?? key });
    const { kvs } = await asServer((options) =>
      this.deps.storeMember.range(request, "serializable", options),
    );
    return kvs.filter((kv) => textOf(kv.value) === id && (kv.lease === 0n || kv.modRevision >= fence));
  }

  /**
   * Releases the lease that an instance no longer uses, and those of its roles that have not been rewritten since.
   * Never throws.
   */
  private async release(
    { instance, kv }: Stored,
    roles: readonly KeyValue[],
    caller: StoreCaller,
  ): Promise<void> {
    for (const role of roles) {
      const removal = [deleteRangeRequest({ key: role.key })];
      await this.change([unchanged(role)], removal, asServer).catch(() => undefined);
    }
    // The lease of a key that another program wrote may hold other keys.
    if (instance.checks.length > 0) await this.revoke(kv.lease, caller);
  }

  /** Renews the lease of the incarnation that a report is for. Returns that incarnation, or why there is none. */
  private async renew(
    beat: Beat,
    namespace: string,
    id: string,
    authorize?: Authorize,
  ): Promise<Instance | BeatVerdict> {
    // A lease that has ended may have been replaced by an update of the TTL.
    for (let ended = 0n; ;) {
      const leased = await this.current(namespace, id);
      if (leased === null) return beat.fence === null ? "unknown-instance" : "gone";
      const { instance, lease } = leased;
      authorize?.(instance);
      if ((beat.fence ?? instance.fence) !== instance.fence || (lease !== 0n && lease === ended))
        return "gone";
      if (beat.check !== null && !instance.checks.some((check) => check.id === beat.check))
        return "unknown-check";
      if (isOutOfService(instance)) await this.keepAlive((await this.findNote(instance))?.lease ?? 0n);
      if (await this.keepAlive(lease)) return instance;
      ended = lease;
    }
  }

  private async writeStatus(beat: Beat, renewed: Instance, caller: StoreCaller): Promise<BeatVerdict> {
    const { namespace, id, fence } = renewed;
    await this.caughtUp(namespace);
    const { checks } = this.mirrors.get(namespace)?.find(id)?.instance ?? renewed;
    if (!checks.some((check) => isReported(check, beat) && check.status !== beat.status)) return "taken";
    const change = (known: Instance): Instance => withHealth(known, beat, Math.round(this.deps.wallNow()));
    return (await this.edit(namespace, id, change, caller, fence)) ? "taken" : "gone";
  }

  /** False: the lease has ended. */
  private async keepAlive(lease: bigint): Promise<boolean> {
    return lease === 0n || (await this.deps.storeMember.keepLeaseAlive(lease)).ttlSeconds > 0;
  }

  private noteMode(namespace: string, kv: KeyValue | null): void {
    const { storeMember, clock, directory } = this.deps;
    const mirror = this.mirrors.get(namespace);
    if (kv === null) {
      this.mirrors.delete(namespace);
      mirror?.keys.stop();
    } else if (mirror === undefined) {
      this.mirrors.set(namespace, new NamespaceMirror(storeMember, clock, directory, namespace));
    }
  }

  /** Resolves when everything that is applied here is in the directory, too. */
  private async caughtUp(namespace: string): Promise<void> {
    await this.mirrors.get(namespace)?.keys.caughtUp();
  }

  /** A linearizable read of an instance: a member that lags must not accept an incarnation that another has replaced. */
  private async current(namespace: string, id: string): Promise<LeasedInstance | null> {
    const { storeMember } = this.deps;
    await storeMember.confirm();
    await this.caughtUp(namespace);
    const shown = this.mirrors.get(namespace)?.find(id);
    return shown ?? null;
  }

  /** An instance and its key, by its ID alone; with a fence only that incarnation. */
  private async locate(
    namespace: string,
    id: string,
    fence: number | null,
    caller: StoreCaller,
  ): Promise<Stored | null> {
    const shown = await this.current(namespace, id);
    const kv = shown === null ? null : await this.find(instanceKey(shown.instance), caller);
    return kv === null || (fence ?? kv.createRevision) !== kv.createRevision ? null : toStored(namespace, kv);
  }

  /** Reads this member's copy, so it must follow {@link current}. */
  private async find(key: string, caller: StoreCaller): Promise<KeyValue | null> {
    const request = rangeRequest({ key: Buffer.from(key) });
    const { kvs } = await caller((options) => this.deps.storeMember.range(request, "serializable", options));
    return kvs[0] ?? null;
  }

  /** Runs `ifDenied` instead of `success` if the caller has no permission for that. */
  private async change(
    conditions: readonly Compare[],
    success: readonly Operation[],
    caller: StoreCaller,
    ifDenied?: readonly Operation[],
  ): Promise<TxnResponse> {
    const response = await caller(async (options) => {
      const run = (operations: readonly Operation[]) =>
        this.deps.storeMember.execute(txnRequest({ compare: conditions, success: operations }), options);
      const result = await run(success);
      return ifDenied && !result.ok && result.code === "permission-denied" ? run(ifDenied) : result;
    });
    if (response.kind !== "txn") throw new Error(`unexpected response to a transaction: ${response.kind}`);
    // The client's next request may look the instance up in the directory.
    for (const { keys } of this.mirrors.values()) keys.poll();
    return response;
  }

  private async grantLease(seconds: number, caller: StoreCaller): Promise<bigint> {
    if (seconds === 0) return 0n;
    const granted = await caller((options) => this.deps.storeMember.grantLease(0n, seconds, options));
    if (granted.kind !== "lease-grant")
      throw new Error(`unexpected response to a lease grant: ${granted.kind}`);
    return granted.id;
  }

  /**
   * Runs before the removal, because the client may re-register immediately. A caller that may remove an instance need
   * not have write permission here. Returns whether the ban was written.
   */
  private async noteRemoval(namespace: string, id: string, by: string): Promise<boolean> {
    const { storeMember } = this.deps;
    const outcome = await storeMember.grantLease(0n, banSeconds, { principal: systemPrincipal });
    // Under NOSPACE the removal must still work, and nothing can register anyway.
    if (!outcome.ok) return false;
    const granted = outcome.response;
    if (granted.kind !== "lease-grant")
      throw new Error(`unexpected response to a lease grant: ${granted.kind}`);
    const note = { key: Buffer.from(removalKey(namespace, id)), value: Buffer.from(by), lease: granted.id };
    await asServer((options) => storeMember.execute(putRequest(note), options));
    return true;
  }

  private async refuseRemoved(namespace: string, id: string): Promise<void> {
    const removal = await this.find(removalKey(namespace, id), asServer);
    if (removal === null) return;
    const { remainingSeconds } = await this.deps.storeMember.leaseTime(removal.lease, false);
    throw new NamespaceError(
      "removed",
      `${id} was removed by hand (${textOf(removal.value)}); it may re-register automatically in ${Math.max(1, remainingSeconds)} s`,
    );
  }

  private async revoke(lease: bigint, caller: StoreCaller): Promise<void> {
    if (lease === 0n) return;
    const command = { kind: "lease-revoke", id: lease } as const;
    // If this fails, the lease expires.
    await caller((options) => this.deps.storeMember.execute(command, options)).catch(() => undefined);
  }
}

/** How long automatic re-registration is blocked after an operator's removal. */
const banSeconds = 60;
/** How long a note outlasts the last heartbeat of its instance: as long as an AP namespace remembers a removal. */
const noteSeconds = 24 * 3600;
/** How long a role stays reserved for an instance without a lease, if its registration stops halfway. */
const reservationSeconds = 10;
/** Attempts of a registration that meets concurrent changes. */
const triesMax = 5;

/**
 * Calls the store as the server itself, with all permissions.
 * @throws StoreError `corrupt` while the CORRUPT alarm is raised; MemberError `refused` for any other rejection
 */
export const asServer: StoreCaller = async (call) => {
  const result = await call({ principal: systemPrincipal });
  if (!result.ok) {
    throw result.code === "corrupt"
      ? new StoreError(
          "corrupt",
          "the CORRUPT alarm is raised; replace the corrupt member, then disarm the alarm",
        )
      : definiteError("refused", `the store rejected a request of the registry: ${result.code}`);
  }
  return result.response;
};

/** Reports the failure of a step that follows a write. Its own error would tell the client that the request has changed nothing. */
function failHalfway(cause: unknown): never {
  throw indeterminateError("failed", "the change may have taken effect only in part; repeat it", { cause });
}

/** A placeholder for a key that was just written, until the watch reports it. */
const noKey: KeyValue = {
  key: new Uint8Array(),
  value: new Uint8Array(),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  lease: 0n,
};

function toStored(namespace: string, kv: KeyValue): Stored | null {
  const instance = readEndpoint(namespace, textOf(kv.key), textOf(kv.value), kv);
  return instance === null ? null : { instance, kv };
}

function hasProcessRole({ attributes }: Instance): boolean {
  return processRoleAttribute in attributes;
}

function withProcessRole(attributes: Instance["attributes"], isSet: boolean): Instance["attributes"] {
  const { [processRoleAttribute]: _given, ...others } = attributes;
  return isSet ? { ...others, [processRoleAttribute]: "true" } : others;
}

/** Rejects a registration of a role holder's ID that may come from another process. @throws NamespaceError `taken` */
function protectHolder(holder: Instance, roles: readonly KeyValue[], options: ConsistentRegistration): void {
  const role = roles.find(({ modRevision }) => modRevision >= holder.fence);
  if (role === undefined || holder.fence === options.formerFence) return;
  if (options.isNewLife !== true && options.keepsRoleHolder !== true && !hasProcessRole(holder)) return;
  const remedy = role.lease === 0n ? `; it has no TTL, so deregister ${holder.id} then` : "";
  throw new NamespaceError("taken", roleHeldText(holder.id, textOf(role.key)) + remedy);
}

function isTtlShorter(next: Pick<Registration, "checks">, known: Instance): boolean {
  return (ttlSecondsOf(next) || Infinity) < (ttlSecondsOf(known) || Infinity);
}

function isOutOfService({ maintenance, isDraining }: Note): boolean {
  return maintenance !== null || isDraining;
}

/** Null if there is no key, or if another program has overwritten it. */
function readNote(kv: KeyValue | null): Note | null {
  if (kv === null) return null;
  try {
    const { fence, maintenance, isDraining } = JSON.parse(textOf(kv.value)) as Record<keyof Note, unknown>;
    if (typeof fence !== "number") return null;
    const reason = typeof maintenance === "string" ? clipText(maintenance, "textChars") : null;
    return { fence, maintenance: reason, isDraining: isDraining === true };
  } catch {
    return null;
  }
}

/** The record to write. The checks of `kept` keep their state, as they do in a namespace that is always available. */
function toDraft(
  registration: Registration,
  kept: Instance | null,
  { isUpdate = false, replacesChecks = true }: ConsistentRegistration,
  nowMs: number,
): Write["draft"] {
  const checks = registration.checks.map((check): Check => {
    const known = kept?.checks.find(({ id }) => id === check.id);
    const { status, output, sinceMs } = known ?? { ...check, sinceMs: nowMs };
    return { ...check, status, output, sinceMs, isSilent: false };
  });
  if (!replacesChecks && kept !== null) {
    checks.push(...kept.checks.filter(({ id }) => !checks.some((check) => check.id === id)));
    // Together they may exceed a limit.
    readRegistration({ ...registration, checks });
  }
  return {
    ...registration,
    kind: "instance",
    checks,
    registeredMs: kept?.registeredMs ?? nowMs,
    maintenance: kept?.maintenance ?? null,
    isDraining: isUpdate && kept?.isDraining === true,
    protection: null,
    flapping: null,
  };
}

/** The TTL of an instance's lease; 0: it needs none. */
function ttlSecondsOf({ checks }: Pick<Registration, "checks">): number {
  const times = checks.flatMap(({ probe }) => (probe.kind === "ttl" ? [probe.ttlMs] : []));
  return times.length === 0 ? 0 : Math.ceil(Math.min(...times) / 1000);
}

function putRole(key: Uint8Array, id: string, lease: bigint): ReturnType<typeof putRequest> {
  return putRequest({ key, value: Buffer.from(id), lease });
}

function roleCondition(role: Write["role"]): readonly Compare[] {
  if (role === null) return [];
  return [role.present === null ? absent(role.key) : unchanged(role.present)];
}

function absent(key: Uint8Array): Compare {
  return compare({ key, target: CompareTarget.create, number: 0 });
}

function unchanged({ key, modRevision }: Pick<KeyValue, "key" | "modRevision">): Compare {
  return compare({ key, target: CompareTarget.mod, result: CompareResult.equal, number: modRevision });
}

function deleteIfUnchanged(kv: KeyValue): Operation {
  return txnRequest({ compare: [unchanged(kv)], success: [deleteRangeRequest({ key: kv.key })] });
}

function sameIncarnation({ key, createRevision }: KeyValue): Compare {
  return compare({ key, target: CompareTarget.create, result: CompareResult.equal, number: createRevision });
}

function isReported({ id }: Check, { check }: Beat): boolean {
  return check === null || check === id;
}

function withHealth(instance: Instance, beat: Beat, sinceMs: number): Instance {
  const { status, output } = beat;
  const checks = instance.checks.map((check) =>
    isReported(check, beat) && check.status !== status
      ? { ...check, status, output: output ?? check.output, sinceMs }
      : check,
  );
  return { ...instance, checks };
}

function invalid(message: string): NamespaceError {
  return new NamespaceError("invalid", message);
}
