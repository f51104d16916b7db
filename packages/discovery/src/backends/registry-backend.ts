/**
 * The backend for Quorate's registry service, which supports both namespace modes.
 */

import { ClientError, type SessionStream } from "@quorate/client";
import {
  DeregisterRequest,
  DrainRequest,
  FollowRequest,
  ListInstancesRequest,
  type ListInstancesResponse,
  RegisterRequest,
  type RegisterResponse,
  RegistryCheck,
  registryService,
  type Standing as StandingMessage,
} from "@quorate/etcd-api";
import { clipText } from "@quorate/registry";
import { fromWire } from "../instance.ts";
import type { Context, NamespaceMode } from "../settings.ts";
import type { Application, Backend, Incarnation, ListListener, Staleness } from "./backend.ts";
import { Heartbeats, lifeCheck, stateCheck } from "./heartbeats.ts";

const { methods } = registryService;
/** The time allowed to find a member and get its response. */
const placeMs = 5_000;

/** Keeps instances by calls of the registry's service. */
export class RegistryBackend implements Backend {
  private readonly context: Context;
  private readonly mode: NamespaceMode;
  private readonly heartbeats: Heartbeats;
  /** Instances that a call with an unknown outcome may have registered, or may still register, with the note that it carried. */
  private readonly uncertain = new Map<string, string>();

  constructor(context: Context, mode: NamespaceMode) {
    this.context = context;
    this.mode = mode;
    this.heartbeats = new Heartbeats(context, mode === "ap");
  }

  async register(application: Application): Promise<Incarnation> {
    const { id } = application.registration;
    // Register at the member that receives the heartbeats, so that they never arrive before the registration.
    const place = await this.heartbeats.found(placeMs);
    const sentMs = this.context.clock.now();
    const note = this.uncertain.get(id) ?? this.newNote();
    let response: RegisterResponse;
    try {
      response = await this.send(application, { newLife: true, note }, place.endpoint);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.outcome === "unknown") this.uncertain.set(id, note);
      if (error.isTransient) place.leave(`does not register ${id}`);
      const own = error.code === "already-exists" ? await this.ownFence(application) : 0;
      if (own === 0) throw error;
      response = await this.send(
        { ...application, formerFence: own },
        { newLife: true, note },
        place.endpoint,
      );
    }
    // In an AP namespace, a paused or partitioned member can still execute that call and replace this incarnation.
    if (this.mode === "cp") this.uncertain.delete(id);
    return this.heartbeats.begin(application, response.instance, sentMs);
  }

  async update(application: Application, fence: number): Promise<void> {
    await this.send({ ...application, formerFence: fence }, { newLife: false, note: "" });
  }

  async deregister(_service: string, id: string, fence: number): Promise<void> {
    const { client, namespace } = this.context;
    const request = DeregisterRequest.create({ namespace, id, fence });
    await client.rpc(methods.deregister, request, { repeatable: true });
  }

  async drain(service: string, id: string, fence: number, limitMs: number): Promise<readonly string[]> {
    const { client, namespace } = this.context;
    const request = DrainRequest.create({ namespace, id, limitMs, fence });
    const options = { repeatable: true, timeoutMs: limitMs + placeMs };
    const { known, unconfirmed } = await client.rpc(methods.drain, request, options);
    // The instance was just removed, or has not reached that member yet. Either way no client has confirmed anything.
    return known ? unconfirmed : [`any client of ${service}, because the member does not know this instance`];
  }

  follow(service: string, listener: ListListener): () => void {
    const { client, namespace, name } = this.context;
    let stream: SessionStream<FollowRequest> | null = null;
    const session = client.rpcSession(
      methods.follow,
      {
        onOpen: (opened) => {
          stream = opened;
          opened.send(FollowRequest.create({ namespace, service, client: name, withStanding: true }));
        },
        onMessage: ({ instances, standing, index, unchanged }: ListInstancesResponse) => {
          if (unchanged) {
            listener.onStaleness(readStaleness(standing));
            return;
          }
          // Each member counts for itself: a list is confirmed where it came from.
          const origin = stream;
          const confirm = (): void => origin?.send(FollowRequest.create({ confirmedIndex: index }));
          listener.onList(instances.map(fromWire), readStaleness(standing), confirm);
        },
        onInterrupted: (error) => listener.onInterrupted(error),
      },
      { prefersLeader: true },
    );
    return () => session.close();
  }

  close(): void {
    this.heartbeats.close();
  }

  private send(
    application: Application,
    { newLife, note }: { readonly newLife: boolean; readonly note: string },
    endpoint?: string,
  ): Promise<RegisterResponse> {
    const { registration, role, formerFence } = application;
    const checks = this.checksOf(application);
    const noted = note === "" ? undefined : checks.find(({ kind }) => kind === "ttl");
    const request = RegisterRequest.create({
      registration: {
        ...registration,
        checks: checks.map((check) =>
          check === noted
            ? { ...check, notes: clipText(`${note} ${check.notes}`.trim(), "textChars") }
            : check,
        ),
      },
      newLife,
      update: !newLife,
      automatic: formerFence !== 0,
      role,
      formerFence,
      keepRoleHolder: true,
    });
    const options = { endpoint, once: endpoint !== undefined, requiresLeader: this.mode === "cp" };
    return this.context.client.rpc(methods.register, request, options);
  }

  /** The checks to register. Those that carry the reported status start with it. */
  private checksOf({
    registration: { checks },
    usesOwnTtlChecks,
    ttlMs,
    health,
    output,
  }: Application): RegistryCheck[] {
    const state = { status: health, output };
    if (usesOwnTtlChecks)
      return checks.map((check) => (check.kind === "ttl" ? { ...check, ...state } : check));
    const incarnation = RegistryCheck.create({
      id: lifeCheck,
      name: "reports",
      kind: "ttl",
      ttlMs,
      removes: true,
    });
    if (this.mode === "cp") return [{ ...incarnation, ...state }, ...checks];
    const status = RegistryCheck.create({
      id: stateCheck,
      name: "reported state",
      kind: "ttl",
      ttlMs,
      ...state,
    });
    return [incarnation, status, ...checks];
  }

  /** Tells this process's registration from that of a twin with the same address and port, which may hold a role. Empty in AP mode. */
  private newNote(): string {
    const { name, random } = this.context;
    return this.mode === "cp"
      ? `registered by ${name.slice(0, 100)} (${random().toString(36).slice(2)})`
      : "";
  }

  /** The fence of the instance with our ID if it is our own, registered by a call whose response was lost; otherwise 0. */
  private async ownFence({ registration: { service, id, address, port } }: Application): Promise<number> {
    const note = this.uncertain.get(id);
    if (note === undefined) return 0;
    const { client, namespace } = this.context;
    const request = ListInstancesRequest.create({ namespace, service });
    const { instances } = await client.rpc(methods.listInstances, request);
    const found = instances.find(({ registration }) => registration?.id === id);
    const isOwn =
      found?.registration?.address === address &&
      found.registration.port === port &&
      (note === "" || found.registration.checks.some(({ notes }) => notes.startsWith(note)));
    return isOwn ? found.fence : 0;
  }
}

function readStaleness(message: StandingMessage | null): Staleness {
  const { mode = "", member = "", quorum = false, ageMs = 0, missingMembers = [] } = message ?? {};
  return { mode: mode === "cp" ? "cp" : "ap", member, hasQuorum: quorum, ageMs, missingMembers };
}
