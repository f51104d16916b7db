/**
 * One operator's terminal for the length of one task: a root client, access to the members' HTTP routes, and common questions.
 */

import { type Client, ClientError } from "@quorate/client";
import type { Member, StatusResponse } from "@quorate/etcd-api";
import { type ClusterAccess, OperationError } from "@quorate/operations";
import { accessOn } from "@quorate/operations/on-host";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import type { Outcome, Round } from "../run/round.ts";
import { readMembership } from "./provisioning.ts";

/** How an operation of `@quorate/operations` ended. */
export type OperationOutcome<Value> =
  | { readonly kind: "ok"; readonly value: Value }
  | { readonly kind: "failed"; readonly error: OperationError | ClientError };

export class OperatorSession {
  readonly round: Round;
  readonly application: Application;
  /** It belongs to one cluster, so it must not be used across a rescue or a restore. */
  readonly client: Client;

  constructor(round: Round, application: Application) {
    this.round = round;
    this.application = application;
    this.client = round.client(application, "root");
  }

  /** Runs a task in a new session. */
  static async run(
    round: Round,
    application: Application,
    task: (session: OperatorSession) => Promise<void>,
  ): Promise<void> {
    const session = new OperatorSession(round, application);
    await task(session);
    await session.client.close();
  }

  /** Access through all members, or through one machine, so that no failed attempt is hidden. */
  access(machine?: ServerMachine): ClusterAccess {
    const { round, application } = this;
    const options = machine === undefined ? {} : { endpoints: [machine.clientUrl] };
    return accessOn(application.host, round.clientOptions(application, "root", options));
  }

  /** Classifies the end of an operation. Other errors than the documented ones are thrown. */
  async attempt<Value>(what: string, operation: Promise<Value>): Promise<OperationOutcome<Value>> {
    try {
      const value = await operation;
      this.round.note(`${what}: done`);
      return { kind: "ok", value };
    } catch (error) {
      if (!(error instanceof OperationError || error instanceof ClientError)) throw error;
      this.round.note(`${what}: ${error.message}`);
      return { kind: "failed", error };
    }
  }

  /** The members, confirmed by a quorum. */
  async members(): Promise<readonly Member[]> {
    return (await readMembership(this.round, this.client)).members;
  }

  /** One attempt to read a server's status; null if it fails. */
  async status(machine: ServerMachine): Promise<StatusResponse | null> {
    const outcome = await this.round.attempt(this.client.maintenance.status(onlyAt(machine)));
    return outcome.kind === "ok" ? outcome.value : null;
  }

  /** The machine whose server reports that it is the leader; null if none does. */
  async leader(): Promise<{ readonly machine: ServerMachine; readonly status: StatusResponse } | null> {
    for (const machine of this.round.enabledMachines) {
      const status = await this.status(machine);
      if (status !== null && status.leader === status.header?.memberId) return { machine, status };
    }
    return null;
  }

  /** One attempt to write through a machine, or through any. */
  write(machine?: ServerMachine): Promise<Outcome> {
    const { round, client } = this;
    return round.attempt(client.put(operatorKey, "value", machine === undefined ? {} : onlyAt(machine)));
  }

  /** Whether a server passes a health check within a second. */
  async passes(machine: ServerMachine, path: string): Promise<boolean> {
    const request = this.access(machine).request({ endpoint: machine.clientUrl, path, timeoutMs: 1000 });
    const outcome = await this.attempt(`${path} of ${machine.name}`, request);
    return outcome.kind === "ok" && outcome.value.status === 200;
  }

  /** Waits until a machine serves linearizable reads, which a learner does not. */
  async untilVoting(machine: ServerMachine): Promise<void> {
    await this.round.insist(() => this.client.cluster.members(onlyAt(machine)));
  }
}

/** The one key that operators write. It is never deleted. */
export const operatorKey = "operator/probe";

/** Call options for a single attempt at one machine. */
export function onlyAt({ clientUrl }: ServerMachine): {
  readonly endpoint: string;
  readonly once: true;
  readonly timeoutMs: number;
} {
  return { endpoint: clientUrl, once: true, timeoutMs: 1500 };
}
