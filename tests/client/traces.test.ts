/** The tracing channels and the OpenTelemetry spans of locks, runs and commands, on whole servers in virtual time. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { tracingChannel } from "node:diagnostics_channel";
import { type Context, context, propagation, ROOT_CONTEXT, SpanStatusCode, trace } from "@opentelemetry/api";
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  type SpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { type Client, defineMachine, type Hold, type SharedCommandContext } from "@quorate/client";
import { aborted, pause } from "@quorate/foundation";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";

const yearly = "0 2 1 7 *";
const quiet = { onError: () => undefined };
const forEver = (): Promise<never> => new Promise(() => undefined);
const fail = (): never => {
  throw new RangeError("card 4242");
};

const scoped = {
  mutex: (client, work) => client.mutex("user-7").run(work),
  semaphore: (client, work) => client.semaphore("user-7", { limit: 1 }).run(work),
  lock: (client, work) => client.withLock("user-7", work),
} satisfies Record<
  string,
  (client: Client, work: (hold: Pick<Hold, "signal">) => unknown) => Promise<unknown>
>;

const acquired = {
  mutex: (client: Client) => client.mutex("user-7").acquire(),
  semaphore: (client: Client) => client.semaphore("user-7", { limit: 1 }).acquire(),
  lock: (client: Client) => client.lock(new TextEncoder().encode("user-7")),
};

const shop = defineMachine({
  initial: {},
  commands: {
    pay: (_, card: string, { emit }: SharedCommandContext<{ mail: string }>) => emit("mail", card),
    fail,
  },
});

async function connect(rig: Rig) {
  const { endpoints } = await rig.start();
  const [client, operator] = [await rig.connect({ endpoints }), await rig.connect({ endpoints })];
  const revokeLeases = async (): Promise<void> => {
    const { keyValues } = await operator.range({ prefix: "" });
    for (const lease of new Set(keyValues.map(({ lease }) => lease)))
      if (lease) await operator.revokeLease(lease).catch(() => undefined);
  };
  return { client, operator, revokeLeases };
}

/** Registers OpenTelemetry as an application does. */
function registerSdk(rig: Rig, ...processors: SpanProcessor[]) {
  const exporter = new InMemorySpanExporter();
  const storage = new AsyncLocalStorage<Context>();
  trace.setGlobalTracerProvider(
    new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter }), ...processors] }),
  );
  context.setGlobalContextManager({
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (active, call, self, ...rest) => storage.run(active, () => call.apply(self as never, rest)),
    bind: (_, target) => target,
    enable() {
      return this;
    },
    disable() {
      return this;
    },
  });
  rig.after(() => [trace.disable(), context.disable()]);
  const inSpan = <Result>(name: string, work: () => Result): Promise<Result> =>
    trace.getTracer("application").startActiveSpan(name, async (span) => {
      try {
        return await work();
      } finally {
        span.end();
      }
    });
  /** The ended spans since the last call, as sorted lines of their ancestors, name and error, and Quorate's attributes by name. */
  const take = () => {
    const spans = [...exporter.getFinishedSpans()];
    exporter.reset();
    const pathOf = (id: string): string => {
      const { name = "?", parentSpanContext } = spans.find((span) => span.spanContext().spanId === id) ?? {};
      return parentSpanContext ? `${pathOf(parentSpanContext.spanId)} > ${name}` : name;
    };
    assert.doesNotMatch(
      JSON.stringify(spans.map((span) => [span.attributes, span.status, span.events])),
      /4242/,
    );
    const lines = spans.map((span) => {
      const error =
        span.status.code === SpanStatusCode.ERROR ? `: ${String(span.attributes["error.type"])}` : "";
      return pathOf(span.spanContext().spanId) + error;
    });
    return {
      lines: lines.toSorted(),
      attributes: new Map(spans.map((span) => [span.name, span.attributes])),
    };
  };
  const ended = (count: number) => rig.until(() => exporter.getFinishedSpans().length >= count);
  return { inSpan, take, ended };
}

/** Subscribes to all events of a channel. */
function subscribe(rig: Rig, name: string, listener: (event: string, message: object) => void): void {
  const channel = tracingChannel(name);
  for (const event of ["start", "end", "error", "asyncStart", "asyncEnd"] as const) {
    const onMessage = (message: unknown): void => listener(event, message as object);
    channel[event].subscribe(onMessage);
    rig.after(() => channel[event].unsubscribe(onMessage));
  }
}

simulatedTest(
  "spans: a lock's wait and hold are the caller's children, and its work runs in the hold",
  async (rig) => {
    const { client } = await connect(rig);
    const { inSpan, take } = registerSdk(rig);
    for (const [kind, run] of Object.entries(scoped)) {
      const work = () => pause(rig.clock, 10).then(() => inSpan("query", () => 7));
      assert.equal(await inSpan("request", () => run(client, work)), 7);
      const { lines, attributes } = take();
      assert.deepEqual(lines, [
        "request",
        `request > ${kind} hold`,
        `request > ${kind} hold > query`,
        `request > ${kind} wait`,
      ]);
      assert.deepEqual(attributes.get(`${kind} hold`), { "quorate.kind": kind, "quorate.names": ["user-7"] });
      await assert.rejects(run(client, fail), RangeError);
      assert.deepEqual(take().lines, [`${kind} hold: RangeError`, `${kind} wait`]);
    }
  },
);

simulatedTest(
  "spans: an acquired lock's hold lasts until its release, and a loss is an error",
  async (rig) => {
    const { client, revokeLeases } = await connect(rig);
    const { inSpan, take } = registerSdk(rig);
    for (const [kind, acquire] of Object.entries(acquired)) {
      await inSpan("request", async () => (await acquire(client)).release());
      const { lines, attributes } = take();
      assert.deepEqual(lines, ["request", `request > ${kind} hold`, `request > ${kind} wait`]);
      assert.deepEqual(attributes.get(`${kind} wait`)?.["quorate.names"], ["user-7"]);
      const { signal } = await acquire(client);
      await pause(rig.clock, 1000);
      assert.deepEqual(take().lines, [`${kind} wait`]);
      await revokeLeases();
      await aborted(signal);
      assert.deepEqual(take().lines, [`${kind} hold: ${kind === "lock" ? "lease-lost" : "lost"}`]);
    }
  },
);

simulatedTest("spans: an owner's lock, a refused try and a wait that times out have no hold", async (rig) => {
  const { client } = await connect(rig);
  const { take } = registerSdk(rig);
  const mutex = client.mutex(["b", "a"]);
  await mutex.acquire({ owner: "card 4242", holdMs: 60_000 });
  assert.equal(await mutex.tryAcquire(), null);
  await assert.rejects(mutex.run(fail, { waitMs: 100 }), { code: "busy" });
  await mutex.release({ owner: "card 4242" });
  const { lines, attributes } = take();
  assert.deepEqual(lines, ["mutex wait", "mutex wait", "mutex wait: busy"]);
  assert.deepEqual(attributes.get("mutex wait")?.["quorate.names"], ["a", "b"]);
});

simulatedTest(
  "spans: a run is a root without the declarer's baggage, and its job runs inside it",
  async (rig) => {
    const { client } = await connect(rig);
    const { inSpan, take, ended } = registerSdk(rig);
    const baggage: unknown[] = [];
    const job = async (): Promise<void> => {
      await pause(rig.clock, 10);
      baggage.push(propagation.getActiveBaggage());
      await inSpan("query", () => undefined);
    };
    const declare = async (): Promise<Date> => {
      client.singleton("shard-7", job);
      client.schedules.handle("remind", job);
      await client.schedules.set("user-7", new Date(rig.clock.wallNow() + 1000), { handler: "remind" });
      await (await client.machine("shop", shop, { effects: { mail: job } })).propose("pay", "card 4242");
      return client.schedule("report", yearly, job).runNow();
    };
    const tenant = propagation.setBaggage(
      ROOT_CONTEXT,
      propagation.createBaggage({ tenant: { value: "7" } }),
    );
    const slot = await context.with(tenant, () => inSpan("request", declare));
    await ended(10);
    const { lines, attributes } = take();
    const runs = ["effect mail", "schedule remind", "schedule report", "singleton"];
    assert.deepEqual(
      lines,
      [...runs.flatMap((run) => [run, `${run} > query`]), "request", "request > propose pay"].toSorted(),
    );
    assert.deepEqual(
      baggage,
      runs.map(() => undefined),
    );
    assert.deepEqual(attributes.get("schedule report"), {
      "quorate.kind": "schedule",
      "quorate.name": "report",
      "quorate.slot": slot.toISOString(),
      "quorate.attempt": 1,
    });
    assert.partialDeepStrictEqual(attributes.get("schedule remind"), {
      "quorate.name": "user-7",
      "quorate.handler": "remind",
    });
    assert.deepEqual(attributes.get("singleton"), { "quorate.kind": "singleton", "quorate.name": "shard-7" });
    assert.deepEqual(attributes.get("effect mail"), {
      "quorate.kind": "effect",
      "quorate.name": "mail",
      "quorate.machine": "shop",
    });
    assert.deepEqual(attributes.get("propose pay"), { "quorate.machine": "shop", "quorate.name": "pay" });
  },
);

simulatedTest("spans: a job that throws or never returns ends its span with an error", async (rig) => {
  const { client } = await connect(rig);
  const { take, ended } = registerSdk(rig);
  await client.schedule("failing", yearly, fail, quiet).runNow();
  await client.schedule("hung", yearly, forEver, { ...quiet, timeoutMs: 1000, ttlSeconds: 2 }).runNow();
  await ended(2);
  assert.deepEqual(take().lines, ["schedule failing: RangeError", "schedule hung: timeout"]);
});

simulatedTest("spans: a singleton's failure or loss is an error, and its stop is none", async (rig) => {
  const { client, revokeLeases } = await connect(rig);
  const { take, ended } = registerSdk(rig);
  let calls = 0;
  const task = ({ signal }: Hold) =>
    ++calls === 1 ? fail() : aborted(signal).then(() => signal.throwIfAborted());
  const singleton = client.singleton("leader", task, quiet);
  await rig.until(() => calls === 2);
  await revokeLeases();
  await rig.until(() => calls === 3);
  await singleton.stop();
  await ended(3);
  assert.deepEqual(take().lines, ["singleton", "singleton: RangeError", "singleton: lost"]);
});

simulatedTest(
  "spans: a failed command or effect has its error's code, and an unknown command no name",
  async (rig) => {
    const { client } = await connect(rig);
    const { take, ended } = registerSdk(rig);
    const machine = await client.machine("shop", shop, { ...quiet, effects: { mail: fail } });
    await assert.rejects(machine.propose("fail", undefined), { code: "command-failed" });
    await assert.rejects(machine.propose("card 4242" as "fail", undefined), { code: "invalid" });
    await machine.propose("pay", "card 4242");
    await ended(4);
    assert.deepEqual(take().lines, [
      "effect mail: RangeError",
      "propose fail: command-failed",
      "propose pay",
      "propose: invalid",
    ]);
  },
);

simulatedTest("channels: a job runs inside a bound store, between the events of one message", async (rig) => {
  const { client } = await connect(rig);
  const events: string[] = [];
  const messages = new Set<object>();
  subscribe(rig, "quorate.run", (event, message) => void [events.push(event), messages.add(message)]);
  const store = new AsyncLocalStorage<string>();
  const { start } = tracingChannel<{ name: string }, string>("quorate.run");
  start.bindStore(store, ({ name }) => name);
  rig.after(() => start.unbindStore(store));
  const error = new Error("no");
  const job = async (): Promise<void> => {
    await pause(rig.clock, 10);
    events.push(`job in ${store.getStore()}`);
    throw error;
  };
  const slot = await client.schedule("report", yearly, job, quiet).runNow();
  await rig.until(() => events.includes("asyncEnd"));
  assert.deepEqual(events, ["start", "end", "job in report", "error", "asyncStart", "asyncEnd"]);
  assert.deepEqual(
    [...messages],
    [{ kind: "schedule", name: "report", handler: undefined, slot, attempt: 1, error }],
  );
});

simulatedTest("channels: locks and commands publish their names, and no input or result", async (rig) => {
  const { client } = await connect(rig);
  const ends: unknown[] = [];
  for (const name of ["quorate.lock.wait", "quorate.lock.hold", "quorate.command"])
    subscribe(rig, name, (event, message) => event === "asyncEnd" && ends.push([name, message]));
  await client.mutex("user-7").run(() => "card 4242");
  await (await client.machine("shop", shop)).propose("pay", "card 4242");
  assert.deepEqual(ends, [
    ["quorate.lock.wait", { kind: "mutex", names: ["user-7"] }],
    ["quorate.lock.hold", { kind: "mutex", names: ["user-7"] }],
    ["quorate.command", { machine: "shop", name: "pay" }],
  ]);
});

for (const [what, install] of Object.entries<(rig: Rig) => unknown>({
  "a subscriber": (rig) => {
    // Node reports a subscriber's error as an uncaught exception.
    process.setUncaughtExceptionCaptureCallback(() => undefined);
    rig.after(() => rig.nextTurn().then(() => process.setUncaughtExceptionCaptureCallback(null)));
    for (const name of ["quorate.lock.wait", "quorate.lock.hold"]) subscribe(rig, name, fail);
  },
  "a bound store": (rig) => {
    const store = Object.assign(new AsyncLocalStorage<object>(), { run: fail, withScope: fail });
    const { start, asyncStart } = tracingChannel("quorate.lock.hold");
    for (const channel of [start, asyncStart]) {
      channel.bindStore(store);
      rig.after(() => channel.unbindStore(store));
    }
  },
  "the start of a span": (rig) =>
    registerSdk(rig, { onStart: fail, onEnd() {}, forceFlush: forEver, shutdown: forEver }),
  "the end of a span": (rig) =>
    registerSdk(rig, { onStart() {}, onEnd: fail, forceFlush: forEver, shutdown: forEver }),
}))
  simulatedTest(`traces: if ${what} throws, the work runs once and its lock is released`, async (rig) => {
    const { client, operator } = await connect(rig);
    install(rig);
    let calls = 0;
    for (const run of Object.values(scoped)) await run(client, () => calls++);
    for (const acquire of Object.values(acquired)) await (await acquire(client)).release();
    assert.equal(calls, 3);
    assert.equal(await operator.mutex("user-7").isLocked(), false);
    await (await operator.lock("user-7", { waitMs: 0 })).release();
  });

simulatedTest("traces: a close finds the job that awaits it through spans and nested locks", async (rig) => {
  const { endpoints } = await rig.start();
  const { inSpan } = registerSdk(rig);
  for (const name of ["quorate.run", "quorate.lock.hold"]) subscribe(rig, name, () => undefined);
  for (const [kind, run] of Object.entries(scoped)) {
    const client = await rig.connect({ endpoints });
    const waited = Promise.withResolvers<number>();
    const close = async (): Promise<void> => {
      await pause(rig.clock, 1000);
      const startMs = rig.clock.now();
      await client.close();
      waited.resolve(rig.clock.now() - startMs);
    };
    await client.schedule(kind, yearly, () => run(client, () => inSpan("close", close)), quiet).runNow();
    // Without the stack, the close would wait 5 s or for ever.
    assert.ok((await waited.promise) < 1000, kind);
    await client.close();
  }
});
