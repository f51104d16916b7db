/**
 * The handlers of quorate.registry.Registry. They take decoded messages and know no sockets: a server binds them to gRPC and the
 * JSON gateway.
 */

import {
  type FollowRequest,
  type ListInstancesResponse,
  type Method,
  type ReportRequest,
  type ReportResponse,
  RpcCode,
  RpcError,
  registryService,
  untilAborted,
} from "@quorate/etcd-api";
import type { Member, MemberClock } from "@quorate/member";
import {
  type Difference,
  type Following,
  type Health,
  healthOf,
  isHidden,
  isOffered,
  keyOf,
} from "@quorate/registry";
import { defaultNamespace, type NamedBeat, type RegistryApi, type RegistryCaller } from "./registry-api.ts";
import {
  fromInstance,
  fromRecord,
  fromStanding,
  listResponse,
  type SharedFrames,
  SharedLists,
  toRegistration,
} from "./registry-messages.ts";

/** Longest that a drain may wait, in milliseconds. */
const drainMsMax = 600_000;
const drainMsDefault = 30_000;
/** How often staleness is polled for followers that subscribe to it. */
const stalenessPollMs = 1000;
/** How many reports of one client are processed concurrently. */
const reportsUnderWayMax = 1000;
const reportStates: readonly Health[] = ["passing", "warning", "critical"];

/** One call that the server has admitted. */
export type RegistryCall = RegistryCaller & {
  /** `address:port` of the client. */
  readonly peer: string;
  /** The authenticated user, or null. */
  readonly user: string | null;
  /** @throws RpcError unless the caller is an administrator */
  readonly demandAdmin: () => void;
};

/** One stream that the server has admitted. */
export type RegistryStream<Request, Response> = {
  /** Ends when the client half-closes. */
  readonly requests: AsyncIterable<Request>;
  readonly sink: {
    /** Sends a message. False: the client does not keep up; wait for `drained` before the next one. */
    write(message: Response, frames?: SharedFrames): boolean;
    drained(): Promise<void>;
  };
  /** Aborted when the client cancels or its connection ends. */
  readonly signal: AbortSignal;
  /** Whether the server closed the connection for unanswered pings. The client may not know that. */
  readonly isGivenUp: () => boolean;
};

/** Takes the handlers. They throw RpcError or MemberError. */
export type RegistryRouter = {
  unary<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    handle: (request: Request, call: RegistryCall) => Response | Promise<Response>,
  ): void;
  /** The stream ends when the handler's promise settles. */
  duplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    handle: (stream: RegistryStream<Request, Response>, call: RegistryCall) => Promise<void>,
  ): void;
};

/** What the handlers depend on. */
export type RegistryHandlerDeps = {
  readonly api: RegistryApi;
  readonly member: Pick<Member<unknown>, "id" | "name" | "members">;
  readonly clock: MemberClock;
  /** Subscribes to changes of users and permissions. Returns the function that unsubscribes. */
  readonly onAccessChange: (listener: () => void) => () => void;
};

/** Gives `router` a handler for each method of the registry service. */
export function routeRegistry(router: RegistryRouter, deps: RegistryHandlerDeps): void {
  const { methods } = registryService;
  const { api, member, clock } = deps;
  const nameOf = (id: number): string =>
    member.members().find((known) => known.id === id)?.name || id.toString(16);
  const lists = new SharedLists(clock, nameOf);

  router.unary(methods.register, async (request, call) => {
    const read = toRegistration(request.registration);
    const { newLife: isNewLife, automatic: isAutomatic, update: isUpdate, role, formerFence } = request;
    if (isUpdate && (isNewLife || formerFence <= 0))
      throw new RpcError(RpcCode.invalidArgument, "an update needs former_fence, and cannot have new_life");
    const options = {
      isNewLife,
      isAutomatic,
      isUpdate,
      role,
      keepsRoleHolder: request.keepRoleHolder,
      formerFence: formerFence === 0 ? null : formerFence,
    };
    const instance = await api.register(read, options, call);
    return {
      instance: fromInstance(instance, nameOf),
      standing: fromStanding(api.standing(read.namespace)),
    };
  });

  router.unary(methods.deregister, async ({ namespace, id, fence, byOperator }, call) => {
    const by = call.user ?? call.address;
    const options = {
      fence: fence === 0 ? null : fence,
      reason: byOperator ? "operator" : "client",
      by,
    } as const;
    return { known: await api.deregister(named(namespace), id, options, call) };
  });

  router.unary(methods.setMaintenance, async ({ namespace, id, on, reason }, call) => ({
    known: await api.setMaintenance(named(namespace), id, on ? reason || "no reason was given" : null, call),
  }));

  router.unary(methods.drain, async ({ namespace: given, id, limitMs, fence }, call) => {
    const namespace = named(given);
    const waitMs = Math.min(limitMs || drainMsDefault, drainMsMax);
    const drained = fence || (api.directory.instance(keyOf({ namespace, id }))?.fence ?? 0);
    const { isKnown, unconfirmed } = await api.drain(namespace, id, waitMs, call, fence === 0 ? null : fence);
    return { known: isKnown, unconfirmed: [...unconfirmed], fence: isKnown ? drained : 0 };
  });

  router.unary(methods.listServices, (request, call) => {
    const namespace = named(request.namespace);
    api.demandService(namespace, null, call);
    const { directory } = api;
    const services = directory.services(namespace).map((name) => {
      const instances = directory.instances(namespace, name);
      return {
        name,
        tags: [...directory.tags(namespace, name)],
        instances: instances.length,
        offered: instances.filter(isOffered).length,
        offeredFailing: instances.filter((each) => isOffered(each) && healthOf(each) === "critical").length,
        protected: instances.filter(({ protection }) => protection !== null).length,
      };
    });
    return { services, standing: fromStanding(api.standing(namespace)) };
  });

  router.unary(methods.listInstances, ({ namespace: given, service, id }, call) => {
    const namespace = named(given);
    const { directory } = api;
    const found = id === "" ? null : directory.instance(keyOf({ namespace, id }));
    // A caller that names an instance by its ID needs no permission for all services.
    const asked = service === "" ? (found?.service ?? null) : service;
    api.demandService(namespace, asked, call);
    const services = asked === null ? directory.services(namespace) : [asked];
    const all = id === "" ? services.flatMap((name) => directory.instances(namespace, name)) : [];
    const instances = found !== null && found.service === asked && !isHidden(found) ? [found] : all;
    const index = asked === null ? directory.listIndex(namespace) : directory.serviceIndex(namespace, asked);
    return listResponse(instances, index, api.standing(namespace), nameOf);
  });

  router.unary(methods.release, ({ namespace, service }, call) => {
    call.demandAdmin();
    return api.node.releaseAndReport(named(namespace), service);
  });

  router.unary(methods.compare, async ({ namespace }, call) => {
    api.demandService(named(namespace), null, call);
    const others = member.members().filter(({ id }) => id !== member.id);
    const missingMembers: string[] = [];
    const found = await Promise.all(
      others.map(async ({ id }): Promise<readonly Difference[]> => {
        try {
          return await api.node.differences(id);
        } catch {
          missingMembers.push(nameOf(id));
          return [];
        }
      }),
    );
    const differences = found.flat().flatMap(({ member: other, here, there }) => {
      const record = here ?? there;
      if (record === null || record.namespace !== named(namespace)) return [];
      return {
        id: record.id,
        service: record.service,
        member: member.name,
        otherMember: nameOf(other),
        version: fromRecord(here, nameOf),
        otherVersion: fromRecord(there, nameOf),
      };
    });
    return { member: member.name, differences, missingMembers };
  });

  router.unary(methods.listNamespaces, () => ({
    namespaces: api.namespaces().map((name) => ({
      name,
      mode: api.modeOf(name),
      ids: api.idModeOf(name),
      failing: api.failingModeOf(name),
      services: api.directory.services(name).length,
    })),
  }));

  router.unary(methods.setNamespace, async ({ name, mode, ids, failing }, call) => {
    if (mode !== "ap" && mode !== "cp" && (mode !== "" || ids + failing === ""))
      throw new RpcError(RpcCode.invalidArgument, `"${mode}" is not a namespace mode; use ap or cp`);
    if (ids !== "" && ids !== "per-host" && ids !== "unique")
      throw new RpcError(RpcCode.invalidArgument, `"${ids}" is not an ID mode; use per-host or unique`);
    if (failing !== "" && failing !== "hide" && failing !== "offer")
      throw new RpcError(
        RpcCode.invalidArgument,
        `"${failing}" is not a rule for failing instances; use hide or offer`,
      );
    call.demandAdmin();
    if (mode !== "") await api.setMode(named(name), mode, call);
    if (ids !== "") await api.configure(named(name), "ids", ids, call);
    if (failing !== "") await api.configure(named(name), "failing", failing, call);
    return {};
  });

  router.duplex(methods.report, (stream, call) => report(api, stream, call));
  router.duplex(methods.follow, (stream, call) => new FollowStream(deps, lists, stream, call).run());
}

function named(namespace: string): string {
  return namespace === "" ? defaultNamespace : namespace;
}

/**
 * Serves the heartbeats of one client. When its connection breaks, its instances are probed, because the process may be
 * dead.
 */
async function report(
  api: RegistryApi,
  { requests, sink, signal: cancelled }: RegistryStream<ReportRequest, ReportResponse>,
  caller: RegistryCaller,
): Promise<void> {
  /** The incarnations that this stream has kept alive, by instance. */
  const spokenFor = new Map<
    string,
    { readonly namespace: string; readonly id: string; readonly fence: number }
  >();
  const ended = new AbortController();
  const signal = AbortSignal.any([cancelled, ended.signal]);
  // One client's instances may belong to many members, and a slow member must not delay the other reports.
  const underWay = new Set<Promise<void>>();
  let isFull = false;
  const answer = async (beat: NamedBeat): Promise<void> => {
    const { namespace, id } = beat;
    const [verdict = "unknown-instance"] = await api.report([beat], caller);
    const key = keyOf({ namespace, id });
    const fence = beat.fence ?? api.directory.instance(key)?.fence ?? 0;
    if (verdict === "taken") {
      spokenFor.set(key, { namespace, id, fence });
      api.node.noteStream(namespace, id, ended.signal);
    } else if (beat.fence === null || spokenFor.get(key)?.fence === fence) spokenFor.delete(key);
    if (!sink.write({ namespace, id, verdict, fence: beat.fence ?? 0 })) isFull = true;
  };
  let isEnded = false;
  try {
    for await (const { namespace: given, id, fence, check, status, output } of untilAborted(
      requests,
      signal,
    )) {
      const namespace = named(given);
      const health = reportStates.find((state) => state === (status === "" ? "passing" : status));
      if (health === undefined)
        throw new RpcError(
          RpcCode.invalidArgument,
          `"${status}" is not a valid state; use one of ${reportStates.join(", ")}`,
        );
      const beat = {
        namespace,
        id,
        fence: fence === 0 ? null : fence,
        check: check === "" ? null : check,
        status: health,
        output: output === "" ? null : output,
      };
      const answering = answer(beat)
        .catch((error: unknown) => ended.abort(error))
        .finally(() => underWay.delete(answering));
      underWay.add(answering);
      if (underWay.size >= reportsUnderWayMax) await Promise.race(underWay);
      if (isFull) {
        isFull = false;
        await sink.drained();
      }
    }
    await Promise.all(underWay);
    if (ended.signal.aborted) throw ended.signal.reason;
    isEnded = !cancelled.aborted;
  } finally {
    ended.abort();
    // A member that stops ends the stream itself, which says nothing about the client.
    isEnded ||= cancelled.reason instanceof RpcError && cancelled.reason.code === RpcCode.unavailable;
    // The death of a process says nothing about its successor.
    for (const [key, { namespace, id, fence }] of isEnded ? [] : spokenFor)
      if (api.directory.instance(key)?.fence === fence) api.node.doubt(namespace, id);
  }
}

/** One client that follows a service: it gets the list, again whenever that changes, and never an older one after a newer. */
class FollowStream {
  private readonly deps: RegistryHandlerDeps;
  private readonly lists: SharedLists;
  private readonly stream: RegistryStream<FollowRequest, ListInstancesResponse>;
  private readonly call: RegistryCall;

  constructor(
    deps: RegistryHandlerDeps,
    lists: SharedLists,
    stream: RegistryStream<FollowRequest, ListInstancesResponse>,
    call: RegistryCall,
  ) {
    this.deps = deps;
    this.lists = lists;
    this.stream = stream;
    this.call = call;
  }

  async run(): Promise<void> {
    const { api, clock, onAccessChange } = this.deps;
    const { requests, sink, signal, isGivenUp } = this.stream;
    const messages = untilAborted(requests, signal);
    const first = await messages.next();
    if (first.done === true) return;
    const { namespace: given, service, client, withStanding } = first.value;
    if (service === "") throw new RpcError(RpcCode.invalidArgument, "the request names no service to follow");
    const namespace = named(given);
    api.demandService(namespace, service, this.call);
    const { directory } = api;
    let isNews = true;
    let wake = (): void => undefined;
    const note = (): void => {
      isNews = true;
      wake();
    };
    const name = `${client === "" ? "a client" : client} at ${this.call.peer}`;
    const following = directory.follow(namespace, service, { name, onChange: note });
    const unsubscribe = onAccessChange(note);
    // A client that only listens, for example through the gateway, counts as notified when the list is written.
    let isListening = false;
    const confirmed = this.confirm(messages, following).finally(() => {
      isListening = true;
      wake();
    });
    confirmed.catch(() => undefined);
    const cancelLooks = withStanding ? this.lookOften(() => wake()) : () => undefined;
    try {
      let told = -1;
      let toldStanding = "";
      while (!signal.aborted) {
        if (!isNews) await new Promise<void>((resolve) => (wake = resolve));
        // Simultaneous changes are sent in one list.
        await new Promise<void>((resolve) => clock.defer(resolve));
        isNews = false;
        api.demandService(namespace, service, this.call);
        const index = directory.serviceIndex(namespace, service);
        const standing = api.standing(namespace);
        const { hasQuorum, missing } = standing;
        const isOther = toldStanding !== [hasQuorum, ...missing].join();
        toldStanding = [hasQuorum, ...missing].join();
        if (index !== told && !signal.aborted) {
          told = index;
          const instances = directory.instances(namespace, service);
          const { response, frames } = this.lists.of(instances, index, standing);
          if (!sink.write(response, frames)) await sink.drained();
        } else if (withStanding && isOther && !signal.aborted) {
          sink.write({ instances: [], standing: fromStanding(standing), index, unchanged: true });
        }
        if (isListening) following.confirm(told);
      }
      await confirmed;
    } finally {
      cancelLooks();
      unsubscribe();
      following.end();
      if (isGivenUp()) api.node.noteLostFollower(namespace, service);
    }
  }

  /** No event reports that a member has gone silent, so this polls. */
  private lookOften(look: () => void): () => void {
    const { clock } = this.deps;
    let cancel = (): void => undefined;
    const arm = (): void => {
      cancel = clock.setTimer(() => {
        look();
        arm();
      }, stalenessPollMs);
    };
    arm();
    return () => cancel();
  }

  private async confirm(messages: AsyncIterable<FollowRequest>, following: Following): Promise<void> {
    for await (const { confirmedIndex } of messages) following.confirm(confirmedIndex);
  }
}
