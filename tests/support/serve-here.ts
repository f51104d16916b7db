/**
 * A member in this process, from the flags of `quorate serve`: for questions that are not about processes, without the time that
 * one takes to start. Whoever blocks this process while he talks to it waits for ever.
 */

import { readFileSync } from "node:fs";
import type { TestContext } from "node:test";
import { hasData, prepareDirectories, readSettings, startFailure, untilCurrent } from "@quorate/daemon";
import { readConfigText, readGiven } from "@quorate/daemon/config";
import { startServer } from "@quorate/daemon/start-server";
import type { Server } from "@quorate/server";

/** Starts it for a test, which stops it; resolves when it serves. @throws Error with what `quorate serve` would say */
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
