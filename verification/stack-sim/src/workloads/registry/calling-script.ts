/**
 * The documented behaviour of the discovery library on a healed cluster: load balancing, retries, ejection, drains and replacement.
 */

import { ClientError } from "@quorate/client";
import type { CallOptions, DiscoveryEvent, Registration, Service } from "@quorate/discovery";
import { registryService } from "@quorate/etcd-api";
import type { Clock } from "@quorate/foundation";
import type { Script } from "./checks.ts";
import { serve } from "./instance-server.ts";
import type { Namespace } from "./namespace.ts";

/** No script lasts this long, so no instance expires. */
const ttlMs = 60_000;

const offeredBy = (handle: Service): string[] =>
  handle.instances().flatMap(({ id, isOffered }) => (isOffered ? [id] : []));

export async function checkCalls(script: Script, namespace: Namespace): Promise<void> {
  const { round, service } = script;
  const application = round.startApplication(service);
  const { address, port } = await serve(application);
  const events: DiscoveryEvent[] = [];
  // Skipping the time of an ejection is cheaper than waiting for it.
  let skippedMs = 0;
  const clock: Clock = {
    now: () => application.clock.now() + skippedMs,
    setTimer: (callback, delayMs) => application.clock.setTimer(callback, delayMs),
    defer: (callback) => application.clock.defer(callback),
  };
  await using registry = namespace.open(application, { clock, onEvent: (event) => void events.push(event) });
  const instances = ["east", "east", "west", "west"].map((zone, at) => {
    return { id: `${service}-${at}`, zone, weight: round.random.between(1, 3) };
  });
  const ids = instances.map(({ id }) => id);
  const { id: first, weight: firstWeight } = instances[0] as (typeof instances)[number];
  await Promise.all(
    instances.map((fields) => registry.register({ service, address, port, ttlMs, ...fields })),
  );
  const weighted = registry.service(service);
  const zoned = registry.service(service, { zone: "east" });
  const leastPending = registry.service(service, { balance: "least-pending" });
  await script.becomes("the offered instances", () => [weighted, zoned, leastPending].map(offeredBy), [
    ids,
    ids,
    ids,
  ]);

  const shares = instances.flatMap(({ id, weight }) => Array.from({ length: weight }, () => id));
  script.equal("one turn of picks", shares.map(() => weighted.pick()?.id ?? "").sort(), shares);
  script.equal("the zones of picks", new Set(shares.map(() => zoned.pick()?.zone)), new Set(["east"]));

  const release = Promise.withResolvers<void>();
  const slowCalls: Promise<void>[] = [];
  for (let count = 0; count < 20; count++) {
    const chosen = Promise.withResolvers<string>();
    const call = leastPending.call(
      ({ id }) => {
        chosen.resolve(id);
        return id === first ? release.promise : undefined;
      },
      { timeoutMs: Infinity },
    );
    if ((await chosen.promise) === first) slowCalls.push(call);
    else await call;
  }
  release.resolve();
  await Promise.all(slowCalls);
  script.equal("whether a busy instance was avoided", slowCalls.length <= firstWeight, true);

  await checkRetries(script, zoned);

  const failuresIn = async (calls: number, isFailing: (id: string) => boolean): Promise<number> => {
    let failures = 0;
    for (let count = 0; count < calls; count++)
      if (await weighted.call(({ id }) => isFailing(id), { isFailure: (failed) => failed })) failures++;
    return failures;
  };
  const countOf = (type: DiscoveryEvent["type"]): number =>
    events.filter((event) => event.type === type).length;
  script.equal("the calls to a failing instance", await failuresIn(70, (id) => id === first), 5);
  skippedMs += 5000;
  await failuresIn(24, () => false);
  script.equal(
    "the ejections and returns",
    [countOf("instance-ejected"), countOf("instance-restored")],
    [1, 1],
  );
  await failuresIn(70, () => true);
  script.equal("the ejections when all instances fail", countOf("instance-ejected") - 1, 2);
}

async function checkRetries(script: Script, handle: Service): Promise<void> {
  const failure = new Error("the instance failed");
  const unsent = Object.assign(new Error("connect ECONNREFUSED"), { syscall: "connect" });
  /** The number of attempts and of different instances, and the result. */
  const run = async (work: () => unknown, options: CallOptions): Promise<readonly unknown[]> => {
    const tried: string[] = [];
    const result = await handle
      .call(({ id }) => {
        tried.push(id);
        return work();
      }, options)
      .catch((error: unknown) => (error instanceof ClientError ? error.code : error));
    // Successes in between keep the instances from being ejected.
    for (let count = 0; count < 6; count++) await handle.call(() => undefined);
    return [tried.length, new Set(tried).size, result];
  };
  const fail = (reason: Error) => () => Promise.reject(reason);
  const hang = (): Promise<never> => Promise.withResolvers<never>().promise;
  const isIdempotent = true;
  script.equal("a failed call", await run(fail(failure), {}), [1, 1, failure]);
  script.equal("a call that was never sent", await run(fail(unsent), { triesMax: 2 }), [2, 2, unsent]);
  script.equal("an idempotent call", await run(fail(failure), { isIdempotent }), [3, 3, failure]);
  script.equal("the caller's own error", await run(fail(failure), { isIdempotent, isFault: () => false }), [
    1,
    1,
    failure,
  ]);
  script.equal(
    "a failing response",
    await run(() => 503, { isIdempotent, triesMax: 2, isFailure: () => true }),
    [2, 2, 503],
  );
  script.equal("a slow call", await run(hang, { timeoutMs: 10 }), [1, 1, "timeout"]);
  const canceled = new AbortController();
  const cancel = (): Promise<never> => {
    canceled.abort();
    return hang();
  };
  script.equal("a canceled call", await run(cancel, { isIdempotent, signal: canceled.signal }), [
    1,
    1,
    "canceled",
  ]);
}

export async function checkLifecycle(script: Script, namespace: Namespace): Promise<void> {
  const { round, service } = script;
  const application = round.startApplication(service);
  const { address, port } = await serve(application);
  const hidesRegistry = namespace.mode === "cp" && round.random.below(2) === 0;
  // With one member, every call sees the ones before it.
  const endpoints = [round.random.pick(round.enabledMachines).clientUrl];
  const refused = new Set<string>();
  const onEvent = (event: DiscoveryEvent): void => {
    if (event.type === "registration-refused") refused.add(event.id);
  };
  await using registry = namespace.open(application, { endpoints, onEvent }, { hidesRegistry });
  await using other = namespace.open(application, { endpoints, name: "the subscriber" });
  const handle = other.service(service);
  const fields = (name: string) => ({ service, id: `${service}-${name}`, address, port, ttlMs });
  const stateOf = ({ id }: Registration): unknown => {
    const found = handle.instances().find((instance) => instance.id === id);
    return found === undefined
      ? null
      : [found.fence, found.health, found.isOffered, found.weight, found.tags];
  };
  await script.rejects(
    "a stopMs above half of the TTL",
    registry.register({ ...fields("bad"), stopMs: ttlMs }),
    "invalid",
  );
  await script.rejects(
    "a port above 65535",
    registry.register({ ...fields("bad"), port: 65_536 }),
    "invalid",
  );

  const changed = await registry.register({ ...fields("changed"), weight: 5, warningWeight: 2 });
  const { fence } = changed;
  changed.report("warning");
  await script.becomes("an instance with a warning", () => stateOf(changed), [fence, "warning", true, 2, []]);
  await changed.update({ tags: ["v2"] });
  await script.becomes("an updated instance", () => stateOf(changed), [fence, "warning", true, 2, ["v2"]]);
  if (!hidesRegistry) {
    const blocked = Promise.withResolvers<void>();
    const unsubscribe = handle.subscribe(() => blocked.promise);
    const late = await changed.drain({ limitMs: 100 });
    script.equal("whether a drain names a client that has not confirmed", late.length > 0, true);
    blocked.resolve();
    unsubscribe();
  }
  if ((await changed.drain({ limitMs: 500 })).length === 0) {
    script.equal("the pick after a confirmed drain", handle.pick(), null);
    round.mark("drain confirmed");
  }
  await changed.update({ tags: ["v3"] });
  await script.becomes(
    "a drained instance",
    () => stateOf(changed),
    hidesRegistry ? null : [fence, "warning", false, 2, ["v3"]],
  );
  await changed.deregister();
  await script.becomes("a deregistered instance", () => stateOf(changed), null);

  // A short TTL makes the library try to return soon.
  const shortMs = round.testbed.isSimulated ? 3000 : 15_000;
  const replaced = await registry.register({ ...fields("replaced"), ttlMs: shortMs });
  const removed = await registry.register({ ...fields("removed"), ttlMs: shortMs });
  const successor = await other.register(fields("replaced"));
  await namespace.root
    .at(endpoints[0] as string)
    .call(registryService.methods.deregister, { id: removed.id, byOperator: true });
  for (const lost of [replaced, removed]) lost.report("passing");
  await script.becomes(
    "the instances that may not return",
    () => refused,
    new Set([replaced.id, removed.id]),
  );
  script.equal(
    "whether they count as registered",
    [replaced.isRegistered, removed.isRegistered],
    [false, false],
  );
  await replaced.deregister();
  await successor.update({ tags: ["new"] });
  await script.becomes("the successor", () => stateOf(successor), [
    successor.fence,
    "passing",
    true,
    1,
    ["new"],
  ]);
  script.equal("the offered instances", offeredBy(handle), [successor.id]);
}

export async function checkDeath(script: Script, namespace: Namespace): Promise<void> {
  const { round, service } = script;
  const application = round.startApplication(service);
  const { address, port } = await serve(application);
  await namespace.open(application).register({ service, address, port, ttlMs: 2000 });
  const read = async (): Promise<boolean> =>
    [...(await namespace.root.list(service)).values()].some(({ offered }) => offered);
  await script.becomes("whether the new instance is offered", read, true);
  application.kill();
  // A probe may be under way; in a CP namespace a new leader restarts the TTL.
  const slackMs = !round.testbed.isSimulated ? 20_000 : namespace.mode === "ap" ? 1000 : 5000;
  await script.becomes("whether the dead instance is offered", read, false, 2000 + slackMs);
}
