/**
 * A client of Consul's API on one machine. It checks what must be true of every response.
 */

import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import { type Round, users } from "../../run/round.ts";
import { HttpSession, Inconclusive } from "../observer/http-session.ts";
import type { Entry } from "./entry-model.ts";

export type Reply = {
  /** 0 without a response. */
  readonly status: number;
  readonly text: string;
  /** `X-Consul-Index`; 0 without it. */
  readonly index: number;
  /** `ok` if the request was served, whatever the result; `refused` promises that it had no effect. */
  readonly kind: "ok" | "refused" | "unknown";
};

type SendOptions = {
  readonly body?: object | string;
  readonly timeoutMs?: number;
  /** Replaces the headers that carry the credentials. */
  readonly headers?: Readonly<Record<string, string>>;
};

export class ConsulClient {
  readonly machine: ServerMachine;
  readonly http: HttpSession;
  private readonly round: Round;
  private readonly headers: Readonly<Record<string, string>>;
  /** The highest index of each query, by connection: another connection may lead to a member that has started afresh. */
  private readonly indexes = new WeakMap<object, Map<string, number>>();

  /** The default machine is a random one of those that are enabled. */
  constructor(round: Round, application: Application, machine?: ServerMachine) {
    const { enabledMachines, random } = round;
    const token = `${users.app.username}:${users.app.password}`;
    this.round = round;
    this.machine =
      machine ?? random.pick(enabledMachines.length > 0 ? enabledMachines : round.testbed.machines);
    this.http = new HttpSession(application, this.machine.consulUrl, {});
    this.headers =
      round.features.auth === "off"
        ? {}
        : random.pick([
            { "x-consul-token": token },
            { authorization: `Bearer ${token}` },
            { authorization: `Basic ${btoa(token)}` },
          ]);
  }

  /** Sends a request such as `GET /v1/kv/a?stale`. */
  async send(line: string, options: SendOptions = {}): Promise<Reply> {
    const { round } = this;
    const [method = "", path = ""] = line.split(" ");
    const response = await this.http
      .send({ method, path, headers: this.headers, ...options })
      .catch((error: unknown) => {
        if (error instanceof Inconclusive) return error;
        throw error;
      });
    if (response instanceof Inconclusive) {
      round.note(`${this.machine.name}: ${method} ${response.message}`);
      const kind = response.message.includes("ECONNREFUSED") ? "refused" : "unknown";
      return { status: 0, text: response.message, index: 0, kind };
    }
    const { status, text, headers, connection } = response;
    const reply = { status, text, index: Number(headers["x-consul-index"] ?? 0), kind: kindOf(status, text) };
    round.note(`${this.machine.name}: ${line} -> ${status} @${reply.index} ${text.slice(0, 300)}`);
    if (text.includes("internal server error")) round.fail("XC5", `${line} failed with an internal error`);
    if (method === "GET" && (status === 200 || status === 404)) this.checkIndex(path, reply, connection);
    return reply;
  }

  /** Like {@link send}, for scripts. @throws Inconclusive unless the request was served */
  async served(line: string, options: SendOptions = {}): Promise<Reply> {
    const reply = await this.send(line, options);
    if (reply.kind !== "ok") throw new Inconclusive(`${line}: ${reply.status} ${reply.text}`);
    return reply;
  }

  private checkIndex(path: string, { index }: Reply, connection: object): void {
    const [name = "", query = ""] = path.split("?");
    const indexes = this.indexes.getOrInsertComputed(connection, () => new Map<string, number>());
    const highest = indexes.get(name) ?? 1;
    if (index < highest)
      this.round.fail("XC2", `the index of ${path} at ${this.machine.name} fell from ${highest} to ${index}`);
    // A blocking query may return the caller's own index, which can be another member's.
    else if (!query.includes("index=")) indexes.set(name, index);
  }
}

function kindOf(status: number, text: string): Reply["kind"] {
  if (status === 403 || status === 429 || text === "No cluster leader") return "refused";
  return status < 500 || text.startsWith("invalid session") ? "ok" : "unknown";
}

export function decodeEntry(entry: Entry): Entry {
  return { ...entry, Value: entry.Value === null ? null : atob(entry.Value) };
}

/** The entries in the response to a read of `/v1/kv`. */
export function entriesOf({ status, text }: Reply): readonly Entry[] {
  return status === 404 ? [] : (JSON.parse(text) as Entry[]).map(decodeEntry);
}
