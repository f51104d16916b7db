/** `quorate init`, and the replicas and servers that wait for it. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { join as joinPath } from "node:path";
import { suite, type TestContext, test } from "node:test";
import { type JoinOptions, join, startServer } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { onlyMember, program, quorate, run } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";

const advice = /If this is the first start, run "npx quorate init" once; if not, check/;

const access = { secret: "a secret of some length", host: "127.0.0.1" };

function init(dataDir: string, ...args: string[]): ReturnType<typeof runCommand> {
  return runCommand(["init", `--endpoints=replica://${dataDir}`, ...args]);
}

/** Starts a replica, which stops after the test. `waiting` resolves when its log asks for the command. */
function startReplica(context: TestContext, options: JoinOptions) {
  const [abort, waiting] = [new AbortController(), Promise.withResolvers<void>()];
  const log = { write: (_level: string, message: string) => advice.test(message) && waiting.resolve() };
  const joined = join({ ...options, log, signal: abort.signal });
  const stop = (): Promise<void> => {
    abort.abort();
    return joined.then(
      (cluster) => cluster.close(),
      () => undefined,
    );
  };
  void joined.catch(() => undefined);
  context.after(stop);
  return { joined, waiting: waiting.promise, stop };
}

suite("init", { timeout: 240_000 }, () => {
  test("founds the cluster of waiting replicas once, and they wait again without their volumes", async (context) => {
    const [folder, ports] = [scratch(), await freePorts(3)];
    const peers = ports.map((port) => `127.0.0.1:${port}`);
    const dirOf = (at: number): string => joinPath(folder, `r${at}`);
    const optionsOf = (at: number): JoinOptions => ({
      ...access,
      ...{ peers, expect: 3, port: ports[at] ?? 0, dataDir: dirOf(at), name: `r${at}` },
    });
    const [first, second] = [startReplica(context, optionsOf(0)), startReplica(context, optionsOf(1))];
    await Promise.all([first.waiting, second.waiting]);
    const guest = startReplica(context, optionsOf(0));
    await guest.waiting;
    const early = await init(dirOf(0), "--command-timeout=1s");
    assert.equal(early.code, 1);
    assert.match(early.stderr, /found 2 of 3 founders/);
    assert.match(early.stdout, new RegExp(`^${peers[2]} +silent `, "m"));

    const third = startReplica(context, optionsOf(2));
    await third.waiting;
    const { stdout, code } = await init(dirOf(2), "-w=json", "--command-timeout=30s");
    assert.equal(code, 0);
    assert.partialDeepStrictEqual(JSON.parse(stdout), {
      ...{ outcome: "founded", archive: "none" },
      addresses: peers.map((address, at) => ({ address, state: "empty", detail: `r${at}` })),
    });
    await (await guest.joined).put("key", "kept");
    assert.equal((await (await second.joined).get("key"))?.text(), "kept");
    const again = await init(dirOf(1));
    assert.equal(again.code, 1);
    assert.match(again.stderr, /a cluster exists/);

    await guest.stop();
    await Promise.all([first, second, third].map(({ stop }) => stop()));
    rmSync(folder, { recursive: true });
    context.after(() => rmSync(folder, { recursive: true }));
    const late = { log: { write() {} }, startTimeoutMs: 10_000 };
    await Promise.all(
      [0, 1, 2].map((at) =>
        assert.rejects(join({ ...optionsOf(at), ...late }), { code: "timeout", message: advice }),
      ),
    );
  });

  test("a lone replica waits at an empty archive, and recovers from a used one without the command", async (context) => {
    const [url, folder, { TMPDIR }] = [scratch(context), scratch(context), process.env];
    context.after(() =>
      TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
    );
    process.env["TMPDIR"] = folder;
    const archive = { url, autoRecover: true, secret: "the secret of the archive" };
    const first = startReplica(context, { archive });
    await first.waiting;
    const { stdout, code } = await init(joinPath(folder, readdirSync(folder)[0] ?? ""));
    assert.deepEqual([stdout.split("\n")[0], code], ["The archive is empty.", 0]);
    await (await first.joined).put("key", "kept");
    await first.stop();
    const second = startReplica(context, { archive });
    assert.equal((await (await second.joined).get("key"))?.text(), "kept");
    await second.stop();

    const [port = 0] = await freePorts(1);
    const dataDir = joinPath(folder, "data");
    const manual = { ...archive, autoRecover: false };
    const third = startReplica(context, {
      archive: manual,
      dataDir,
      peers: `127.0.0.1:${port}`,
      port,
      expect: 1,
      insecure: true,
    });
    const refused = await init(dataDir, "--command-timeout=30s");
    assert.equal(refused.code, 1);
    assert.match(refused.stderr, /the archive has been used/);
    await third.stop();
  });

  test("passes over a listed address that is dead, and no other", async (context) => {
    const peers = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const dirs = [scratch(context), scratch(context)] as const;
    const servers = dirs.map((dataDir, at) =>
      startServer({
        ...{ name: `s${at}`, dataDir, join: peers, expect: 2 },
        ...{ listenPeerUrls: [`http://${peers[at]}`], listenClientUrls: [] },
      }),
    );
    const stray = await init(dirs[0], "--without=127.0.0.1:1", "--command-timeout=30s");
    assert.match(stray.stderr, /--without 127.0.0.1:1 is not a listed address/);
    assert.equal(stray.code, 128);
    assert.match((await init(dirs[0])).stderr, new RegExp(`run "quorate init --without ${peers[2]}"$`, "m"));
    assert.equal((await init(dirs[0], `--without=${peers[2]}`)).code, 0);
    await Promise.all((await Promise.all(servers)).map((server) => server.stop()));
  });

  test("reports the member of a static list that it has passed over", async (context) => {
    const [a = "", b = "", c = ""] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
    const dirs = { a: scratch(context), b: scratch(context) };
    const servers = Object.entries(dirs).map(([name, dataDir]) =>
      startServer({ name, dataDir, peers: { a, b, c }, listenClientUrls: [] }),
    );
    const { stdout, code } = await init(dirs.a, `--without=${c}`, "--command-timeout=30s");
    await Promise.all((await Promise.all(servers)).map((server) => server.stop()));
    assert.equal(code, 0);
    assert.match(stdout, new RegExp(`^${c} +silent.*passed over`, "m"));
  });

  test("a server has a private socket for as long as it runs, which another start leaves alone", async (context) => {
    const folder = scratch(context);
    const { flags, client, peer } = await onlyMember(folder);
    const [dataDir, socket] = [joinPath(folder, "a"), joinPath(folder, "a/share/init")];
    const args = ["serve", ...flags, "--join", peer.slice("http://".length), "--expect=1"];
    const server = quorate(context, args);
    await server.line(/first start, run \\?"quorate init/);
    assert.equal(statSync(joinPath(dataDir, "share")).mode & 0o777, 0o700);
    await until(async () => /quorate init/.test(await (await fetch(`${client}/readyz?verbose`)).text()));
    assert.equal((await run(context, args)).code, 1);
    assert.equal((await init(dataDir)).code, 0);
    assert.ok((await fetch(`${client}/readyz`)).ok);
    assert.match((await init(dataDir)).stderr, /a cluster exists/);
    await server.stop("SIGTERM");
    assert.equal(existsSync(socket), false);
    const { code, stderr } = await run(context, [...args, "--bootstrap-expect=3"]);
    assert.equal(code, 2);
    assert.match(stderr.join(), /--expect.* and --bootstrap-expect.* differ/);
  });

  // The command finds every node of its user in its network namespace.
  const isolate = ["unshare", "--map-root-user", "--net", "sh", "-c"] as const;
  const skip =
    spawnSync(isolate[0], [...isolate.slice(1), "ip link set lo up"]).status !== 0 && "no network namespaces";
  test("finds local servers without flags, and asks for a choice between two clusters", {
    skip,
  }, async (context) => {
    const folder = scratch(context);
    const serve = (name: string, port: number): string =>
      `"$@" serve --name ${name} --data-dir ${folder}/${name} --expect 1 --join 127.0.0.1:${port} --listen-peer-urls http://127.0.0.1:${port} --listen-client-urls http://127.0.0.1:${port + 1} 2>/dev/null & ${name}=$!`;
    const script = `ip link set lo up
      ${serve("a", 2380)}
      "$@" init --command-timeout 60s
      ${serve("b", 2390)}
      until [ -S ${folder}/b/share/init ]; do sleep 0.1; done
      "$@" init 2>&1
      kill $a $b; wait`;
    const env = { PATH: process.env["PATH"], TMPDIR: folder };
    const shell = new Subprocess([...isolate, script, "sh", process.execPath, program], {
      test: context,
      env,
    });
    await shell.ended;
    assert.match(
      shell.stdout.join("\n"),
      /Founded a new cluster.*several clusters.*--endpoints replica:\/\/\S+\/b +# b/s,
    );
  });
});
