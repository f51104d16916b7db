/**
 * Calls the registry service for one namespace, and adds remedies to its errors.
 */

import type { CallOptions } from "@quorate/client";
import {
  type CompareResponse,
  type DrainResponse,
  kvService,
  type ListInstancesResponse,
  type ListServicesResponse,
  type Method,
  RangeRequest,
  type RegisterRequest,
  type RegisterResponse,
  type RegistryNamespace,
  registryService,
} from "@quorate/etcd-api";
import type { RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { messageOf } from "../text.ts";

const { methods } = registryService;

/** The registry calls of one namespace. Its methods throw OperationError or ClientError. */
export class RegistryCalls<Connection extends RpcClient = RpcClient> {
  readonly namespace: string;
  readonly connection: Connection;
  private readonly limits: CallOptions;

  constructor(connection: Connection, namespace: string, signal?: AbortSignal) {
    this.limits = signal === undefined ? {} : { signal };
    this.connection = connection;
    this.namespace = namespace;
  }

  services(): Promise<ListServicesResponse> {
    return this.read(methods.listServices, { namespace: this.namespace });
  }

  instances(service: string): Promise<ListInstancesResponse> {
    return this.read(methods.listInstances, { namespace: this.namespace, service });
  }

  /** Lists one instance, or none. */
  instance(id: string): Promise<ListInstancesResponse> {
    return this.read(methods.listInstances, { namespace: this.namespace, id });
  }

  compare(): Promise<CompareResponse> {
    return this.read(methods.compare, { namespace: this.namespace });
  }

  async namespaces(): Promise<readonly RegistryNamespace[]> {
    return (await this.read(methods.listNamespaces, {})).namespaces;
  }

  /** The holder of a role in a CP namespace, from the member's local state; null if there is none. */
  async holder(service: string, role: string): Promise<string | null> {
    // Loaded on demand: no other call needs this package.
    const { roleKey } = await import("@quorate/registry");
    const key = Buffer.from(roleKey(this.namespace, service, role));
    const request = RangeRequest.create({ key, serializable: true });
    const { kvs } = await this.connection.rpc(kvService.methods.range, request, this.limits);
    return kvs[0] === undefined ? null : Buffer.from(kvs[0].value).toString();
  }

  register(request: Partial<RegisterRequest>): Promise<RegisterResponse> {
    return this.call(methods.register, request);
  }

  /**
   * Removes an instance, or with a fence above 0 only that incarnation. Returns false if there was none. With
   * `byOperator`, the instance cannot re-register automatically for a minute.
   */
  async deregister(id: string, fence: number, byOperator: boolean): Promise<boolean> {
    const request = { namespace: this.namespace, id, fence, byOperator };
    return (await this.call(methods.deregister, request)).known;
  }

  /** With a fence above 0, drains only that incarnation. Without one, the call is not repeated, because a late copy could hide a successor. */
  drain(id: string, limitMs: number, signal: AbortSignal, fence = 0): Promise<DrainResponse> {
    // The member responds when the limit is reached, so the call needs some extra time.
    const options = { timeoutMs: limitMs + responseMs, signal, repeatable: fence > 0 };
    return this.call(methods.drain, { namespace: this.namespace, id, limitMs, fence }, options);
  }

  /** Releases protected instances. `gap` explains why some may remain; it is null if every member responded. */
  async release(service: string): Promise<{ readonly released: number; readonly gap: string | null }> {
    const { released, missingMembers } = await this.call(methods.release, {
      namespace: this.namespace,
      service,
    });
    const gap = `${missingMembers.join(", ")} did not respond, so some instances may still be protected; repeat this when all members are running`;
    return { released, gap: missingMembers.length === 0 ? null : gap };
  }

  async setMode(name: string, mode: string): Promise<void> {
    await this.call(methods.setNamespace, { name, mode });
  }

  /** Sets `per-host` or `unique` service IDs. */
  async setIdMode(name: string, ids: string): Promise<void> {
    await this.call(methods.setNamespace, { name, ids });
  }

  /** Sets whether a namespace is offered failing instances: `hide` or `offer`. */
  async setFailingMode(name: string, failing: string): Promise<void> {
    await this.call(methods.setNamespace, { name, failing });
  }

  private read<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    fields: Partial<Request>,
  ): Promise<Response> {
    return this.call(method, fields, { repeatable: true });
  }

  private async call<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    fields: Partial<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    try {
      return await this.connection.rpc(method, method.request.create(fields), { ...this.limits, ...options });
    } catch (cause) {
      throw explained(cause);
    }
  }
}

/** Extra time for the response to a call that waits at the server. */
const responseMs = 5000;

/** Explains the `unimplemented` error of a server that has no registry. Other errors are returned unchanged. */
export function explained(cause: unknown): unknown {
  const isUnknown = cause instanceof Error && "code" in cause && cause.code === "unimplemented";
  if (!isUnknown) return cause;
  const text = `this server has no service registry: it is etcd, or an older Quorate (${messageOf(cause)})`;
  return new OperationError("failed", text, { cause });
}
