/**
 * What operators and applications see while a member cannot write to its archive.
 */

import assert from "node:assert/strict";
import { mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import type { ClusterView } from "@quorate/dashboard";
import type { Finding } from "@quorate/doctor";
import { join as joinCluster } from "@quorate/quorate";
import { scratch, until } from "@quorate/testkit";
import { ask } from "@quorate/testkit/fixtures/server/http-fixture";
import { type Shell, startCluster } from "../support/command-cluster-fixture.ts";

const unmounted = /volume(?:\/archive)? does not exist; create or mount it/;
const recovering = { autoRecover: true, outageLimitMs: 2000 };

/** An archive on a volume that can be taken away. */
function volume(context: TestContext): { url: string; unmount(): void; mount(): void } {
  const path = join(scratch(context), "volume");
  mkdirSync(join(path, "archive"), { recursive: true });
  return {
    url: join(path, "archive"),
    unmount: () => renameSync(path, `${path}.gone`),
    mount: () => renameSync(`${path}.gone`, path),
  };
}

async function findingsOf(shell: Shell): Promise<readonly Finding[]> {
  const { stdout } = await shell.run("doctor -w json --command-timeout 500ms");
  return (JSON.parse(stdout) as { readonly findings: readonly Finding[] }).findings;
}

describe("an archive outage", { concurrency: true, timeout: 60_000 }, () => {
  test("shows in the dashboard, the status and the doctor, while the member stays ready", async (context) => {
    const archive = volume(context);
    const { shell } = await startCluster(["a"], {
      archive: { url: archive.url, encrypt: false, lagMs: 100 },
    });
    const view = async () => {
      const { text } = await ask(`${shell.endpoints}/dashboard/cluster`);
      return (JSON.parse(text) as ClusterView).members[0]?.view?.archive;
    };
    await shell.ok("put k 1");
    await until(async () => (await view())?.revision === 2);
    archive.unmount();
    await shell.ok("put k 2");
    await until(async () => ((await view())?.lagMs ?? 0) > 5100);
    assert.match((await view())?.problem ?? "", unmounted);
    assert.match(await shell.ok("endpoint status"), unmounted);
    assert.equal((await ask(`${shell.endpoints}/readyz`)).status, 200);
    const finding = (await findingsOf(shell)).find(({ rule }) => rule === "failed-archive");
    assert.match(finding?.title ?? "", /oldest unsaved write is [\d.]+ s old/);
    assert.match(finding?.cause ?? "", unmounted);
    archive.mount();
    await until(async () => (await view())?.lagMs === 0);
    assert.doesNotMatch(await shell.ok("endpoint status"), /archive/);
  });

  test("that ends the lease fails the health checks, and root still gets the reason", async (context) => {
    const archive = volume(context);
    const { shell } = await startCluster(["a"], {
      archive: { url: archive.url, encrypt: false, ...recovering },
    });
    const get = (path: string, headers = {}) => ask(`${shell.endpoints}${path}`, "GET", null, headers);
    await shell.ok("user add root:secret");
    await shell.ok("auth enable");
    archive.unmount();
    await until(async () => (await get("/readyz")).status === 503);
    for (const { text } of [await get("/readyz"), await get("/health")]) {
      assert.match(text, /does not serve without a lease on its archive/);
      assert.doesNotMatch(text, /volume/);
    }
    assert.equal((await get("/livez")).status, 200);
    const login = (password: string) => ({ authorization: `Basic ${btoa(`root:${password}`)}` });
    assert.match((await get("/dashboard/findings", login("secret"))).text, unmounted);
    assert.notEqual((await get("/dashboard/findings", login("wrong"))).status, 200);
    const critical = (await findingsOf(shell.as("root:secret"))).filter((one) => one.severity === "critical");
    assert.deepEqual(
      critical.map(({ rule }) => rule),
      ["archive-lease"],
    );
    archive.mount();
    await until(async () => (await get("/readyz")).status === 200);
  });

  test("that ends the lease is named by join()'s status and by the errors of its calls", async (context) => {
    const archive = volume(context);
    await using cluster = await joinCluster({
      archive: { url: archive.url, encrypt: false, ...recovering },
      bootstrap: "auto",
      log: { write: () => undefined },
    });
    archive.unmount();
    await until(() => cluster.status().state === "unavailable");
    assert.match(cluster.status().message, /does not serve without a lease/);
    await assert.rejects(cluster.put("k", "v", { timeoutMs: 300 }), unmounted);
    archive.mount();
    await until(() => cluster.status().state === "healthy");
    await cluster.put("k", "v");
  });
});
