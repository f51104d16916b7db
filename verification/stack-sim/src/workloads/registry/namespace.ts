/**
 * A registry namespace that one workload uses for one round, and the ways to reach it.
 */

import type { CallOptions, Client, ClientOptions } from "@quorate/client";
import { type NamespaceMode, openRegistry, type Registry, type RegistryOptions } from "@quorate/discovery";
import {
  type Method,
  type RegisteredInstance,
  type RegisterRequest,
  Registration,
  RegistryCheck,
  registryService,
} from "@quorate/etcd-api";
import type { Application } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { eventually, type Problem } from "./checks.ts";
import { type DialFilter, filteredDial } from "./filtered-dial.ts";

const { methods } = registryService;

/** The fields of a registration that a workload sets. */
export type InstanceFields = Partial<Omit<Registration, "checks">> & {
  readonly checks?: readonly Partial<RegistryCheck>[];
};

/** Calls of the registry's gRPC service for one namespace. */
export class RegistryRpc {
  readonly client: Client;
  readonly namespace: string;
  private readonly options: CallOptions;

  constructor(client: Client, namespace: string, options: CallOptions = {}) {
    this.client = client;
    this.namespace = namespace;
    this.options = options;
  }

  /** The same calls at one member only. */
  at(endpoint: string): RegistryRpc {
    return new RegistryRpc(this.client, this.namespace, { endpoint });
  }

  call<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    fields: Partial<NoInfer<Request>>,
  ): Promise<Response> {
    const request = method.request.create({ namespace: this.namespace, ...fields });
    return this.client.rpc(method, request, this.options);
  }

  async register(
    { checks = [], ...fields }: InstanceFields,
    options: Partial<RegisterRequest> = {},
  ): Promise<RegisteredInstance> {
    const registration = Registration.create({
      namespace: this.namespace,
      ...fields,
      checks: checks.map((check) => RegistryCheck.create(check)),
    });
    const { instance } = await this.call(methods.register, { registration, ...options });
    if (instance === null)
      throw new Error(`the response to the registration of ${fields.id} has no instance`);
    return instance;
  }

  /** The instances of a service, or of all services, by ID. */
  async list(service = ""): Promise<Map<string, RegisteredInstance>> {
    const { instances } = await this.call(methods.listInstances, { service });
    return new Map(instances.map((instance) => [instance.registration?.id ?? "", instance]));
  }
}

export class Namespace {
  readonly name: string;
  readonly mode: NamespaceMode;
  /** The operator's process and calls. */
  readonly operator: Application;
  readonly root: RegistryRpc;
  private readonly round: Round;

  constructor(round: Round, mode: NamespaceMode) {
    this.round = round;
    this.mode = mode;
    this.name = `${round.prefix.replaceAll("/", "-")}${mode}`;
    this.operator = round.startApplication(`${mode}-operator`);
    this.root = new RegistryRpc(round.client(this.operator, "root"), this.name);
  }

  /** Sets the mode. Returns false if that has not succeeded by the end of the active phase. */
  async create(): Promise<boolean> {
    const { round, name, mode } = this;
    if (mode === "ap") return true;
    while (round.isActive) {
      const { kind } = await round.attempt(this.root.call(methods.setNamespace, { name, mode }));
      if (kind === "ok") return true;
      await round.think(200);
    }
    return false;
  }

  /** Waits until every member of the healed cluster uses the mode. */
  async settle(): Promise<void> {
    const { round, name, mode } = this;
    await round.insist(() => this.root.call(methods.setNamespace, { name, mode }));
    await eventually(round, async () => {
      for (const machine of round.enabledMachines) {
        const { standing } = await round.insist(() =>
          this.root.at(machine.clientUrl).call(methods.listServices, {}),
        );
        if (standing?.mode !== mode)
          return { invariant: "XG10", text: `${machine.name} does not use the mode ${mode} for ${name}` };
      }
      return null;
    });
  }

  /** The gRPC calls of a new client in a process. */
  connect(application: Application, options: Partial<ClientOptions> = {}): RegistryRpc {
    return new RegistryRpc(this.round.client(application, "app", options), this.name);
  }

  /** Opens the discovery library in a process. The caller closes it, or kills the process. */
  open(application: Application, options: Partial<RegistryOptions> = {}, filter: DialFilter = {}): Registry {
    const keepalive = { keepaliveTimeMs: 5500, keepaliveTimeoutMs: 2000 };
    const client: Omit<ClientOptions, "onEvent"> = this.round.clientOptions(application, "app", keepalive);
    return openRegistry({
      ...client,
      ...{ namespace: this.name, mode: this.mode, name: application.name, cacheDir: null },
      wallNow: application.host.wallNow,
      dial: filteredDial(client.dial, filter),
      ...options,
    });
  }

  /** Waits until `find` finds no problem in the list of any member. */
  converge(
    find: (listed: ReadonlyMap<string, RegisteredInstance>) => Problem | null,
    service = "",
  ): Promise<boolean> {
    const { round, root } = this;
    return eventually(round, async () => {
      for (const { name, clientUrl } of round.enabledMachines) {
        const problem = find(await round.insist(() => root.at(clientUrl).list(service)));
        if (problem !== null) return { ...problem, text: `at ${name} ${problem.text}` };
      }
      return null;
    });
  }

  /** Removes all instances, and the settings. */
  async remove(): Promise<void> {
    const { round, name } = this;
    // After a rollback the earlier client rejects the new cluster.
    const root = new RegistryRpc(round.client(this.operator, "root"), name);
    await round.insist(async () => {
      const ids = [...(await root.list()).keys()];
      await Promise.all(ids.map((id) => root.call(methods.deregister, { id })));
      await root.call(methods.setNamespace, { name, mode: "ap", failing: "hide" });
    });
  }
}
