/**
 * One call or stream at its holder, from its arrival to its last reply.
 */

import { Cancellation } from "@quorate/etcd-client/abort";
import { canceledError } from "@quorate/etcd-client/endpoint";
import { ClientError, type Outcome } from "@quorate/etcd-client/error";
import type { HeapBudget } from "@quorate/etcd-client/heap-budget";
import { isError } from "@quorate/foundation";
import { logError, messageOf } from "@quorate/machine";
import { callOverheadBytes, type Exchange, type Reply, type Request, windowBytes } from "../exchange.ts";
import type { LinkedList } from "../linked-list.ts";

const stackLengthMax = 4_096;

/** A request that a holder has taken. It is charged to the memory budget until its last reply. */
export class Invocation implements Exchange {
  readonly request: Request;
  /** Aborts the method's signal. */
  readonly cancellation = new Cancellation();
  hasBegun = false;
  isOver = false;
  /** Whether it may begin although its shard is draining. */
  isAdmitted = false;
  /** What a stream may still send. */
  windowBytes = windowBytes;
  /** Called when the window has grown. */
  onWindow: (() => void) | null = null;
  /** The calls among which it waits. */
  list: LinkedList<Invocation> | null = null;
  previous: Invocation | null = null;
  next: Invocation | null = null;
  private readonly onReply: (reply: Reply) => void;
  private readonly budget: HeapBudget;

  /** What a request takes of the memory budget. */
  static bytesOf({ input }: Request): number {
    return callOverheadBytes + input.length;
  }

  constructor(request: Request, onReply: (reply: Reply) => void, budget: HeapBudget) {
    this.request = request;
    this.onReply = onReply;
    this.budget = budget;
    budget.add(Invocation.bytesOf(request));
  }

  /** Sends a reply that is not the last. */
  send(reply: Reply): void {
    if (!this.isOver) this.onReply(reply);
  }

  /** Sends the last reply. Only the first call counts. */
  finish(reply: Reply): void {
    if (this.end()) this.onReply(reply);
  }

  /** Reports what the program's code has thrown. */
  failWith(what: string, thrown: unknown, outcome: Outcome): void {
    const message = messageOf(thrown);
    const stack = isError(thrown) ? String(thrown.stack).slice(0, stackLengthMax) : "";
    const details = { message, stack, error: logError(thrown, {}) };
    this.finish({
      kind: "failed",
      failure: { code: "call-failed", message: `${what} failed: ${message}`, outcome, thrown: details },
    });
  }

  /** Reports an error of Quorate's own, after the method has begun. */
  failAfterStart({ code, message }: ClientError): void {
    this.finish({ kind: "failed", failure: { code, message, outcome: "unknown" } });
  }

  withdraw(): boolean {
    if (this.hasBegun) return false;
    this.end();
    return true;
  }

  cancel(): void {
    if (this.end()) this.cancellation.abort(canceledError(null, null));
  }

  widen(bytes: number): void {
    this.windowBytes += bytes;
    this.onWindow?.();
  }

  private end(): boolean {
    if (this.isOver) return false;
    this.isOver = true;
    this.list?.delete(this);
    this.budget.add(-Invocation.bytesOf(this.request));
    return true;
  }
}

/** The error for a method that the caller has taken for the other kind. */
export function wrongKindError({ method, isStream }: Request): ClientError {
  return isStream
    ? new ClientError("invalid", `${method} has returned no async iterable`, {
        remedy: "use call, or make it an async generator",
      })
    : new ClientError("invalid", `${method} has returned an async iterable`, {
        remedy: "read it with stream",
      });
}
