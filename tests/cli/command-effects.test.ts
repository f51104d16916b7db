/**
 * Tests each command's effect on the cluster, and its specific failures. Failures that all commands share are in
 * command-failures.test.ts.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { before, describe, type TestContext, test } from "node:test";
import { gzipSync } from "node:zlib";
import { connect, defineMachine } from "@quorate/client";
import { freePort, isInstalled, scratch, until } from "@quorate/testkit";
import { quorate } from "@quorate/testkit/fixtures/processes";
import { startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { summarize } from "../../packages/cli/src/client-commands/members/profile-command.ts";
import {
  commandNames,
  Shell,
  startCluster,
  type TestCluster,
  type TestMember,
} from "../support/command-cluster-fixture.ts";

/** Commands whose effect another file tests. */
const testedElsewhere: Readonly<Record<string, readonly string[]>> = {
  "../serve/serve-process.test.ts": ["serve"],
  "cluster-process.test.ts": ["cluster"],
  "../sim/sim-command.test.ts": ["sim"],
  "../sim/lab.test.ts": ["lab", "lab soak"],
  "completion.test.ts": ["completion"],
  "../../packages/cli/test/single-command.test.ts": ["version"],
  "command-membership.test.ts": [
    "member add",
    "member remove",
    "member update",
    "member promote",
    "member replace",
  ],
  "command-operator.test.ts": ["member isolate", "member reinstate"],
  "../serve/self-forming.test.ts": ["status", "pause", "resume", "voters"].map((name) => `autopilot ${name}`),
  "command-application.test.ts": [
    "holders",
    "dashboard",
    "map get",
    "map set",
    "map delete",
    ...["list", "run", "pause", "resume", "cancel", "reschedule", "remove"].map((name) => `schedule ${name}`),
  ],
  "command-shards.test.ts": ["shards"],
  "../quorate/machine-status.test.ts": ["machine list", "machine free-ids"],
  "command-machine.test.ts": ["get", "log", "activate", "retry-task", "drop-task", "remove"].map(
    (name) => `machine ${name}`,
  ),
  "command-check.test.ts": ["check perf", "check datascale"],
  "command-registry.test.ts": [
    "register",
    "list",
    "show",
    "watch",
    "drain",
    "diff",
    "repair",
    "namespace",
  ].map((name) => `registry ${name}`),
  "command-rescue.test.ts": ["member rescue", "rescue"],
  "command-restore.test.ts": ["snapshot save", "snapshot restore"],
  "../recovery/snapshot-convert.test.ts": ["snapshot convert"],
  "command-cluster.test.ts": ["snapshot status"],
  "../recovery/nothing-repeats.test.ts": ["counter raise"],
  "command-transfer.test.ts": ["export", "import"],
  "command-init.test.ts": ["init"],
  "../serve/encryption.test.ts": ["encryption new-key", "encryption status"],
  "../recovery/recovery.test.ts": ["verify", "recover-check"],
};

const testedHere = new Set<string>();

/** Defines a test for a comma-separated list of commands. */
function effect(names: string, what: string, run: (context: TestContext) => Promise<void>): void {
  for (const name of names.split(", ")) testedHere.add(name);
  test(`${names}: ${what}`, run);
}

function revisionIn(fields: string): string {
  return /"Revision" : (\d+)/.exec(fields)?.[1] ?? "";
}

describe("commands on a cluster of three", () => {
  let members: TestCluster<["a", "b", "c"]>["members"];
  let shell: Shell;
  before(async () => ({ members, shell } = await startCluster(["a", "b", "c"], { pprof: true })), {
    timeout: 60_000,
  });
  const leader = (): TestMember | undefined =>
    members.find(({ server }) => server.storeMember.member.isLeader);
  const follower = (): TestMember => members.find((member) => member !== leader()) ?? members[0];
  /** Reads at a member other than the first endpoint. */
  const valueOf = (key: string): Promise<string> => members[2].shell.ok(`get ${key} --print-value-only`);

  effect("put, get, del", "write, read and delete", async () => {
    await shell.ok("put kv/1 one");
    await shell.ok("put kv/2", { stdin: "two" });
    assert.equal(await members[1].shell.ok("get kv/ --prefix"), "kv/1\none\nkv/2\ntwo\n");
    assert.equal(await shell.ok("del kv/1"), "1\n");
    assert.equal(await valueOf("kv/ --prefix"), "two\n");
    await shell.fails("put kv/2 other --lease 7", /lease not found/);
    assert.equal(await valueOf("kv/2"), "two\n");
    await shell.fails("put kv/2 three -w table", /use simple, json.*the command itself has run/);
    assert.equal(await valueOf("kv/2"), "three\n");
  });

  effect("txn", "one of two concurrent runs succeeds, and a truncated script does nothing", async () => {
    const script = (name: string): string => `version("txn") = "0"\n\nput txn ${name}\n\n\n`;
    await shell.fails("txn", /the input ended/, { stdin: script("cut").trimEnd() });
    const results = await Promise.all(["x", "y"].map((name) => shell.ok("txn", { stdin: script(name) })));
    assert.deepEqual(results.toSorted(), ["FAILURE\n", "SUCCESS\n\nOK\n"]);
    assert.equal(await valueOf("txn"), results[0] === "FAILURE\n" ? "y\n" : "x\n");
  });

  effect("watch, compaction", "history is watched until it is compacted", async () => {
    const first = revisionIn(await shell.ok("put w 1 -w fields"));
    const watch = shell.start(`watch -i`, { stdin: null });
    watch.stdin.write(`watch w --rev ${first}\n`);
    const last = revisionIn(await shell.ok("put w 2 -w fields"));
    await watch.printed((text) => text === "PUT\nw\n1\nPUT\nw\n2\n");
    watch.stdin.end();
    await watch.result;
    await shell.ok(`compaction ${last}`);
    await members[2].shell.fails(`get w --rev ${first}`, /has been compacted/);
    await shell.fails(`watch w --rev ${first}`, /has been compacted/);
    await shell.fails(`compaction ${last}`, /has been compacted/);
    await shell.fails("compaction 99999", /future revision/);
  });

  effect(
    "lease grant, lease list, lease timetolive, lease keep-alive, lease revoke",
    "manage a lease from grant to revocation",
    async () => {
      const id = /^lease (\w+)/.exec(await shell.ok("lease grant 600"))?.[1] ?? "";
      await shell.ok(`put leased v --lease ${id}`);
      assert.match(await shell.ok("lease list"), new RegExp(`^${id}$`, "m"));
      assert.match(await shell.ok(`lease timetolive ${id} --keys`), /TTL\(600s\).*keys\(\[leased\]\)/);
      const remaining = async (): Promise<number> =>
        Number(/remaining\((\d+)s/.exec(await shell.ok(`lease timetolive ${id}`))?.[1]);
      await shell.eventually(`lease timetolive ${id}`, /remaining\(5(?:9[0-8]|[0-8]\d)s/);
      // Retried, so that a slow machine does not fail the test.
      const renew = async (): Promise<true | null> => {
        await shell.ok(`lease keep-alive ${id} --once`);
        return (await remaining()) >= 599 ? true : null;
      };
      await until(renew, () => `the lease to be renewed\n${id}`);
      await shell.ok(`lease revoke ${id}`);
      assert.equal(await valueOf("leased"), "");
      await shell.fails(`lease revoke ${id}`, /lease not found/);
      await shell.fails(`lease keep-alive ${id} --once`, /lease not found/);
    },
  );

  effect("lock", "two commands run one after the other", async (context) => {
    const inside = join(scratch(context), "inside");
    const holder = shell.start("lock one");
    await holder.printed((text) => text.endsWith("\n\n"));
    const waiter = shell.start(["lock", "one", "--", "touch", inside]);
    await shell.eventually("get one/ --prefix --count-only", /^2\n/);
    assert.equal(existsSync(inside), false);
    holder.interrupt();
    assert.deepEqual(
      [(await holder.result).code, (await waiter.result).code, existsSync(inside)],
      [0, 0, true],
    );
    assert.equal(await valueOf("one/ --prefix --count-only"), "0\n");
  });

  effect("lock", "a command that is interrupted, or loses the lock, has not succeeded", async () => {
    const line = ["lock", "two", "--", "sh", "-c", "echo $ETCD_LOCK_KEY; exec sleep 60"];
    const interrupted = shell.start(line);
    await interrupted.printed((text) => text.endsWith("\n"));
    interrupted.interrupt();
    const { code, stderr } = await interrupted.result;
    assert.deepEqual(
      [code, stderr],
      [130, "Error: interrupted; the command did not finish (signal: SIGTERM)\n"],
    );
    assert.equal(await valueOf("two/ --prefix --count-only"), "0\n");
    const robbed = shell.start(line.toSpliced(2, 0, "--ttl", "2"));
    await robbed.printed((text) => text.endsWith("\n"));
    await shell.ok(`lease revoke ${(await shell.ok("get two/ --prefix --keys-only")).trim().slice(4)}`);
    assert.match((await robbed.result).stderr, /the lock is lost/);
    assert.equal((await robbed.result).code, 1);
  });

  effect("elect", "one wins, and the next takes over when it resigns", async () => {
    const first = shell.start("elect office first");
    await first.printed((text) => text.endsWith("\nfirst\n"));
    const [second, listener] = [shell.start("elect office second"), shell.start("elect office --listen")];
    await listener.printed((text) => text.endsWith("\nfirst\n"));
    first.interrupt();
    await Promise.all([second, listener].map((each) => each.printed((text) => text.endsWith("\nsecond\n"))));
    for (const each of [second, listener]) each.interrupt();
    for (const each of [first, second, listener]) assert.equal((await each.result).code, 0);
    assert.equal(await valueOf("office/ --prefix"), "");
  });

  effect(
    "member list, endpoint status, endpoint health, endpoint hashkv",
    "report every member",
    async () => {
      const list = await shell.ok("member list");
      const { shell: one } = members[0];
      const status = await one.ok("endpoint status --cluster");
      for (const member of members) {
        const { id, name, peerUrl, shell: own } = member;
        assert.ok(list.includes(`${id}, started, ${name}, ${peerUrl}, ${own.endpoints}, false\n`), list);
        assert.match(
          status,
          new RegExp(`^${own.endpoints}, ${id}, \\S+, [^,]+, ${member === leader()},`, "m"),
        );
      }
      assert.equal((await one.ok("endpoint health --cluster")).match(/ is healthy/g)?.length, 3);
      const same = /^\S+, (\d+)\n\S+, \1\n\S+, \1\n$/;
      const { stdout } = await one.eventually("endpoint hashkv --cluster", same);
      await shell.ok("put hashed v");
      assert.notEqual((await one.eventually("endpoint hashkv --cluster", same)).stdout, stdout);
    },
  );

  effect("endpoint status, defrag, why-slow", "fail if one of two endpoints is down", async () => {
    const dead = `127.0.0.1:${await freePort()}`;
    const partial = new Shell(`${members[0].shell.endpoints},${dead}`, { QUORATE_COMMAND_TIMEOUT: "2s" });
    const lines = [
      "endpoint status",
      "endpoint health",
      "endpoint hashkv",
      "defrag",
      "why-slow",
      "registry diff",
    ];
    await Promise.all(lines.map((line) => partial.fails(line, new RegExp(dead))));
  });

  effect("move-leader, step-down", "transfers the leadership", async () => {
    const target = follower();
    await shell.ok(`move-leader ${target.id}`);
    assert.equal(leader(), target);
    await follower().shell.fails(`move-leader ${target.id}`, /no leader endpoint given/);
    await shell.fails("move-leader 7", /bad leader transferee/);
    await shell.fails(["step-down", "--to", ""], /bad --to ""/);
    assert.equal(leader(), target);
    const next = follower();
    await shell.eventually(`step-down --to ${next.name}`, /is now the leader/);
    assert.equal(leader(), next);
  });

  effect("why-slow", "explains write latency, and its suggested commands work", async (context) => {
    for (const { shell: own } of members) await own.ok("put slow v");
    const report = await shell.ok("why-slow -w json");
    assert.match(report, new RegExp(`"Write latency at ${leader()?.name}: `));
    const move = /quorate (move-leader [^"]+)/.exec(report)?.[1] ?? assert.fail(report);
    const profile = /quorate (profile [^"]+)/.exec(report)?.[1] ?? assert.fail(report);
    await shell.ok(`${profile} --seconds 1 --output ${join(scratch(context), "cpu")}`);
    await shell.ok(move);
    assert.equal(leader()?.id, move.split(" ")[1]);
  });

  effect("profile", "concurrent runs leave one valid file", async (context) => {
    const dir = scratch(context);
    const line = ["profile", "work", "--output", join(dir, "a b")];
    const [printed] = await Promise.all([shell.ok(line), shell.ok(line)]);
    assert.ok(printed.endsWith(`go tool pprof -http=: '${dir}/a b'\n`), printed);
    assert.match(summarize(readFileSync(join(dir, "a b")), 15).join("\n"), /TCPServerWrap/);
    await shell.fails(`profile cpu --seconds 300 --output ${dir}/absent/cpu`, /ENOENT.*absent/);
    await shell.fails("profile cpu --seconds 0", /at least 1/);
    await shell.fails("profile constructor", /takes one of cpu/);
    assert.deepEqual(readdirSync(dir), ["a b"]);
  });

  effect("profile", "writes and summarizes an execution trace", async (context) => {
    const file = join(scratch(context), "trace.json");
    const printed = await shell.ok(["profile", "trace", "--seconds", "1", "--output", file]);
    const count = readFileSync(file, "utf8").split('"iteration"').length - 1;
    assert.match(printed, new RegExp(` ${count} .* ms  iteration\n[^]*Perfetto`));
  });

  effect("doctor", "lists the members it has not examined", async () => {
    const { shell: one } = members[0];
    assert.match((await one.run("doctor")).stderr, /only 1 of 3 members were examined; add --cluster/);
    const { stdout, stderr } = await one.run("doctor --cluster -w json");
    assert.equal((JSON.parse(stdout) as { readonly members: readonly unknown[] }).members.length, 3);
    assert.equal(stderr, "");
  });

  effect("check perf", "rejects a load that is empty or would delete every key", async () => {
    await shell.fails("check perf --seconds 0", /at least 1/);
    await shell.fails(["check", "perf", "--prefix", ""], /bad --prefix ""/);
    await shell.fails("check perf --load constructor", /unknown load/);
    await shell.ok(["put", "--", "-a b;c", "v"]);
    await shell.fails(["check", "perf", "--prefix=-a b;"], /'quorate del --prefix -- '-a b;'' first/);
    assert.equal(await shell.ok(["del", "--prefix", "--", "-a b;"]), "1\n");
  });

  effect("registry deregister, registry verify", "fail if nothing matches", async () => {
    const { shell: one } = members[0];
    for (const id of ["1", "2"]) await one.ok(`registry register web --address 127.0.0.1 --id web-${id}`);
    for (const name of [
      "list",
      "show",
      "watch",
      "deregister",
      "drain",
      "verify",
      "repair",
      "release",
      "namespace",
    ])
      await one.fails(["registry", name, ""], /an argument is empty/);
    await one.fails(["registry", "deregister", "web-1", "--namespace", ""], /bad --namespace ""/);
    const role = "registry register db --address 127.0.0.1 --role primary --checks ttl=1m -n core";
    await one.ok(/remedy: quorate (.*?) \(/.exec((await one.fails(role, /remedy/)).stderr)?.[1] ?? "");
    await one.eventually(role, /is registered/);
    await one.fails("registry release wep", /wep has no instances/);
    const unverified = await one.fails("registry verify", /web-1 was not probed/);
    assert.deepEqual([unverified.code, unverified.stdout], [7, "no instance could be probed\n"]);
    await one.fails("registry repair --yes", /no instance could be probed/);
    const partial = await one.fails("registry deregister x web-1 y", /no instance x or y /);
    assert.equal(partial.stdout, "web-1 is deregistered\n");
    await members[2].shell.eventually("registry list web", /^ID.*\nweb-2 .*\n[^\n]*response from/);
  });
});

describe("commands on a dedicated member", () => {
  effect(
    "alarm list, alarm disarm, defrag",
    "the doctor's remedy for a full member restores writes",
    async () => {
      const { shell, members } = await startCluster(["a"], { quotaBytes: 1_000_000 });
      const fill = async (): Promise<true | null> =>
        (await shell.run("put big", { stdin: randomBytes(300_000) })).stderr.includes("space exceeded") ||
        null;
      await until(fill, () => "the quota to be exceeded");
      const alarm = `memberID:${BigInt(`0x${members[0].id}`)} alarm:NOSPACE \n`;
      assert.equal((await shell.eventually("alarm list", /NOSPACE/)).stdout, alarm);
      assert.match(
        (await shell.fails("endpoint health", /unhealthy cluster/)).stdout,
        /Active Alarm\(s\): NOSPACE/,
      );
      const { findings } = JSON.parse((await shell.run("doctor -w json")).stdout) as {
        readonly findings: readonly { readonly remedy: readonly string[] }[];
      };
      const remedy = findings.find((each) => each.remedy.includes("quorate alarm disarm"))?.remedy ?? [];
      const revision = revisionIn(await shell.ok("del big -w fields"));
      const printed: string[] = [];
      for (const line of remedy)
        printed.push(
          await shell.ok(line.replace("REVISION", revision).split("   #")[0]?.split(" ").slice(1) ?? []),
        );
      assert.equal(printed.at(-1), alarm);
      assert.ok(members[0].server.storeMember.status().dbSizeBytes < 300_000);
      assert.equal(await shell.ok("alarm list"), "");
      await shell.ok("put small v");
      await shell.ok("endpoint health");
    },
  );

  effect("alarm disarm", "clears every alarm of every member, once, when two run at once", async () => {
    const { shell, members } = await startCluster(["a"]);
    for (const [memberId, alarm] of [
      [7n, 1],
      [8n, 1],
      [8n, 2],
    ] as const)
      await members[0].server.storeMember.execute({ kind: "alarm", action: 1, memberId, alarm });
    const printed = await Promise.all([shell.ok("alarm disarm"), shell.ok("alarm disarm")]);
    assert.deepEqual(printed.join("").split(" \n").toSorted(), [
      "",
      "memberID:7 alarm:NOSPACE",
      "memberID:8 alarm:CORRUPT",
      "memberID:8 alarm:NOSPACE",
    ]);
    assert.equal(await shell.ok("alarm list"), "");
  });

  effect("archive status, archive verify, archive restore", "bring a deleted key back", async (context) => {
    const dir = scratch(context);
    const [archive, file] = [join(dir, "archive"), join(dir, "export")];
    const { shell, members } = await startCluster(["a"], { archive: { url: archive, encrypt: false } });
    await shell.eventually(`archive status ${archive}`, /can restore/);
    const revision = revisionIn(await shell.ok("put k v -w fields"));
    await shell.ok("del k");
    await members[0].server.stop();
    assert.match(await shell.ok(`archive status ${archive}`), /to +revision 3 /);
    assert.match(await shell.ok(`archive verify ${archive}`), /^Verified revision 3 .*: 0 keys/);
    await shell.ok(`archive restore ${archive} --to ${revision} --export ${file}`);
    const { shell: other } = await startCluster(["b"]);
    await other.ok(`import --file ${file}`);
    assert.equal(await other.ok("get k"), "k\nv\n");
  });

  effect("doctor", "every command that it can suggest runs", async (context) => {
    const dir = scratch(context);
    const archive = join(scratch(), "archive");
    const { shell, members } = await startCluster(["a"], {
      pprof: true,
      archive: { url: archive, encrypt: false },
    });
    await shell.eventually(`archive status ${archive}`, /can restore/);
    const sources = globSync(join(import.meta.dirname, "../../packages/doctor/src/**/*.ts"))
      // The remedies of why-slow have their own test.
      .filter((file) => !file.endsWith("latency.ts"));
    const suggested = sources.flatMap((file) =>
      // Up to a comment or the end of the string; a name that is filled in becomes NAME.
      Array.from(
        readFileSync(file, "utf8")
          .replaceAll(/\$\{client(?:Of\([\w.]+\))?\}/g, "quorate")
          .replaceAll(/\$\{history\.product === "etcd".*?\}/g, "")
          .replaceAll("${time}", "2026-12-20")
          .replaceAll("${endpointsFlag(member)}", "--endpoints ADDRESS")
          .replaceAll(/\$\{(?:shellWord|prefixIn|argumentOf)\(.*?\)\}(?= |`[,\]])/g, "NAME")
          .matchAll(/(?:["`]|: )quorate ([a-z][^"`#]*)/g),
        ([, command = ""]) => command.trim(),
      ),
    );
    assert.ok(suggested.length > 30, suggested.join("\n"));
    const log = { level: "info", ts: "2026-01-01T00:00:00.000Z", service: "quorate", node: "a", msg: "" };
    writeFileSync(join(dir, "log"), JSON.stringify(log));
    const learner = await shell.ok(`member add x --learner --peer-urls http://127.0.0.1:${await freePort()}`);
    const backup = join(dir, "backup");
    await shell.ok(`snapshot save ${backup}`);
    await using client = await connect({ endpoints: shell.endpoints.split(",") });
    await client.schedule("a", "0 0 1 1 *", () => undefined).pause();
    const machine = await client.machine(
      "a",
      defineMachine({
        initial: {},
        commands: {
          wait: (_, __: undefined, { setTimer }) => setTimer("t", { afterMs: 3_600_000, command: "wait" }),
          arm: (_, __: undefined, { setTimer }) => setTimer("f", { afterMs: 0, command: "fail" }),
          fail: () => assert.fail("always"),
        },
      }),
      { onError: () => undefined },
    );
    await machine.propose("arm");
    await shell.eventually("machine get a --tasks", /always/);
    // Values for placeholders, and flags that keep a command's run short.
    const fill = async (command: string): Promise<string> =>
      command
        .replace("remove ID", `remove ${/Member +(\w+)/.exec(learner)?.[1]}`)
        .replace("update ID", `update ${/Member +(\w+)/.exec(learner)?.[1]}`)
        .replace(/ ID$/, ` ${members[0].id}`)
        .replace(/BACKUP|DATA_DIR\S+/, backup)
        .replace(/TASK$/, await machine.propose("wait").then(() => "timer/t"))
        .replace("COMMAND_OR_EFFECT", "fail")
        .replace("ARCHIVE", archive)
        .replace("NEW_DIR", join(dir, randomBytes(4).toString("hex")))
        .replace("REVISION", revisionIn(await shell.ok("put k v -w fields")))
        .replace("FILE…", join(dir, "log"))
        .replace(/FILE|(?<=export )NAME/, join(dir, randomBytes(4).toString("hex")))
        .replace(/(?<=--endpoints )\w+/, shell.endpoints)
        .replace("add NAME", "add b")
        .replace("NAME", "a")
        .replace("URL", `http://127.0.0.1:${await freePort()}`)
        .replace(/^profile cpu/, `profile cpu --seconds 1 --output ${join(dir, "profile")}`)
        .replace(/^check perf$/, "check perf --seconds 1");
    // A member's flags are checked in remedies.test.ts. Removing comes before adding, as in the remedy.
    const commands = suggested.filter((each) => !/^(?:serve|version)\b/.test(each));
    for (const command of new Set([...commands.filter((each) => each.includes("update ID")), ...commands])) {
      const { code, stdout, stderr } = await shell.run(await fill(command));
      // The verdict of `check perf` depends on the machine, and the doctor reports the learner that never starts.
      assert.ok(
        code === 0 || /Throughput|^CANNOT TELL|^WARNING/.test(stdout),
        `${command}: ${stdout}${stderr}`,
      );
    }
  });

  effect("registry release", "ends instances' protection", async () => {
    const { shell } = await startCluster(["a"]);
    for (const id of [1, 2, 3, 4])
      await shell.ok(`registry register web --address 127.0.0.1 --id web-${id} --checks ttl=1s`);
    // All four, or one that goes silent after the release would be protected anew.
    await shell.eventually("registry list web", /(?:web-\d[^\n]*protected[^\n]*\n){4}/);
    assert.match(await shell.ok("registry release web"), /^4 instances of web released/);
    assert.doesNotMatch(await shell.ok("registry list web"), /protected/);
  });

  const users = "user add, user get, user list, user passwd, user grant-role, user revoke-role, user delete";
  const roles = "role add, role get, role list, role grant-permission, role revoke-permission, role delete";
  effect(`${users}, ${roles}, auth enable, auth status, auth disable`, "manage access control", async () => {
    const { shell } = await startCluster(["a"]);
    const [root, ann] = [shell.as("root:root"), shell.as("ann:new")];
    await shell.fails("auth enable", /root user does not exist/);
    await shell.ok("user add root:root");
    await shell.ok("auth enable");
    assert.match(await root.ok("auth status"), /Status: true/);
    await shell.fails("put app/k v", /user name is empty/);

    const added = await Promise.all([root.run("user add ann:old"), root.run("user add ann:old")]);
    assert.deepEqual(
      added.map(({ code }) => code).toSorted((one, other) => one - other),
      [0, 1],
    );
    await root.ok("user passwd ann --interactive=false", { stdin: "new\n" });
    await shell.as("ann:old").fails("get app/k", /authentication failed/);
    await ann.fails("put app/k v", /permission denied/);
    await root.ok("role add app");
    const grant = "role grant-permission app readwrite app/ --prefix";
    const grants = [
      [grant, "role revoke-permission app app/ --prefix"],
      ["user grant-role ann app", "user revoke-role ann app"],
    ] as const;
    for (const [give] of grants) await root.ok(give);
    assert.equal(await root.ok("user get ann"), "User: ann\nRoles: app\n");
    assert.match(await root.ok("role get app"), /KV Write:\n\t\[app\/, app0\)/);
    assert.deepEqual(
      [await root.ok("user list"), await root.ok("role list")],
      ["ann\nroot\n", "app\nroot\n"],
    );
    for (const [give, take] of grants) {
      await ann.ok("put app/k v");
      await root.ok(take);
      await ann.fails("put app/k v", /permission denied/);
      await root.fails(take, /not granted/);
      await root.ok(give);
    }
    await root.ok("role delete app");
    await ann.fails("put app/k v", /permission denied/);
    await root.ok("user delete ann");
    await ann.fails("get app/k", /authentication failed/);

    await root.fails("user add robot --no-password --new-user-password x", /contradict/);
    await root.ok("user add robot --no-password");
    await root.fails("user passwd robot --interactive=false", /no password user/, { stdin: "secret\n" });
    const cut = await root.run("user add bob --interactive=false", { stdin: "two words\n" });
    assert.match(cut.stderr, /only the first word/);
    await root.ok("auth disable");
    await shell.ok("put app/k v");
  });

  effect("watch", "reports a lost connection, and fails when its password stops working", async () => {
    const { shell, members } = await startCluster(["a"]);
    for (const line of ["put k v", "user add root:old", "auth enable"]) await shell.ok(line);
    const root = shell.as("root:old");
    const watch = root.start("watch k --rev 1");
    await watch.printed((text) => text === "PUT\nk\nv\n");
    await members[0].server.stop();
    await watch.reported((text) => text.includes("trying again"));
    await startTestServer(members[0].settings);
    await root.ok("user passwd root --interactive=false", { stdin: "new\n" });
    const { code, stderr } = await watch.result;
    assert.notEqual(code, 0, stderr);
  });

  effect("get", "does not exit with 0 when its output is lost", async (context) => {
    const { shell } = await startCluster(["a"]);
    await shell.ok("put k v");
    const get = quorate(context, ["get", "k", "--endpoints", shell.endpoints]);
    get.child.stdout?.destroy();
    assert.deepEqual([(await get.ended).code, get.stderr], [141, []]);
  });

  effect("doctor", "reads logs in any letter case, through links and from pipes", async (context) => {
    const dir = scratch(context);
    const shell = new Shell(`127.0.0.1:${await freePort()}`);
    const logOf = (node: string): string =>
      `${JSON.stringify({ level: "info", ts: "2026-01-01T00:00:00.000Z", service: "quorate", node, term: 1, index: 1, msg: "ready to serve client requests" })}\r\n\r\n`;
    const namesIn = (json: string): readonly string[] =>
      (JSON.parse(json) as { readonly members: readonly { readonly name: string }[] }).members.map(
        ({ name }) => name,
      );
    const logs = join(dir, "logs");
    mkdirSync(logs);
    writeFileSync(join(logs, "A.LOG"), logOf("a"));
    writeFileSync(join(logs, "B.TXT.GZ"), gzipSync(Buffer.from(`\ufeff${logOf("b")}`)));
    writeFileSync(join(dir, "target"), logOf("c"));
    symlinkSync(join(dir, "target"), join(logs, "c.log"));
    writeFileSync(join(logs, "notes.txt"), "not a log\n");
    const folder = await shell.run(`doctor -w json --logs ${logs}`);
    assert.deepEqual(namesIn(folder.stdout), ["a", "b", "c"]);
    assert.match(folder.stderr, /^Warning: \S+notes.txt has no Quorate or etcd log lines/);
    const packed = gzipSync(logOf("d"));
    assert.deepEqual(namesIn((await shell.run("doctor -w json --logs -", { stdin: packed })).stdout), ["d"]);
    await shell.fails("doctor --logs -", /cannot be read/, { stdin: packed.subarray(0, -9) });
    for (const mark of ["", "\ufeff"])
      await shell.fails("doctor --logs -", /not UTF-8 text/, {
        stdin: Buffer.from(mark + logOf("d"), "utf16le"),
      });
    await shell.fails(["doctor", "--logs", ""], /bad --logs ""/);
    if (!isInstalled("mkfifo")) return;
    const pipe = join(dir, "pipe");
    execFileSync("mkfifo", [pipe]);
    const [piped] = await Promise.all([shell.run(`doctor -w json --logs ${pipe}`), writeFile(pipe, packed)]);
    assert.deepEqual(namesIn(piped.stdout), ["d"]);
  });
});

test("every command has a test of its effect", () => {
  for (const [file, names] of Object.entries(testedElsewhere)) {
    const source = readFileSync(join(import.meta.dirname, file), "utf8");
    for (const name of names)
      assert.match(source, new RegExp(`\\b${name.split(" ").at(-1)}\\b`), `${file}: ${name}`);
  }
  const tested = new Set([...testedHere, ...Object.values(testedElsewhere).flat()]);
  assert.deepEqual([...tested].toSorted(), commandNames().toSorted());
});
