/** Three servers as processes, each of which can start with any release and with further flags. */

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { createClient } from "@quorate/client";
import { freePorts, type Subprocess, scratch } from "@quorate/testkit";
import { quorate } from "@quorate/testkit/fixtures/processes";

const names = ["a", "b", "c"];
/** A test that waits for this many writes makes the members compact their logs. */
export const snapshotCount = 20;
/** The flags of an archive from which a member recovers soon. */
export const recovery = ["--archive-auto-recover", "--archive-outage-limit", "8s"];

/** With `isSelfForming`, the members use `--join`, and otherwise a static member list. */
export async function makeServers(context: TestContext, isSelfForming: boolean, flags: readonly string[]) {
  const dir = scratch(context);
  const peers = (await freePorts(names.length)).map((port) => `127.0.0.1:${port}`);
  const urls = (await freePorts(names.length)).map((port) => `http://127.0.0.1:${port}`);
  writeFileSync(join(dir, "secret"), "a secret that all of these nodes share\n");
  const bootstrap = isSelfForming
    ? ["--join", peers.join(), "--bootstrap-expect", "3", "--peer-secret-file", join(dir, "secret")]
    : ["--initial-cluster", names.map((name, at) => `${name}=http://${peers[at]}`).join()];
  return names.map((name, at) => {
    const [url, peer] = [urls[at] ?? "", `http://${peers[at]}`];
    const args = [
      ...["serve", "--name", name, "--data-dir", join(dir, name), ...bootstrap, ...flags],
      ...["--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
      ...["--snapshot-count", `${snapshotCount}`, "--snapshot-catchup-entries", "10"],
    ];
    const client = createClient({ endpoints: [url], requestTimeoutMs: 5000 });
    context.after(() => client.close());
    let running: Subprocess | null = null;
    const launch = (launcher: string, more: readonly string[] = []): Subprocess =>
      (running = quorate(context, [...args, ...more], {}, "", launcher));
    return {
      ...{ name, url, client, acknowledged: new Map<string, number>() },
      wipe: () => rmSync(join(dir, name), { recursive: true, force: true }),
      launch,
      async start(launcher: string, more: readonly string[] = []): Promise<void> {
        await launch(launcher, more).line(/"event":"ready"/);
      },
      async stop(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
        running?.signal(signal);
        assert.deepEqual(
          await running?.ended,
          signal === "SIGTERM" ? { code: 0, signal: null } : { code: null, signal },
        );
      },
    };
  });
}
