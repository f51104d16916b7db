/**
 * A NestJS module that provides the client, and runs decorated methods as schedules and singletons.
 */

import { type DynamicModule, type FactoryProvider, Logger, type ModuleMetadata } from "@nestjs/common";
import { ModulesContainer } from "@nestjs/core";
import { checkFunction, checkText } from "@quorate/etcd-client/arguments";
import {
  Client,
  ClientError,
  type ClientOptions,
  connect,
  type Job,
  type ScheduleOptions,
  type ScheduleTime,
  type SingletonOptions,
  type SingletonTask,
} from "../index.ts";
import { isClient } from "./client-argument.ts";

/** Options of `QuorateModule.forRootAsync`. */
export type QuorateModuleAsyncOptions = {
  /** The modules that export what `inject` names. */
  readonly imports?: ModuleMetadata["imports"];
  /** The providers that `useFactory` gets as arguments. */
  readonly inject?: FactoryProvider["inject"];
  /** Whether decorated methods run in this process; default true. Their declarations are checked either way. */
  readonly runJobs?: boolean;
  /** Returns the options of `connect`, or a client, such as that of `join`. The module closes the client. */
  readonly useFactory: (...providers: never[]) => ClientOptions | Client | Promise<ClientOptions | Client>;
};

type Running = { stop(): Promise<void> };

/** What a decorator records about a method. */
type Declaration = {
  /** The kind and the name, such as `schedule "report"`. */
  readonly subject: string;
  readonly method: string | symbol;
  readonly start: (
    client: Client,
    call: (context: unknown) => unknown,
    onError: (error: Error) => void,
  ) => Running;
};

type Instance = Record<string | symbol, unknown>;

/** How long a job waits for the bootstrap of unrelated providers, and of its provider with those that it injects. */
const unrelatedWaitMs = 10_000;
const injectedWaitMs = 30_000;

/** By prototype. Metadata on the method itself would be lost when another decorator wraps it. */
const declarations = new WeakMap<object, Declaration[]>();

/**
 * Runs a method of a provider or controller as `client.schedule` does, from the application's bootstrap to its shutdown.
 * The method gets a `JobContext`. Errors go to Nest's logger unless `onError` is given. Throws ClientError `invalid`.
 */
export function Scheduled(name: string, when: ScheduleTime, options: ScheduleOptions = {}): MethodDecorator {
  return decorator("schedule", name, (client, job: Job, onError) =>
    client.schedule(name, when, job, { onError, ...options }),
  );
}

/**
 * Runs a method of a provider or controller as `client.singleton` does, from the application's bootstrap to its shutdown.
 * The method gets a `Hold`. Errors go to Nest's logger unless `onError` is given. Throws ClientError `invalid`.
 */
export function Singleton(name: string, options: SingletonOptions = {}): MethodDecorator {
  return decorator("singleton", name, (client, task: SingletonTask, onError) =>
    client.singleton(name, task, { onError, ...options }),
  );
}

function decorator(kind: string, name: string, start: Declaration["start"]): MethodDecorator {
  const subject = `${kind} "${checkText(`the name of a ${kind}`, name, 200)}"`;
  return (prototype, method, descriptor) => {
    if (typeof prototype !== "object" || typeof descriptor?.value !== "function")
      throw new ClientError("invalid", `${subject} must decorate an instance method`, {
        remedy: "move the decorator to one, and compile with experimentalDecorators",
      });
    declarations.set(prototype, [...(declarations.get(prototype) ?? []), { subject, method, start }]);
  };
}

/** A global module whose injection token is the class `Client`. Import it once, in the root module. */
// oxlint-disable-next-line typescript/no-extraneous-class -- Nest identifies a module by its class
export class QuorateModule {
  /** Connects with the options of `connect`, or takes over a client. The module closes the client on shutdown. */
  static forRoot(
    source: ClientOptions | Client,
    options: Pick<QuorateModuleAsyncOptions, "runJobs"> = {},
  ): DynamicModule {
    return QuorateModule.forRootAsync({ ...options, useFactory: () => source });
  }

  /** Like `forRoot`, with a factory that can use other providers. Throws ClientError `invalid`. */
  static forRootAsync(options: QuorateModuleAsyncOptions): DynamicModule {
    checkFunction("the option useFactory", options?.useFactory);
    const { imports = [], inject = [], useFactory, runJobs = true } = options;
    if (typeof runJobs !== "boolean")
      throw new ClientError("invalid", `runJobs must be true or false, not a ${typeof runJobs}`);
    return {
      module: QuorateModule,
      global: true,
      imports: [...imports, ...shutdownModules],
      providers: [
        {
          provide: Client,
          inject,
          useFactory: async (...providers: never[]) => toClient(await useFactory(...providers)),
        },
        {
          provide: JobRunner,
          inject: [Client, ModulesContainer],
          useFactory: (client: Client, modules: ModulesContainer) => new JobRunner(client, modules, runJobs),
        },
      ],
      exports: [Client],
    };
  }
}

async function toClient(source: ClientOptions | Client): Promise<Client> {
  if (isClient(source)) return source;
  if (source?.endpoints !== undefined) return connect(source);
  throw new ClientError("invalid", "QuorateModule got neither a client nor options with endpoints", {
    remedy: "to embed a member, use forRootAsync({ useFactory: () => join(options) })",
  });
}

/**
 * Runs the decorated methods while all providers are alive. Nest calls the hooks of a global module first at the start, and has no
 * hook after all others, so this wraps those of the providers.
 *
 * A hook may itself wait for a job, which looks like a slow hook. So the longer the bootstrap takes, the fewer hooks a job waits
 * for: all, then those of its provider and what that injects, then none.
 */
class JobRunner {
  private readonly client: Client;
  private readonly modules: ModulesContainer;
  private readonly runsJobs: boolean;
  private readonly running: Running[] = [];
  private jobs: ReturnType<typeof findJobs> = new Map();
  /** The instances whose `onApplicationBootstrap` has not ended. */
  private readonly starting = new Set<object>([this]);
  /** Lists the instances whose hooks the jobs of a provider wait for. */
  private awaitedBy: (owner: Instance) => Iterable<object> = () => this.starting;
  private timers: NodeJS.Timeout[] = [];
  private failure: Error | null = null;

  constructor(client: Client, modules: ModulesContainer, runsJobs: boolean) {
    this.client = client;
    this.modules = modules;
    this.runsJobs = runsJobs;
  }

  onModuleInit(): void {
    const jobs = findJobs(this.modules);
    if (!this.runsJobs || jobs.size === 0) return;
    this.jobs = jobs;
    for (const instance of staticInstancesOf(this.modules)) {
      if (instance instanceof JobRunner) continue;
      const isWrapped = wrapBootstrap(instance, async (hook) => {
        try {
          await hook();
        } catch (error) {
          await this.onModuleDestroy();
          throw error;
        }
        await this.noteStarted(instance);
      });
      if (isWrapped) this.starting.add(instance);
    }
  }

  onApplicationBootstrap(): Promise<void> {
    this.timers = [
      setTimeout(() => this.waitOnlyFor((owner) => injectedBy(owner, this.modules)), unrelatedWaitMs),
      setTimeout(() => this.waitOnlyFor(() => []), injectedWaitMs),
    ];
    return this.noteStarted(this);
  }

  async onModuleDestroy(): Promise<void> {
    this.jobs.clear();
    for (const timer of this.timers) clearTimeout(timer);
    await Promise.all(this.running.map((job) => job.stop()));
  }

  /** Nest calls this after its HTTP server has closed, so the last requests can still use the client. */
  onApplicationShutdown(): Promise<void> {
    return this.client.close();
  }

  private async noteStarted(instance: object): Promise<void> {
    this.starting.delete(instance);
    await this.startReady();
    if (this.failure !== null) throw this.failure;
  }

  private waitOnlyFor(awaitedBy: JobRunner["awaitedBy"]): void {
    const logger = new Logger(QuorateModule.name);
    const names = [...this.starting].map(({ constructor }) => constructor?.name).join(", ");
    logger.warn(
      `onApplicationBootstrap has not ended in ${names}. Jobs start without it, because it may be waiting for one. Move work that must precede every job to onModuleInit`,
    );
    this.awaitedBy = awaitedBy;
    void this.startReady().then(() => this.failure && logger.error(this.failure.message));
  }

  private async startReady(): Promise<void> {
    try {
      for (const [owner, declared] of this.jobs) {
        if ([...this.awaitedBy(owner)].some((instance) => this.starting.has(instance))) continue;
        this.jobs.delete(owner);
        this.start(owner, declared);
      }
      if (this.jobs.size === 0) for (const timer of this.timers) clearTimeout(timer);
    } catch (error) {
      this.failure = error as Error;
      await this.onModuleDestroy();
    }
  }

  private start(instance: Instance, declared: readonly Declaration[]): void {
    for (const { subject, method, start } of declared) {
      const logger = new Logger(subject);
      const call = (context: unknown): unknown => Reflect.apply(instance[method] as Job, instance, [context]);
      this.running.push(start(this.client, call, (error) => logger.error(error.message, error.stack)));
    }
  }
}

/**
 * Modules that stop the jobs before any provider is destroyed. Nest orders modules by their distance from the root, in a direction
 * that depends on its version, so there is one at each end. A provider's own hook is no sign of a shutdown: programs call it to reconnect.
 */
const shutdownModules = [Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY].map(
  (distance): DynamicModule => {
    // oxlint-disable-next-line typescript/no-extraneous-class -- Nest identifies a module by its class
    class QuorateShutdownModule {}
    const useFactory = (modules: ModulesContainer): object => {
      for (const each of modules.values())
        if (each.metatype === QuorateShutdownModule) each.distance = distance;
      const runners = () =>
        [...staticInstancesOf(modules)].filter(
          (each): each is Instance & JobRunner => each instanceof JobRunner,
        );
      return { onModuleDestroy: () => Promise.all(runners().map((runner) => runner.onModuleDestroy())) };
    };
    return {
      module: QuorateShutdownModule,
      providers: [{ provide: "shutdown", inject: [ModulesContainer], useFactory }],
    };
  },
);

/** The instances whose hooks Nest certainly calls. */
function staticInstancesOf(modules: ModulesContainer): Set<Instance> {
  const instances = wrappersOf(modules)
    .filter((wrapper) => !wrapper.isAlias && !wrapper.isTransient && wrapper.isDependencyTreeStatic())
    .map(({ instance }) => instance as Instance);
  return new Set(instances.filter((instance) => typeof instance === "object" && instance !== null));
}

/** The instance, and all that it injects directly or indirectly. */
function injectedBy(owner: Instance, modules: ModulesContainer): object[] {
  const reached = new Set(wrappersOf(modules).filter(({ instance }) => instance === owner));
  for (const each of reached) {
    const properties = (each.getPropertiesMetadata() ?? []).map(({ wrapper }) => wrapper);
    for (const wrapper of [...(each.getCtorMetadata() ?? []), ...properties])
      if (wrapper !== undefined) reached.add(wrapper);
  }
  return [...reached].map(({ instance }) => instance as object);
}

function wrappersOf(modules: ModulesContainer) {
  return [...modules.values()].flatMap(({ providers, controllers }) => [
    ...providers.values(),
    ...controllers.values(),
  ]);
}

/** Wraps the first call of the bootstrap hook; later ones are the program's. Returns false if there is none, or it cannot be changed. */
function wrapBootstrap(instance: Instance, around: (hook: () => unknown) => Promise<unknown>): boolean {
  const name = "onApplicationBootstrap";
  const hook = instance[name];
  if (typeof hook !== "function") return false;
  let wasCalled = false;
  const wrapped = (...args: unknown[]): unknown => {
    const call = (): unknown => Reflect.apply(hook, instance, args);
    if (wasCalled) return call();
    wasCalled = true;
    return around(call);
  };
  return Reflect.set(instance, name, wrapped) && instance[name] === wrapped;
}

function findJobs(modules: ModulesContainer): Map<Instance, readonly Declaration[]> {
  const found = new Map<Instance, readonly Declaration[]>();
  const owners = new Map<string, string>();
  for (const { providers, controllers } of modules.values()) {
    for (const wrapper of [...providers.values(), ...controllers.values()]) {
      const instance = wrapper.instance as Instance;
      const declared = wrapper.isAlias || found.has(instance) ? [] : declarationsOf(instance);
      for (const { subject, method } of declared) {
        const owner = `${instance.constructor.name}.${String(method)}`;
        if (wrapper.isTransient || !wrapper.isDependencyTreeStatic())
          throw new ClientError(
            "invalid",
            `${subject} is on ${owner}, which is request-scoped or transient`,
            {
              remedy: "move it to a provider with the default scope",
            },
          );
        if (owners.has(subject))
          throw new ClientError("invalid", `${subject} is on both ${owners.get(subject)} and ${owner}`, {
            remedy: "give each its own name, and list each provider in only one module",
          });
        owners.set(subject, owner);
      }
      if (declared.length > 0) found.set(instance, declared);
    }
  }
  return found;
}

/** Includes inherited declarations, except for methods that a subclass decorates again. */
function declarationsOf(value: unknown): Declaration[] {
  if (typeof value !== "object" || value === null) return [];
  const own = declarations.get(value) ?? [];
  const inherited = declarationsOf(Object.getPrototypeOf(value));
  return [...own, ...inherited.filter(({ method }) => !own.some((other) => other.method === method))];
}
