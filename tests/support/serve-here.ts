/**
 * An in-process member, configured by the flags of `quorate serve`. It starts faster than a process, but a synchronous
 * call to it deadlocks.
 */

import { readFileSync } from "node:fs";
import type { TestContext } from "node:test";
import type { Server } from "@quorate/daemon";
import { hasData, prepareDirectories, readSettings, startFailure, untilCurrent } from "@quorate/daemon";
import { readConfigText, readGiven } from "@quorate/daemon/config";
import { startServer } from "@quorate/daemon/start-server";

/** Starts a member that stops with the test; resolves when it serves. Throws what `quorate serve` would print. */
export async function serveHere(context: TestContext, flags: readonly string[]): Promise<Server> {
  const given = readGiven(flags, {}, readConfigText);
  if (given.wants !== "server") throw new Error(`${given.wants} is wanted`);
  const { server: settings } = readSettings(given, hasData, readFileSync);
  await prepareDirectories(settings.dataDir, settings.walDir);
  try {
    const server = await startServer(settings, { exitOnFailure: false });
    context.after(() => server.stop());
    await untilCurrent(server.storeMember, context.signal);
    return server;
  } catch (error) {
    throw startFailure(error, settings);
  }
}
