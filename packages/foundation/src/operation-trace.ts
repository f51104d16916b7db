/**
 * Publishes locks, runs and commands on Node's tracing channels, and makes them spans of the application's OpenTelemetry.
 * docs/monitoring.md lists the channels, their fields and the spans, which are stable.
 *
 * - Nothing is imported from OpenTelemetry. All copies of its API share one global, which has the application's tracer provider.
 * - Without a subscriber and a provider, the caller gets the work's own promise, so the order of all calls is the same.
 * - The events are those of `tracePromise`, without a `result`. That method cannot end a hold or a run that has no promise of its own.
 * - The work's promise is awaited once, and nobody else gets it. A close finds the job that awaits it by the asynchronous stack.
 */

/** A request for a lock, or its hold. */
export type LockMessage = {
  readonly kind: "mutex" | "semaphore" | "lock";
  readonly names: readonly string[];
};

/** One call of a job, a singleton's task or an effect's handler. */
type RunMessage = {
  readonly kind: "schedule" | "singleton" | "effect";
  readonly name: string;
  /** The handler of a stored schedule. */
  readonly handler?: string | undefined;
  readonly slot?: Date;
  readonly attempt?: number;
  readonly machine?: string;
};

/** `name` is absent unless the machine's code has that command, because it could be any input. */
type CommandMessage = { readonly machine?: string; readonly name?: string | undefined };

type Messages = { wait: LockMessage; hold: LockMessage; run: RunMessage; command: CommandMessage };

/** Ends an operation, with its error if it has failed. Only the first call counts. Never throws. */
export type EndTrace = (failure: { readonly error: unknown } | null) => void;

/** The parts of OpenTelemetry's API 1.x that are used here. */
type Span = {
  setAttribute(name: string, value: string): unknown;
  setStatus(status: { code: number; message: string }): unknown;
  end(): void;
};
type Context = {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): Context;
  deleteValue(key: symbol): Context;
};
type Tracer = {
  startActiveSpan(name: string, options: object, call: (span: Span) => void): unknown;
  startActiveSpan(name: string, options: object, parent: Context, call: (span: Span) => void): unknown;
};
type Provider = { getTracer(name: string): Tracer };

const apiKey = Symbol.for("opentelemetry.js.api.1");
const errorStatusCode = 2;

// Not an import, because pages include this file.
const diagnostics = globalThis.process?.getBuiltinModule?.("diagnostics_channel");
const channels = {
  wait: diagnostics?.tracingChannel("quorate.lock.wait"),
  hold: diagnostics?.tracingChannel("quorate.lock.hold"),
  run: diagnostics?.tracingChannel("quorate.run"),
  command: diagnostics?.tracingChannel("quorate.command"),
};

/** A span's name has only words from the application's code. The other names can contain IDs. */
const spanNames: { [Type in keyof Messages]: (message: Messages[Type]) => string } = {
  wait: ({ kind }) => `${kind} wait`,
  hold: ({ kind }) => `${kind} hold`,
  run: ({ kind, name, handler }) => (kind === "singleton" ? kind : `${kind} ${handler ?? name}`),
  command: ({ name }) => (name === undefined ? "propose" : `propose ${name}`),
};

/** Calls `work` inside an operation that lasts until its promise settles. Settles as that promise does. */
export function trace<Type extends keyof Messages, Result>(
  type: Type,
  message: Messages[Type],
  work: () => Promise<Result>,
): Promise<Result> {
  return isTraced(type) ? follow(type, message, work) : work();
}

/** Traces a wait, and then the hold if the result is a permit. An owner's lock has no signal, and outlives the process. */
export function traceAcquire<Result extends object | null>(
  message: LockMessage,
  acquire: () => Promise<Result>,
): Promise<Result> {
  if (!isTraced("wait") && !isTraced("hold")) return acquire();
  return follow("wait", message, acquire).then((result) => {
    const { signal }: { signal?: AbortSignal } = result ?? {};
    if (signal !== undefined) traceHold(message, signal, ({ code }) => code === "lost");
    return result;
  });
}

/** Traces a hold that the program releases, until its signal is aborted. `isLoss` tells a loss from a release by the signal's reason. */
export function traceHold(
  message: LockMessage,
  signal: AbortSignal,
  isLoss: (reason: { readonly code: string }) => boolean,
): void {
  if (!isTraced("hold")) return;
  const { end } = beginTrace("hold", message, ignore);
  const onAbort = (): void =>
    end(isLoss(signal.reason as { code: string }) ? { error: signal.reason } : null);
  if (signal.aborted) onAbort();
  else signal.addEventListener("abort", onAbort, { once: true });
}

/** Calls `start`, which must not throw, inside an operation that lasts until `end` is called. */
export function beginTrace<Type extends keyof Messages, Result>(
  type: Type,
  fields: Messages[Type],
  start: () => Result,
): { readonly result: Result; readonly end: EndTrace } {
  if (!isTraced(type)) return { result: start(), end: ignore };
  const channel = channels[type];
  // Subscribers add their own properties.
  const message: Messages[Type] & { error?: unknown } = { ...fields };
  let span: Span | undefined;
  const inStores = (call: () => void): void =>
    channel?.start.runStores(message, () => {
      call();
      channel.end.publish(message);
    });
  const inSpan = (call: () => void): void =>
    startSpan(type, fields, (started) => {
      span = started;
      call();
    });
  const result = callOnce(inSpan, () => callOnce(inStores, start));
  let hasEnded = false;
  const end: EndTrace = (failure) => {
    if (hasEnded) return;
    hasEnded = true;
    if (failure !== null) {
      message.error = failure.error;
      channel?.error.publish(message);
      contain(() => span && setError(span, failure.error));
    }
    contain(() => channel?.asyncStart.runStores(message, () => channel.asyncEnd.publish(message)));
    contain(() => span?.end());
  };
  return { result, end };
}

function findProvider(): Provider | undefined {
  return (globalThis as { [apiKey]?: { trace?: Provider } })[apiKey]?.trace;
}

function isTraced(type: keyof Messages): boolean {
  return channels[type]?.hasSubscribers || findProvider() !== undefined;
}

async function follow<Type extends keyof Messages, Result>(
  type: Type,
  message: Messages[Type],
  work: () => Promise<Result>,
): Promise<Result> {
  const { result, end } = beginTrace(type, message, async () => await work());
  try {
    return await result;
  } catch (error) {
    end({ error });
    throw error;
  } finally {
    end(null);
  }
}

function startSpan<Type extends keyof Messages>(
  type: Type,
  message: Messages[Type],
  call: (span: Span) => void,
): void {
  const tracer = findProvider()?.getTracer("quorate");
  if (tracer === undefined) return;
  const attributes: Record<string, unknown> = {};
  for (const [field, value] of Object.entries<unknown>(message))
    if (value !== undefined)
      attributes[`quorate.${field}`] = value instanceof Date ? value.toISOString() : value;
  const name = spanNames[type](message);
  // A run begins in the context of the code that has declared or woken it. It must inherit neither that span nor that baggage.
  if (type === "run") tracer.startActiveSpan(name, { attributes, root: true }, contextOf(new Map()), call);
  else tracer.startActiveSpan(name, { attributes }, call);
}

function contextOf(values: ReadonlyMap<symbol, unknown>): Context {
  const setValue = (key: symbol, value?: unknown): Context => contextOf(new Map(values).set(key, value));
  return { getValue: (key) => values.get(key), setValue, deleteValue: (key) => setValue(key) };
}

/** Records the error's code or class. Its message could contain the application's data. */
function setError(span: Span, error: unknown): void {
  const { code, name } = Object(error) as { code?: unknown; name?: unknown };
  const type = [code, name].find((each) => typeof each === "string") ?? "_OTHER";
  span.setStatus({ code: errorStatusCode, message: type });
  span.setAttribute("error.type", type);
}

/** Calls `start` inside `enter`, or else after it. */
function callOnce<Result>(enter: (call: () => void) => void, start: () => Result): Result {
  let called: { readonly result: Result } | undefined;
  const call = (): Result => (called ??= { result: start() }).result;
  contain(() => enter(() => void call()));
  return call();
}

/** A tracer or a store that throws costs only its own record. Node itself reports a subscriber's error, as an uncaught exception. */
function contain(call: () => unknown): void {
  try {
    call();
  } catch {}
}

function ignore(): void {}
