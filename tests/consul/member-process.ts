/**
 * A member with Consul's API in a process of its own, which can be killed.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { ConsulServer } from "@quorate/consul";
import { startServer } from "@quorate/daemon/start-server";
import type { ServerSettings } from "@quorate/server";

/** A running one. */
export type MemberProcess = {
  readonly name: string;
  readonly child: ChildProcess;
  /** Where Consul's clients find it. */
  readonly port: number;
  /** Where others find the member: as it is called by `status/leader`. */
  readonly place: string;
};

/** Starts one; resolves when it serves. */
export async function startMember(settings: ServerSettings): Promise<MemberProcess> {
  const child = spawn(process.execPath, [import.meta.filename, JSON.stringify(settings)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const [line] = (await once(createInterface({ input: child.stdout }), "line")) as [string];
  const place = new URL(settings.advertisePeerUrls[0] as string).host;
  return { name: settings.name, child, port: Number(line), place };
}

if (process.argv[1] === import.meta.filename) {
  const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  await consul.open(await startServer(JSON.parse(process.argv[2] as string) as ServerSettings));
  process.stdout.write(`${new URL(consul.urls[0] as string).port}\n`);
}
