/**
 * A process's handle on the registry, for service registration and discovery.
 */

import { type Client, ClientError } from "@quorate/client";
import { checkOptions, rule } from "@quorate/etcd-client/arguments";
import type { Backend } from "./backends/backend.ts";
import { openBackend } from "./backends/open-backend.ts";
import { ListFile } from "./discovering/list-file.ts";
import { ServiceList } from "./discovering/service-list.ts";
import { type Departure, type DepartureOptions, depart } from "./registering/departure.ts";
import { type RegisterOptions, Registration, registerOptionNames } from "./registering/registration.ts";
import { Service, type ServiceOptions, serviceRules } from "./service.ts";
import { type Context, makeContext, type RegistryOptions } from "./settings.ts";

/** Options of `leaveOnSignal`. */
export type SignalOptions = DepartureOptions & {
  /** Default `["SIGTERM"]`. */
  readonly signals?: readonly NodeJS.Signals[];
};

const departureRules = { drainMs: rule.numeric, finish: rule.function, finishMs: rule.numeric };

/** One namespace of a registry, created by {@link openRegistry}. Its methods throw only ClientError. */
export class Registry implements AsyncDisposable {
  /** The underlying client, for keys, locks and other calls. */
  readonly client: Client;
  private readonly context: Context;
  private readonly registrations = new Set<Registration>();
  private readonly services = new Map<string, { readonly service: Service; readonly list: ServiceList }>();
  private readonly closing = new AbortController();
  private opening: Promise<Backend> | null = null;

  /** Use {@link openRegistry}. */
  constructor(context: Context) {
    this.client = context.client;
    this.context = context;
  }

  /** Resolves when a member responds and the namespace has the requested mode. */
  async ready(): Promise<void> {
    await this.backend();
  }

  /**
   * Registers an instance of this process, which sends heartbeats and re-registers automatically until it is
   * deregistered. Fails if the registration is rejected or no member accepts it in time; see `inBackground`.
   */
  async register(options: RegisterOptions): Promise<Registration> {
    if (this.closing.signal.aborted) throw new ClientError("closed", "the registry is closed");
    checkOptions("register", options, registerOptionNames);
    const registration = new Registration(
      this.context,
      () => this.backend(),
      options,
      (ended) => this.registrations.delete(ended),
    );
    this.registrations.add(registration);
    try {
      await registration.begin();
    } catch (error) {
      await registration[Symbol.asyncDispose]();
      throw error;
    }
    return registration;
  }

  /**
   * Returns the handle for discovering a service. It is cached by name and options, so it may be requested per call.
   */
  service(name: string, options: ServiceOptions = {}): Service {
    rule.text("the name of a service", name);
    checkOptions("service", options, serviceRules);
    const properties = [...Object.keys(options), ...Object.keys(options.meta ?? {})];
    const key = JSON.stringify([name, options], properties.sort());
    const known = this.services.get(key);
    if (known !== undefined) return known.service;
    const { cacheDir, namespace, client } = this.context;
    const cluster = [...client.endpoints].sort().join(" ");
    const file = cacheDir === null ? null : new ListFile(cacheDir, cluster, namespace, name);
    const list = new ServiceList(this.context, () => this.backend(), name, file);
    if (this.closing.signal.aborted) list.close();
    const service = new Service(this.context, list, options, this.closing.signal);
    this.services.set(key, { service, list });
    return service;
  }

  /**
   * Graceful shutdown: drains this process's instances, finishes running calls, deregisters and closes. The signal of a role is
   * aborted at once, and the role is renewed until `finish`, `onRegistered` and `onLost` have ended. Called from one of the last two,
   * it returns after `finish`, and the rest follows. Throws only for invalid options.
   */
  async leave(options: DepartureOptions = {}): Promise<Departure> {
    checkOptions("leave", options, departureRules);
    const finished = Promise.withResolvers<Departure>();
    const { isCalledByWork } = this;
    const left = depart([...this.registrations], options, this.context.clock, finished.resolve).then(
      async (departure) => {
        await this.close();
        return departure;
      },
    );
    return isCalledByWork ? Promise.race([finished.promise, left]) : left;
  }

  /**
   * Shuts down gracefully on a termination signal and then exits the process. A second signal exits immediately.
   * Returns a function that removes the signal handlers.
   */
  leaveOnSignal({ signals = ["SIGTERM"], ...options }: SignalOptions = {}): () => void {
    checkOptions("leaveOnSignal", options, departureRules);
    rule.texts("the option signals", signals instanceof Set ? [...signals] : signals);
    let isLeaving = false;
    const listener = (_: NodeJS.Signals, number: number): void => {
      if (isLeaving) process.exit(128 + number);
      isLeaving = true;
      void this.leave(options).then(() => process.exit());
    };
    for (const signal of signals) process.on(signal, listener);
    return () => {
      for (const signal of signals) process.off(signal, listener);
    };
  }

  /**
   * Closes without deregistering: instances stay registered until their TTL expires, so call {@link leave} or deregister first. The
   * signal of a role is aborted at once, and the role is renewed until `onRegistered` and `onLost` have ended. Called from one of them,
   * it returns at once and closes afterwards.
   */
  async close(): Promise<void> {
    await this.afterWork(() => this.closeNow());
  }

  /** Whether the current code runs under a role, so that it cannot wait for that role's work. */
  private get isCalledByWork(): boolean {
    return [...this.registrations].some(({ work }) => work.isCaller);
  }

  /** Stops the work under all roles, and calls `next` when it has ended. */
  private async afterWork(next: () => Promise<void>): Promise<void> {
    const { isCalledByWork } = this;
    const done = (async () => {
      // A role can be registered during the wait.
      for (;;) {
        const registrations = [...this.registrations];
        for (const registration of registrations) registration.stopWork();
        const busy = registrations.filter(({ work }) => work.isRunning);
        if (busy.length === 0) return next();
        await Promise.all(busy.map(({ work }) => work.ended()));
      }
    })();
    if (isCalledByWork) done.catch(() => undefined);
    else await done;
  }

  private async closeNow(): Promise<void> {
    if (this.closing.signal.aborted) return;
    this.closing.abort();
    for (const registration of this.registrations) registration.abandon();
    for (const { list } of this.services.values()) list.close();
    // First, since it also ends the search for a member.
    await this.client.close();
    const backend = await this.opening?.catch(() => null);
    backend?.close();
  }

  /** Deregisters all instances and closes. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.afterWork(async () => {
      await Promise.all([...this.registrations].map((registration) => registration[Symbol.asyncDispose]()));
      await this.close();
    });
  }

  /** The backend that stores the instances. Opened again after a failure. */
  private backend(): Promise<Backend> {
    this.opening ??= openBackend(this.context).catch((error: unknown) => {
      this.opening = null;
      throw error;
    });
    return this.opening;
  }
}

/**
 * Opens a registry that connects on first use, so a process can start from its cached lists while no member is
 * reachable.
 *
 * @throws {ClientError} `invalid` for invalid options
 */
export function openRegistry(options: RegistryOptions): Registry {
  return new Registry(makeContext(options));
}
