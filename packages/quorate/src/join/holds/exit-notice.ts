/**
 * Tells other members that this process is exiting, so that its holds are freed without a restart.
 *
 * The application's further `exit` listeners and its threads still work at that moment. So the notice only takes effect when its link
 * closes, and the link stays open until Node stops this thread. Node stops the threads that were started before `join()` only after that.
 */

import type { Socket } from "node:net";
import { type Clock, pause } from "@quorate/foundation";
import { CallLink } from "../calls/call-link.ts";

/** One is enough, but it may be stopping too. */
const receiversMax = 2;
/** How long the notice may delay the exit. Without it, the holds wait for a restart or their TTL. */
const waitMs = 500;

/** Resolves to the links, which the caller leaves open. Never rejects. */
export async function announceExit(
  tag: number,
  addresses: readonly string[],
  openTunnel: (address: string) => Promise<Socket | null>,
  clock: Clock,
): Promise<readonly CallLink[]> {
  const links: CallLink[] = [];
  const tell = async (address: string): Promise<void> => {
    const socket = await openTunnel(address);
    if (socket === null) return;
    const reply = Promise.withResolvers<void>();
    const link = new CallLink(socket, () => reply.resolve());
    links.push(link);
    link.note({ exitingTag: tag, declinesInvitations: true });
    await Promise.race([reply.promise, link.closed]);
  };
  const told = new AbortController();
  void Promise.allSettled(addresses.slice(0, receiversMax).map(tell)).then(() => told.abort());
  await pause(clock, waitMs, told.signal);
  return links;
}
