/**
 * The calls and streams that one client makes to the keys of one name: their routes, their limits and their errors.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { withinText } from "@quorate/etcd-client/call-failure";
import { canceledError } from "@quorate/etcd-client/endpoint";
import { asUnknown, ClientError, closedError } from "@quorate/etcd-client/error";
import { ShortLivedMap } from "@quorate/etcd-client/short-lived";
import { isError } from "@quorate/foundation";
import { reviveError } from "@quorate/machine";
import type { Coordinator } from "../../coordinator.ts";
import { busyError, explain } from "../../errors.ts";
import { callOverheadBytes, type Failure, type Reply, type Request, waitingMax } from "../exchange.ts";
import { LinkedList } from "../linked-list.ts";
import type { ShardView } from "../shard-view.ts";
import { CallTimeouts } from "./call-timeouts.ts";
import { Lane, type LaneDeps, type Route, type Traveller } from "./lane.ts";
import type { Switchboard } from "./switchboard.ts";

/** The limits of a call or a stream. */
export type ShardCallOptions = {
  /** How long a call may take, including the wait for a holder. For a stream, it limits each wait for its start. `Infinity` sets no limit. Default: 15,000. */
  readonly timeoutMs?: number | undefined;
  /** Cancels the call or the stream, and aborts the signal of its method. Default: none. */
  readonly signal?: AbortSignal | undefined;
  /** Rejects with `failed-precondition` if another process holds the key. With `connect()`, calls need this option. Default: false. */
  readonly localOnly?: boolean | undefined;
};

/** A request that a program has made. */
export type Outgoing = Pick<Request, "key" | "method" | "input" | "isStream"> & {
  readonly options: ShardCallOptions;
};

/** Gets a request's replies, or the error that ends it. `failed` is such an error. */
export type Receiver = (reply: Exclude<Reply, { kind: "failed" }> | ClientError) => void;

/** A request that has been made. */
export type Started = Readonly<Pick<Traveller, "end" | "exchange">>;

const timeoutMsDefault = 15_000;

/** Makes requests, and follows the view with them. */
export class ShardCaller implements LaneDeps {
  /** For metrics: the calls that have ended, by their outcome. */
  readonly counts = { succeeded: 0, refused: 0, unknown: 0 };
  private readonly coordinator: Coordinator;
  private readonly view: ShardView;
  private readonly board: Switchboard;
  private readonly lanes = new ShortLivedMap<string, Lane>();
  /** They have left their lanes. */
  private readonly begunStreams = new LinkedList<Traveller>();
  private readonly timeouts: CallTimeouts;
  /** How many requests have not ended, and how many were made. */
  private running = 0;
  private count = 0;

  constructor(coordinator: Coordinator, view: ShardView, board: Switchboard) {
    this.coordinator = coordinator;
    this.view = view;
    this.board = board;
    this.timeouts = new CallTimeouts(coordinator.clock);
    view.listeners.add(() => this.advance());
    onAbort(view.mirror.signal, () => {
      this.endAll(this.travellers, closedError());
      this.timeouts.close();
    });
  }

  private get travellers(): Traveller[] {
    return [...this.begunStreams.items(), ...this.lanes.values().flatMap(({ travellers }) => travellers)];
  }

  /** Throws ClientError `busy`, `canceled`, `closed`, `unimplemented`. */
  start(request: Outgoing, receive: Receiver): Started {
    const { coordinator, view, lanes, timeouts } = this;
    const { key, method, input, isStream, options } = request;
    const { signal, timeoutMs = timeoutMsDefault, localOnly = false } = options;
    if (view.mirror.signal.aborted) throw closedError();
    if (signal?.aborted) throw canceledError(signal, null);
    if (coordinator.links === null && !localOnly)
      throw new ClientError(
        "unimplemented",
        `only the processes of join() can call each other's ${view.subject}`,
        {
          remedy:
            "use holder(key) and its meta to forward the request yourself, and pass localOnly to the call there",
        },
      );
    const lane = lanes.get(key) ?? new Lane(key, this);
    if (!isStream && lane.calls >= waitingMax)
      throw busyError(`${waitingMax} calls are waiting for ${this.describe(key)}`);
    const bytes = callOverheadBytes + input.length;
    coordinator.budget.take(bytes, "another call");
    let isOver = false;
    const finish = (reply: Parameters<Receiver>[0]): void => {
      if (isOver) return;
      isOver = true;
      this.running--;
      coordinator.budget.add(-bytes);
      timeouts.cancel(timeout);
      forget?.();
      if (!this.begunStreams.delete(traveller)) lane.remove(traveller);
      if (!isStream) this.counts[reply instanceof ClientError ? reply.outcome : "succeeded"]++;
      receive(reply);
      if (this.running === 0) view.mirror.notify();
    };
    const end = (error: ClientError): void => {
      const { exchange } = traveller;
      const mayHaveBegun = !isOver && exchange !== null && !exchange.withdraw();
      finish(mayHaveBegun ? asUnknown(error) : error);
      if (mayHaveBegun) exchange.cancel();
    };
    const traveller: Traveller = {
      list: null,
      previous: null,
      next: null,
      number: ++this.count,
      method,
      input,
      isStream,
      isNested: this.board.isInObject(),
      exchange: null,
      onReply: (reply) => {
        if (reply.kind === "item") return receive(reply);
        if (reply.kind !== "started")
          return finish(reply.kind === "failed" ? this.errorOf(key, reply.failure) : reply);
        timeouts.cancel(timeout);
        lane.remove(traveller);
        if (!isOver) this.begunStreams.add(traveller);
        receive(reply);
      },
      accepts: ({ isLocal }) => {
        if (localOnly && !isLocal) end(this.elsewhereError(key));
        return isLocal || !localOnly;
      },
      end,
    };
    const expire = (): void => end(this.timeoutError(request, timeoutMs, traveller.exchange !== null));
    const timeout = Number.isFinite(timeoutMs)
      ? timeouts.set(expire, timeoutMs, options.timeoutMs !== undefined)
      : null;
    const forget = signal && onAbort(signal, () => end(canceledError(signal, null)));
    this.running++;
    lanes.set(key, lane);
    lane.add(traveller);
    return traveller;
  }

  /** Sends what can be sent, and ends what cannot. */
  advance(): void {
    for (const lane of this.lanes.values()) lane.advance();
  }

  /** Ends the streams, and resolves when the calls have ended, or after `requestTimeoutMs`. */
  async drain(): Promise<void> {
    this.endAll(
      this.travellers.filter(({ isStream }) => isStream),
      closedError(),
    );
    this.advance();
    await this.view.mirror.until(() => this.running === 0, this.coordinator.caller.settings.requestTimeoutMs);
  }

  findRoute(lane: Lane): Route | null {
    const { view, board } = this;
    const hold = view.holdOf(lane.key);
    if (hold === undefined) return this.endIfHopeless(lane);
    const { process, shard, token } = hold;
    if (board.isLocal(process)) return { process, shard, token, destination: board, isLocal: true };
    const address = view.processes.get(process)?.address;
    if (address === undefined || address === "") return null;
    const destination = address === null ? null : board.linkTo(address);
    if (destination !== null) return { process, shard, token, destination, isLocal: false };
    const problem = `the holder of ${this.describe(lane.key)} uses connect(), and so takes no calls from other processes`;
    this.endAll(
      lane.waiting.items(),
      this.coordinator.links === null
        ? this.elsewhereError(lane.key)
        : new ClientError("unimplemented", problem),
    );
    return null;
  }

  onEmpty(lane: Lane): void {
    if (this.lanes.get(lane.key) === lane) this.lanes.delete(lane.key);
  }

  /** Ends the requests for a key that will get no holder. */
  private endIfHopeless(lane: Lane): null {
    const { view, coordinator } = this;
    const isLast =
      coordinator.shutdown.isClosing &&
      view.mirror.revision > 0 &&
      [...view.processes.values()].every((one) => one.isClosing || this.board.isLocal(one.id));
    if (isLast)
      this.endAll(
        lane.waiting.items(),
        new ClientError("closed", `the last process that holds ${view.subject} is closing`),
      );
    return null;
  }

  private endAll(travellers: readonly Traveller[], error: ClientError): void {
    for (const traveller of travellers) traveller.end(error);
  }

  private describe(key: string): string {
    return `the key ${JSON.stringify(key)} of ${this.view.subject}`;
  }

  private errorOf(key: string, { code, message, outcome, thrown }: Failure): ClientError {
    const cause = thrown && reviveError(thrown.message, thrown.error);
    if (isError(cause) && thrown?.stack) cause.stack = thrown.stack;
    const isTransient = code === "busy" || code === "unavailable" || code === "lost";
    return new ClientError(code, `${this.describe(key)}: ${message}`, { outcome, isTransient, cause });
  }

  private elsewhereError(key: string): ClientError {
    return new ClientError("failed-precondition", `another process holds ${this.describe(key)}`, {
      remedy: "forward the request to holder(key)",
      isTransient: true,
    });
  }

  private timeoutError({ key, method }: Outgoing, timeoutMs: number, isSent: boolean): ClientError {
    const { view } = this;
    if (!isSent && view.mirror.error !== null) return explain(view.mirror.error, view.subject);
    // Only the newest holder knows the list, so a key that was added a moment ago looks the same until then.
    if (!isSent && view.isUnlisted(key))
      return new ClientError(
        "not-found",
        `the keys of ${view.subject} do not include ${JSON.stringify(key)}`,
      );
    const why =
      view.processes.size === 0
        ? "no process has declared it with an open, or only those with clientOnly"
        : "it has had no holder that takes calls";
    const problem = `no result of ${method} for ${this.describe(key)} ${withinText(timeoutMs)}`;
    return new ClientError("timeout", isSent ? problem : `${problem}: ${why}`, { isTransient: true });
  }
}
