/**
 * Lets a workload stand between a client and its connections.
 */

import type { ClientOptions, Connection } from "@quorate/client";

export type Dial = NonNullable<ClientOptions["dial"]>;

/** A dial function whose connections have some of their methods replaced. */
export function wrapDial(
  dial: Dial | undefined,
  replace: (connection: Connection) => Partial<Connection>,
): Dial {
  if (dial === undefined) throw new Error("the testbed's client seams have no dial function");
  return (...target) => {
    const connection = dial(...target);
    return {
      ready: (limits) => connection.ready(limits),
      unary: (...call) => connection.unary(...call),
      open: (...call) => connection.open(...call),
      serverStream: (...call) => connection.serverStream(...call),
      duplex: (...call) => connection.duplex(...call),
      close: () => connection.close(),
      ...replace(connection),
    };
  };
}
