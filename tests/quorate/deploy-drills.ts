/**
 * The program of `deploy-drills.test.ts`, for a network namespace of its own: `node deploy-drills.ts DRILL FOLDER [RELEASE]`. FOLDER has
 * the installed package, and RELEASE is the entry of an earlier one.
 */

import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Subprocess, until } from "@quorate/testkit";
import { appPath, DeployEvents } from "../support/deploy-events.ts";
import { Platform, type Pod } from "../support/deploy-platform.ts";

const [drill = "", project = "", release = ""] = process.argv.slice(2);
const folder = mkdtempSync(join(project, "run-"));
const entry = join(project, "node_modules/quorate/dist/index.js");

/** Makes dnsmasq the name server of this namespace. */
async function startPlatform(): Promise<Platform> {
  const [hosts, resolver] = [join(folder, "hosts"), join(folder, "resolv.conf")];
  writeFileSync(hosts, "");
  writeFileSync(resolver, "nameserver 127.0.0.1\n");
  execFileSync("mount", ["--bind", resolver, "/etc/resolv.conf"]);
  const flags = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/internal/"];
  const server = new Subprocess(["dnsmasq", ...flags, `--addn-hosts=${hosts}`]);
  await server.line(/read .*hosts/);
  const publish = (addresses: readonly string[]): void => {
    writeFileSync(hosts, addresses.map((address) => `${address} app.internal\n`).join(""));
    server.signal("SIGHUP");
  };
  return new Platform({ folder, entry, port: 2380, dns: { name: "app.internal", publish } });
}

async function step(platform: Platform, title: string, run: () => Promise<void>): Promise<void> {
  const beganMs = Date.now();
  await run();
  const { count, errors, longestMs } = platform.events.writesBetween(beganMs);
  console.log(
    `${title}: ${Date.now() - beganMs} ms, ${errors.length} of ${count} writes failed, the longest took ${longestMs} ms`,
  );
}

async function finish(platform: Platform): Promise<void> {
  await platform.settle();
  await platform.events.next("slot");
  await platform.events.check(platform.pods[0]?.pid ?? 0);
  console.log(
    `${platform.events.of("slot").length} slots and ${platform.events.of("write").length} writes were checked`,
  );
  await platform.stop([...platform.pods]);
}

const drills: Readonly<Record<string, () => Promise<void>>> = {
  async deploys() {
    await using platform = await startPlatform();
    await platform.start(3);
    const kill = (): Promise<void> =>
      platform
        .settle()
        .then(() => platform.replaceAndKill(10))
        .then(() => platform.settle());
    const kinds = [...Object.entries(platform.deploys), ["kill after the grace period", kill] as const];
    for (let count = 0; count < 30; count++) {
      const [name, deploy] = kinds[count % kinds.length] ?? assert.fail();
      await step(platform, name, deploy);
    }
    await step(platform, "3 to 1", () => platform.stop(platform.pods.slice(1)));
    platform.writeEveryMs = 1000;
    await step(platform, "1 to 40", () => platform.start(39));
    await platform.settle();
    const { status } = await platform.events.report(platform.pods[0]?.pid ?? 0);
    console.log(`${status?.members.length} of 40 replicas are members`);
    // The two that remain hold no data yet.
    const clients: Pod[] = [];
    for (const pod of platform.pods.toReversed())
      if (clients.length < 2 && (await platform.events.report(pod.pid)).status?.role === "client")
        clients.push(pod);
    await step(platform, "40 to 2", () =>
      platform.stop(platform.pods.filter((pod) => !clients.includes(pod))),
    );
    assert.equal(platform.pods.length, 2);
    await finish(platform);
  },

  async upgrade() {
    await using platform = await startPlatform();
    const inPlace = async (): Promise<void> => {
      for (const pod of [...platform.pods]) {
        await platform.stop([pod]);
        await platform.start(1, [pod.host]);
      }
    };
    platform.optionsOf = (host) => ({ name: host, dataDir: join(folder, host) });
    platform.entry = release;
    await platform.start(3);
    for (const [title, next] of [
      ["upgrade in place", entry],
      ["roll back in place", release],
    ] as const) {
      platform.entry = next;
      await step(platform, title, inPlace);
    }
    platform.entry = entry;
    platform.optionsOf = () => ({});
    await step(platform, "surge to temporary replicas", platform.deploys["surge"] ?? assert.fail());
    await finish(platform);
  },

  async pm2() {
    const events = new DeployEvents(folder);
    const env = {
      ...events.env(entry, { dataDir: join(folder, "data") }),
      ...{ PM2_HOME: join(folder, "pm2"), PM2_DISABLE_VERSION_CHECK: "true", PM2_DISCRETE_MODE: "true" },
    };
    const pm2 = (...args: string[]) =>
      promisify(execFile)(process.execPath, [join(project, "node_modules/pm2/bin/pm2"), ...args], { env });
    try {
      await pm2(
        "start",
        appPath,
        "--name",
        "app",
        "--instances",
        "4",
        "--wait-ready",
        "--listen-timeout",
        "30000",
        "--kill-timeout",
        "15000",
      );
      await until(() => events.of("ready").length === 4);
      const beganMs = Date.now();
      for (let count = 0; count < 3; count++) await pm2("reload", "app");
      await events.next("slot");
      assert.equal(events.of("ready").length, 16);
      await events.check(events.of("ready").at(-1)?.pid ?? 0);
      const { count, errors, longestMs } = events.writesBetween(beganMs);
      assert.deepEqual(errors, []);
      assert.equal(events.of("singleton-started", "singleton-ended").at(-1)?.event, "singleton-started");
      console.log(`three reloads: ${count} writes, the longest took ${longestMs} ms`);
    } finally {
      await pm2("kill");
    }
  },
};

execFileSync("ip", ["link", "set", "lo", "up"]);
await (drills[drill] ?? assert.fail(`there is no drill "${drill}"`))();
// The name server ends with this process.
process.exit();
