/**
 * A user whose permissions keep changing. Every response is judged against the history of the changes.
 */

import {
  type Client,
  ClientError,
  type ClientErrorCode,
  type ClientOptions,
  createClient,
} from "@quorate/client";
import { OperationError } from "@quorate/operations";
import { accessOn } from "@quorate/operations/on-host";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import type { Outcome, Round } from "../../run/round.ts";
import type { Interval, Login, Need } from "./access-history.ts";
import type { Administrator } from "./administrator.ts";
import { forbiddenProbes } from "./forbidden-probes.ts";
import { drawProbe, everyProbe, type Probe } from "./probes.ts";

/** The member's limit for confirming that it is up to date is longer, so it never denies a request for want of a quorum. */
const requestTimeoutMs = 1500;

/** Errors that only a request's handler returns. */
const handlerErrors: ReadonlySet<ClientErrorCode> = new Set([
  "invalid",
  "not-found",
  "already-exists",
  "failed-precondition",
  "future-revision",
  "lease-not-found",
]);

export class Prober {
  private readonly round: Round;
  private readonly administrator: Administrator;
  private readonly application: Application;
  /** A client for each login and member. Old ones are kept, because their tokens must stop working. */
  private readonly clients = new Map<string, Client>();
  /** By member: it has applied every change that was acknowledged before this time. */
  private readonly freshAtMs = new Map<ServerMachine, number>();

  constructor(round: Round, administrator: Administrator) {
    this.round = round;
    this.administrator = administrator;
    this.application = round.startApplication("user");
  }

  /** Sends random requests to one member, mostly with the newest password. */
  async probe(count: number): Promise<void> {
    const { round, administrator } = this;
    const { random } = round;
    const machines = round.enabledMachines;
    if (machines.length === 0) return;
    // Few clients mean few logins, which are expensive.
    const machine = machines[random.pick([0, 0, 1]) % machines.length] as ServerMachine;
    const [newest = null, former = null] = administrator.logins;
    for (let sent = 0; sent < count; sent++) {
      const login = random.pick([newest, newest, newest, newest, newest, newest, former, null]);
      const get = (path: string): Promise<number> => this.get(machine, login, path);
      await this.send(machine, login, drawProbe(random, { administrator, get }));
    }
  }

  /** On a healed cluster, sends one member every kind of request that the user, or an anonymous caller, certainly may not make. */
  async tryForbidden(): Promise<void> {
    const { round, administrator } = this;
    const { random } = round;
    const machine = random.pick(round.enabledMachines);
    const [newest = null] = administrator.logins;
    const login = random.pick([newest, newest, newest, null]);
    const when = { fromMs: round.nowMs, toMs: Infinity };
    await this.refresh(machine);
    if ((this.freshAtMs.get(machine) ?? -Infinity) < when.fromMs) return;
    const get = (path: string): Promise<number> => this.get(machine, login, path);
    const probes = [...everyProbe(random, { administrator, get }), ...forbiddenProbes(random, administrator)];
    const attempt = async (probe: Probe): Promise<void> => {
      const outcome = await this.attempt(machine, login, probe);
      if (outcome.kind !== "ok" && !handlerErrors.has(outcome.error.code)) return round.mark("forbidden");
      const result = outcome.kind === "ok" ? "it succeeded" : outcome.error.message;
      round.fail("XA1", `"${probe.name}" at ${machine.name} was allowed for ${describe(login)}: ${result}`);
    };
    await Promise.all(
      probes.filter(({ need }) => !administrator.history.mayAllow(login, need, when)).map(attempt),
    );
  }

  /** Watches a cell until the signal is aborted. An event must not arrive if its put began after the permission was lost. */
  async watch(cell: number, signal: AbortSignal): Promise<void> {
    const { round, administrator } = this;
    const { history } = administrator;
    const key = `${administrator.key(cell)}/watched`;
    const need = { read: [cell] };
    while (!signal.aborted) {
      const login = administrator.logins[0] ?? null;
      const [machine] = [...round.enabledMachines, ...round.testbed.machines];
      if (machine === undefined) return;
      const fromMs = round.nowMs;
      try {
        const watch = this.clientOf(machine, login).watch({ key, signal });
        for await (const { keyValue } of watch.events()) {
          const when = { fromMs: Number(keyValue.text()), toMs: round.nowMs };
          round.mark("event received");
          if (!history.mayAllow(login, need, when))
            round.failUnlessRolledBack("XA3", `${describe(login)} received an event of a put ${times(when)}`);
        }
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        const when = {
          fromMs: Math.min(fromMs, this.freshAtMs.get(machine) ?? -Infinity),
          toMs: round.nowMs,
        };
        this.judgeRejection(`a watch of ${cell} at ${machine.name}`, login, need, when, error);
      }
      await round.sleep(round.activeMs / 16);
    }
  }

  private async send(machine: ServerMachine, login: Login, probe: Probe): Promise<void> {
    const { round, administrator } = this;
    const { need, isLocal = false } = probe;
    const what = `"${probe.name}" at ${machine.name}`;
    if (isLocal) await this.refresh(machine);
    const fromMs = isLocal ? (this.freshAtMs.get(machine) ?? -Infinity) : round.nowMs;
    const outcome = await this.attempt(machine, login, probe);
    const when = { fromMs, toMs: round.nowMs };
    round.note(`${what} by ${describe(login)}: ${outcome.kind === "ok" ? "done" : outcome.error.message}`);
    if (outcome.kind !== "ok" && outcome.error.code !== probe.allowedAs)
      return this.judgeRejection(what, login, need, when, outcome.error);
    round.mark("allowed");
    if (!administrator.history.mayAllow(login, need, when))
      round.failUnlessRolledBack("XA1", `${what} was allowed for ${describe(login)} ${times(when)}`);
  }

  private attempt(machine: ServerMachine, login: Login, probe: Probe): Promise<Outcome> {
    const { round } = this;
    const client = this.clientOf(machine, login);
    // A watch or a lock waits for as long as the member is down.
    const limit = Promise.withResolvers<never>();
    const cancel = round.testbed.clock.setTimer(
      () => limit.reject(new ClientError("timeout", "no response", { outcome: "unknown" })),
      3 * requestTimeoutMs,
    );
    return round.attempt(Promise.race([probe.send(client), limit.promise]).finally(cancel));
  }

  private judgeRejection(what: string, login: Login, need: Need, when: Interval, error: ClientError): void {
    const { round } = this;
    const { history } = this.administrator;
    const isDenied = error.code === "permission-denied";
    if (!isDenied && !error.serverText.includes("authentication failed")) return;
    round.mark(isDenied ? "denied" : "password rejected");
    if (isDenied ? history.mayDeny(login, need, when) : history.mayRejectLogin(login, when)) return;
    round.failUnlessRolledBack(
      "XA2",
      `${what} failed for ${describe(login)} ${times(when)}: ${error.message}`,
    );
  }

  /** A linearizable read brings a member's copy of the users up to date. */
  private async refresh(machine: ServerMachine): Promise<void> {
    const { round, administrator } = this;
    const { nowMs } = round;
    const options = { endpoint: machine.clientUrl, once: true, timeoutMs: requestTimeoutMs };
    const read = await round.attempt(administrator.client.count({ key: "none" }, options));
    if (read.kind === "ok") this.freshAtMs.set(machine, nowMs);
  }

  private clientOf(machine: ServerMachine, login: Login): Client {
    const name = `${machine.name} ${describe(login)}`;
    return this.clients.getOrInsertComputed(name, () => createClient(this.optionsOf(machine, login)));
  }

  async close(): Promise<void> {
    await Promise.all([...this.clients.values()].map((client) => client.close()));
  }

  private optionsOf({ clientUrl }: ServerMachine, login: Login): ClientOptions {
    const { credentials: _, ...options } = this.round.clientOptions(this.application, "app", {
      endpoints: [clientUrl],
      requestTimeoutMs,
    });
    return login === null ? options : { ...options, credentials: login };
  }

  private async get(machine: ServerMachine, login: Login, path: string): Promise<number> {
    const access = accessOn(this.application.host, this.optionsOf(machine, login));
    try {
      return (await access.request({ endpoint: machine.clientUrl, path })).status;
    } catch (error) {
      if (error instanceof OperationError) return 0;
      throw error;
    }
  }
}

function describe(login: Login): string {
  return login === null ? "an anonymous caller" : `${login.username} with ${login.password}`;
}

function times({ fromMs, toMs }: Interval): string {
  return `between ${fromMs.toFixed(1)} and ${toMs.toFixed(1)} ms`;
}
