/**
 * Runs one method of an object, or one generator, and replies for it. A result or an item leaves only under a valid hold.
 */

import { ClientError, toClientError } from "@quorate/etcd-client/error";
import type { WorkOwner } from "@quorate/etcd-client/running-work";
import { costOf, decodeValue, encodeValue, failed, moved } from "../exchange.ts";
import type { Host, ShardHold } from "./host.ts";
import { type Invocation, wrongKindError } from "./invocation.ts";
import { SignalCarrier } from "./signal-carrier.ts";

/** An object that is open. */
export type OpenObject = {
  readonly host: Host;
  readonly owner: WorkOwner;
  readonly hold: ShardHold;
  /** What `open` has returned. */
  readonly methods: unknown;
  /** Whether no other process can have the key yet. It reads the clock. */
  readonly isExclusive: () => boolean;
};

/** After so many calls or items without I/O, the event loop must turn, or it could not renew the lease. */
const stepsPerTurn = 256;

/** Returns a promise if the caller must await the next iteration of the event loop. */
export function turnIfDue(host: Host): Promise<void> | null {
  if (host.turn === null && ++host.steps % stepsPerTurn === 0)
    host.turn = new Promise((resolve) =>
      host.coordinator.clock.defer(() => {
        host.turn = null;
        resolve();
      }),
    );
  return host.turn;
}

/** Resolves when the method has returned: for a stream to its iterator, and otherwise to null. Never rejects. */
export async function runMethod(
  object: OpenObject,
  call: Invocation,
): Promise<AsyncIterator<unknown> | null> {
  const { host, hold, methods } = object;
  const { method: name, input, isStream } = call.request;
  let result: unknown;
  try {
    // What every object inherits is no method, because a name can come from a user's request.
    const method =
      name in Object.prototype ? undefined : (methods as Record<string, unknown> | undefined)?.[name];
    if (typeof method !== "function") {
      call.finish(failed("unimplemented", `the object has no method ${name}`, "refused"));
      return null;
    }
    const context = new SignalCarrier(call.cancellation);
    call.hasBegun = true;
    result = await host.coordinator.shutdown.work.call("job", object.owner, hold, (): unknown =>
      method.call(methods, decodeValue(input), context),
    );
    if (isStream && isAsyncIterable(result)) return result[Symbol.asyncIterator]();
  } catch (thrown) {
    call.failWith(`the method ${name}`, thrown, call.hasBegun ? "unknown" : "refused");
    return null;
  }
  try {
    if (isStream || isAsyncIterable(result)) throw wrongKindError(call.request);
    if (!object.isExclusive()) throw new ClientError("lost", `the hold has ended while ${name} ran`);
    call.finish({ kind: "result", value: encodeValue(`the result of ${name}`, result) });
  } catch (error) {
    call.failAfterStart(toClientError(error));
  }
  return null;
}

/** Sends a generator's items as fast as they are read. Resolves when the generator has ended. Never rejects. */
export async function runStream(
  object: OpenObject,
  call: Invocation,
  iterator: AsyncIterator<unknown>,
): Promise<void> {
  const { host, hold } = object;
  const { method } = call.request;
  let returned: Promise<unknown> | null = null;
  const close = (): Promise<unknown> => {
    call.onWindow?.();
    const callReturn = async (): Promise<unknown> => iterator.return?.();
    return (returned ??= callReturn().catch(() => undefined));
  };
  // An iterator of events ends its pending `next` when it is closed.
  call.cancellation.listener = () => void Promise.resolve().then(close);
  const send = async (): Promise<void> => {
    while (!call.isOver) {
      if (call.windowBytes <= 0) {
        await new Promise<void>((resolve) => (call.onWindow = resolve));
        continue;
      }
      const next = await iterator.next();
      if (!object.isExclusive()) return call.finish(moved);
      if (next.done === true) return call.finish({ kind: "end" });
      try {
        const value = encodeValue(`an item of ${method}`, next.value);
        call.windowBytes -= costOf(value);
        call.send({ kind: "item", value });
      } catch (error) {
        call.failAfterStart(toClientError(error));
      }
      await turnIfDue(host);
    }
  };
  call.send({ kind: "started" });
  await host.coordinator.shutdown.work.call("task", object.owner, hold, async () => {
    await send().catch((thrown: unknown) => call.failWith(`the stream ${method}`, thrown, "unknown"));
    call.cancellation.abort(new ClientError("closed", `the stream ${method} has ended`));
    await close();
  });
}

function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === "object" && value !== null && Symbol.asyncIterator in value;
}
