/**
 * A TCP proxy in front of each member's peer port, which needs no privileges.
 */

import { randomInt } from "node:crypto";
import { createServer, type Server } from "node:net";
import type { LinkFault, RandomStream } from "@quorate/sim";
import { parseHandshake, WireError } from "@quorate/transport";
import { LabError } from "../lab-error.ts";
import { FaultyLinks } from "./faulty-links.ts";
import { closeServer, loopback, scenarioPorts, tryListen } from "./loopback.ts";
import type { LinkDirection, PeerNetwork, Seat } from "./peer-network.ts";

export class Proxies implements PeerNetwork {
  private readonly links: FaultyLinks;
  private readonly servers: Server[] = [];

  /** `placeOf`: −1 for a member that is not known yet. */
  constructor(placeOf: (memberId: bigint) => number, random: RandomStream) {
    this.links = new FaultyLinks((dialer) => {
      let dialerId: bigint | null = null;
      dialer.on("data", (bytes: Buffer) => (dialerId ??= senderIn(bytes)));
      return () => (dialerId === null ? -1 : placeOf(dialerId));
    }, random);
  }

  async open(members: number): Promise<readonly Seat[]> {
    const seats: Seat[] = [];
    const holders: Server[] = [];
    const take = (list: Server[], server = createServer()): Promise<number> => {
      list.push(server);
      return listen(server);
    };
    for (let place = 0; place < members; place++) {
      const [client, peer] = [await take(holders), await take(holders)];
      const advertised = await take(this.servers, this.links.createProxy(place, peer));
      seats.push({
        prefix: [],
        clientUrl: urlOf(client),
        peerUrl: urlOf(peer),
        advertisedUrl: urlOf(advertised),
      });
    }
    await Promise.all(holders.map(closeServer));
    return seats;
  }

  afflict(directions: readonly LinkDirection[], fault: LinkFault): () => void {
    return this.links.afflict(directions, fault);
  }

  async close(): Promise<void> {
    this.links.disconnect();
    await Promise.all(this.servers.map(closeServer));
  }
}

/** The ID of the dialing member. Quorate sends it in its hello, and etcd in a header of every request with Raft messages. */
function senderIn(bytes: Buffer): bigint | null {
  const named = /\r\nX-Server-From: ([0-9a-f]{1,16})\r\n/i.exec(bytes.toString("latin1", 0, 2048))?.[1];
  if (named !== undefined) return BigInt(`0x${named}`);
  try {
    const handshake = parseHandshake(bytes)?.handshake;
    return handshake?.kind === "hello" ? BigInt(handshake.from) : null;
  } catch (error) {
    if (error instanceof WireError) return null;
    throw error;
  }
}

async function listen(server: Server): Promise<number> {
  const [portMin, portMax] = scenarioPorts;
  for (let tries = 0; tries < 100; tries++) {
    const port = randomInt(portMin, portMax);
    if (await tryListen(server, port)) return port;
  }
  throw new LabError(
    `no free port on ${loopback} between ${portMin} and ${portMax}; stop the programs that listen there`,
  );
}

function urlOf(port: number): string {
  return `http://${loopback}:${port}`;
}
