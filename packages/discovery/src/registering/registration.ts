/**
 * An instance of this process in the registry, which re-registers automatically.
 *
 * Whatever ends an incarnation (a paused process, no responding member, no quorum), the next one starts as soon as
 * possible with a higher fence, indefinitely. `onLost` runs between the two so that exclusive work can stop.
 */

import { asUnknown, ClientError, compare, type Hold, retryDelayMs } from "@quorate/client";
import {
  type RegisteredInstance,
  Registration as RegistrationMessage,
  RegistryCheck,
} from "@quorate/etcd-api";
import { checkOptions, type Rules, rule, toNumber, warnOnce } from "@quorate/etcd-client/arguments";
import { asGuard } from "@quorate/etcd-client/guard";
import { abortAtExit } from "@quorate/etcd-client/process-exit";
import { type Deadline, pause, toError, withDeadline } from "@quorate/foundation";
import { type Health, instanceKey } from "@quorate/registry";
import type { Application, Backend, Incarnation } from "../backends/backend.ts";
import type { Context } from "../settings.ts";
import { RoleWork, runAsWork } from "./role-work.ts";

/** The attributes of an instance that may change while it is registered. */
export type InstanceDescription = {
  readonly tags?: readonly string[];
  readonly meta?: Readonly<Record<string, string>>;
  /** The share of calls while passing, and while in the warning state; default 1. 0 counts as 1. */
  readonly weight?: number;
  readonly warningWeight?: number;
  /** The instance's zone, whose callers prefer it. Default: the zone in the registry's options. */
  readonly zone?: string;
  /** Further addresses by name: `lan`, `wan`. */
  readonly addresses?: Readonly<Record<string, { readonly address: string; readonly port: number }>>;
};

/** Options of `register`. */
export type RegisterOptions = InstanceDescription & {
  readonly service: string;
  /** The host name or IP address at which callers and health checks reach the instance. */
  readonly address: string;
  readonly port: number;
  /**
   * Unique in the namespace; a new registration with the same ID replaces the old one. Default: derived from service,
   * address and port, so a restarted process replaces its predecessor. The holder of a role is never replaced: the new registration
   * fails with `already-exists` until that one has deregistered or expired, or waits with `inBackground`.
   */
  readonly id?: string;
  /** Health checks that members run in addition to heartbeats: `{ kind: "http", target: "http://…/health" }`. */
  readonly checks?: readonly Partial<RegistryCheck>[];
  /** The instance expires after this time without a heartbeat; default 15,000. */
  readonly ttlMs?: number;
  /**
   * The time that the process needs to stop its work: `signal` is aborted and `onLost` runs this long before the registration can
   * expire, so that the work has stopped when another instance gets the role. At most half of the TTL; default 0.
   */
  readonly stopMs?: number;
  /**
   * Heartbeats go to the TTL checks in `checks`, and the library adds none of its own. The shortest of them replaces `ttlMs`, and they
   * say when a silent instance is removed. Not on etcd. Default false.
   */
  readonly usesOwnTtlChecks?: boolean;
  /** The status to register with, until `report` is called; default `passing`. */
  readonly initialReport?: { readonly health: Health; readonly output?: string };
  /** In a consistent namespace, a role that only one instance of the service can hold, such as `primary`. */
  readonly role?: string;
  /**
   * Runs when the registration may have been lost, before the instance re-registers. An instance with a role must stop
   * its work here. For the holder of a role it also runs at `leave`, `deregister` and `close`, with the code `closed`, and they
   * wait for it. It does not wait for `onRegistered` to finish. Errors that it throws are ignored.
   */
  readonly onLost?: (error: Error) => void | Promise<void>;
  /** Runs after each registration, including the first. A role is not given up while it runs. Errors that it throws are ignored. */
  readonly onRegistered?: (registration: Registration) => void | Promise<void>;
  /**
   * Return immediately and keep retrying until the registration succeeds, whatever the errors. Use it for a process
   * that must also serve without a registry, or that waits for a role to become free.
   */
  readonly inBackground?: boolean;
  /** How long to try to reach a member that accepts the registration, unless `inBackground` is set; default 15,000. */
  readonly timeoutMs?: number;
};

function warnOfZero(name: string, weight: unknown): void {
  if (weight === 0)
    warnOnce(`${name} is 0, which members take for 1; to get no calls, report "critical" or drain`);
}

const descriptionRules: Rules<InstanceDescription> = {
  ...{
    tags: rule.orFalsy(rule.texts),
    meta: true,
    weight: warnOfZero,
    warningWeight: warnOfZero,
    zone: rule.text,
    addresses: true,
  },
};

/** For the warning about a misspelled option, which would leave an instance without its checks or its role. */
export const registerOptionNames: Rules<RegisterOptions> = {
  ...{ service: true, address: true, port: true, id: true, role: true },
  ...descriptionRules,
  ...{ checks: true, ttlMs: true, stopMs: true, usesOwnTtlChecks: rule.flag, initialReport: true },
  ...{
    onLost: rule.function,
    onRegistered: rule.function,
    inBackground: rule.exactFlag,
    timeoutMs: rule.orFalsy(rule.numeric),
  },
};

/** Options of `drain`. */
export type DrainOptions = {
  /** How long to wait for the service's clients to confirm; default 10,000. */
  readonly limitMs?: number;
};

const ttlMsDefault = 15_000;
const drainMsDefault = 10_000;
/** The first registration fails if no member has accepted it after this time. */
const firstMs = 15_000;
/**
 * Instances that were lost together each wait up to this share of their TTL, so that they do not re-register at once.
 */
const returnShare = 1 / 12;

/** An instance that this process has registered. It re-registers automatically after a loss. */
export class Registration implements AsyncDisposable {
  readonly service: string;
  readonly id: string;
  /** The work under its role. @internal */
  readonly work: RoleWork;
  private readonly context: Context;
  private readonly backend: () => Promise<Backend>;
  private readonly options: RegisterOptions;
  private readonly onEnd: (registration: Registration) => void;
  private readonly ending = new AbortController();
  private description: InstanceDescription;
  /** The updates that a member may still reject. */
  private readonly changes = new Set<InstanceDescription>();
  private incarnation: Incarnation | null = null;
  private lastSignal = notRegistered;
  private lastFence = 0;
  private health: Health;
  private output: string;
  private readonly ttlMs: number;
  private isLeaving = false;
  /** Whether a client may have the instance in its list. Expiry does not end that: clients keep their lists in an outage. */
  private mayBeListed = false;
  /** Until when an attempt with an unknown outcome may keep an incarnation alive, whose fence this process does not have. */
  private uncertainUntilMs = Number.NEGATIVE_INFINITY;
  /** Whether the last response showed that another process has the role or the ID. A lost response most likely says the same. */
  private isTaken = false;
  /** The registration call in progress, which a deregistration waits for. */
  private claiming: Promise<unknown> = Promise.resolve();
  /** The latest update. Updates are sent one at a time, so that the last one wins. */
  private updating: Promise<unknown> = Promise.resolve();
  private removing: Promise<unknown> = Promise.resolve();
  private refusal = "";

  /** By the registry only. */
  constructor(
    context: Context,
    backend: () => Promise<Backend>,
    options: RegisterOptions,
    onEnd: (registration: Registration) => void,
  ) {
    const { service, address, port, id = `${service}-${address}-${port}` } = options;
    if (!address && port > 0)
      warnOnce(`the instance of ${service} has a port but no address, so nobody can call it`);
    this.service = service;
    this.id = id;
    this.work = new RoleWork(context, id);
    this.context = context;
    this.backend = backend;
    this.options = options;
    this.description = options;
    this.onEnd = onEnd;
    this.health = options.initialReport?.health ?? "passing";
    this.output = options.initialReport?.output ?? "";
    this.ttlMs = readTtlMs(options);
  }

  /** Whether the instance is registered, as far as this process can know. */
  get isRegistered(): boolean {
    return this.incarnation?.signal.aborted === false;
  }

  /**
   * The fencing token of the current or last incarnation; 0 before the first. It increases with every incarnation, so a
   * resource that remembers the highest token can reject a paused process that has not yet noticed its loss.
   */
  get fence(): number {
    return this.lastFence;
  }

  /** The same as {@link fence}, under the name that locks and singletons use. */
  get fencingToken(): number {
    return this.lastFence;
  }

  /**
   * The role as a Hold. It belongs to the current incarnation, and stays lost when the instance registers again. On etcd, a drain
   * also makes its `held` false.
   * @throws ClientError `invalid` without the `role` option; `lease-lost` before the first registration
   */
  hold(): Hold {
    const { incarnation, service, id } = this;
    const { clock, namespace } = this.context;
    const { role = "", stopMs = 0 } = this.options;
    if (role === "")
      throw new ClientError("invalid", `${id} has no role to hold; register it with the role option`);
    if (incarnation === null)
      throw new ClientError(
        "lease-lost",
        `${id} does not hold the role ${role} yet; call hold() in onRegistered`,
      );
    const { signal, fence } = this;
    return {
      signal,
      fencingToken: fence,
      held: asGuard(
        compare.createRevision(instanceKey({ namespace, service, id })).equals(fence),
        "lease-lost",
      ),
      throwIfLost() {
        signal.throwIfAborted();
        if (clock.now() >= incarnation.expiresAtMs - stopMs)
          throw new ClientError(
            "lease-lost",
            `${id} has not renewed the role ${role} in time; the cluster was out of reach, or the event loop was blocked`,
          );
      },
    };
  }

  /**
   * Aborted when the current incarnation may have ended, and between incarnations. Each one has a new signal. With a role, it is also
   * aborted as soon as `leave`, `deregister` or `close` is called, and when the process exits.
   */
  get signal(): AbortSignal {
    return this.lastSignal;
  }

  /** Whether it has, or has had, a role. @internal */
  get wasHolder(): boolean {
    return this.hasRole && this.incarnation !== null;
  }

  private get hasRole(): boolean {
    return (this.options.role ?? "") !== "";
  }

  /** Milliseconds until the present or last incarnation can expire, unless a heartbeat renews it. It can be removed earlier. */
  get expiresInMs(): number {
    return this.incarnation === null
      ? 0
      : Math.max(0, this.incarnation.expiresAtMs - this.context.clock.now());
  }

  /** The instance as the registry returned it at the latest registration; null before the first, and on etcd. */
  get record(): RegisteredInstance | null {
    return this.incarnation?.record ?? null;
  }

  /** Starts registering; called only by the registry. Throws ClientError, unless in the background. */
  async begin(): Promise<void> {
    if (this.options.inBackground === true) {
      void this.persist(null);
      return;
    }
    const timeoutMs = toNumber(this.options.timeoutMs ?? firstMs);
    await withDeadline(this.context.clock, timeoutMs, (deadline) => this.beginWithin(deadline));
  }

  private async beginWithin(deadline: Deadline): Promise<void> {
    for (let failures = 1, wasUnknown = false; ; failures += 1) {
      try {
        if (this.ending.signal.aborted) throw new ClientError("closed", "the registry was closed");
        const incarnation = await this.claim();
        void this.persist(incarnation);
        return;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        wasUnknown ||= error.outcome === "unknown";
        const isWorthIt = error.isTransient || error.code === "timeout";
        const waitMs = retryDelayMs(failures, this.context.random);
        if (!isWorthIt || waitMs > deadline.leftMs()) throw wasUnknown ? asUnknown(error) : error;
        await pause(this.context.clock, waitMs, this.ending.signal);
      }
    }
  }

  /** Reports a new health state. A critical instance receives no calls. */
  report(health: Health, output = ""): void {
    // Heartbeats repeat both from a timer, where nobody could catch an error.
    if (health !== undefined && health !== null) rule.text("the health of report", health);
    this.health = health;
    this.output = typeof output === "string" ? output : String(output ?? "");
    this.incarnation?.report(health, this.output);
  }

  /**
   * Changes the description, and keeps the fence, the health and a drain. It never recreates a removed instance or changes a
   * successor. Throws ClientError, `not-found` or `already-exists` if the incarnation has just ended. The next registration has the
   * change, unless it is `invalid`.
   */
  async update(description: InstanceDescription): Promise<void> {
    checkOptions("update", description, descriptionRules);
    const change = { ...description };
    this.changes.add(change);
    const updated = this.updating.then(async () => {
      await this.claiming;
      if (this.isRegistered) await (await this.backend()).update(this.application([change]), this.lastFence);
    });
    const settle = (error: unknown): void => {
      this.changes.delete(change);
      if (!(error instanceof ClientError && error.code === "invalid"))
        this.description = { ...this.description, ...change };
    };
    this.updating = updated.then(settle, settle);
    await updated;
  }

  /**
   * Hides the instance from the service's clients and waits for their confirmation. After that no new calls arrive, and
   * running calls continue. Returns the clients that did not confirm in time. Throws ClientError.
   */
  async drain(options: DrainOptions = {}): Promise<readonly string[]> {
    checkOptions("drain", options, { limitMs: rule.numeric });
    const limitMs = toNumber(options.limitMs ?? drainMsDefault);
    this.isLeaving = true;
    // A registration in flight would otherwise be offered after the drain.
    await this.claiming;
    if (!this.mayBeListed) return [];
    if (this.incarnation === null || this.ending.signal.aborted)
      return [`any client of ${this.service}, because the instance is not registered`];
    const unconfirmed = await (await this.backend()).drain(this.service, this.id, this.lastFence, limitMs);
    if (unconfirmed.length === 0) this.mayBeListed = false;
    this.context.emit({ type: "drained", id: this.id, unconfirmed });
    return unconfirmed;
  }

  /**
   * Deregisters the instance. The holder of a role first aborts its signal and keeps the role until `onRegistered` and `onLost` have
   * ended. Called from one of them, it returns at once and deregisters afterwards. Throws ClientError, in which case the instance
   * expires after its TTL.
   */
  async deregister(): Promise<void> {
    this.stopWork();
    if (this.work.isCaller) {
      this.work
        .ended()
        .then(() => this.removeOnce())
        .catch(() => undefined);
      return;
    }
    if (this.work.isRunning) await this.work.ended();
    await this.removeOnce();
  }

  /** Asks the work under a role to stop. The role is still renewed, but not requested again. @internal */
  stopWork(): void {
    if (!this.hasRole) return;
    this.isLeaving = true;
    this.work.stop(new ClientError("closed", `${this.id} is giving up its role`));
  }

  private async removeOnce(): Promise<void> {
    if (this.ending.signal.aborted) {
      await this.removing;
      return;
    }
    const removal = this.remove();
    this.removing = removal.catch(() => undefined);
    await removal;
  }

  private async remove(): Promise<void> {
    this.ending.abort();
    this.onEnd(this);
    // It could succeed after the removal otherwise.
    await this.claiming;
    const { incarnation } = this;
    try {
      if (incarnation !== null)
        await (await this.backend()).deregister(this.service, this.id, incarnation.fence);
    } finally {
      incarnation?.end();
    }
    // A removal without a fence could end another process's incarnation of this ID.
    if (!this.isTaken && this.context.clock.now() < this.uncertainUntilMs)
      throw new ClientError(
        "unavailable",
        `a registration of ${this.id} got no response, so it may stay registered until its TTL ends`,
        { outcome: "unknown" },
      );
  }

  /** Deregisters the instance, or lets it expire if that fails. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.deregister().catch(() => undefined);
  }

  /** Stops without notifying the server; called only by the registry. */
  abandon(): void {
    this.ending.abort();
    this.incarnation?.end();
    this.work.forget();
  }

  /** Starts one incarnation after another until the registration is ended. Never throws. */
  private async persist(first: Incarnation | null): Promise<void> {
    const { emit, clock, random } = this.context;
    const { role = "", stopMs = 0 } = this.options;
    const ended = this.ending.signal;
    for (let incarnation = first; ;) {
      incarnation ??= await this.claimAgain();
      if (incarnation === null) return;
      if (this.work.signal.aborted) return;
      const { signal } = this;
      const endWork = role === "" ? undefined : this.work.begin();
      const started = this.tell("onRegistered", () => this.options.onRegistered?.(this));
      // `started` may cover the work that `onLost` stops.
      await untilAborted(signal, ended);
      if (ended.aborted) return endWork?.();
      const error = signal.reason as Error;
      // The work under a role has this time to stop, also if its successor is this process.
      const stoppedAtMs = clock.now() + (role === "" ? 0 : stopMs);
      if (error !== this.work.signal.reason) emit({ type: "registration-lost", id: this.id, error });
      await this.tell("onLost", () => this.options.onLost?.(error));
      await started;
      endWork?.();
      await pause(clock, Math.max(stoppedAtMs - clock.now(), this.ttlMs * returnShare * random()), ended);
      incarnation = null;
    }
  }

  /** Registers, however long it takes. Returns null if the registration is no longer wanted. */
  private async claimAgain(): Promise<Incarnation | null> {
    const { clock, random, emit } = this.context;
    for (let failures = 1; !this.ending.signal.aborted && !this.isLeaving; failures += 1) {
      try {
        return await this.claim();
      } catch (cause) {
        const error = cause as ClientError;
        if (error.message !== this.refusal) emit({ type: "registration-refused", id: this.id, error });
        this.refusal = error.message;
        // A permanent rejection will not change a moment later.
        const waitMs = error.isTransient ? 0 : (this.ttlMs / 6) * (1 + random());
        await pause(clock, Math.max(waitMs, retryDelayMs(failures, random)), this.ending.signal);
      }
    }
    return null;
  }

  private async claim(): Promise<Incarnation> {
    let sent: Application | undefined;
    const claiming = this.backend().then((backend) => {
      sent = this.application();
      return backend.register(sent);
    });
    this.claiming = claiming.catch((error: unknown) => {
      if (sent === undefined || !(error instanceof ClientError)) return;
      if (error.outcome === "unknown") {
        this.mayBeListed = true;
        this.uncertainUntilMs = this.context.clock.now() + this.ttlMs;
      } else if (error.code === "already-exists") this.isTaken = true;
    });
    const incarnation = await claiming;
    this.mayBeListed = true;
    this.uncertainUntilMs = Number.NEGATIVE_INFINITY;
    this.isTaken = false;
    this.incarnation = incarnation;
    abortAtExit(incarnation.signal, () => this.abandon());
    this.lastSignal = this.hasRole
      ? AbortSignal.any([incarnation.signal, this.work.signal])
      : incarnation.signal;
    this.lastFence = incarnation.fence;
    this.refusal = "";
    if (this.health !== sent?.health || this.output !== sent.output)
      incarnation.report(this.health, this.output);
    this.context.emit({ type: "registered", id: this.id, fence: incarnation.fence });
    return incarnation;
  }

  private application(changes: Iterable<InstanceDescription> = this.changes): Application {
    const description = { ...this.description };
    for (const change of changes) Object.assign(description, change);
    const { address, port, checks = [], role = "", stopMs = 0, usesOwnTtlChecks = false } = this.options;
    const { tags, meta = {}, weight = 1, warningWeight = weight, addresses = {} } = description;
    const registration = RegistrationMessage.create({
      namespace: this.context.namespace,
      service: this.service,
      id: this.id,
      address,
      port,
      tags: tags || [],
      meta: Object.entries(meta).map(([key, value]) => ({ key, value })),
      taggedAddresses: Object.entries(addresses).map(([name, place]) => ({ name, ...place })),
      weight,
      warningWeight,
      zone: description.zone ?? this.context.zone,
      checks: checks.map((check) =>
        RegistryCheck.create({ ...check, followRedirects: check.followRedirects ?? check.kind === "http" }),
      ),
    });
    const { ttlMs, health, output, lastFence: formerFence } = this;
    return { registration, usesOwnTtlChecks, ttlMs, stopMs, health, output, role, formerFence };
  }

  private async tell(callback: string, run: () => void | Promise<void> | undefined): Promise<void> {
    try {
      await runAsWork(this.hasRole ? [this.work] : [], callback, async () => run());
    } catch (cause) {
      const error = toError(cause);
      this.context.emit({ type: "callback-failed", callback, error });
    }
  }
}

/** The TTL that the options ask for. Throws ClientError `invalid`. */
function readTtlMs({
  ttlMs = ttlMsDefault,
  stopMs = 0,
  usesOwnTtlChecks,
  checks = [],
}: RegisterOptions): number {
  const own = checks.flatMap((check) => (check.kind === "ttl" ? [check.ttlMs ?? 0] : []));
  if (usesOwnTtlChecks === true && own.length === 0)
    throw new ClientError("invalid", "usesOwnTtlChecks is set, but checks has no check of the kind ttl");
  const chosenMs = usesOwnTtlChecks === true ? Math.min(...own) : ttlMs;
  if (stopMs !== 0 && !(stopMs > 0 && stopMs <= chosenMs / 2))
    throw new ClientError(
      "invalid",
      `stopMs is ${stopMs}; give a time from 0 to half of the TTL of ${chosenMs} ms`,
    );
  return chosenMs;
}

const notRegistered = AbortSignal.abort(new ClientError("lease-lost", "the instance is not registered"));

/** Resolves when one of the signals is aborted. */
function untilAborted(...signals: readonly AbortSignal[]): Promise<void> {
  const any = AbortSignal.any([...signals]);
  if (any.aborted) return Promise.resolve();
  return new Promise((resolve) => any.addEventListener("abort", () => resolve(), { once: true }));
}
