import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { Registration } from "@quorate/etcd-api";
import { instanceKey } from "@quorate/registry";
import { noEtcd, startTestbed } from "@quorate/testkit/fixtures/processes";
import type { Application } from "../src/backends/backend.ts";
import { openBackend } from "../src/backends/open-backend.ts";
import { makeContext } from "../src/settings.ts";

const options = { skip: noEtcd, timeout: 60_000 };

test("on etcd, a drain does not hide that the instance was removed just before", options, async (context) => {
  await using etcd = await startTestbed("etcd", { members: 1 });
  const name = { namespace: "late", service: "db", id: "a" };
  const settings = makeContext({ endpoints: etcd.endpoints, namespace: name.namespace, mode: "cp" });
  context.after(() => settings.client.destroy());
  const backend = await openBackend(settings);
  context.after(() => backend.close());
  const application: Application = {
    registration: Registration.create({ ...name, address: "127.0.0.1" }),
    ...{ ttlMs: 300_000, role: "", usesOwnTtlChecks: false, stopMs: 0 },
    ...{ health: "passing", output: "", formerFence: 0 },
  };
  const { fence, signal } = await backend.register(application);
  const ended = once(signal, "abort");
  // This process is blocked meanwhile, so it drains before it hears of the deletion.
  execFileSync(process.execPath, [
    ...["-e", 'fetch(process.argv[1], { method: "POST", body: process.argv[2] })'],
    `${etcd.endpoints[0]}/v3/kv/deleterange`,
    JSON.stringify({ key: btoa(instanceKey(name)) }),
  ]);
  await backend.drain(name.service, name.id, fence, 1);
  await assert.rejects(backend.update(application, fence), { code: "not-found" });
  await ended;
});
