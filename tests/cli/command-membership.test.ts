/** `member add`, `replace`, `promote`, `update` and `remove`. The commands that they print are run too. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import type { Server } from "@quorate/daemon";
import { freePort, isInstalled, scratch } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { Shell, startCluster } from "../support/command-cluster-fixture.ts";
import { serveHere } from "../support/serve-here.ts";

async function freeUrl(scheme = "http"): Promise<string> {
  return `${scheme}://127.0.0.1:${await freePort()}`;
}

/** The arguments of the first `quorate NAME …` in a text, as bash splits them. */
function printedCommand(
  text: string,
  name: string,
  env: Readonly<Record<string, string>> = {},
): readonly string[] {
  const line = new RegExp(`quorate (${name} .*)`).exec(text)?.[1] ?? assert.fail(text);
  const options = { env: { PATH: process.env["PATH"], ...env }, encoding: "utf8", timeout: 20_000 } as const;
  return execFileSync("bash", ["--norc", "-c", `printf '%s\\0' ${line}`], options)
    .split("\0")
    .slice(0, -1);
}

type Joined = { readonly server: Server; readonly shell: Shell; readonly flags: readonly string[] };

/** Starts a member with the printed command, plus the flags that the message calls for. */
async function joinBy(
  context: TestContext,
  hint: string,
  env: Readonly<Record<string, string>> = {},
  more: readonly string[] = [],
): Promise<Joined> {
  const client = await freeUrl();
  const flags = [
    ...printedCommand(hint, "serve", env).slice(1),
    ...["--data-dir", join(scratch(context), "data")],
    ...["--listen-client-urls", client, "--advertise-client-urls", client],
    ...more,
  ];
  return { server: await serveHere(context, flags), shell: new Shell(client), flags };
}

function idIn(added: string): string {
  return /^Member +(\w+) added/.exec(added)?.[1] ?? "";
}

describe("membership", { timeout: 120_000, skip: !isInstalled("bash") && "bash is not installed" }, () => {
  test("the command that member add prints works even if no member knows the cluster token", async (context) => {
    const { flags, client } = await onlyMember(scratch(context));
    const more = [...flags, "--max-learners", "2"];
    await (await serveHere(context, [...more, "--initial-cluster-token", "shop"])).stop();
    await serveHere(context, more);
    const shell = new Shell(client);
    await shell.ok("put k v");
    // It never starts, so it has no name for --initial-cluster.
    const absent = idIn(await shell.ok(`member add absent --learner --peer-urls ${await freeUrl()}`));
    assert.match(
      (await shell.run("endpoint health --cluster")).stderr,
      new RegExp(`${absent} has not started`),
    );
    await shell.fails(`member promote ${absent}`, /in sync with leader/);
    const port = await freePort();
    const name = "it's;$(b)";
    const urls = `HTTP://LocalHost:${port}/,http://127.0.0.1:${port}`;
    const added = await shell.run(["member", "add", name, "--learner", "--peer-urls", urls]);
    assert.match(added.stderr, new RegExp(`--listen-peer-urls http://0.0.0.0:${port} `));
    const joined = await joinBy(context, added.stderr, {}, [
      "--listen-peer-urls",
      `http://127.0.0.1:${port}`,
    ]);
    await joined.server.stop();
    await serveHere(context, joined.flags);
    const id = idIn(added.stdout);
    await shell.ok(`member remove ${absent}`);
    await shell.fails(`member remove ${absent}`, /member not found|removed/);
    await shell.eventually(`member promote ${id}`, /promoted/);
    await shell.ok(`member update ${id} --peer-urls http://127.0.0.1:${port}`);
    const list = await joined.shell.ok("member list");
    assert.ok(
      list.includes(`${id}, started, ${name}, http://127.0.0.1:${port}, ${joined.shell.endpoints}, false`),
      list,
    );
    assert.equal(list.trim().split("\n").length, 2);
    assert.equal(await joined.shell.ok("get k"), "k\nv\n");

    await shell.fails(["member", "add", "a b", "--peer-urls", await freeUrl()], /bad member name/);
    await shell.fails(
      `member add c --learner --peer-urls http://127.0.0.1:${port}`,
      /Peer URLs already exist/,
    );
    const other = (await shell.run(`member add c --learner --peer-urls ${await freeUrl()}`)).stderr;
    await assert.rejects(joinBy(context, other, {}, ["--initial-cluster-id", "7"]), /cluster 7 is not/);
    await assert.rejects(joinBy(context, other, {}, ["--initial-cluster-id", "zz"]), /in hex/);
    await assert.rejects(
      joinBy(context, other, {}, ["--initial-cluster-state", "new"]),
      /needs --initial-cluster-state/,
    );
  });

  for (const kind of ["a CA", "--peer-auto-tls"]) {
    test(`the command that member add prints joins a TLS cluster with ${kind}`, async (context) => {
      const dir = scratch(context);
      const authority = new TestAuthority("members");
      const { cert, key } = authority.issue({ commonName: "member", addresses: ["127.0.0.1"] });
      const files = { PEER_CERT: join(dir, "cert"), PEER_KEY: join(dir, "key"), PEER_CA: join(dir, "ca") };
      writeFileSync(files.PEER_CERT, cert);
      writeFileSync(files.PEER_KEY, key, { mode: 0o600 });
      writeFileSync(files.PEER_CA, authority.cert);
      const isAuto = kind !== "a CA";
      const tls = isAuto
        ? [kind]
        : [
            "--peer-cert-file",
            files.PEER_CERT,
            "--peer-key-file",
            files.PEER_KEY,
            "--peer-trusted-ca-file",
            files.PEER_CA,
          ];
      const { flags, client, peer } = await onlyMember(dir);
      await serveHere(context, [
        ...flags.map((flag) => (flag === peer ? flag.replace("http", "https") : flag)),
        ...tls,
      ]);
      const shell = new Shell(client);
      await shell.ok("put k v");
      // The given URL scheme is ignored.
      const { stderr } = await shell.run(`member add b --peer-urls ${await freeUrl()}`);
      const joined = await joinBy(context, stderr, isAuto ? {} : files, isAuto ? tls : []);
      assert.equal(await joined.shell.ok("get k"), "k\nv\n");
    });
  }

  test("the commands that member isolate and member replace suggest work, whatever the member is called", async () => {
    const name = "$(b);\u001b[0m'";
    const { members } = await startCluster(["a", name, "c"]);
    const [{ shell }, odd] = members;
    const { stdout } = await shell.eventually(["member", "isolate", name], /is isolated/);
    await shell.eventually("member list", /, isolated, /);
    await shell.ok(printedCommand(stdout, "member reinstate"));
    await odd.shell.eventually("endpoint health", /is healthy/);

    await odd.server.stop();
    const { stderr } = await shell.fails(
      ["member", "replace", name, "d;", "--peer-urls", odd.peerUrl],
      /itself/,
    );
    const [remove = "", add = ""] = stderr.split(", then ");
    await shell.eventually(printedCommand(remove, "member remove"), /removed from/);
    await shell.eventually(printedCommand(add, "member add"), /ETCD_NAME="d;"/);
    assert.match(await shell.ok("member list"), new RegExp(`, unstarted, , ${odd.peerUrl},`));
  });

  test("member replace removes a member only once its replacement has joined", async (context) => {
    const { members, shell } = await startCluster(["a", "b", "c"]);
    const [a, b, c] = members;
    const before = await shell.ok("member list");
    const url = await freeUrl();
    const mistakes = [
      [`c d --peer-urls ${b.peerUrl}`, /Peer URLs already exist: b /],
      [`c d --peer-urls ${b.peerUrl.replace("http", "https")}/`, /Peer URLs already exist: b /],
      [`c d --peer-urls ${url},${b.peerUrl}`, /Peer URLs already exist: b /],
      [`typo d --peer-urls ${b.peerUrl}`, /Peer URLs already exist: b /],
      [`c b --peer-urls ${b.peerUrl}`, /b \(\w+\) is already a voting member/],
      [`c d --peer-urls ${url},${c.peerUrl}`, /peer URLs of c .* itself/],
      [`c d=e --peer-urls ${url}`, /bad member name/],
    ] as const;
    for (const [args, message] of mistakes)
      assert.equal((await shell.fails(`member replace ${args}`, message)).stdout, "");
    assert.equal(await shell.ok("member list"), before);

    // Added as a voter but never started, so it cannot vote.
    const absent = idIn((await shell.eventually(`member add d --peer-urls ${url}`, /added/)).stdout);
    const early = await shell.fails(`member replace c d --peer-urls ${url}`, /was not removed/);
    assert.deepEqual(printedCommand(early.stderr, "member remove"), ["member", "remove", c.id]);
    await shell.ok(`member remove ${absent}`);

    const line = `member replace c d --peer-urls ${url}`;
    const abandoned = shell.start(line);
    await abandoned.reported((text) => text.includes("quorate serve"));
    const { stderr } = await shell.fails(`member replace typo d --peer-urls ${url}`, /is still a learner/);
    await shell.ok(`member remove ${printedCommand(stderr, "member promote").at(-1)}`);
    assert.match((await abandoned.result).stderr, /the learner d was removed .* no member was replaced/);
    assert.equal((await abandoned.result).code, 1);
    assert.equal(await shell.ok("member list"), before);

    // Its only endpoint is the member being removed.
    let hint = "";
    const first = c.shell.start(line);
    await first.reported((text) => {
      hint = text;
      return text.includes("quorate serve");
    });
    const joined = await joinBy(context, hint);
    const { code, stdout } = await first.result;
    assert.deepEqual([code, stdout.replaceAll(/ \(\w+\)/g, "")], [0, "Member d has replaced c\n"]);
    const after = await joined.shell.ok("member list");
    assert.deepEqual(after.match(/(?<=started, )\w(?=,.*false)/g)?.toSorted(), ["a", "b", "d"]);
    assert.match((await a.shell.eventually(line, /^Nothing was changed/)).stdout, /there is no member c/);
  });
});
