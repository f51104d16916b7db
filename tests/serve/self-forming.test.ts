/**
 * Real processes with identical command lines form, grow and heal a cluster under a client's writes. Only their
 * environment differs: name, data directory and address.
 */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { ClientError, connect } from "@quorate/client";
import type { AutopilotView } from "@quorate/operations/operator-requests";
import { freePorts, type Subprocess, scratch, until } from "@quorate/testkit";
import { quorate, run } from "@quorate/testkit/fixtures/processes";
import { Shell } from "../support/command-cluster-fixture.ts";

const names = "abcde".split("");
const ready = /"event":"ready"/;
/** The long drill compacts the logs before it damages the members, so that their states must be reconstructed from each other. */
const isLong = process.env["QUORATE_LONG_TESTS"] !== undefined;

/** Changes a byte wherever the log or the database in `folder` has `text`. False if it is nowhere. */
async function damage(folder: string, text: string): Promise<boolean> {
  let count = 0;
  for (const name of readdirSync(folder).filter((one) => /^(?:log-\d+|data\.mdb)$/.test(one))) {
    const bytes = readFileSync(join(folder, name));
    await using file = await open(join(folder, name), "r+");
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at + 1), count++)
      await file.write("#", at);
  }
  return count > 0;
}

/** Five machines. Each has two peer ports, to move between. */
async function machinesFor(context: TestContext) {
  const dir = scratch(context);
  const [clientPorts, firstPorts, secondPorts] = [await freePorts(5), await freePorts(5), await freePorts(5)];
  const secretFile = join(dir, "secret");
  writeFileSync(secretFile, "a secret that all of these nodes share\n");
  const processes = new Map<string, Subprocess>();
  const clientUrls = clientPorts.map((port) => `http://127.0.0.1:${port}`);
  let peerPorts = firstPorts;
  const start = (name: string, env: Readonly<Record<string, string>> = {}): Subprocess => {
    const at = names.indexOf(name);
    const args = ["serve", "--bootstrap-expect", "3", "--election-timeout", "1000"];
    const started = quorate(
      context,
      [...args, "--autopilot-stable-time", "1s", "--autopilot-dead-voter-time", "3s"],
      {
        // Stands in for a DNS name.
        QUORATE_JOIN: peerPorts
          .slice(0, 3)
          .map((port) => `localhost:${port}`)
          .join(),
        QUORATE_PEER_SECRET_FILE: secretFile,
        QUORATE_NAME: name,
        QUORATE_DATA_DIR: join(dir, name),
        QUORATE_LISTEN_PEER_URLS: `http://127.0.0.1:${peerPorts[at]}`,
        QUORATE_LISTEN_CLIENT_URLS: clientUrls[at] ?? "",
        ...(isLong ? { QUORATE_SNAPSHOT_COUNT: "50", QUORATE_SNAPSHOT_CATCHUP_ENTRIES: "10" } : {}),
        ...env,
      },
    );
    processes.set(name, started);
    return started;
  };
  const kill = async (name: string): Promise<void> => {
    processes.get(name)?.signal("SIGKILL");
    await processes.get(name)?.ended;
  };
  return { dir, clientUrls, secondPorts, processes, start, kill, move: () => (peerPorts = secondPorts) };
}

test("a cluster forms, grows and heals without a command, and loses no write", {
  timeout: 300_000,
}, async (context) => {
  const { dir, clientUrls, secondPorts, processes, start, kill, move } = await machinesFor(context);
  const shell = new Shell(clientUrls.join());
  const timed = async (what: string, step: () => Promise<unknown>): Promise<void> => {
    const startMs = performance.now();
    await step();
    context.diagnostic(`${what}: ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
  };
  let seen = "";
  const untilStatus = (holds: (view: AutopilotView) => boolean): Promise<AutopilotView> =>
    until(
      async () => {
        const { code, stdout, stderr } = await shell.run("autopilot status -w json");
        seen = stdout + stderr;
        const view = code === 0 ? (JSON.parse(stdout) as AutopilotView) : null;
        return view !== null && holds(view) && view;
      },
      () => `${holds.toString()} in ${seen}`,
    );

  await start("c").line(
    /"event":"join-waiting".*found 1 of 3 founders \(c\); 127\.0\.0\.1:\d+: connect ECONNREFUSED/,
  );
  await timed("form", () => Promise.all(["a", "b"].map((name) => start(name).line(ready))));

  const client = await connect({ endpoints: clientUrls, requestTimeoutMs: 2000 });
  context.after(() => client.close());
  const acknowledged: string[] = [];
  let isWriting = true;
  context.after(() => (isWriting = false));
  const writing = (async () => {
    for (let number = 0; isWriting; number++) {
      const key = `k/${number}`;
      const outcome = await client.put(key, key).catch((error: unknown) => error);
      if (!(outcome instanceof Error)) acknowledged.push(key);
      else if (!(outcome instanceof ClientError)) throw outcome;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  })();
  const untilWritten = (): Promise<boolean> => {
    const before = acknowledged.length;
    return until(() => acknowledged.length > before + 1);
  };

  await timed("grow to five", () => Promise.all(["d", "e"].map((name) => start(name).line(ready))));
  const grown = await untilStatus(({ members }) => members.length === 5);
  assert.deepEqual(
    grown.members.filter(({ role }) => role === "standby").map(({ name }) => name),
    ["d", "e"],
  );
  assert.equal(await new Shell(clientUrls[4] ?? "").ok("put through standby"), "OK\n");

  await timed("wipe a disk", async () => {
    await kill("b");
    rmSync(join(dir, "b"), { recursive: true });
    await start("b").line(ready);
    const formerId = grown.members.find(({ name }) => name === "b")?.id;
    await untilStatus(
      ({ members, failureTolerance }) => failureTolerance === 1 && members.every(({ id }) => id !== formerId),
    );
  });

  const victim =
    (await untilStatus(({ members }) => members.some(({ role }) => role === "leader"))).members.find(
      ({ role }) => role === "leader",
    )?.name ?? "";
  await timed("kill the leader for good", async () => {
    await kill(victim);
    await untilStatus(({ members }) =>
      members.some(({ name, role }) => name === victim && role === "standby"),
    );
    await untilWritten();
  });
  assert.match(
    await shell.ok("autopilot status"),
    new RegExp(`Z  ${victim} has not responded for \\d+ s, so . takes the vote of ${victim}\n`),
  );

  const living = names.filter((name) => name !== victim);
  await timed("restart all at new addresses", async () => {
    await Promise.all(living.map(kill));
    move();
    await Promise.all(living.map((name) => start(name).line(ready)));
    await untilWritten();
  });
  for (const name of living)
    await shell.eventually(
      "member list",
      new RegExp(`${name}, http://127.0.0.1:${secondPorts[names.indexOf(name)]},`),
    );

  const markOf = (key: string): string => `the value of ${key}.`;
  const valueOf = (key: string): string => markOf(key).padEnd(3000);
  const store = (key: string, value = valueOf(key)): Promise<unknown> =>
    until(() => client.put(key, value).catch(() => null));
  const hasOnDisk = (name: string, key: string): boolean =>
    readFileSync(join(dir, name, "state/data.mdb")).includes(markOf(key));
  for (const name of living) await store(`state/${name}`);
  if (isLong)
    for (let count = 0; count < 140; count++) await store(`filler/${count % 4}`, "f".repeat(1_000_000));
  for (const name of living) await store(`log/${name}`);
  await until(() => living.every((name) => hasOnDisk(name, `log/${name}`)));
  // Those pages may belong to an unfinished commit, which a restart discards. A later commit begins only after it.
  await store("later");
  await until(() => living.every((name) => hasOnDisk(name, "later")));
  const lastLines = (): string =>
    living
      .flatMap((name) =>
        [...(processes.get(name)?.stdout ?? []), ...(processes.get(name)?.stderr ?? [])].slice(-5),
      )
      .join("\n");
  await timed("damage log and state on every member", async () => {
    await Promise.all(living.map(kill));
    for (const name of living) {
      assert.ok(await damage(join(dir, name, "log"), markOf(`log/${name}`)));
      assert.ok(await damage(join(dir, name, "state"), markOf(`state/${name}`)));
    }
    for (const name of living) start(name);
    await Promise.all(
      living.map(async (name) => {
        const endpoints = [clientUrls[names.indexOf(name)] ?? ""];
        await using own = await until(() => connect({ endpoints }).catch(() => null));
        for (const key of living.flatMap((other) => [`state/${other}`, `log/${other}`]))
          assert.equal((await until(() => own.get(key).catch(() => null), lastLines)).text(), valueOf(key));
      }),
    );
    await untilWritten();
  });
  for (const name of living) {
    const { stdout, stderr } = processes.get(name) ?? assert.fail();
    const sources = await until(() => {
      const found = [...stdout, ...stderr].flatMap(
        (line) => /"event":"repaired".*"from":"([\w-]+)"/.exec(line)?.[1] ?? [],
      );
      return found.some((source) => source !== "own") && found;
    }, lastLines);
    context.diagnostic(`${name} was repaired from: ${sources.join(", ")}`);
    const logFile = join(dir, `${name}.log`);
    writeFileSync(logFile, [...stdout, ...stderr].join("\n"));
    if (name === living[0])
      assert.match(
        (await run(context, ["doctor", logFile])).stdout.join("\n"),
        /WARNING +. repaired its damaged data/,
      );
    const metrics = await (await fetch(`${clientUrls[names.indexOf(name)]}/metrics`)).text();
    assert.match(metrics, new RegExp(`^quorate_repairs_total\\S* ${sources.length}$`, "m"));
  }

  isWriting = false;
  await writing;
  for (const name of living) {
    const stored = new Set(
      (await new Shell(clientUrls[names.indexOf(name)] ?? "").ok("get k/ --prefix --print-value-only")).split(
        "\n",
      ),
    );
    assert.deepEqual(
      acknowledged.filter((key) => !stored.has(key)),
      [],
      `lost at ${name}`,
    );
  }
});

test("the autopilot obeys commands, a wrong secret is rejected, and a removed member rejoins", {
  timeout: 300_000,
}, async (context) => {
  const { dir, clientUrls, processes, start, kill } = await machinesFor(context);
  const shell = new Shell(clientUrls.slice(0, 3).join());
  await Promise.all("abc".split("").map((name) => start(name).line(ready)));
  await start("d").line(ready);
  writeFileSync(join(dir, "wrong"), "not the secret of these nodes");
  await start("e", { QUORATE_PEER_SECRET_FILE: join(dir, "wrong") }).line(
    /join-waiting.*the peer has another shared secret/,
  );

  assert.match(
    await shell.ok("autopilot pause"),
    /^The autopilot is paused: 3 of 3 wanted voters, failure tolerance \d\n$/,
  );
  assert.match(await shell.ok("autopilot voters 4"), /is paused: 3 of 4 wanted/);
  assert.match(await shell.ok("autopilot resume"), /is running/);
  const { stdout } = await shell.eventually(
    "autopilot status",
    /4 of 4 wanted voters[^]*set to 4 voters by [^]*so d becomes one/,
  );
  assert.doesNotMatch(stdout, / e /);
  await until(async () =>
    /^quorate_failure_tolerance\S* 1$/m.test(await (await fetch(`${clientUrls[0]}/metrics`)).text()),
  );

  const id = /^(\w+) +d /m.exec(stdout)?.[1] ?? "";
  await shell.eventually(`member remove ${id}`, /removed from cluster/);
  assert.equal((await processes.get("d")?.ended)?.code, 0);
  await start("d").line(ready);
  assert.deepEqual(
    readdirSync(join(dir, "d")).filter((name) => name.endsWith("state")),
    [`removed-${id}.state`, "state"],
  );
  for (const { stdout: lines, stderr } of processes.values())
    assert.doesNotMatch([...lines, ...stderr].join(), /nodes share|Correct the peer addresses/);

  for (const name of ["b", "c"]) await kill(name);
  for (const name of ["b", "c"]) rmSync(join(dir, name), { recursive: true });
  await Promise.all(
    ["b", "c"].map((name) => start(name).line(/the cluster has no quorum, and needs 1 of b, c/)),
  );
  await shell.eventually("doctor --cluster", /b and c are running, but not taking part[^]*lost majority/, 2);
  assert.match(await shell.ok("autopilot status"), /^The autopilot is waiting for a leader/);
});

test("startup fails if unauthenticated peers could join, or if flags conflict", async (context) => {
  const dir = scratch(context);
  const [port, clientPort] = await freePorts(2);
  writeFileSync(join(dir, "short"), "short\n");
  const refusals: readonly (readonly [string, RegExp])[] = [
    [
      `--join localhost --listen-peer-urls http://0.0.0.0:${port}`,
      /any host that reaches 0\.0\.0\.0:\d+ could join .*--peer-secret-file/,
    ],
    [
      `--join localhost --listen-peer-urls https://0.0.0.0:${port} --peer-auto-tls`,
      /any host that reaches 0\.0\.0\.0:\d+ could join .*--insecure/,
    ],
    ["--join http://localhost:2380", /--join http:\/\/localhost:2380: .* without a scheme/],
    ["--join localhost --initial-cluster a=http://127.0.0.1:1", /remove --initial-cluster/],
    ["--bootstrap-expect 3", /--bootstrap-expect 3 needs --join/],
    [
      `--join localhost --peer-secret-file ${join(dir, "short")}`,
      /the secret must have 16 to 4096 characters; create it with/,
    ],
  ];
  for (const [flags, reason] of refusals) {
    const env = {
      QUORATE_DATA_DIR: join(dir, "data"),
      QUORATE_LISTEN_CLIENT_URLS: `http://127.0.0.1:${clientPort}`,
    };
    const { code, stderr } = await run(context, ["serve", ...flags.split(" ")], {
      ...env,
      QUORATE_ADVERTISE_CLIENT_URLS: env.QUORATE_LISTEN_CLIENT_URLS,
    });
    assert.equal(code, 2, flags);
    assert.match(stderr.join("\n"), reason);
  }
});
