/**
 * quorate.registry.Registry: the registry for clients, over gRPC and the JSON gateway.
 */

import {
  type FollowRequest,
  type ListInstancesResponse,
  type ReportRequest,
  type ReportResponse,
  registryService,
} from "@quorate/etcd-api";
import { type Difference, type Following, type Health, isOffered, keyOf } from "@quorate/registry";
import {
  defaultNamespace,
  type NamedBeat,
  type RegistryCaller,
  type RegistryDesk,
} from "@quorate/registry-server";
import type { CallContext, ResponseSink } from "../calls/call.ts";
import { refusalError } from "../calls/error-table.ts";
import type { Router } from "../calls/router.ts";
import { RpcCode, RpcError } from "../calls/rpc-error.ts";
import { hostOf } from "../rate-limit.ts";
import type { ServerCore } from "../services/core.ts";
import { LeaderGuard } from "../services/leader-guard.ts";
import { untilAborted } from "../services/request-stream.ts";
import { makeCaller } from "./registry-caller.ts";
import {
  fromInstance,
  fromRecord,
  fromStanding,
  listResponse,
  SharedLists,
  toRegistration,
} from "./registry-messages.ts";

/** Longest that a drain may wait, in milliseconds. */
const drainMsMax = 600_000;
const drainMsDefault = 30_000;
/** How often it is looked whether what answers are worth has changed, for followers that want to know. */
const standingLookMs = 1000;
/** Reports of one client that are answered at a time. */
const reportsUnderWayMax = 1000;
const reportStates: readonly Health[] = ["passing", "warning", "critical"];

/** Registers the service. */
export function registerRegistry(router: Router, core: ServerCore, desk: RegistryDesk): void {
  const { methods } = registryService;
  const { member } = core.storeMember;
  const nameOf = (id: number): string => memberName(core, id);
  const lists = new SharedLists(core.clock, nameOf);
  const callerOf = (context: CallContext): RegistryCaller => makeCaller(core, context);

  router.unary(methods.register, async (request, context) => {
    const read = toRegistration(request.registration);
    const { newLife: isNewLife, automatic: isAutomatic, role, formerFence } = request;
    const options = { isNewLife, isAutomatic, role, formerFence: formerFence === 0 ? null : formerFence };
    const instance = await desk.register(read, options, callerOf(context));
    return {
      instance: fromInstance(instance, nameOf),
      standing: fromStanding(desk.standing(read.namespace)),
    };
  });

  router.unary(methods.deregister, async ({ namespace, id, fence, byOperator }, context) => {
    const by = context.identity?.user ?? hostOf(context.peer);
    const options = {
      fence: fence === 0 ? null : fence,
      reason: byOperator ? "operator" : "client",
      by,
    } as const;
    return { known: await desk.deregister(named(namespace), id, options, callerOf(context)) };
  });

  router.unary(methods.setMaintenance, async ({ namespace, id, on, reason }, context) => ({
    known: await desk.setMaintenance(
      named(namespace),
      id,
      on ? reason || "no reason was given" : null,
      callerOf(context),
    ),
  }));

  router.unary(methods.drain, async ({ namespace, id, limitMs }, context) => {
    const waitMs = Math.min(limitMs || drainMsDefault, drainMsMax);
    const { isKnown, unconfirmed } = await desk.drain(named(namespace), id, waitMs, callerOf(context));
    return { known: isKnown, unconfirmed: [...unconfirmed] };
  });

  router.unary(methods.listServices, (request, context) => {
    const namespace = named(request.namespace);
    desk.demandService(namespace, null, callerOf(context));
    const { directory } = desk;
    const services = directory.services(namespace).map((name) => {
      const instances = directory.instances(namespace, name);
      return {
        name,
        tags: [...directory.tags(namespace, name)],
        instances: instances.length,
        offered: instances.filter(isOffered).length,
        protected: instances.filter(({ protection }) => protection !== null).length,
      };
    });
    return { services, standing: fromStanding(desk.standing(namespace)) };
  });

  router.unary(methods.listInstances, ({ namespace: given, service, id }, context) => {
    const namespace = named(given);
    const { directory } = desk;
    const found = id === "" ? null : directory.instance(keyOf({ namespace, id }));
    // Who knows an instance by its id need not be allowed to see all services.
    const asked = service === "" ? (found?.service ?? null) : service;
    desk.demandService(namespace, asked, callerOf(context));
    const services = asked === null ? directory.services(namespace) : [asked];
    const all = id === "" ? services.flatMap((name) => directory.instances(namespace, name)) : [];
    const instances = found !== null && found.service === asked ? [found] : all;
    const index = asked === null ? directory.listIndex(namespace) : directory.serviceIndex(namespace, asked);
    return listResponse(instances, index, desk.standing(namespace), nameOf);
  });

  router.unary(methods.release, ({ namespace, service }, context) => {
    demandAdmin(core, context);
    return desk.node.releaseAndReport(named(namespace), service);
  });

  router.unary(methods.compare, async ({ namespace }, context) => {
    desk.demandService(named(namespace), null, callerOf(context));
    const others = member.members().filter(({ id }) => id !== member.id);
    const missingMembers: string[] = [];
    const found = await Promise.all(
      others.map(async ({ id }): Promise<readonly Difference[]> => {
        try {
          return await desk.node.differences(id);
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
    namespaces: desk.namespaces().map((name) => ({
      name,
      mode: desk.modeOf(name),
      services: desk.directory.services(name).length,
    })),
  }));

  router.unary(methods.setNamespace, async ({ name, mode }, context) => {
    if (mode !== "ap" && mode !== "cp")
      throw new RpcError(RpcCode.invalidArgument, `"${mode}" is no mode of a namespace: ap or cp`);
    demandAdmin(core, context);
    await desk.setMode(named(name), mode, callerOf(context));
    return {};
  });

  // Clients that can choose leave a member that is cut off; those that cannot do not ask for a leader.
  const guard = new LeaderGuard(core);
  router.duplex(methods.report, (requests, context, sink) =>
    guard.run(context, (guarded) => report(core, desk, requests, guarded, sink)),
  );
  router.duplex(methods.follow, (requests, context, sink) =>
    guard.run(context, (guarded) => new FollowStream(core, desk, lists, guarded, sink).run(requests)),
  );
}

function named(namespace: string): string {
  return namespace === "" ? defaultNamespace : namespace;
}

function memberName(core: ServerCore, id: number): string {
  const known = core.storeMember.member.members().find((member) => member.id === id);
  return known === undefined || known.name === "" ? id.toString(16) : known.name;
}

function demandAdmin(core: ServerCore, context: CallContext): void {
  const code = core.access.view.authorizeAdmin(core.access.current(context)?.principal ?? null);
  if (code !== null) throw refusalError(code);
}

/** Signs of life of one client. When its connection breaks, what it spoke for is looked at: the process may be dead. */
async function report(
  core: ServerCore,
  desk: RegistryDesk,
  requests: AsyncIterable<ReportRequest>,
  context: CallContext,
  sink: ResponseSink<ReportResponse>,
): Promise<void> {
  const spokenFor = new Map<string, { readonly namespace: string; readonly id: string }>();
  const caller = makeCaller(core, context);
  const failed = new AbortController();
  const signal = AbortSignal.any([context.signal, failed.signal]);
  // Many members look after what one client speaks for: one that is slow holds up nobody else's reports.
  const underWay = new Set<Promise<void>>();
  let isFull = false;
  const answer = async (beat: NamedBeat): Promise<void> => {
    const { namespace, id } = beat;
    const [verdict = "unknown-instance"] = await desk.report([beat], caller);
    if (verdict === "taken") spokenFor.set(keyOf({ namespace, id }), { namespace, id });
    else spokenFor.delete(keyOf({ namespace, id }));
    if (!sink.write({ namespace, id, verdict })) isFull = true;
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
        throw new RpcError(RpcCode.invalidArgument, `"${status}" is no state: ${reportStates.join(", ")}`);
      const beat = {
        namespace,
        id,
        fence: fence === 0 ? null : fence,
        check: check === "" ? null : check,
        status: health,
        output: output === "" ? null : output,
      };
      const answering = answer(beat)
        .catch((error: unknown) => failed.abort(error))
        .finally(() => underWay.delete(answering));
      underWay.add(answering);
      if (underWay.size >= reportsUnderWayMax) await Promise.race(underWay);
      if (isFull) {
        isFull = false;
        await sink.drained();
      }
    }
    await Promise.all(underWay);
    if (failed.signal.aborted) throw failed.signal.reason;
    isEnded = !context.signal.aborted;
  } finally {
    if (!isEnded) for (const { namespace, id } of spokenFor.values()) desk.node.doubt(namespace, id);
  }
}

/** One client that follows a service: it gets the list, again whenever that changes, and never an older one after a newer. */
class FollowStream {
  private readonly core: ServerCore;
  private readonly desk: RegistryDesk;
  private readonly lists: SharedLists;
  private readonly context: CallContext;
  private readonly sink: ResponseSink<ListInstancesResponse>;

  constructor(
    core: ServerCore,
    desk: RegistryDesk,
    lists: SharedLists,
    context: CallContext,
    sink: ResponseSink<ListInstancesResponse>,
  ) {
    this.core = core;
    this.desk = desk;
    this.lists = lists;
    this.context = context;
    this.sink = sink;
  }

  async run(requests: AsyncIterable<FollowRequest>): Promise<void> {
    const { signal } = this.context;
    const messages = untilAborted(requests, signal);
    const first = await messages.next();
    if (first.done === true) return;
    const { namespace: given, service, client, withStanding } = first.value;
    if (service === "") throw new RpcError(RpcCode.invalidArgument, "there is no service to follow");
    const namespace = named(given);
    const caller = makeCaller(this.core, this.context);
    this.desk.demandService(namespace, service, caller);
    const { directory } = this.desk;
    let isNews = true;
    let wake = (): void => undefined;
    const note = (): void => {
      isNews = true;
      wake();
    };
    const name = `${client === "" ? "a client" : client} at ${this.context.peer}`;
    const following = directory.follow(namespace, service, { name, onChange: note });
    const unsubscribe = this.core.access.onChange(note);
    // Who only listens (through the gateway, say) has been told when the list is written.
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
        // Changes of one moment are told in one list.
        await new Promise<void>((resolve) => this.core.clock.defer(resolve));
        isNews = false;
        this.desk.demandService(namespace, service, caller);
        const index = directory.serviceIndex(namespace, service);
        const standing = this.desk.standing(namespace);
        const { hasQuorum, missing } = standing;
        const isOther = toldStanding !== [hasQuorum, ...missing].join();
        toldStanding = [hasQuorum, ...missing].join();
        if (index !== told && !signal.aborted) {
          told = index;
          const instances = directory.instances(namespace, service);
          const { response, frames } = this.lists.of(instances, index, standing);
          if (!this.sink.write(response, frames)) await this.sink.drained();
        } else if (withStanding && isOther && !signal.aborted) {
          this.sink.write({ instances: [], standing: fromStanding(standing), index, unchanged: true });
        }
        if (isListening) following.confirm(told);
      }
      await confirmed;
    } finally {
      cancelLooks();
      unsubscribe();
      following.end();
      if (this.context.isGivenUp === true) this.desk.node.noteLostFollower(namespace, service);
    }
  }

  /** Nothing tells when a member falls silent. */
  private lookOften(look: () => void): () => void {
    const { clock } = this.core;
    let cancel = (): void => undefined;
    const arm = (): void => {
      cancel = clock.setTimer(() => {
        look();
        arm();
      }, standingLookMs);
    };
    arm();
    return () => cancel();
  }

  private async confirm(messages: AsyncIterable<FollowRequest>, following: Following): Promise<void> {
    for await (const { confirmedIndex } of messages) following.confirm(confirmedIndex);
  }
}
