/**
 * Starts members with the exact command lines and variables in deploy/, with local addresses in place of those of pods
 * and hosts.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { connect } from "@quorate/client";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { program, quorate, run } from "@quorate/testkit/fixtures/processes";
import { parse, parseAllDocuments } from "yaml";
import { keepWriting } from "../support/keep-writing.ts";

const deploy = resolve(import.meta.dirname, "../../deploy");
const read = (file: string): string => readFileSync(join(deploy, file), "utf8");
const { version } = JSON.parse(read("../package.json")) as { version: string };
const ready = /ready to serve client requests/;
const credentials = { username: "root", password: "the password of root" };
/** As a Windows editor saves it. */
const passwordFile = `\ufeff${credentials.password}\r\n`;
/** The variables that the image sets in every container. */
const imageVariables = Object.fromEntries(
  [...read("container/Dockerfile").matchAll(/^ENV (\w+)=(.*)$/gm)].map(([, name = "", value = ""]) => [
    name,
    value,
  ]),
);

/** The manifest fields that the tests read. */
type Manifest = {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly clusterIP?: string;
    readonly publishNotReadyAddresses?: boolean;
    readonly maxUnavailable?: number;
    readonly replicas?: number;
    readonly serviceName?: string;
    readonly podManagementPolicy?: string;
    readonly template?: { readonly spec: { readonly containers: readonly Container[] } };
  };
};
type Probe = { readonly httpGet: { readonly path: string; readonly port: string } };
type Container = {
  readonly args: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
  }[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly livenessProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle: { readonly preStop: { readonly exec: { readonly command: readonly string[] } } };
};

/** Maps a member's ports in the deployment files to local ports. */
type Ports = ReadonlyMap<number, number>;

async function portsFor(count: number): Promise<readonly Ports[]> {
  const ports = await freePorts(count * 3);
  return Array.from({ length: count }, (_, at) => {
    const own = ports.slice(at * 3, at * 3 + 3) as [number, number, number];
    return new Map([2379, 2380, 2381].map((port, position) => [port, own[position] as number]));
  });
}

/** Maps another machine's `host:port` to its local equivalent. */
function here(text: string, hosts: ReadonlyMap<string, Ports>): string {
  return text.replaceAll(/([\w.-]+):(23\d\d)\b/g, (found, host: string, port: string) => {
    const own = hosts.get(host)?.get(Number(port));
    return own === undefined ? found : `127.0.0.1:${own}`;
  });
}

/** Shows that new members wait, and founds their cluster. In a container, the command would find the directory by itself. */
async function init(context: TestContext, members: readonly Subprocess[]): Promise<void> {
  for (const member of members) await member.line(/If this is the first start, run/);
  const [, dataDir] = /"dataDir":"([^"]+)"/.exec(members[0]?.stderr.join("\n") ?? "") ?? [];
  const { code, stderr } = await run(context, ["init", `--endpoints=replica://${dataDir}`]);
  assert.equal(code, 0, stderr.join("\n"));
}

async function assertRejectsForeignPages(member: Subprocess | undefined): Promise<void> {
  const [, url] = /listening for clients at (http:[\d/.:]+)/.exec(member?.stderr.join("\n") ?? "") ?? [];
  const headers = { origin: "http://other.example" };
  const response = await fetch(`${url}/v3/kv/range`, { method: "POST", headers, body: '{"key":"YQ=="}' });
  assert.match(await response.text(), /are not allowed; list that origin in --cors/);
}

/** Anonymous callers get health checks and metrics, and no keys. Root logs in as the README shows. */
async function assertRequiresLogin(context: TestContext, members: readonly Subprocess[]): Promise<void> {
  const urls = members.map(
    ({ stderr }) => /listening for clients at (http:[\d/.:]+)/.exec(stderr.join("\n"))?.[1],
  );
  for (const url of urls) {
    const response = await fetch(`${url}/v3/kv/range`, { method: "POST", body: '{"key":"YQ=="}' });
    assert.match(await response.text(), /user name is empty/);
    for (const path of ["/health", "/metrics"])
      assert.equal((await fetch(`${url}${path}`)).status, 200, path);
  }
  const file = join(scratch(context), "root-password");
  writeFileSync(file, passwordFile);
  const command = `"${process.execPath}" "${program}" --endpoints ${urls.join()} --user root endpoint status < "${file}"`;
  const status = new Subprocess(["sh", "-c", command], { test: context });
  assert.equal((await status.ended).code, 0, status.stderr.join("\n"));
  for (const { stderr } of members) assert.ok(!stderr.join().includes(credentials.password));
}

describe("kubernetes", () => {
  const manifests = parseAllDocuments(read("kubernetes/quorate.yaml")).map((document) => {
    assert.deepEqual(document.errors, []);
    return document.toJS() as Manifest;
  });
  const named = (kind: string, name = "quorate"): Manifest["spec"] => {
    const found = manifests.find((each) => each.kind === kind && each.metadata.name === name);
    assert.ok(found, `${kind} ${name}`);
    return found.spec;
  };
  const set = named("StatefulSet");
  const [container] = (set.template?.spec.containers ?? []) as [Container];
  const replicas = set.replicas ?? 0;

  test("pods resolve each other before they are ready, start in parallel, and stop one at a time", () => {
    const members = named("Service", set.serviceName);
    assert.deepEqual([members.clusterIP, members.publishNotReadyAddresses], ["None", true]);
    assert.equal(set.podManagementPolicy, "Parallel");
    assert.equal(named("PodDisruptionBudget").maxUnavailable, 1);
  });

  const noKubectl =
    spawnSync("kubectl", ["version", "--client"]).error === undefined ? false : "kubectl is not installed";
  test("kubectl recognizes every field of the StatefulSet", { skip: noKubectl }, (context) => {
    const dir = scratch(context);
    const file = join(dir, "set.yaml");
    const written = parseAllDocuments(read("kubernetes/quorate.yaml")).find(
      (document) => (document.toJS() as Manifest).kind === "StatefulSet",
    );
    writeFileSync(file, String(written));
    // A local change, which contacts no cluster.
    const args = ["set", "image", "--local", "-f", file, "quorate=other", "-o", "json"];
    const env = { PATH: process.env["PATH"], HOME: dir, KUBECONFIG: "/dev/null" };
    const { stdout, stderr } = spawnSync("kubectl", args, { env, encoding: "utf8" });
    assert.equal(stderr, "");
    const taken = JSON.parse(stdout.replace('"image": "other"', `"image": "quorate:${version}"`)) as unknown;
    assert.partialDeepStrictEqual(taken, written?.toJS() as object);
  });

  /** Starts pods as Kubernetes does. */
  async function pods(context: TestContext): Promise<{
    readonly start: (ordinal: number) => Subprocess;
    readonly isOk: (ordinal: number, probe: Probe) => Promise<boolean>;
    /** Runs the preStop hook, and resolves with its exit code. */
    readonly beforeStop: (ordinal: number) => Promise<number>;
    readonly endpoints: readonly string[];
  }> {
    const dir = scratch(context);
    // As in the image.
    const command = join(dir, "quorate");
    writeFileSync(command, `#!/bin/sh\nexec "${process.execPath}" "${program}" "$@"\n`, { mode: 0o755 });
    writeFileSync(join(dir, "sleep"), "#!/bin/sh\nexec /bin/sleep 0.1\n", { mode: 0o755 });
    writeFileSync(join(dir, "secret"), "the secret of the pods");
    writeFileSync(join(dir, "root-password"), passwordFile);
    const ports = await portsFor(replicas);
    const nameOf = (ordinal: number): string => `quorate-${ordinal}`;
    const hosts = new Map(ports.map((own, at) => [`${nameOf(at)}.${set.serviceName}.default.svc`, own]));
    const fields: Readonly<Record<string, (ordinal: number) => string>> = {
      "metadata.name": nameOf,
      "metadata.namespace": () => "default",
      "spec.nodeName": (ordinal) => `node-${ordinal}`,
    };
    const variablesOf = (ordinal: number): ReadonlyMap<string, string> =>
      new Map([
        ...Object.entries(imageVariables),
        ...container.env.map(({ name, value, valueFrom }): [string, string] => [
          name,
          value?.replace("/etc/quorate", dir) ?? fields[valueFrom?.fieldRef.fieldPath ?? ""]?.(ordinal) ?? "",
        ]),
      ]);
    return {
      endpoints: ports.map((own) => `http://127.0.0.1:${own.get(2379)}`),
      start(ordinal) {
        const own = ports[ordinal] as Ports;
        const variables = variablesOf(ordinal);
        const args = container.args.map((arg) =>
          here(
            arg
              .replaceAll(/\$\((\w+)\)/g, (found, name: string) => variables.get(name) ?? found)
              // The headless service resolves to all pods.
              .replace(
                `=${set.serviceName}.default.svc:2380`,
                `=${[...hosts.keys()].map((host) => `${host}:2380`).join()}`,
              )
              .replace("/etc/quorate", dir),
            new Map([...hosts, ["0.0.0.0", own]]),
          ).replace("/var/lib/quorate", join(dir, nameOf(ordinal))),
        );
        // What a cluster with service links would set for a service of this name.
        const links = {
          QUORATE_SERVICE_HOST: "10.96.0.7",
          QUORATE_SERVICE_PORT: "2379",
          QUORATE_SERVICE_PORT_CLIENTS: "2379",
          QUORATE_PORT: "tcp://10.96.0.7:2379",
          QUORATE_PORT_2379_TCP: "tcp://10.96.0.7:2379",
          QUORATE_PORT_2379_TCP_ADDR: "10.96.0.7",
          KUBERNETES_SERVICE_HOST: "10.96.0.1",
        };
        return quorate(context, args, { ...Object.fromEntries(variables), ...links });
      },
      // Nothing here needs the hook's delay.
      async beforeStop(ordinal) {
        const { command } = container.lifecycle.preStop.exec;
        const env = {
          PATH: `${dir}:${process.env["PATH"]}`,
          ...Object.fromEntries(variablesOf(ordinal)),
          // In a pod, the member listens at the default client endpoint.
          QUORATE_ENDPOINTS: `http://127.0.0.1:${ports[ordinal]?.get(2379)}`,
        };
        return (await new Subprocess(command, { env, stdio: "ignore", test: context }).ended).code ?? -1;
      },
      async isOk(ordinal, { httpGet }) {
        const port = container.ports.find(({ name }) => name === httpGet.port)?.containerPort ?? 0;
        const url = `http://127.0.0.1:${ports[ordinal]?.get(port)}${httpGet.path}`;
        return (await fetch(url).catch(() => null))?.ok === true;
      },
    };
  }

  test("the first pod stays live while it waits for peers, and a rolling restart fails no request", async (context) => {
    const { livenessProbe, readinessProbe } = container;
    const { start, isOk, beforeStop, endpoints } = await pods(context);
    const running = [start(0)];
    await until(() => isOk(0, livenessProbe));
    assert.equal(await isOk(0, readinessProbe), false);
    for (let ordinal = 1; ordinal < replicas; ordinal++) running.push(start(ordinal));
    await init(context, running);
    for (const ordinal of running.keys()) await until(() => isOk(ordinal, readinessProbe));
    const unknown = running.flatMap(({ stderr }) => stderr.filter((line) => /has no effect/.test(line)));
    assert.deepEqual(unknown, []);
    await assertRejectsForeignPages(running[0]);
    await assertRequiresLogin(context, running);

    // The first pod is killed. Kubernetes still restarts the last pod first, whose hook waits for it.
    running[0]?.signal("SIGKILL");
    await running[0]?.ended;
    await using client = await connect({ endpoints, credentials });
    const stopWriting = keepWriting(client, 4);
    for (const ordinal of [...running.keys()].toReversed()) {
      const pod = running[ordinal] as Subprocess;
      const stopping = beforeStop(ordinal);
      if (ordinal === replicas - 1) {
        const first = await Promise.race([
          stopping,
          new Promise((resolve_) => setTimeout(resolve_, 3000, "waits")),
        ]);
        assert.equal(first, "waits");
        running[0] = start(0);
      }
      assert.equal(await stopping, 0);
      assert.deepEqual(await pod.stop("SIGTERM"), { code: 0, signal: null });
      running[ordinal] = start(ordinal);
      await until(() => isOk(ordinal, readinessProbe));
    }
    assert.deepEqual(await stopWriting(), []);
  });
});

test("the containers of the Compose file form a cluster, which keeps its data over down and up", async (context) => {
  type Service = {
    readonly hostname: string;
    readonly command: readonly string[];
    readonly secrets: readonly string[];
    readonly volumes: readonly [string];
    readonly networks: { readonly default: { readonly aliases: readonly [string] } };
  };
  type ComposeFile = { readonly services: Record<string, Service>; readonly volumes: object };
  const file = parse(read("container/compose.yaml"), { merge: true }) as ComposeFile;
  const services = Object.values(file.services);
  const dir = scratch(context);
  const ports = await portsFor(services.length);
  const peers = ports.map((own) => `127.0.0.1:${own.get(2380)}`);
  const endpoints = ports.map((own) => `http://127.0.0.1:${own.get(2379)}`);
  /** Containers get their addresses in the order in which they start. Only named volumes are kept. */
  const up = async (order: readonly Service[], isFirst = false): Promise<Subprocess[]> => {
    const containers = order.map(({ hostname, command, secrets, volumes, networks }, at) => {
      for (const name of secrets)
        writeFileSync(
          join(dir, name),
          name === "root-password" ? passwordFile : "the secret of the containers",
        );
      const [volume = "", target = ""] = volumes[0].split(":");
      assert.ok(volume in file.volumes, `${hostname} has no named volume`);
      assert.ok(command.some((arg) => arg.startsWith(`--data-dir=${target}/`)));
      assert.ok(command.includes(`--join=${networks.default.aliases[0]}`));
      const args = command.map((arg) =>
        here(arg, new Map([["0.0.0.0", ports[at] as Ports]]))
          .replace(/^--join=.*/, `--join=${peers.join()}`)
          .replace("/run/secrets", dir)
          .replace(target, join(dir, volume)),
      );
      return quorate(context, args, {
        QUORATE_NAME: hostname,
        QUORATE_LISTEN_PEER_URLS: `http://${peers[at]}`,
      });
    });
    if (isFirst) await init(context, containers);
    for (const container of containers) await container.line(ready);
    return containers;
  };

  const containers = await up(services, true);
  await assertRejectsForeignPages(containers[0]);
  await assertRequiresLogin(context, containers);
  await using before = await connect({ endpoints, credentials });
  await before.put("written", "before down");
  for (const container of containers) container.signal("SIGTERM");
  for (const container of containers) await container.ended;
  await up([...services.slice(1), ...services.slice(0, 1)]);
  await using after = await connect({ endpoints, credentials });
  assert.equal((await after.get("written"))?.text(), "before down");
});

describe("systemd", () => {
  const unit = read("systemd/quorate.service");
  const setting = (name: string): string => new RegExp(`^${name}=(.*)$`, "m").exec(unit)?.[1] ?? "";

  const noSystemd =
    spawnSync("systemd-analyze", ["--version"]).error === undefined
      ? false
      : "systemd-analyze is not installed";
  test("accepts the unit file", { skip: noSystemd }, (context) => {
    // The command and its user are not on this machine.
    const file = join(scratch(context), "quorate.service");
    const known = unit
      .replace("/usr/local/bin/quorate", process.execPath)
      .replaceAll(/^(User|Group)=.*$/gm, "");
    writeFileSync(file, known);
    const { stderr, status } = spawnSync("systemd-analyze", ["verify", "--man=no", file], {
      encoding: "utf8",
    });
    assert.deepEqual([stderr.split("\n").filter((line) => line.includes("quorate")), status], [[], 0]);
  });

  test("three members run with the unit's command and variables", async (context) => {
    const dir = scratch(context);
    const names = ["a", "b", "c"];
    const ports = await portsFor(names.length);
    const hosts = new Map(ports.map((own, at) => [`10.0.0.${at + 1}`, own]));
    const [command = "", ...args] = setting("ExecStart").split(" ");
    assert.equal(command, "/usr/local/bin/quorate");
    writeFileSync(join(dir, "peer-secret"), "the secret of the machines");
    writeFileSync(join(dir, "root-password"), passwordFile);
    const members = names.map((name, at) => {
      // As an operator adapts them: name and own address.
      const lines = `${setting("Environment")}\n${read("systemd/quorate.env")}`
        .split("\n")
        .filter((line) => /^\w+=/.test(line))
        .map((line) => (/JOIN=/.test(line) ? line : line.replaceAll("10.0.0.1", `10.0.0.${at + 1}`)))
        .map((line) => here(line.replace(",http://127.0.0.1:2379", ""), hosts))
        .map((line) =>
          line
            .replace("/var/lib/quorate", join(dir, name))
            .replace("/etc/quorate", dir)
            .replace(/^QUORATE_NAME=a$/, `QUORATE_NAME=${name}`),
        );
      const environment = Object.fromEntries(
        lines.map((line): [string, string] => [
          line.slice(0, line.indexOf("=")),
          line.slice(line.indexOf("=") + 1),
        ]),
      );
      return quorate(context, args, environment);
    });
    await init(context, members);
    for (const member of members) await member.line(ready);
    await assertRejectsForeignPages(members[0]);
    await assertRequiresLogin(context, members);
    const wrong = quorate(context, [...args, "--no-such-flag"]);
    assert.equal(
      String((await wrong.ended).code),
      setting("RestartPreventExitStatus"),
      "again would be the same",
    );
  });
});

test("the container's command founds no cluster without its files, and with them serves, passes its health check and stops gracefully", async (context) => {
  const lines = read("container/Dockerfile").replaceAll("\\\n", " ").split("\n");
  const listOf = (pattern: RegExp): readonly string[] => {
    const found = lines.map((line) => pattern.exec(line)?.[1]).find((list) => list !== undefined);
    return JSON.parse(found ?? "[]") as string[];
  };
  const dir = scratch(context);
  const [own] = (await portsFor(1)) as [Ports];
  const hosts = new Map(["0.0.0.0", "127.0.0.1", "localhost"].map((host) => [host, own]));
  assert.deepEqual(listOf(/^ENTRYPOINT (.*)$/), ["quorate"]);
  const args = listOf(/^CMD (.*)$/).map((arg) =>
    here(arg.replace("/var/lib/quorate", dir).replace("/run/secrets", dir), hosts),
  );
  const peer = `http://127.0.0.1:${own.get(2380)}`;
  // A container has its own network and can use the default ports, but this test cannot.
  args.push("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer);
  const variables = Object.fromEntries(
    Object.entries(imageVariables).map(([name, value]) => [name, value.replace("/run/secrets", dir)]),
  );
  const config = join(dir, "config.yaml");
  const flags = args.slice(1, -4).filter((arg) => !arg.startsWith("--root-password-file"));
  writeFileSync(
    config,
    [...flags, `--listen-peer-urls=${peer}`].map((flag) => flag.slice(2).replace("=", ": ")).join("\n"),
  );
  for (const line of [
    args,
    args.filter((arg) => !arg.startsWith("--root-password-file")),
    ["serve", "--config-file", config],
  ]) {
    const refusing = quorate(context, line, variables);
    assert.equal((await refusing.ended).code, 1);
    assert.match(
      refusing.stderr.join("\n"),
      /founds no cluster without.*--root-password-file.*--peer-secret-file.*--insecure/,
    );
  }
  writeFileSync(join(dir, "root-password"), passwordFile);
  writeFileSync(join(dir, "peer-secret"), "the secret of the container");
  const member = quorate(context, args, { ...variables, QUORATE_PEER_SECRET_FILE: join(dir, "peer-secret") });
  await member.line(ready);
  assert.doesNotMatch(member.stderr.join("\n"), /has no effect/);
  await assertRejectsForeignPages(member);
  await assertRequiresLogin(context, [member]);
  const [node = "", ...check] = listOf(/^HEALTHCHECK .*? CMD (.*)$/);
  assert.equal(node, "node");
  const command = [process.execPath, ...check.map((part) => here(part, hosts))];
  const healthy = async () => (await new Subprocess(command).ended).code;
  assert.equal(await healthy(), 0);
  assert.deepEqual(await member.stop("SIGTERM"), { code: 0, signal: null });
  assert.equal(await healthy(), 1);
});

test("the deployment files and the changelog name the package's version", () => {
  for (const file of [
    "README.md",
    "container/Dockerfile",
    "container/compose.yaml",
    "kubernetes/quorate.yaml",
  ])
    assert.deepEqual([...new Set(read(file).match(/(?<=quorate:)\d+\.\S+/g))], [version], file);
  assert.equal(/^## (\d.*)/m.exec(read("../CHANGELOG.md"))?.[1], version);
});
