/**
 * The commands of the schedule transcripts. They use the client's public API, on replicas named a, b and c, which try a declared
 * schedule in that order. Times are minutes and seconds after the start, such as `1:00.25`. Every schedule is named `job` by default.
 *
 * A directive's input lines are further commands. Its output has the events of each replica in their order, one replica after another,
 * so that it does not depend on the seed.
 */

import assert from "node:assert/strict";
import type { JobContext, ScheduleOptions, ScheduleRun } from "@quorate/client";
import { limitRuns } from "@quorate/client/embedded";
import { wrapDial } from "../src/workloads/wrap-dial.ts";
import { dropped, originMs, type Scene, type ScriptedClient } from "./scripted-clients.ts";
import {
  type Command,
  type Commands,
  codeOf,
  formatSeconds,
  parseTime,
  type Values,
} from "./scripted-transcripts.ts";

type Replica = {
  readonly scripted: ScriptedClient;
  readonly events: string[];
  /** What the jobs do that start from here on: `seconds`, `fails` and `ignoresSignal`. */
  job: Values;
  stop: () => Promise<void>;
  /** Ends the latest fault. */
  heal: () => void;
  /** The number of writes of a record since the last command `writes`. */
  writes: number;
  /** Prepares the fault of the next write. */
  beforeWrite: (() => void) | null;
};

type ReplicaCommand = (replica: Replica, values: Values, scene: Scene) => unknown;

const replicaNames = ["a", "b", "c"];
const prefix = "app/";
const keyPrefix = `${prefix}schedule/job/`;

/** The commands for each replica that the line names, as in `kill a b`. They take no time. */
const replicaCommands: Record<string, ReplicaCommand> = {
  declare(replica, { name = "job", when = "* * * * *", ...values }) {
    const job = (context: JobContext) => runJob(replica, name, context);
    const schedule = replica.scripted.client.schedule(name, timeOf(when), job, optionsOf(replica, values));
    replica.stop = () => schedule.stop();
  },
  handle(replica, values) {
    const handler = replica.scripted.client.schedules.handle(
      "handler",
      (context) => runJob(replica, `${context.name}(${JSON.stringify(context.argument)})`, context),
      optionsOf(replica, values),
    );
    replica.stop = () => handler.stop();
  },
  job: (replica, values) => (replica.job = values),
  stop: ({ stop, events }) => stop().then(() => events.push("has stopped")),
  close: ({ scripted, events }) => scripted.client.close().then(() => events.push("has closed")),
  kill: ({ scripted }) => scripted.process.kill(),
  freeze: (replica) => (replica.heal = replica.scripted.process.pause()),
  partition: (replica) => (replica.heal = replica.scripted.partition()),
  "hold-watches": (replica) => (replica.heal = replica.scripted.holdWatches()),
  heal: ({ heal }) => heal(),
  skew: ({ scripted }, { seconds }) => (scripted.skewMs = 1000 * Number(seconds)),
  "limit-runs": ({ scripted }, { max }) => limitRuns(scripted.client, Number(max)),
  "lose-response": atNextWrite((scripted) => scripted.loseResponse()),
  "lose-request": atNextWrite((scripted) => scripted.onNextTxn(() => Promise.reject(dropped()))),
  "delay-response": atNextWrite((scripted, { seconds }) => scripted.delayResponse(1000 * Number(seconds))),
  "delay-request": atNextWrite((scripted, { seconds }, { sleep }) =>
    scripted.onNextTxn((send) => sleep(1000 * Number(seconds)).then(send)),
  ),
  "forget-writes": (replica) => (replica.writes = 0),
  writes(replica) {
    replica.events.push(`writes: ${replica.writes}`);
    replica.writes = 0;
  },
};

/** The commands of a client that runs no schedule. Each takes one second. */
const operatorCommands: Record<
  string,
  (client: ScriptedClient["client"], name: string, values: Values) => Promise<unknown>
> = {
  set: ({ schedules }, name, { when = "* * * * *", argument }) =>
    schedules.set(name, timeOf(when), { handler: "handler", argument }),
  pause: ({ schedules }, name) => schedules.get(name).pause(),
  resume: ({ schedules }, name) => schedules.get(name).resume(),
  "run-now": ({ schedules }, name) => schedules.get(name).runNow(),
  cancel: ({ schedules }, name) => schedules.get(name).cancel(),
  remove: ({ schedules }, name) => schedules.get(name).remove(),
  reschedule: ({ schedules }, name, { when = "" }) => schedules.get(name).reschedule(timeOf(when)),
  "damage-record": (client) => client.put(`${keyPrefix}state`, "damaged"),
  "delete-record": (client) => client.delete(`${keyPrefix}state`),
  "delete-claims": (client) => client.delete({ prefix: `${keyPrefix}run/` }),
};

/** Runs the directives of one transcript. */
export class ScheduleCommands implements Commands {
  private readonly scene: Scene;
  private readonly operator: ScriptedClient["client"];
  private readonly replicas = new Map<string, Replica>();
  private readonly results: string[] = [];

  constructor(scene: Scene) {
    this.scene = scene;
    this.operator = scene.startWith("operator", (options) => ({
      ...options,
      coordination: { prefix, replica: "operator" },
    })).client;
  }

  takeOutput(): string[] {
    const events = replicaNames.flatMap(
      (name) =>
        this.replicas
          .get(name)
          ?.events.splice(0)
          .map((event) => `${name} ${event}`) ?? [],
    );
    return [...events, ...this.results.splice(0)];
  }

  async run({ command, words, values }: Command): Promise<void> {
    const { scene, results } = this;
    const [word = "job"] = words;
    const [forReplica, forOperator] = [replicaCommands[command], operatorCommands[command]];
    if (forReplica !== undefined) {
      for (const name of words) forReplica(this.replicaOf(name), values, scene);
      return;
    }
    assert.ok(command === "status" || forOperator !== undefined, `no command ${command}`);
    const endMs = scene.now() + 1000;
    await (forOperator?.(this.operator, word, values) ?? this.readStatus(word)).catch((error: unknown) =>
      results.push(`${command} throws ${codeOf(error)}`),
    );
    await scene.sleepUntil(endMs);
  }

  private async readStatus(name: string): Promise<void> {
    const { next, runs } = await this.operator.schedules.get(name).status();
    this.results.push(
      `${name}: next slot ${next === null ? "none" : formatSlot(next)}`,
      ...runs.toReversed().map((run) => `  ${run.replica}: ${formatRun(run)}`),
    );
  }

  private replicaOf(name: string): Replica {
    const known = this.replicas.get(name);
    if (known !== undefined) return known;
    const index = replicaNames.indexOf(name);
    assert.ok(index >= 0, `no replica ${name}`);
    const events: string[] = [];
    const scripted = this.scene.startWith(name, ({ random = Math.random, ...options }) => ({
      ...options,
      // The order of the candidates is random.
      random: () => (index + random()) / replicaNames.length,
      dial: wrapDial(options.dial, (connection) => ({
        unary(method, message, ...rest) {
          // Only a write contains the text of a record.
          if (method.name === "Txn" && message.includes('"cursor"')) {
            replica.writes++;
            replica.beforeWrite?.();
            replica.beforeWrite = null;
          }
          return connection.unary(method, message, ...rest);
        },
      })),
      coordination: {
        prefix,
        replica: name,
        onRun: (schedule, run) => events.push(`announces ${schedule} ${formatRun(run)}`),
      },
    }));
    const missing = (): never => assert.fail(`${name} has nothing to stop or to heal`);
    const replica: Replica = {
      scripted,
      events,
      job: {},
      stop: missing,
      heal: missing,
      writes: 0,
      beforeWrite: null,
    };
    this.replicas.set(name, replica);
    return replica;
  }
}

function atNextWrite(
  fault: (scripted: ScriptedClient, values: Values, scene: Scene) => void,
): ReplicaCommand {
  return (replica, values, scene) => (replica.beforeWrite = () => fault(replica.scripted, values, scene));
}

async function runJob({ scripted, events, job }: Replica, name: string, context: JobContext): Promise<void> {
  const { slot, attempt, signal } = context;
  const subject = `${name} ${formatSlot(slot)}`;
  const { promise: ended, resolve, reject } = Promise.withResolvers<void>();
  const onAbort = (): void => {
    events.push(`aborts ${subject}: ${codeOf(signal.reason)}`);
    if (job["ignoresSignal"] === undefined) reject(signal.reason);
  };
  events.push(`starts ${subject}, attempt ${attempt}`);
  signal.addEventListener("abort", onAbort);
  if (job["seconds"] !== undefined) {
    scripted.process.clock.setTimer(resolve, 1000 * Number(job["seconds"]));
    await ended;
  }
  signal.removeEventListener("abort", onAbort);
  if (job["fails"] !== undefined) throw new Error("the job's error");
}

function optionsOf({ events }: Replica, values: Values): ScheduleOptions {
  const given = Object.entries(values).map(
    ([key, text]) => [key, /^\d+$/.test(text) ? Number(text) : text] as const,
  );
  return { ...Object.fromEntries(given), onError: (error) => events.push(`reports ${codeOf(error)}`) };
}

/** A time is a single date. */
function timeOf(when: string): string | Date {
  return when.includes(":") ? new Date(originMs + parseTime(when)) : when;
}

function formatSlot(slot: Date): string {
  const seconds = (slot.getTime() - originMs) / 1000;
  return Number.isInteger(seconds) ? formatSeconds(seconds) : "on request";
}

function formatRun({ slot, attempt, status, detail }: ScheduleRun): string {
  const reason = detail.replaceAll(/\d{4}-\S+Z/g, (date) => formatSlot(new Date(date)));
  return `${formatSlot(slot)}${attempt > 0 ? `, attempt ${attempt}` : ""}: ${status}${reason && ` (${reason})`}`;
}
