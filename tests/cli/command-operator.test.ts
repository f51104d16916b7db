/** Operator commands on a cluster of processes: isolate, reinstate, step-down and replace. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { connect } from "@quorate/client";
import { freePorts, type Subprocess, until } from "@quorate/testkit";
import {
  type ProcessMachine,
  type ProcessTestbed,
  quorate,
  startTestbed,
} from "@quorate/testkit/fixtures/processes";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { keepWriting } from "../support/keep-writing.ts";
import { runCommand } from "../support/run-client-command.ts";

let cluster: ProcessTestbed;
before(async () => {
  // Prevents spurious elections on a busy machine.
  cluster = await startTestbed("quorate", { args: ["--election-timeout=1000"] });
});
closeLater(() => cluster.stop());

const ask = (...args: string[]): ReturnType<typeof runCommand> =>
  runCommand([...args, "--endpoints", cluster.hosts]);

type Node = { readonly id: string; readonly name: string; readonly status: string; readonly role: string };

/** The nodes, according to a member that has a leader. */
async function nodes(): Promise<readonly Node[]> {
  for (;;) {
    for (const { clientUrl } of cluster.machines) {
      const response = await fetch(`${clientUrl}/nodes`).catch(() => null);
      if (response?.ok !== true) continue;
      const { nodes: all } = (await response.json()) as { readonly nodes: readonly Node[] };
      if (all.some(({ role }) => role === "leader")) return all;
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

async function byRole(role: string): Promise<readonly ProcessMachine[]> {
  const all = await nodes();
  return cluster.machines.filter(({ name }) => all.some((node) => node.name === name && node.role === role));
}

describe("member isolate", () => {
  test("is visible everywhere, rejects a second member, survives a restart, and is undone by reinstate", async () => {
    const [target, other] = (await byRole("follower")) as [ProcessMachine, ProcessMachine];
    const done = await ask("member", "isolate", target.name);
    assert.equal(done.stderr, "");
    assert.match(
      done.stdout,
      new RegExp(
        `^Member ${target.name} \\([0-9a-f]+\\) is isolated; to undo this: quorate member reinstate ${target.name}\n$`,
      ),
    );
    assert.match((await ask("member", "list")).stdout, new RegExp(`, isolated, ${target.name},`));
    const elsewhere = await runCommand(["endpoint", "status", "--endpoints", other.clientUrl]);
    assert.match(elsewhere.stdout, new RegExp(`member ${target.name} is isolated by an operator`));

    const could = await ask("member", "isolate", other.name, "--dry-run");
    assert.match(
      could.stdout,
      /^The other members could not keep a quorum without .*\n {2}- without member .*\n {2}- member /,
    );
    assert.deepEqual([could.code, could.stderr], [8, ""]);
    const refused = await ask("member", "isolate", other.name);
    assert.equal(refused.code, 1);
    const lines = refused.stderr.trimEnd().split("\n");
    assert.deepEqual(lines.length, 4, refused.stderr);
    assert.match(lines[0] ?? "", /^Error: the member was not isolated$/);
    assert.match(lines[1] ?? "", /^ {2}- without member .* 1 of 3 voters are left, and 2 are needed/);
    assert.match(lines[2] ?? "", new RegExp(`^ {2}- member ${target.name} .* does not respond$`));
    assert.match(lines[3] ?? "", /^To continue, .*force it/);

    await target.stop("kill");
    await target.serve("isolated by an operator");
    const doctor = await ask("doctor");
    assert.match(doctor.stdout, new RegExp(`${target.name} is isolated by an operator`));
    const back = await runCommand(["member", "reinstate", target.name, "--endpoints", target.clientUrl]);
    assert.match(back.stdout, /is reinstated/);
    await until(async () => (await fetch(`${target.clientUrl}/readyz`)).ok);
    const json = await ask("member", "reinstate", target.name, "-w", "json");
    assert.equal((JSON.parse(json.stdout) as Node).status, "active", "again is no mistake");
  });
});

describe("step-down", () => {
  test("previews and transfers leadership, and lists every reason when it cannot", async () => {
    let to = cluster.machines[0] as ProcessMachine;
    let silent = to;
    await until(async () => {
      // On a busy machine the leader may have changed since.
      const [lead] = await byRole("leader");
      const [first, second] = await byRole("follower");
      if (lead === undefined || first === undefined || second === undefined) return false;
      [to, silent] = [first, second];
      const { stdout } = await ask("step-down", "--dry-run", "--to", to.name);
      return new RegExp(
        `^${lead.name} .* is the leader; ${to.name} .* would take over\nAll checks passed\n$`,
      ).test(stdout);
    });
    const done = await ask("step-down", "--to", to.name);
    assert.match(done.stdout, new RegExp(`^${to.name} \\([0-9a-f]+\\) is now the leader\n$`), done.stderr);
    silent.signal("SIGSTOP");
    try {
      // Until the failure is detected, the transfer would be attempted.
      await until(async () => (await ask("step-down", "--dry-run")).code === 8);
      const refused = await ask("step-down");
      const expected =
        /^Error: leadership was not transferred\n {2}- member .* does not respond to heartbeats\n(?: {2}- .*\n)*To continue, /;
      assert.match(refused.stderr, expected);
      assert.equal(refused.code, 1);
    } finally {
      silent.signal("SIGCONT");
    }
    const nobody = await ask("step-down", "--to", "nobody");
    assert.match(nobody.stderr, /^Error: there is no member nobody; members are m\d /);
  });
});

describe("member replace", () => {
  test("fails no request under load, resumes after an interrupt, and reports its steps", async (context) => {
    await using client = await connect({ endpoints: cluster.endpoints });
    const stopWriting = keepWriting(client, 8);
    context.after(stopWriting);
    // Replacing the leader is the hardest case.
    const [old] = (await byRole("leader")) as [ProcessMachine];
    const [peerPort, clientPort] = await freePorts(2);
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    const replacing = (endpoints: string): string[] => [
      ...["member", "replace", old.name, "m4"],
      ...["--peer-urls", peerUrl, "--endpoints", endpoints],
    ];
    const replace = (): Subprocess => quorate(context, replacing(cluster.hosts));
    const first = replace();
    const hint = await first.line(/^ {2}quorate serve /);
    first.signal("SIGINT");
    assert.equal((await first.ended).code, 130);
    assert.match(
      first.stderr.join("\n"),
      /^1\/4 m4 was added as a learner.*\n2\/4 waiting for m4 to be started/,
    );
    assert.match(first.stderr.at(-1) ?? "", /run the same command again to resume/);
    // A learner that is not ready is rejected up front: it might become ready before the clients are drained.
    const learner = (await nodes()).find(({ role }) => role === "learner");
    const early = await fetch(`${old.clientUrl}/nodes/${old.name}/replace`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ by: learner?.id }),
    });
    assert.match(await early.text(), /learner-not-ready/);
    assert.deepEqual(
      (await byRole("leader")).map(({ name }) => name),
      [old.name],
    );

    const clientUrl = `http://127.0.0.1:${clientPort}`;
    const started = quorate(context, [
      ...hint.trim().split(" ").slice(1),
      ...["--data-dir", join(cluster.directory, "m4")],
      ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
    ]);
    const second = replace();
    const { code } = await second.ended;
    assert.equal(code, 0, second.stderr.join("\n"));
    assert.match(second.stdout.join("\n"), new RegExp(`^Member m4 \\(.*\\) has replaced ${old.name} `));
    await started.line(/ready to serve client requests/);
    // The old member exits by itself, and clients continue with the others.
    await until(async () => old.pid === null);
    const again = await runCommand(replacing(clientUrl));
    assert.deepEqual(
      [again.code, /^Nothing was changed: m4 .* is already a voting member/.test(again.stdout)],
      [0, true],
      again.stderr,
    );
    assert.deepEqual(await stopWriting(), []);

    const left = await nodes();
    assert.deepEqual(left.map(({ name }) => name).includes(old.name), false);
    assert.equal(left.filter(({ role }) => role !== "learner").length, 3);
    const wrong = async (...args: string[]): Promise<string> =>
      (await runCommand(["member", "replace", ...args, "--endpoints", clientUrl])).stderr;
    assert.match(await wrong("m4", "m5", "--peer-urls", peerUrl), /these are the peer URLs of m4 .* itself/);
    assert.match(await wrong("m9", "m5", "--peer-urls", "http://127.0.0.1:9"), /there is no member m9/);
    assert.match(await wrong("m4", "m4", "--peer-urls", "http://127.0.0.1:9"), /choose another name/);
    assert.match(await wrong("m4"), /member replace needs two/);
  });
});
