/**
 * `quorate registry` with real members, and instances that are real servers on loopback.
 */

import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { createClient } from "@quorate/client";
import {
  DeregisterRequest,
  FollowRequest,
  type ListInstancesResponse,
  registryService,
} from "@quorate/etcd-api";
import { RegistryCalls } from "@quorate/operations/registry-calls";
import { freePort, scratch } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { etcdIsAbsent, startEtcd } from "@quorate/testkit/fixtures/etcd";
import {
  clusterSettings,
  singleSettings,
  startTestServer,
} from "@quorate/testkit/fixtures/server/server-fixture";
import { type CommandResult, runCommand, startCommand } from "../support/run-client-command.ts";

type Call = (...args: string[]) => Promise<CommandResult>;

/** `quorate registry …` at an endpoint. */
function at(endpoint: string | undefined): Call {
  return (...args) => runCommand(["registry", "--endpoints", endpoint ?? "", ...args]);
}

/** What a command prints when it succeeds. */
async function printed(result: Promise<CommandResult>): Promise<string> {
  const { stdout, stderr, code } = await result;
  assert.equal(code, 0, stderr);
  return stdout;
}

/** Starts an HTTP instance that responds with a text, and returns its port. */
async function answering(body: string, status = 200): Promise<string> {
  const server = createServer((_request, response) => response.writeHead(status).end(body));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  after(() => server.close().closeAllConnections());
  return String((server.address() as AddressInfo).port);
}

describe("the registry of one member", () => {
  let endpoint: string;
  let call: Call;
  before(async () => {
    const server = await startTestServer(await singleSettings());
    endpoint = server.urls[0] as string;
    call = at(endpoint);
  });

  test("an instance is registered, listed, shown and removed", async () => {
    const flags = [
      "--address",
      "10.0.0.1",
      "--port",
      "80",
      "--zone",
      "a",
      "--tags",
      "v2,blue",
      "--meta",
      "build=7",
    ];
    const registered = await call("register", "web", ...flags, "--checks", "ttl=1m");
    assert.equal(registered.stdout, "web-10.0.0.1-80 is registered: web at 10.0.0.1:80\n");
    const services = await call("list");
    assert.equal(
      services.stdout,
      "SERVICE  INSTANCES  HEALTHY  PROTECTED  TAGS\nweb              1        1          0  blue,v2\n",
    );
    assert.equal(
      services.stderr,
      "default is always available; response from a: quorum, all members reachable\n",
    );
    assert.match(
      await printed(call("list", "web")),
      /^ID +ADDRESS +HEALTH +ZONE +OWNER +SINCE +AGE\nweb-10\.0\.0\.1-80 +10\.0\.0\.1:80 +passing +a +a +\d+s +\d+s\n$/,
    );
    const all = await printed(call("show", "web-10.0.0.1-80"));
    assert.match(all, /^web-10\.0\.0\.1-80 of web in default\n {2}health +passing for \d+s, gets calls\n/);
    assert.match(all, /\n {2}meta +build=7\n/);
    assert.match(all, /\n {2}ttl: passing for \d+s\n {4}heartbeat required every 1m\n/);
    assert.equal(await printed(call("deregister", "web-10.0.0.1-80")), "web-10.0.0.1-80 is deregistered\n");
    const gone = await call("show", "web-10.0.0.1-80");
    assert.equal(gone.code, 1);
    assert.match(
      gone.stderr,
      /^Error: there is no instance web-10\.0\.0\.1-80 in default; 'quorate registry list/,
    );
    const nothing = await call("list");
    assert.deepEqual([nothing.stdout, nothing.code], ["", 0]);
    assert.match(nothing.stderr, /^default has no services/);
  });

  test("JSON output has every field, including empty ones", async () => {
    await printed(call("register", "db", "--id", "db-1", "--address", "10.0.0.2", "-n", "json"));
    const list = JSON.parse(await printed(call("list", "db", "-n", "json", "-w", "json"))) as {
      readonly instances: readonly Record<string, unknown>[];
      readonly standing: unknown;
    };
    const [{ fence, registered_ms, ...rest } = {}] = list.instances;
    assert.ok(Number(fence) > 0 && Number(registered_ms) > 0);
    assert.deepEqual(rest, {
      ...{ namespace: "json", service: "db", id: "db-1", address: "10.0.0.2", port: 0 },
      ...{ health: "passing", offered: true, tags: [], meta: {}, zone: "", node: "", tagged_addresses: {} },
      ...{ weight: 1, warning_weight: 1, seq: 1, owner: "a", draining: false, maintenance: null },
      ...{ protection: null, flapping: null, checks: [] },
    });
    assert.deepEqual(list.standing, {
      mode: "ap",
      member: "a",
      quorum: true,
      age_ms: 0,
      missing_members: [],
    });
    const services = JSON.parse(await printed(call("list", "-n", "json", "-w", "json"))) as object;
    assert.deepEqual(services, {
      namespace: "json",
      services: [{ name: "db", tags: [], instances: 1, healthy: 1, protected: 0 }],
      standing: list.standing,
    });
  });

  test("a drain lists unconfirmed watchers, and completes when all have confirmed", async () => {
    await printed(call("register", "api", "--id", "api-1", "--address", "10.0.0.3"));
    await using client = createClient({ endpoints: [endpoint] });
    const { stream } = await client.rpcDuplex(registryService.methods.follow, { requiresLeader: false });
    stream.send(FollowRequest.create({ service: "api", client: "a test" }));
    const lists = stream[Symbol.asyncIterator]();
    const next = async (): Promise<ListInstancesResponse> => {
      const result = await lists.next();
      assert.ok(result.done !== true);
      return result.value;
    };
    assert.equal((await next()).instances[0]?.offered, true);
    const late = await call("drain", "api-1", "--deadline", "100ms");
    assert.equal(late.code, 5);
    assert.match(
      late.stdout,
      /^api-1 is hidden, but these may still send calls to it:\n {2}a test at 127\.0\.0\.1:\d+\n$/,
    );
    const { instances, index } = await next();
    assert.equal(instances[0]?.offered, false);
    stream.send(FollowRequest.create({ confirmedIndex: index }));
    assert.equal(await printed(call("drain", "api-1")), "api-1 is drained: it receives no more calls\n");
    assert.equal((await call("drain", "api-2")).code, 1);
  });

  test("a drain that has been sent is repeated only with a fence, which spares a successor", async (context) => {
    await printed(call("register", "cart", "--id", "cart-1", "--address", "10.0.0.3"));
    const proxy = new Proxy(endpoint);
    await proxy.start();
    context.after(() => proxy.stop());
    await using client = createClient({ endpoints: [proxy.url] });
    const drain = (fence: number) =>
      new RegistryCalls(client, "default").drain("cart-1", 1, context.signal, fence);
    const { fence } = await drain(0);
    proxy.cutsLeft = 1;
    assert.equal((await drain(fence)).known, true);
    proxy.cutsLeft = 1;
    await assert.rejects(drain(0), { outcome: "unknown" });
  });

  test("an instance is kept alive, re-registers after a loss, and deregisters gracefully", async () => {
    const port = await answering("");
    const flags = ["--id", "kept-1", "--address", "127.0.0.1", "--port", port, "--checks", "ttl=300ms"];
    const kept = startCommand(["registry", "register", "kept", "--keep", ...flags, "--endpoints", endpoint]);
    await kept.printed((text) => text === `kept-1 is registered: kept at 127.0.0.1:${port}\n`);
    const fence = async (): Promise<number> => {
      const { stdout } = await call("show", "kept-1", "-w", "json");
      return stdout === ""
        ? 0
        : (JSON.parse(stdout) as { readonly instance: { readonly fence: number } }).instance.fence;
    };
    const first = await fence();
    await using client = createClient({ endpoints: [endpoint] });
    await client.rpc(registryService.methods.deregister, DeregisterRequest.create({ id: "kept-1" }));
    let second = 0;
    while (second <= first) second = await fence();
    await kept.reported((text) => text.includes("is registered again"));
    kept.interrupt();
    const { code, stderr } = await kept.result;
    assert.equal(code, 0);
    assert.match(
      stderr,
      /^kept-1 had lost its registration, and is registered again\nkept-1 is draining\nkept-1 is drained: /,
    );
    assert.equal(await fence(), 0);
  });

  test("a command is registered while it runs, and its exit code is passed on", async () => {
    const script = 'echo "$QUORATE_INSTANCE_ID $((QUORATE_FENCING_TOKEN > 0))"; exit 7';
    const address = ["--id", "job-1", "--address", "127.0.0.1"];
    const result = await call("register", "job", ...address, "--", "sh", "-c", script);
    assert.deepEqual([result.stdout, result.code], ["job-1 1\n", 7]);
    assert.equal((await call("show", "job-1")).code, 1);
  });

  test("a signal also stops the server behind a wrapper that does not pass it on", async () => {
    const server = "trap 'echo stopped; exit' TERM; echo started; sleep 20 & wait";
    const flags = ["--address", "127.0.0.1", "--endpoints", endpoint];
    const kept = startCommand([
      "registry",
      "register",
      "wrapped",
      ...flags,
      "--",
      "sh",
      "-c",
      `sh -c "${server}"; true`,
    ]);
    await kept.printed((text) => text.includes("started"));
    kept.interrupt();
    assert.equal((await kept.result).stdout, "started\nstopped\n");
  });

  test("after a wrapper that handles the signal, only a server that did not get it is signalled", async (context) => {
    const env = {
      PATH: process.env["PATH"] ?? "",
      DONE: join(scratch(context), "done"),
      MISSED: `trap 'echo stopped' TERM; sleep 40 & echo started; wait; : > "$DONE"`,
      // It drains until the other has exited, and a second signal would kill it.
      DRAINING: `trap 'trap - TERM' TERM; echo started; until [ -e "$DONE" ]; do sleep 0.1; done; echo drained`,
    };
    // Like yarn 1, it signals its children and exits at once.
    const wrapper = `trap 'kill $shell $!; exit 1' TERM; sh -c 'sh -c "$MISSED"; true' & shell=$!; sh -c "$DRAINING" & wait`;
    const flags = ["--address", "127.0.0.1", "--endpoints", endpoint];
    const kept = startCommand(["registry", "register", "yarn", ...flags, "--", "sh", "-c", wrapper], { env });
    await kept.printed((text) => text === "started\nstarted\n");
    kept.interrupt();
    assert.equal((await kept.result).stdout, "started\nstarted\nstopped\ndrained\n");
  });

  test("repair keeps a UDP service without a check until its port is closed", async () => {
    const port = await freePort();
    const repair = () => call("repair", "-n", "udp", "--yes");
    await printed(call("register", "statsd", "-n", "udp", "--address", "127.0.0.1", "--port", String(port)));
    {
      await using socket = createSocket("udp4").bind(port, "127.0.0.1");
      await once(socket, "listening");
      const { stdout, stderr } = await repair();
      assert.doesNotMatch(stdout, /deregister/);
      assert.match(stderr, /it may serve UDP/);
    }
    assert.match((await repair()).stdout, /is deregistered/);
  });

  test("watch prints a line for each change, and no drain waits for it", async () => {
    const register = (...more: string[]) =>
      call("register", "cache", "--id", "cache-1", "--address", "10.0.0.4", ...more);
    await printed(register());
    const watch = startCommand(["registry", "watch", "cache", "--endpoints", endpoint]);
    const json = startCommand(["registry", "watch", "cache", "-w", "json", "--endpoints", endpoint]);
    await watch.printed((text) => /^\S+ {2}cache-1 {2}10\.0\.0\.4 {2}passing\n$/.test(text));
    await json.printed((text) => text.startsWith('{"change":"present",'));
    await printed(register("--port", "81"));
    await watch.printed((text) => text.endsWith("  cache-1  10.0.0.4:81  passing, changed\n"));
    await printed(call("drain", "cache-1"));
    await watch.printed((text) => text.endsWith("  passing -> passing, draining\n"));
    await printed(call("deregister", "cache-1"));
    await watch.printed((text) => text.endsWith("  cache-1  10.0.0.4:81  removed\n"));
    await json.printed((text) => text.split("\n").length === 5);
    watch.interrupt();
    json.interrupt();
    assert.equal((await watch.result).code, 0);
    const changes = (await json.result).stdout
      .trim()
      .split("\n")
      .map((line) => (JSON.parse(line) as { readonly change: string }).change);
    assert.deepEqual(changes, ["present", "changed", "changed", "removed"]);
  });

  test("verify probes the instances, and repair fixes what it can", async () => {
    const here = ["--address", "127.0.0.1", "-n", "asked"];
    const register = async (id: string, port: string, ...more: string[]): Promise<void> => {
      await printed(call("register", "pay", "--id", id, "--port", port, ...here, ...more));
    };
    await register("pay-1", await answering('{"service":"pay","id":"pay-1","role":"primary"}'));
    assert.equal(await printed(call("verify", "-n", "asked")), "1 instance probed, all as registered\n");
    await register("pay-2", await answering('{"service":"pay","id":"pay-9"}'));
    const mild = await call("verify", "-n", "asked", "--http", "/health");
    assert.equal(mild.code, 7);
    assert.match(mild.stdout, /^warning +pay-2 of pay at \S+ is not at its address: pay-9 responds there\n/);
    assert.match(
      mild.stdout,
      /\nwarning +pay-9 of pay at \S+ is running, but is not registered\n2 instances probed/,
    );
    await register("pay-3", await answering('{"id":"pay-3","role":"primary"}'));
    await register("pay-4", String(await freePort()));
    const severe = await call("verify", "-n", "asked", "--http", "/health", "-w", "json");
    assert.equal(severe.code, 8);
    const { differences } = JSON.parse(severe.stdout) as {
      readonly differences: readonly {
        readonly kind: string;
        readonly id: string;
        readonly severity: string;
      }[];
    };
    assert.deepEqual(
      differences.map(({ kind, id, severity }) => `${severity} ${kind} ${id}`),
      [
        "critical two-primaries ",
        "critical dead pay-4",
        "warning wrong-address pay-2",
        "warning missing pay-9",
      ],
    );

    const repair = ["repair", "-n", "asked", "--http", "/health"];
    const planned = await call(...repair, "--dry-run");
    assert.equal(planned.code, 7);
    assert.match(
      planned.stdout,
      /^1\. deregister pay-4 of pay .*\n {3}.*\n2\. deregister pay-2 of pay .*\n {3}.*\n$/,
    );
    assert.match(
      planned.stderr,
      /- pay has 2 instances that claim to be primary: pay-1 at \S+, pay-3 at \S+; stop all but one/,
    );
    const unasked = await call(...repair);
    assert.equal(unasked.code, 128);
    assert.match(unasked.stderr, /add --yes to do it/);
    const done = await call(...repair, "--yes");
    assert.match(done.stdout, /\n1\. pay-4 is deregistered\n2\. pay-2 is deregistered\n$/);
    const left = JSON.parse(await printed(call("list", "-n", "asked", "-w", "json"))) as object;
    assert.partialDeepStrictEqual(left, { services: [{ name: "pay", instances: 2 }] });
  });

  test("a namespace can be CP or AP, and verify identifies the primary in a CP one", async () => {
    assert.match(await printed(call("namespace", "core", "--mode", "cp")), /^core is consistent: /);
    const register = async (id: string, ...more: string[]): Promise<CommandResult> => {
      const port = await answering(`{"id":"${id}","role":"primary"}`);
      const flags = [
        "--id",
        id,
        "--address",
        "127.0.0.1",
        "--port",
        port,
        "-n",
        "core",
        "--checks",
        "ttl=1m",
      ];
      return call("register", "db", ...flags, ...more);
    };
    for (let code = 1; code !== 0;) ({ code } = await register("db-1", "--role", "primary"));
    const second = await register("db-2", "--role", "primary");
    assert.equal(second.code, 1);
    assert.match(second.stderr, /db-1 is primary of db/);
    assert.equal((await register("db-2")).code, 0);
    for (let text = ""; !text.includes("2");) text = (await call("list", "-n", "core")).stdout;
    const verified = await call("verify", "-n", "core", "--http", "/health");
    assert.equal(verified.code, 8);
    assert.match(
      verified.stdout,
      /^critical  db-2 of db at \S+ claims to be primary, but db-1 holds that role\n/,
    );
    assert.match(await printed(call("namespace")), /^NAMESPACE.*\n(?:.*\n)*core +cp +1 /);
  });

  test("invalid arguments are rejected before anything is sent", async () => {
    const cases: readonly (readonly [string, number, RegExp])[] = [
      ["register", 128, /needs the name of a service/],
      ["register web --port 70000", 4, /--port 70000: give a port from 1 to 65535/],
      ["register web --meta x", 4, /--meta x: give name=value/],
      ["register web --checks smoke=1", 4, /--checks smoke=1: give http=…, tcp=…/],
      ["register web --address h --checks http", 4, /give the whole address, or a --port/],
      ["register web --address h --checks ttl=soon", 4, /expected a duration/],
      ["drain web-1 --deadline 1h", 4, /at most 10m/],
      ["verify --http health", 4, /give a path, as in \/health/],
      ["namespace --mode cp", 128, /needs the name of a namespace/],
      ["namespace core --mode ca", 4, /--mode ca: give ap or cp/],
      ["repair --every 1m", 128, /--every needs --yes/],
      ["list a b", 128, /too many arguments at "b"/],
    ];
    for (const [args, code, expected] of cases) {
      const result = await call(...args.split(" "));
      assert.equal(result.code, code, `${args}: ${result.stderr}`);
      assert.match(result.stderr, expected, args);
    }
  });
});

test("registry diff shows differences between partitioned members, and none after healing", async (context) => {
  const settings = await clusterSettings(["a", "b"]);
  const proxies = await Promise.all(
    settings.map(async ({ listenPeerUrls: [url = ""] }) => {
      const proxy = new Proxy(url);
      await proxy.start();
      context.after(() => proxy.stop());
      return proxy;
    }),
  );
  const initialCluster = settings.map(({ name }, index) => ({ name, peerUrls: [proxies[index]?.url ?? ""] }));
  const servers = await Promise.all(
    settings.map((each, index) => {
      return startTestServer({ ...each, initialCluster, advertisePeerUrls: [proxies[index]?.url ?? ""] });
    }),
  );
  const [a, b] = servers.map((server) => server.urls[0] ?? "");
  const both = at(`${a},${b}`);
  for (let text = ""; !text.startsWith("no differences in default, as a, b see it");)
    text = (await both("diff")).stdout;
  await Promise.all(proxies.map((proxy) => proxy.stop()));
  const web = ["register", "web", "--address", "10.0.0.1"];
  await printed(at(a)(...web, "--id", "here"));
  await printed(at(b)(...web, "--id", "there"));
  let cut: CommandResult;
  do cut = await both("diff");
  while (cut.code !== 7);
  assert.match(
    cut.stdout,
    /\nhere +web +a +passing +\d+ +1 +a +\d+s\nhere +web +b +not there +\S+ +\S+ +\S+ +\S+\nthere +web +b +/,
  );
  const alone = await at(a)("diff");
  assert.match(alone.stderr, /^a cannot reach b: add the endpoint of b\n$/);
  const warning =
    /response from a: no quorum, b unreachable for \d+s; later changes at those members are missing\n$/;
  for (let text = ""; !warning.test(text);) text = (await at(a)("list")).stderr;
  await Promise.all(proxies.map((proxy) => proxy.start()));
  for (let code = -1; code !== 0;) ({ code } = await both("diff"));
  assert.match(await printed(at(b)("list", "web")), /\nhere .*\nthere /);
});

test("registry commands report that etcd has no registry", { skip: etcdIsAbsent }, async () => {
  const etcd = await startEtcd();
  after(() => etcd.stop());
  const { stderr, code } = await at(etcd.hosts)("list");
  assert.equal(code, 1);
  assert.match(stderr, /^Error: this server has no service registry: it is etcd, or an older Quorate/);
});
