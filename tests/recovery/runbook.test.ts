/** Runs the commands of the operations guide, verbatim, to recover real processes from failures. */

import assert from "node:assert/strict";
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { freePorts, Subprocess, scratch } from "@quorate/testkit";
import { program, quorate } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";

const page = readFileSync(resolve(import.meta.dirname, "../../docs/operations.md"), "utf8");
const names = ["n1", "n2", "n3", "n4"] as const;
type Name = (typeof names)[number];
const ready = /ready to serve client requests/;

/** The commands of a section, one after the other. */
function commandsOf(title: string): string[] {
  const [, section = ""] = page.split(`\n## ${title}\n`);
  const [text = ""] = section.split("\n## ");
  const commands = [...text.matchAll(/^```sh\n(.*?)\n```$/gms)].map(([, command = ""]) => command);
  assert.ok(commands.length > 0, `the page has no commands for "${title}"`);
  return commands;
}

type Ran = { readonly code: number | null; readonly stdout: string; readonly stderr: string };

/** Maps the guide's host names, ports and directories to local ones. */
class Site {
  readonly members = new Map<Name, Subprocess>();
  readonly dir: string;
  private readonly context: TestContext;
  private readonly ports: readonly number[];

  private constructor(context: TestContext, ports: readonly number[]) {
    this.context = context;
    this.ports = ports;
    this.dir = scratch(context);
    const wrapper = join(this.dir, "bin", "quorate");
    for (const folder of ["bin", "lib", "backups"]) mkdirSync(join(this.dir, folder));
    writeFileSync(wrapper, `#!/bin/sh\nexec '${process.execPath}' '${program}' "$@"\n`);
    chmodSync(wrapper, 0o755);
  }

  /** Starts three members. */
  static async start(context: TestContext): Promise<Site> {
    const site = new Site(context, await freePorts(names.length * 2));
    await Promise.all(names.slice(0, 3).map((name) => site.serve(name)));
    return site;
  }

  /** Starts a member; resolves when it serves. */
  async serve(
    name: Name,
    flags = `--data-dir /var/lib/quorate/${name} --initial-cluster ${this.initial}`,
  ): Promise<void> {
    const own = `--name ${name} --listen-client-urls http://${name}:2379 --advertise-client-urls http://${name}:2379
      --listen-peer-urls http://${name}:2380 --initial-advertise-peer-urls http://${name}:2380`;
    const member = quorate(this.context, ["serve", ...this.local(`${own} ${flags}`).trim().split(/\s+/)]);
    this.members.set(name, member);
    await member.line(ready);
  }

  async end(signal: NodeJS.Signals, ...ended: readonly Name[]): Promise<void> {
    await Promise.all(
      ended.map(async (name) => {
        const member = this.members.get(name);
        member?.signal(signal);
        await member?.ended;
      }),
    );
  }

  get initial(): string {
    return "n1=http://n1:2380,n2=http://n2:2380,n3=http://n3:2380";
  }

  /** Translates a text from the guide to its local equivalent. */
  local(text: string): string {
    return text
      .replaceAll("/var/lib/quorate", join(this.dir, "lib"))
      .replaceAll("/var/backups/quorate", join(this.dir, "backups"))
      .replaceAll(/\b(n[1-4]):(2379|2380)\b/g, (_found, name: Name, port: string) => {
        return `127.0.0.1:${this.ports[names.indexOf(name) * 2 + (port === "2379" ? 0 : 1)]}`;
      });
  }

  /** Starts a command from the guide. */
  begin(command: string): Subprocess {
    return new Subprocess(["sh", "-euc", this.local(command)], {
      stdio: ["ignore", "pipe", "pipe"],
      env: {
        ...process.env,
        PATH: `${join(this.dir, "bin")}:${process.env["PATH"]}`,
        QUORATE_ENDPOINTS: this.local("n1:2379,n2:2379,n3:2379"),
        NO_COLOR: "1",
      },
    });
  }

  /** Runs a command from the guide until it exits. */
  async type(command: string): Promise<Ran> {
    const { ended, stdout, stderr } = this.begin(command);
    const { code } = await ended;
    return { code, stdout: stdout.join("\n"), stderr: stderr.join("\n") };
  }

  /** Runs a command, and asserts that it succeeds. */
  async works(command: string | undefined): Promise<string> {
    assert.ok(command !== undefined);
    const { code, stdout, stderr } = await this.type(command);
    assert.equal(code, 0, `${command}\n${stdout}\n${stderr}`);
    return stdout;
  }

  /** Retries a command until it succeeds. */
  async finallyWorks(command: string): Promise<string> {
    for (;;) {
      const { code, stdout } = await this.type(command);
      if (code === 0) return stdout;
    }
  }
}

test("runbook: every section is listed in its table", () => {
  const sections = [...page.matchAll(/^## (.*)$/gm)].map(([, title = ""]) => title);
  const linked = [...page.matchAll(/^\| .* \| \[(.*?)\]\(#(.*?)\) \|$/gm)];
  assert.deepEqual(new Set(linked.map(([, title]) => title)), new Set(sections));
  for (const [, title = "", anchor] of linked) assert.equal(title.toLowerCase().replaceAll(" ", "-"), anchor);
});

test("runbook: diagnose, isolate a member, transfer leadership and reclaim space", async (context) => {
  const site = await Site.start(context);
  await site.works("quorate put greeting hello");
  const [doctor = ""] = commandsOf("Diagnose a problem");
  const found = await site.type(doctor);
  // The doctor may warn about a machine that is busy with tests.
  assert.ok(found.code === 0 || found.code === 1, found.stdout);
  assert.match(found.stdout, /^ +n3 +n[123] /m);
  for (const command of commandsOf("Slow writes")) await site.works(command);

  const [plan, isolate, reinstate] = commandsOf("Isolate a member");
  await site.works(plan);
  await site.works(isolate);
  const asked = await site.type("quorate get greeting --endpoints n3:2379 --command-timeout 1s");
  assert.match(asked.stderr, /no leader/);
  await site.works("quorate put greeting again --endpoints n1:2379,n2:2379");
  await site.works(reinstate);
  assert.match(await site.finallyWorks("quorate get greeting --endpoints n3:2379"), /again/);

  const leader = async (): Promise<string> => {
    const response = await fetch(site.local("http://n1:2379/nodes"));
    const { nodes } = (await response.json()) as {
      readonly nodes: readonly { readonly name: string; readonly role: string }[];
    };
    return nodes.find(({ role }) => role === "leader")?.name ?? "";
  };
  const [look, stepDown, health] = commandsOf("Planned maintenance");
  await site.finallyWorks(look ?? "");
  const before = await leader();
  await site.works(stepDown);
  assert.notEqual(await leader(), before);
  await site.finallyWorks(health ?? "");

  for (const command of commandsOf("Out of space")) await site.works(command);
  assert.match(await site.works("quorate get greeting"), /again/);
});

test("runbook: a lost member is replaced, and the cluster is healthy", async (context) => {
  const site = await Site.start(context);
  await site.works("quorate put greeting hello");
  await site.end("SIGKILL", "n3");
  const [replace = ""] = commandsOf("Replace a member");
  await using replacing = site.begin(replace);
  // The command for the new machine, as it was printed.
  const printed = await replacing.line(/^ *quorate serve .*--initial-cluster /);
  assert.ok(replacing.stderr.includes(printed));
  const flags = printed.replace(/^ *quorate serve /, "").replace(/--name \S+/, "");
  const [{ code }] = await Promise.all([
    replacing.ended,
    site.serve("n4", `${flags} --data-dir /var/lib/quorate/n4`),
  ]);
  assert.equal(code, 0, replacing.output);
  const members = await site.works("quorate member list --endpoints n1:2379");
  assert.match(members, /, started, n4, .*, false$/m);
  assert.doesNotMatch(members, /, n3, /);
  const [verify = "", check] = commandsOf("After a recovery");
  assert.match(await site.works(`${verify} --endpoints n1:2379`), /All members hold the same/);
  await site.works(`${check} --seconds 1 --endpoints n1:2379,n2:2379,n4:2379`);
  assert.ok(existsSync(join(site.dir, "lib/after.html")) && existsSync(join(site.dir, "lib/baseline.json")));
});

test("runbook: after two of three disks are lost, all keys return and old members are rejected", async (context) => {
  const site = await Site.start(context);
  const written = Array.from({ length: 20 }, (_unused, at) => `key${at}`);
  const endpoints = ["--endpoints", site.local("n1:2379,n2:2379,n3:2379")];
  for (const key of written) assert.equal((await runCommand(["put", key, "value", ...endpoints])).code, 0);
  // Every member has all keys, whichever survives.
  await site.works("quorate get key19 --endpoints n1:2379");
  await site.end("SIGKILL", "n2", "n3");
  await site.end("SIGTERM", "n1");
  const [look, rescue, add] = commandsOf("Lost majority");
  assert.match(await site.works(look), /n1/);
  await site.works(rescue);
  await site.serve(
    "n1",
    `--data-dir /var/lib/quorate/new --initial-cluster-token second --initial-cluster ${site.initial}`,
  );
  const keys = await site.works("quorate get key --prefix --keys-only --endpoints n1:2379");
  assert.deepEqual(
    keys
      .split(/\s+/)
      .filter((key) => key !== "")
      .toSorted(),
    written.toSorted(),
  );

  // A lost member returns with its old data, at its old address.
  const old = site.serve("n2");
  await assert.rejects(old, /another cluster|does not belong|refuse|reject/);

  for (const name of ["n2", "n3"] as const) {
    const added = await site.finallyWorks((add ?? "").replaceAll("n2", name));
    const [, initial = ""] = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added) ?? [];
    const joining = `--initial-cluster ${initial} --initial-cluster-state existing --initial-cluster-token second`;
    await site.serve(name, `--data-dir /var/lib/quorate/${name}-again ${joining}`);
  }
  await site.finallyWorks("quorate verify");
});

test("runbook: a backup is restored as a new cluster", async (context) => {
  const site = await Site.start(context);
  await site.works("quorate put greeting hello");
  const [save, restore = ""] = commandsOf("Restore a backup");
  await site.works(save);
  await site.end("SIGKILL", "n1", "n2", "n3");
  const machines = names.slice(0, 3);
  const beforeUs = Date.now() * 1000;
  for (const name of machines) {
    const own = restore
      .replace("--name n1", `--name ${name}`)
      .replace("peer-urls http://n1", `peer-urls http://${name}`);
    await site.works(own.replace("quorate/restored", `quorate/restored-${name}`));
  }
  await Promise.all(
    machines.map((name) =>
      site.serve(
        name,
        `--data-dir /var/lib/quorate/restored-${name} --initial-cluster-token restored --initial-cluster ${site.initial}`,
      ),
    ),
  );
  assert.match(await site.works("quorate get greeting"), /hello/);
  const fields = await site.works("quorate get greeting -w fields");
  const revision = Number(/"Revision" : (\d+)/.exec(fields)?.[1]);
  assert.ok(revision >= beforeUs && revision <= Date.now() * 1000, fields);
});

test("runbook: a volume snapshot is restored as a new cluster", async (context) => {
  const site = await Site.start(context);
  await site.works("quorate put greeting hello && quorate get greeting --endpoints n1:2379");
  await site.end("SIGKILL", "n1", "n2", "n3");
  const beforeUs = Date.now() * 1000;
  for (const command of commandsOf("Restore a volume snapshot")) await site.works(command);
  await site.serve("n1");
  const fields = await site.works("quorate get greeting -w fields --endpoints n1:2379");
  assert.match(fields, /hello/);
  assert.ok(Number(/"Revision" : (\d+)/.exec(fields)?.[1]) >= beforeUs, fields);
  const guide = readFileSync(resolve(import.meta.dirname, "../../docs/guide-rate-limit.md"), "utf8");
  for (const [command] of guide.matchAll(/^quorate counter .*$/gm))
    assert.match(await site.works(`${command} --endpoints n1:2379`), /continue above/);
});
