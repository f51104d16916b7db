/**
 * A process that sends random requests for a few keys and sessions, to any member, and records them.
 */

import type { Application } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { ConsulClient, decodeEntry, entriesOf, type Reply } from "./consul-client.ts";
import type { Entry, KeyOperation } from "./entry-model.ts";
import type { History } from "./history.ts";
import { createSession, destroySession, touchSession } from "./sessions.ts";

/** The first is a prefix of the second. */
export const keyNames = ["a", "a/b"] as const;

const writeVerbs = ["set", "cas", "cas", "lock", "lock", "lock", "unlock", "delete", "delete-cas"] as const;
const txnVerbs = [...writeVerbs, "set", "set", "delete", "get-or-empty", "check-session"] as const;

type TxnReply = {
  readonly Results: readonly { readonly KV: Entry }[] | null;
  readonly Errors: readonly { readonly OpIndex: number; readonly What: string }[] | null;
};

export class KeyUser {
  private readonly round: Round;
  private readonly history: History;
  private readonly application: Application;
  private client: ConsulClient;

  constructor(round: Round, history: History, name: string) {
    this.round = round;
    this.history = history;
    this.application = round.startApplication(name);
    this.client = new ConsulClient(round, this.application);
  }

  async run(): Promise<void> {
    const { round, application } = this;
    const { random } = round;
    const actions = [
      ...[() => this.read(), () => this.read(), () => this.write(), () => this.write(), () => this.write()],
      ...[() => this.transact(), () => this.transact(), () => this.useSession()],
    ];
    while (round.isActive) {
      // Bursts at the same moments of the round make the users race.
      await round.think(random.chance(700_000) ? random.below(3) : 1000 - (round.nowMs % 1000), application);
      if (await random.pick(actions)()) continue;
      this.client.http.close();
      this.client = new ConsulClient(round, application);
      await round.think(100, application);
    }
  }

  /** Like the other actions, returns whether the request was served. */
  private async read(): Promise<boolean> {
    const { round, history } = this;
    const { folder } = history;
    const isList = round.random.chance(300_000);
    const keys = (isList ? keyNames : [round.random.pick(keyNames)]).map((name) => folder + name);
    const mode = round.random.pick(["", "consistent", "stale"]);
    const calledAt = round.nowMs;
    const reply = await this.client.send(
      `GET /v1/kv/${isList ? `${folder}?recurse&` : `${keys[0]}?`}${mode}`,
    );
    if (reply.kind !== "ok") return false;
    const entries = entriesOf(reply);
    history.checkEntries(entries, reply.index);
    if (entries.some(({ Key }) => !keys.includes(Key)))
      round.fail("XC5", `a read of ${keys.join()} returned ${reply.text}`);
    if (mode !== "stale") history.recordRead(keys, calledAt, entries);
    return true;
  }

  private async write(): Promise<boolean> {
    const { round, history } = this;
    const { folder } = history;
    const isTree = round.random.chance(50_000);
    const operation = this.draw(folder + round.random.pick(keyNames), writeVerbs);
    const operations = isTree
      ? keyNames.map((name): KeyOperation => ({ Verb: "delete", Key: folder + name }))
      : [operation];
    const calledAt = round.nowMs;
    const reply = await (isTree
      ? this.client.send(`DELETE /v1/kv/${folder}?recurse`)
      : this.client.send(lineOf(operation), { body: operation.Value ?? "" }));
    if (reply.kind !== "ok") return this.recordFailure(operations, calledAt, reply);
    const status = reply.text.trim() === "true" ? "done" : failureOf(reply.text);
    round.mark(`${operations[0]?.Verb} ${status}`);
    for (const one of operations) history.record(one, calledAt, { status });
    return true;
  }

  /** One operation on each key, so that each key's history can be checked by itself. */
  private async transact(): Promise<boolean> {
    const { round, history } = this;
    const operations = keyNames.map((name) => this.draw(history.folder + name, txnVerbs));
    const body = operations.map((one) => ({ KV: { ...one, Value: btoa(one.Value ?? "") } }));
    const calledAt = round.nowMs;
    round.note(`txn ${JSON.stringify(operations)}`);
    const reply = await this.client.send("PUT /v1/txn", { body });
    if (reply.kind !== "ok") return this.recordFailure(operations, calledAt, reply);
    const { Results, Errors } = JSON.parse(reply.text) as TxnReply;
    round.mark(`txn ${reply.status}`);
    for (const { OpIndex, What } of Errors ?? [])
      history.record(operations[OpIndex] as KeyOperation, calledAt, { status: failureOf(What) });
    if (Results === null) return true;
    const written = new Set<number>();
    for (const operation of operations) {
      const found = Results.find(({ KV }) => KV.Key === operation.Key)?.KV;
      const entry = found === undefined || found.ModifyIndex === 0 ? null : decodeEntry(found);
      history.record(operation, calledAt, { status: "done", entry });
      if (operation.Value !== undefined) written.add(entry?.ModifyIndex ?? 0);
    }
    if (written.size > 1) round.fail("XC1", `one transaction wrote at several indexes: ${reply.text}`);
    return true;
  }

  private recordFailure(operations: readonly KeyOperation[], calledAt: number, { kind }: Reply): false {
    if (kind === "unknown") for (const one of operations) this.history.record(one, calledAt, null);
    return false;
  }

  private draw(Key: string, verbs: readonly KeyOperation["Verb"][]): KeyOperation {
    const { history } = this;
    const { random } = this.round;
    const Session = history.sessions.length === 0 ? null : random.pick(history.sessions.slice(-2)).id;
    const Verb = random.pick(verbs);
    const Index = history.indexes.get(Key) ?? 0;
    if (Verb === "get-or-empty" || Verb === "delete") return { Verb, Key };
    if (Verb === "delete-cas") return { Verb, Key, Index };
    if (Verb === "check-session" && Session !== null) return { Verb, Key, Session };
    const write = { Key, Value: history.newValue(Key), Flags: random.pick([0, 0, 7]) };
    if (Verb === "cas") return { Verb, ...write, Index };
    return Verb === "set" || Session === null ? { Verb: "set", ...write } : { Verb, ...write, Session };
  }

  /** Keeps about two sessions alive, which all users share. */
  private async useSession(): Promise<boolean> {
    const { round, client } = this;
    const { random } = round;
    const { sessions } = this.history;
    const living = sessions.filter(({ destroyedAtMs }) => destroyedAtMs === Infinity);
    if (living.length >= 2) {
      const how = random.pick(["destroy", "destroy", "destroy", "renew", "info"] as const);
      if (how === "destroy") return destroySession(round, client, random.pick(living));
      return (await touchSession(round, client, random.pick(sessions), how)) !== null;
    }
    const session = await createSession(round, client, {
      lifetime: random.pick(["ttl", "ttl", "member", "unlimited"] as const),
      isDeleting: random.chance(300_000),
      lockDelayMs: random.pick([0, 1000, 2000]),
    });
    if (session !== null) sessions.push(session);
    return session !== null;
  }
}

function lineOf({ Verb, Key, Flags = 0, Index, Session }: KeyOperation): string {
  const condition = Verb.endsWith("cas") ? `cas=${Index}` : "";
  if (Verb.startsWith("delete")) return `DELETE /v1/kv/${Key}?${condition}`;
  const lock = Session === undefined ? "" : `${Verb === "lock" ? "acquire" : "release"}=${Session}`;
  return `PUT /v1/kv/${Key}?flags=${Flags}&${condition}${lock}`;
}

function failureOf(text: string): "failed" | "invalid session" {
  return text.startsWith("invalid session") ? "invalid session" : "failed";
}
