/**
 * `cluster.shards`: keys that are spread over an application's processes, each with one fenced holder that any process can call.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { checkFunction, checkInteger, checkOptions, type Rules, rule } from "@quorate/etcd-client/arguments";
import { ClientError, closedError } from "@quorate/etcd-client/error";
import { type Coordinator, checkErrorListener, type ErrorListener } from "../coordinator.ts";
import { rejectDuplicate } from "../duplicate-name.ts";
import { messageOf, stoppedError } from "../errors.ts";
import { checkStopTimeout } from "../shutdown.ts";
import { readStream, UnreadItems } from "./calls/read-stream.ts";
import type { ShardCallOptions } from "./calls/shard-caller.ts";
import { decodeValue, encodeValue } from "./exchange.ts";
import type { Host, ShardHold } from "./holder/host.ts";
import { ObjectPool } from "./holder/object-pool.ts";
import { ShardHolder } from "./holder/shard-holder.ts";
import { isKey, KeyList, type KeySource } from "./key-list.ts";
import { ShardGroup } from "./shard-group.ts";
import { keyLengthMax } from "./shard-layout.ts";

export type { ShardCallOptions, ShardHold };

type MethodContext = { readonly signal: AbortSignal };

/**
 * What `open` returns: a plain object or an instance of a class. A method takes one input, and a context whose signal is aborted when its
 * caller cancels or its object must stop. An async generator is a stream. `Symbol.asyncDispose` or `Symbol.dispose` is called at the end.
 */
export type ShardMethods = UntypedMethods | object;

/** The methods for a process that only calls, unless it names their type. */
export type UntypedMethods = Record<string, (input: never, context: MethodContext) => unknown>;

/** Options of `shards`. */
export type ShardsOptions = {
  /**
   * Up to 4,096 keys, as an array or as a shared map, whose changes are followed. Each key's object is then open without any call, and opens
   * again if `open` throws, like a singleton's task. The list of the newest process applies. Default: any key can be called.
   */
  readonly keys?: KeySource;
  /** What `holder` returns for this process, such as its address: JSON of up to 4 KiB. Default: none. */
  readonly meta?: unknown;
  /**
   * How long a new process runs before it takes shards from the others. Until then it gets only those of processes that leave, so a rolling
   * deploy moves most shards once, and a release that crashes at its start moves none. Default: 30,000.
   */
  readonly settleMs?: number;
  /** How long an object stays open without calls or streams. `Infinity` sets no limit. When memory is short, the one that has been idle longest closes earlier. It does not apply with `keys`. Default: 300,000. */
  readonly idleMs?: number;
  /** How long the shards of a process that has died stay without a holder. Default: `coordination.ttlSeconds`, which is 10. */
  readonly ttlSeconds?: number;
  /**
   * How long a shard that is to move waits for its work, once its signal is aborted. If that work runs longer, the shard passes on after the
   * TTL. Default: no limit.
   */
  readonly stopTimeoutMs?: number;
  /**
   * Receives the errors of `open` and of disposals, and ClientErrors such as `lost` and `no-quorum`. A method's error goes to its caller.
   * Default: the client's `onEvent`, or else a process warning.
   */
  readonly onError?: ErrorListener;
};

/** The result of `holder`. */
export type ShardHolderInfo = {
  /** The holder's `coordination.replica`. */
  readonly replica: string;
  /** The holder's option `meta`. */
  readonly meta: unknown;
  /** The token that the key's `open` receives. */
  readonly fencingToken: number;
  /** Whether this client is the holder. */
  readonly isLocal: boolean;
};

type Input<Method> = Method extends (...values: infer Values) => unknown
  ? Values extends []
    ? undefined
    : [Values[0]] extends [never]
      ? unknown
      : Values[0]
  : never;
type Output<Method> = Method extends (...values: never) => infer Result ? Awaited<Result> : never;
type Item<Method> = Output<Method> extends AsyncIterable<infer Value> ? Value : unknown;
/** The names of the methods that are streams, or that are not. One with an unknown result may be either. */
type Names<Methods, IsStream> = {
  [Name in keyof Methods & string]: Methods[Name] extends (...values: never) => unknown
    ? unknown extends Output<Methods[Name]>
      ? Name
      : (
            [Output<Methods[Name]>] extends [never]
              ? false
              : Output<Methods[Name]> extends AsyncIterable<unknown>
                ? true
                : false
          ) extends IsStream
        ? Name
        : never
    : never;
}[keyof Methods & string];
type Arguments<Value, Given = Value> = undefined extends Value
  ? [input?: Given, options?: ShardCallOptions]
  : [input: Given, options?: ShardCallOptions];

const optionNames: Rules<ShardsOptions> = {
  keys: true,
  meta: true,
  settleMs: true,
  idleMs: true,
  ttlSeconds: true,
  stopTimeoutMs: true,
  onError: true,
};
const callRules: Rules<ShardCallOptions> = {
  timeoutMs: rule.number,
  signal: rule.signal,
  localOnly: rule.flag,
};
const noOptions: ShardCallOptions = {};
const metaBytesMax = 4_096;

/**
 * One process's use of a name's shards. Inputs, results and items are copied, also within a process. They are plain data of up to 1 MiB, as in
 * a state machine.
 */
export class Shards<Methods> implements AsyncDisposable {
  /** The name that all its processes have declared. */
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly group: ShardGroup;
  private readonly own: ShardHolder | null = null;
  private readonly owner = { stop: (): Promise<void> => this.own?.stop() ?? Promise.resolve() };
  private stopped: Promise<void> | null = null;
  private isStopped = false;

  /** Use `client.shards`. */
  constructor(
    coordinator: Coordinator,
    name: string,
    declaration: readonly [open?: Host["open"] | undefined, options?: ShardsOptions | undefined],
  ) {
    const [open, options = {}] = declaration;
    if (declaration.length > 0) checkFunction("the open of shards", open);
    checkOptions("shards", options, optionNames);
    const onError = checkErrorListener(options.onError);
    const report = (error: unknown): void => coordinator.report(`shards "${name}"`, error, onError);
    const list = new KeyList(options.keys, report);
    const { idleMs = 300_000 } = options;
    const settings = {
      mode: options.keys === undefined ? "hash" : "key",
      idleMs: idleMs === Number.POSITIVE_INFINITY ? idleMs : checkInteger("idleMs", idleMs, 1),
      ttlSeconds: coordinator.ttlSeconds(options.ttlSeconds),
      stopTimeoutMs: checkStopTimeout(options.stopTimeoutMs),
    } as const;
    const [meta, settleMs] = [
      copyMeta(options.meta),
      checkInteger("settleMs", options.settleMs ?? 30_000, 0),
    ];
    if (open !== undefined && coordinator.shutdown.isClosing) throw closedError();
    if (open !== undefined && ShardGroup.allOf(coordinator).get(name)?.isDeclared === true)
      rejectDuplicate(`shards "${name}"`);
    const group = ShardGroup.enter(coordinator, name);
    const { view, board, caller, counts, holders } = group;
    this.name = name;
    this.coordinator = coordinator;
    this.group = group;
    board.ttlSeconds = Math.max(board.ttlSeconds, settings.ttlSeconds);
    if (open === undefined) return;
    const { owner } = this;
    const remove = coordinator.shutdown.add("jobs", {
      subject: view.subject,
      stop: () => owner.stop().then(() => caller.advance()),
    });
    board.serve();
    group.replaceHolders();
    const names = (): ReadonlySet<string> => list.names((key) => !view.isUnlisted(key));
    const host = {
      ...settings,
      coordinator,
      view,
      pool: coordinator.share("shard objects", () => new ObjectPool(coordinator.dataBudget)),
      owner,
      open,
      report,
      counts,
      inOwnContext: AsyncLocalStorage.snapshot(),
      steps: 0,
      turn: null,
    };
    const holder = new ShardHolder(host, { reception: board, meta, settleMs, names });
    const forget = list.follow(() => holder.replan());
    holders.add(holder);
    this.own = holder;
    void holder.ended.then(() => {
      holders.delete(holder);
      forget();
      remove();
    });
  }

  /**
   * Calls a method of a key's object, in whichever process holds it, and resolves with its result. The method runs at most once. A key's calls
   * run one at a time, and those of one process in their order. The call waits while the key moves or has no holder.
   * @throws ClientError, whose `outcome` is `refused` if the method has not begun and never will, and otherwise `unknown`: `call-failed` with the
   * error of the method or of `open` as `cause`; `unavailable` if the link has broken; `lost`; `timeout`; `canceled`; `busy` beyond 1,000 waiting
   * calls for the key; `not-found` at the timeout for a key outside `keys`; `unimplemented` for an unknown method, or with `connect()`; `invalid`; `too-large`;
   * `no-quorum`; `closed`
   */
  call<Name extends Names<Methods, false>>(
    key: string,
    method: Name,
    ...[input, options = noOptions]: Arguments<Input<Methods[Name]>>
  ): Promise<Output<Methods[Name]>> {
    return new Promise((resolve, reject) => {
      try {
        this.check("call", key, method, options);
        const request = {
          key,
          method,
          input: encodeValue(`the input of ${method}`, input),
          isStream: false,
          options,
        };
        this.group.caller.start(request, (reply) => {
          if (reply instanceof ClientError) reject(reply);
          else if (reply.kind === "result") resolve(decodeValue(reply.value) as Output<Methods[Name]>);
        });
      } catch (error) {
        this.group.caller.counts.refused++;
        throw error;
      }
    });
  }

  /**
   * Reads the items of an async generator of a key's object. The generator runs beside the key's calls, at most 64 KiB ahead of its reader. It
   * starts with the iteration. If `input` is a function, the stream resumes after a move or a broken link, with the input that the function
   * returns when every earlier item has been read. Any other stream then throws `lost`.
   * @throws ClientError as `call` does, and `busy` if the unread items of all streams have filled their share of the memory budget
   */
  stream<Name extends Names<Methods, true>>(
    key: string,
    method: Name,
    ...[input, options = noOptions]: Arguments<
      Input<Methods[Name]>,
      Input<Methods[Name]> | (() => Input<Methods[Name]>)
    >
  ): AsyncGenerator<Item<Methods[Name]>, void, undefined> {
    this.check("stream", key, method, options);
    const given =
      typeof input === "function" ? (input as () => unknown) : encodeValue(`the input of ${method}`, input);
    return this.coordinator.shutdown.waits.stream(options.signal, (signal) =>
      readStream(
        this.group.caller,
        this.coordinator.share("unread items", () => new UnreadItems(this.coordinator.dataBudget)),
        { key, method, options: { ...options, signal } },
        given,
      ),
    ) as AsyncGenerator<Item<Methods[Name]>, void, undefined>;
  }

  /**
   * Returns the process that holds a key, or null while none does. It asks nobody, so the result may be out of date, and is null for a moment
   * after `shards`. Throws ClientError `invalid`.
   */
  holder(key: string): ShardHolderInfo | null {
    checkKey(key);
    const { view, board, holders } = this.group;
    const hold = view.mirror.signal.aborted ? undefined : view.holdOf(key);
    const process = hold && view.processes.get(hold.process);
    if (hold === undefined || process === undefined) return null;
    const isLocal = board.isLocal(process.id);
    if (isLocal && ![...holders].some((holder) => holder.holds(hold.shard, hold.token))) return null;
    return { replica: process.replica, meta: process.meta, fencingToken: hold.token, isLocal };
  }

  /**
   * Hands this process's shards over, and then rejects new calls. Running methods finish first, and waiting calls go to the next holders. The
   * client's `close` does this too. A method may await it. Never rejects.
   */
  stop(): Promise<void> {
    this.stopped ??= this.owner.stop().then(() => {
      this.isStopped = true;
      return this.group.leave();
    });
    return this.coordinator.shutdown.work.waitUnlessAwaited(this.stopped, this.owner);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private check(what: string, key: string, method: string, options: ShardCallOptions): void {
    if (this.isStopped) throw stoppedError(this.group.view.subject);
    checkKey(key);
    if (!isKey(method))
      throw new ClientError("invalid", `${what} takes a key, and then the name of a method`);
    if (options !== noOptions) checkOptions(what, options, callRules);
  }
}

function checkKey(key: unknown): void {
  if (!isKey(key))
    throw new ClientError("invalid", `a key of shards must be a string of 1 to ${keyLengthMax} characters`);
}

function copyMeta(meta: unknown): unknown {
  if (meta === undefined) return undefined;
  try {
    const text = JSON.stringify(meta);
    if (Buffer.byteLength(text) > metaBytesMax) throw new Error("it is larger");
    return JSON.parse(text);
  } catch (cause) {
    throw new ClientError("invalid", `meta must be JSON of up to 4 KiB: ${messageOf(cause)}`, { cause });
  }
}
