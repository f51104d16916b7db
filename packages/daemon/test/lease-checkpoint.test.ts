/**
 * Lease checkpoints, from the flag to their effect on a restarted member.
 */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";
import type { Server } from "@quorate/daemon";
import { startServer } from "@quorate/daemon/start-server";
import { freePort, scratch, until } from "@quorate/testkit";
import { settings } from "@quorate/testkit/fixtures/server/given";
import { untilCurrent } from "../src/readiness.ts";

test("checkpoints of renewed leases are off unless the flag or a feature gate enables them", () => {
  const table: readonly (readonly [string, number])[] = [
    ["", 0],
    ["--enable-lease-checkpoint", 300_000],
    ["--experimental-enable-lease-checkpoint --lease-checkpoint-interval 10s", 10_000],
    ["--feature-gates LeaseCheckpoint=true", 300_000],
    ["--feature-gates AllAlpha=true", 300_000],
    ["--feature-gates AllAlpha=true,LeaseCheckpoint=false", 0],
    ["--lease-checkpoint-interval 10s", 0],
  ];
  for (const [args, expected] of table)
    assert.equal(settings({ args }).server.leaseCheckpointMs, expected, args);
  assert.deepEqual(settings({ args: "--enable-lease-checkpoint" }).notices, []);
  assert.deepEqual(settings({ args: "--lease-checkpoint-interval 10s" }).notices, [
    {
      level: "warn",
      text: "--lease-checkpoint-interval 10s has no effect without --enable-lease-checkpoint",
    },
  ]);
});

test("with --enable-lease-checkpoint a restart does not renew a lease in full", {
  timeout: 60_000,
}, async (context) => {
  const dir = scratch();
  const [peer, client] = [`http://127.0.0.1:${await freePort()}`, "http://127.0.0.1:0"];
  const { server: serverSettings } = settings({
    args: `--enable-lease-checkpoint --lease-checkpoint-interval 100ms --listen-peer-urls ${peer} --initial-advertise-peer-urls ${peer} --listen-client-urls ${client} --advertise-client-urls ${client}`,
  });
  const start = (): Promise<Server> =>
    startServer({ ...serverSettings, dataDir: dir }, { exitOnFailure: false });
  let server = await start();
  context.after(async () => {
    await server.stop();
    rmSync(dir, { recursive: true, force: true });
  });
  const call = async (path: string, body: object): Promise<number> => {
    await untilCurrent(server.storeMember, context.signal);
    const response = await fetch(`${server.urls[0]}/v3/lease/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
    });
    return Number(((await response.json()) as { readonly TTL: string }).TTL);
  };
  assert.equal(await call("grant", { ID: 7, TTL: 600 }), 600);
  await until(() => {
    const seconds = server.storeMember.store.leases.lease(7n)?.remainingTtlSeconds ?? 0;
    return seconds > 0 && seconds <= 598;
  });
  await server.stop();
  server = await start();
  // Without the checkpoint the new leader would report 600, or 599 after rounding down.
  const remaining = await call("timetolive", { ID: 7 });
  assert.ok(remaining > 0 && remaining <= 598, `${remaining} s remain`);
});
