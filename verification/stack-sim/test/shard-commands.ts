/**
 * The commands of the shard transcripts. They use the client's public API, in processes that a command starts by naming them.
 *
 * The output has the events of each second, one process after another, so that it does not depend on the seed. For the same reason, the
 * fencing tokens of a key are numbered from 1. Calls and streams are numbered in the order of their start.
 */

import assert from "node:assert/strict";
import { ClientError, type ShardHold, type Shards } from "@quorate/client";
import { linkProcesses } from "@quorate/client/embedded";
import { readPlan, readProcess, shardKeys, shardOf } from "@quorate/coordination/shard-layout";
import { SocketLinks } from "@quorate/testkit/socket-links";
import type { Scene, ScriptedClient } from "./scripted-clients.ts";
import { type Command, type Commands, codeOf, formatSeconds, type Values } from "./scripted-transcripts.ts";

/**
 * What an `open`, a method or a disposal does, in this order:
 * - `seconds=N`: it takes that long, or with `never` does not end. It throws when its signal is aborted, unless it has `ignoresSignal=true`.
 * - `calls=KEY`: it awaits a call to that key, which takes `callSeconds`.
 * - `fails=true`: it throws.
 */
type Work = Values;

type Input = { readonly subject: string; readonly work: Work; readonly from?: number };
type Context = { readonly signal: AbortSignal };
type Methods = AsyncDisposable & {
  run(input: Input, context: Context): Promise<void>;
  read(input: Input, context: Context): Promise<AsyncGenerator<number>>;
};

const prefix = "app/";
const name = "things";
const keyPrefix = `${prefix}shards/${name}/`;

/** The commands for each process that the line names, as in `close a b`. They take no time. */
const processCommands: Record<string, (process: Process, values: Values) => unknown> = {
  declare: (process, values) => process.declare(values),
  /** Sets the work of each `open` from here on. */
  opens: (process, work) => (process.openWork = work),
  /** Sets the work of each disposal from here on, or with `key` of that key's. */
  disposals: (process, work) => (process.disposalWork = work),
  /** Takes a `key`, a `timeoutMs`, and the method's work. */
  call: (process, values) => process.call(values).catch(() => undefined),
  /** As `call`. The method returns a generator of `items` numbers, one every `itemSeconds`, by default 1. `resumes=true` makes the input a function. */
  stream: (process, values) => process.stream(values),
  /** Aborts the signal of the process's latest call or stream. */
  cancel: (process) => process.latest.abort(),
  stop: (process) => process.shards.stop().then(() => process.note("has stopped")),
  close: (process) => process.scripted.client.close().then(() => process.note("has closed")),
  partition: (process) => (process.heal = process.scripted.partition()),
  heal: (process) => process.heal(),
};

/** Runs the commands of one transcript. */
export class ShardCommands implements Commands {
  private readonly scene: Scene;
  private readonly history: History = { events: [], tokens: new Map(), requests: 0 };
  private readonly processes = new Map<string, Process>();

  constructor(scene: Scene) {
    this.scene = scene;
  }

  async run({ command, words, values }: Command): Promise<void> {
    const { key = "", to = "" } = values;
    if (command === "move") return this.move(key, to);
    if (command === "delete-hold") return this.deleteHold(key);
    if (command === "blocked") return this.noteBlocked();
    const forProcess = processCommands[command];
    assert.ok(forProcess !== undefined, `no command ${command}`);
    for (const word of words) forProcess(this.processOf(word), values);
  }

  takeOutput(): string[] {
    return this.history.events
      .splice(0)
      .sort((one, other) => one.second - other.second || one.process.localeCompare(other.process))
      .map(({ second, process, text }) => `${formatSeconds(second)} ${process} ${text}`);
  }

  private get operator(): ScriptedClient["client"] {
    return this.processOf("operator").scripted.client;
  }

  /** Plans one key's shard for another process, as balancing does with hundreds. The plan stays while one of the two has not settled. */
  private async move(key: string, to: string): Promise<void> {
    const plan = await this.readPlan();
    const id = (await this.readProcesses()).find(({ record }) => record?.replica === to)?.id;
    assert.ok(id !== undefined, `${to} has declared no shards`);
    const shard = shardOf(plan.mode, key).slice(`${plan.mode}/`.length);
    const seats = plan.seats.map((seat) => ({ ...seat, stack: seat.stack.filter((one) => one !== shard) }));
    const seat = seats.find((one) => one.id === id);
    if (seat === undefined) seats.push({ id, stack: [shard] });
    else seat.stack.push(shard);
    await this.operator.put(keyPrefix + shardKeys.plan, JSON.stringify({ ...plan, seats }));
  }

  private async deleteHold(key: string): Promise<void> {
    const { mode } = await this.readPlan();
    await this.operator.delete(keyPrefix + shardKeys.held + shardOf(mode, key));
  }

  /** Notes the work that the processes' records name as blocking a move. */
  private async noteBlocked(): Promise<void> {
    for (const { record } of await this.readProcesses())
      for (const { key, work } of record?.blocked ?? [])
        this.processOf("operator").note(`sees ${key} blocked on ${record?.replica} by ${work}`);
  }

  private async readPlan() {
    return (
      readPlan((await this.operator.get(keyPrefix + shardKeys.plan))?.text() ?? "") ?? assert.fail("no plan")
    );
  }

  private async readProcesses() {
    const records = keyPrefix + shardKeys.processes;
    const entries = await this.operator.getAll(records);
    return entries.map((entry) => ({
      id: entry.keyText().slice(records.length),
      record: readProcess(entry.text()),
    }));
  }

  private processOf(replica: string): Process {
    return this.processes.getOrInsertComputed(replica, () => new Process(this.scene, this.history, replica));
  }
}

/** What all processes of a transcript record. */
type History = {
  readonly events: { readonly second: number; readonly process: string; readonly text: string }[];
  /** Each key's tokens so far, in rising order. */
  readonly tokens: Map<string, number[]>;
  /** The number of calls and streams so far. */
  requests: number;
};

/** An application whose objects do what the commands have set, and record it. */
class Process {
  readonly scripted: ScriptedClient;
  openWork: Work = {};
  disposalWork: Work = {};
  latest = new AbortController();
  heal = (): void => assert.fail("nothing to heal");
  private readonly scene: Scene;
  private readonly history: History;
  private readonly replica: string;
  private declared: Shards<Methods> | null = null;

  constructor(scene: Scene, history: History, replica: string) {
    this.scene = scene;
    this.history = history;
    this.replica = replica;
    this.scripted = scene.startWith(replica, ({ random = Math.random, ...options }) => ({
      ...options,
      // Delays have almost no jitter.
      random: () => 0.5 + random() / 1000,
      coordination: { prefix, replica },
    }));
    const { client, process } = this.scripted;
    linkProcesses(client, new SocketLinks(process.host.sockets, process.ip, process.reservePort()));
  }

  /** A process that has not declared the shards only calls them. */
  get shards(): Shards<Methods> {
    return (this.declared ??= this.scripted.client.shards<Methods>(name));
  }

  note(text: string): void {
    this.history.events.push({ second: Math.floor(this.scene.now() / 1000), process: this.replica, text });
  }

  declare({ keys, ...numbers }: Values): void {
    this.declared = this.scripted.client.shards(name, (hold) => this.open(hold), {
      ...Object.fromEntries(Object.entries(numbers).map(([option, text]) => [option, Number(text)])),
      ...(keys !== undefined && { keys: keys.split(",") }),
      onError: (error) => this.note(`reports ${codeOf(error)}`),
    });
  }

  async call({ key = "", timeoutMs = "60000", ...work }: Values): Promise<void> {
    const subject = `call ${++this.history.requests}`;
    const { signal } = (this.latest = new AbortController());
    try {
      await this.shards.call(key, "run", { subject, work }, { signal, timeoutMs: Number(timeoutMs) });
      this.note(`gets the result of ${subject}`);
    } catch (error) {
      this.noteError(subject, error);
      throw error;
    }
  }

  async stream({ key = "", resumes, ...work }: Values): Promise<void> {
    const subject = `stream ${++this.history.requests}`;
    const { signal } = (this.latest = new AbortController());
    let from = 0;
    const input = (): Input => ({ subject, work, from });
    try {
      for await (from of this.shards.stream(key, "read", resumes ? input : input(), { signal }))
        this.note(`gets item ${from} of ${subject}`);
      this.note(`gets the end of ${subject}`);
    } catch (error) {
      this.noteError(subject, error);
    }
  }

  private noteError(subject: string, error: unknown): void {
    assert.ok(error instanceof ClientError, String(error));
    this.note(`gets the error ${error.code} (${error.outcome}) for ${subject}`);
  }

  private async open({ key, fencingToken, signal }: ShardHold): Promise<Methods> {
    const tokens = this.history.tokens.getOrInsert(key, []);
    assert.ok(fencingToken >= (tokens.at(-1) ?? 0), `the token of ${key} has fallen`);
    if (tokens.at(-1) !== fencingToken) tokens.push(fencingToken);
    this.note(`opens ${key} with token ${tokens.length}`);
    signal.addEventListener("abort", () => this.note(`aborts ${key}: ${codeOf(signal.reason)}`));
    await this.perform(`the open of ${key}`, this.openWork, signal);
    const begin = ({ subject, work }: Input, context: Context): Promise<void> => {
      const { signal } = context;
      this.note(`runs ${subject} on ${key}`);
      signal.addEventListener("abort", () => this.note(`aborts ${subject}: ${codeOf(signal.reason)}`));
      return this.perform(`the method of ${subject}`, work, signal);
    };
    return {
      run: begin,
      read: (input, context) => begin(input, context).then(() => this.generate(input, context)),
      [Symbol.asyncDispose]: () => {
        this.note(`disposes of ${key}`);
        const work = (this.disposalWork["key"] ?? key) === key ? this.disposalWork : {};
        return this.perform(`the disposal of ${key}`, work, new AbortController().signal);
      },
    };
  }

  private async *generate({ subject, work, from = 0 }: Input, { signal }: Context): AsyncGenerator<number> {
    try {
      for (let item = from + 1; item <= Number(work["items"]); item++) {
        await this.wait({ ...work, seconds: work["itemSeconds"] ?? "1" }, signal);
        yield item;
      }
    } finally {
      this.note(`ends the generator of ${subject}`);
    }
  }

  /** Notes the end only of work that takes time. */
  private async perform(subject: string, work: Work, signal: AbortSignal): Promise<void> {
    const { seconds, calls, callSeconds, fails } = work;
    if (seconds !== undefined) await this.wait(work, signal);
    if (calls !== undefined) await this.call({ key: calls, ...(callSeconds && { seconds: callSeconds }) });
    if (fails !== undefined) throw new Error("its own error");
    if (seconds !== undefined || calls !== undefined) this.note(`finishes ${subject}`);
  }

  private wait({ seconds, ignoresSignal }: Work, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (seconds !== "never") this.scripted.process.clock.setTimer(resolve, 1000 * Number(seconds));
      if (ignoresSignal !== undefined) return;
      signal.throwIfAborted();
      signal.addEventListener("abort", () => reject(signal.reason as Error));
    });
  }
}
