/**
 * Clients of a custom state machine, which make the calls that the workload chooses.
 */

import { Client } from "../clients/client.ts";
import { BurstClient, burstTimeoutMs, ClientLoop, type ClientPace } from "../clients/client-loops.ts";
import type { World } from "../world/world.ts";
import type { OperationLedger } from "./operation-ledger.ts";
import type { ClientContext, SimulatedWorkload } from "./simulated-machine.ts";

/** One that makes one call after another; some write in sessions. */
export function operationClient(
  world: World,
  number: number,
  { workload, ...pace }: ClientPace & { readonly workload: SimulatedWorkload },
  ledger: OperationLedger,
): ClientLoop<unknown> {
  const client = new Client(world, number, "operation client");
  const turns = new CallSequence(client);
  const { timeoutMs } = pace;
  const loop = new ClientLoop<unknown>(client, pace, {
    openSession: ({ member }) => member.openSession({ timeoutMs }),
    ask: () => {
      const way = { session: loop.session, timeoutMs, place: client.place };
      void ledger.call(client, workload.next(turns.next()), way).then(({ fate }) => {
        if (fate !== "answered") loop.leave();
        loop.think();
      });
    },
  });
  return loop;
}

/** One that makes many at once; what it would only ask is left out. */
export function operationBurst(
  world: World,
  number: number,
  workload: SimulatedWorkload,
  ledger: OperationLedger,
): BurstClient {
  return new BurstClient(world, number, "operation burst", (client) => {
    const turns = new CallSequence(client);
    return (place) => {
      const wanted = workload.next(turns.next());
      if ("command" in wanted)
        void ledger.call(client, wanted, { session: null, timeoutMs: burstTimeoutMs, place });
    };
  });
}

/** The turns of one client. Its workload draws from a stream of its own. */
class CallSequence {
  private readonly client: Client;
  private readonly random;
  private turn = 0;

  constructor(client: Client) {
    this.client = client;
    this.random = client.world.streams.stream(`workload ${client.number}`);
  }

  next(): ClientContext {
    const { number } = this.client;
    const turn = this.turn++;
    return { random: this.random, client: number, turn, unique: `${number}.${turn + 1}` };
  }
}
