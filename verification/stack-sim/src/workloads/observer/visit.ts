/**
 * What a probe has for its visit to one server.
 */

import type { Client } from "@quorate/client";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import { type Round, users } from "../../run/round.ts";
import { HttpSession, Inconclusive, type Request, type Response } from "./http-session.ts";

/** Checks one part of a server's HTTP interface. @throws Inconclusive */
export type Probe = (visit: Visit) => Promise<void>;

/** What all visits of a round share. */
export type Observer = {
  readonly round: Round;
  readonly application: Application;
  /** A client of the whole cluster. */
  readonly client: Client;
  /** What servers have stated and no server may contradict, by subject. */
  readonly facts: Map<string, string>;
};

export class Visit {
  readonly observer: Observer;
  readonly round: Round;
  readonly machine: ServerMachine;
  readonly session: HttpSession;

  constructor(observer: Observer, machine: ServerMachine, url = machine.clientUrl) {
    const { round, application } = observer;
    this.observer = observer;
    this.round = round;
    this.machine = machine;
    this.session = new HttpSession(application, url, round.clientOptions(application));
  }

  /** The header that identifies a user, unless the run has no users. */
  as(user: keyof typeof users): Readonly<Record<string, string>> {
    if (this.round.features.auth === "off") return {};
    return { authorization: `Basic ${btoa(`${users[user].username}:${users[user].password}`)}` };
  }

  /** Sends a request that a healthy server answers with `status`. A success instead of a rejection violates `invariant`. */
  async expect(status: number, request: Request, invariant = "XH1"): Promise<Response> {
    const response = await this.session.send(request);
    if (response.status === status) return response;
    const text = `${describe(request)} got ${response.status} instead of ${status}`;
    this.check(response.status >= 400, invariant, text);
    throw new Inconclusive(`${text}: ${response.text.slice(0, 200)}`);
  }

  /** The body of a successful response. A probe that meets another shape fails the run with a TypeError. */
  async json<Body>(request: Request): Promise<Body> {
    const { text, headers } = await this.expect(200, request);
    this.check(
      headers["content-type"] === "application/json",
      "XH1",
      `${request.path} is not marked as JSON`,
    );
    return JSON.parse(text) as Body;
  }

  check(holds: boolean, invariant: string, text: string): void {
    if (!holds) this.round.fail(invariant, `${this.machine.name}: ${text}`);
  }

  checkUnlessRolledBack(holds: boolean, invariant: string, text: string): void {
    this.check(holds || this.round.isRolledBack, invariant, text);
  }

  /** Checks that all servers state the same about a subject. */
  agree(subject: string, statement: string): void {
    const { facts } = this.observer;
    const known = facts.getOrInsertComputed(subject, () => statement);
    this.checkUnlessRolledBack(
      known === statement,
      "XH4",
      `${subject} is ${statement}, but was reported as ${known}`,
    );
  }

  /** Writes a key through the whole cluster, and returns the revision. */
  async write(): Promise<number> {
    const { round, client } = this.observer;
    const outcome = await round.attempt(client.put(`${round.prefix}marker`, "written"));
    if (outcome.kind !== "ok") throw new Inconclusive(outcome.error.message);
    return outcome.value.revision;
  }
}

function describe({ path, method = "", headers = {} }: Request): string {
  return `${method} ${path} (${Object.keys(headers).join(", ") || "no headers"})`.trim();
}
