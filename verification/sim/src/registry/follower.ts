/**
 * A process that follows a service with the production `discovery` client.
 */

import type { User } from "../clients/workload.ts";
import { apNamespace } from "../observe/registry-names.ts";
import type { ClientProcess } from "./client-process.ts";

/** `number` is that of the process. */
export function makeFollower(process: ClientProcess, number: number, service: string): User {
  const { client, clock, gate, home } = process;
  const follow = (): void => {
    process
      .openRegistry(apNamespace, home, ({ type }) => {
        if (type === "endpoint-failed")
          client.world.witness.see(0, { kind: "follower-lost", follower: number });
      })
      .service(service);
  };
  return { start: () => void clock.setTimer(follow, client.random.below(1000)), stop: () => gate.die() };
}
