/** Continuous backup against SeaweedFS: the S3 bucket, members that archive, and the `archive` commands as processes. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { type Client, connect } from "@quorate/client";
import { scratch, until } from "@quorate/testkit";
import { bucketContract } from "@quorate/testkit/fixtures/bucket-contract";
import { type ProcessMachine, quorate, run } from "@quorate/testkit/fixtures/processes";
import { S3Bucket } from "../../packages/archive/src/buckets/s3-bucket.ts";
import { BucketProxy } from "../support/bucket-proxy.ts";
import { runCommand } from "../support/run-client-command.ts";
import { noSeaweedFs, SeaweedFs, s3Credentials, s3Environment } from "../support/seaweedfs.ts";
import {
  archiveCommand,
  archiveOf,
  archiveSecret,
  prepareMembers,
  restoreAs,
  secretFile,
  wipe,
} from "./members.ts";

const wrongCredentials = { ...s3Environment, AWS_SECRET_ACCESS_KEY: "another-dummy-key" };
const args = ["--archive-lag", "500ms"];

async function putArchived(client: Client, key: string, value: string): Promise<number> {
  const { revision } = await client.put(key, value);
  await client.maintenance.waitForArchive(revision);
  return revision;
}

async function pairsOf(client: Client, prefix: string): Promise<readonly string[]> {
  return (await client.getAll(prefix)).map((one) => `${one.keyText()}=${one.text()}`);
}

describe("archive on SeaweedFS", { skip: noSeaweedFs, timeout: 180_000, concurrency: 4 }, () => {
  let server: SeaweedFs;
  before(async () => {
    server = await SeaweedFs.start();
  });
  after(() => server?.[Symbol.asyncDispose]());

  const bucketAt = (url: string): S3Bucket => new S3Bucket(url, async () => s3Credentials, {});

  let buckets = 0;
  bucketContract("S3 bucket", async () => {
    const url = server.urlOf(`contract-${++buckets}`);
    return () => bucketAt(url);
  });

  test("S3 bucket: a listing continues over several pages, and holds only its folder", async () => {
    const keys = Array.from({ length: 8 }, (_, at) => `log/${at}`);
    const bucket = bucketAt(server.urlOf("paged"));
    for (const key of [...keys, "logs/other", "head"]) await bucket.put(key, new Uint8Array());
    let pages = 0;
    // A full page has 1,000 keys, which take too long to write.
    await using shortener = createServer(({ url = "" }, outgoing) => {
      pages++;
      const listing = server.request("GET", `${url.slice(url.indexOf("?"))}&max-keys=3`);
      void listing.then(async (response) => outgoing.end(await response.text()));
    });
    await once(shortener.listen(0, "127.0.0.1"), "listening");
    const endpoint = `http://127.0.0.1:${(shortener.address() as AddressInfo).port}`;
    assert.deepEqual([await bucketAt(server.urlOf("paged", endpoint)).list("log"), pages], [keys, 3]);
  });

  test("S3 bucket: the server rejects a body that was altered on the way", async () => {
    await using proxy = await BucketProxy.start(server.endpoint);
    proxy.decide = () => "alter";
    const bucket = bucketAt(server.urlOf("altered", proxy.endpoint));
    await assert.rejects(bucket.put("head", Buffer.from("a body"), null), { code: "unreachable" });
    assert.equal((await server.list("altered/")).size, 0);
  });

  test("S3 bucket: a stalled request fails within the lease", async () => {
    await using proxy = await BucketProxy.start(server.endpoint);
    proxy.decide = () => "hold";
    const bucket = new S3Bucket(
      server.urlOf("stalled", proxy.endpoint),
      async () => s3Credentials,
      {},
      { leaseMs: 4000 },
    );
    await assert.rejects(bucket.get("head"), { code: "unreachable", message: /no response for 2 s/ });
  });

  test("a lost cluster is restored, and the other members are added to it", async (context) => {
    const url = server.urlOf("static");
    const cluster = await prepareMembers(context, { url, count: 3, forming: "static", args });
    const [first, second] = cluster.machines as [ProcessMachine, ProcessMachine];
    await cluster.serve();
    await using client = await connect({ endpoints: cluster.endpoints });
    await client.put("other", "kept");
    const revision = await putArchived(client, "config/a", "1");
    await client.delete("config/a");
    const last = await putArchived(client, "config/b", "2");

    const status = await archiveCommand(context, "status", ...archiveOf(first));
    assert.match(
      status,
      new RegExp(`^s3://backups/static, .*\n  from revision \\d+ .*\n  to   revision ${last} `),
    );
    const verified = await archiveCommand(context, "verify", ...archiveOf(first));
    assert.match(verified, new RegExp(`^Verified revision ${last} .*: 2 keys`));

    const file = join(cluster.directory, "config.jsonl");
    const moment = ["--to", `${revision}`, "--prefix", "config/"];
    await archiveCommand(context, "restore", ...archiveOf(first), ...moment, "--export", file);
    assert.equal((await runCommand(["import", "--file", file, "--endpoints", cluster.hosts])).code, 0);
    assert.deepEqual(await pairsOf(client, "config/"), ["config/a=1", "config/b=2"]);
    await putArchived(client, "config/c", "3");

    const dataDir = join(cluster.directory, "early");
    const early = await run(context, ["archive", ...restoreAs(first), "--data-dir", dataDir], s3Environment);
    assert.deepEqual([early.code, existsSync(dataDir)], [1, false]);
    assert.match(early.stderr.join("\n"), /a server responds at 127\.0\.0\.1/);

    const unsaved = await client.put("unsaved", "");
    await wipe(cluster.machines);
    await archiveCommand(context, ...restoreAs(first));
    await first.serve();
    await using restored = await connect({ endpoints: [first.clientUrl] });
    assert.deepEqual(await pairsOf(restored, "config/"), ["config/a=1", "config/b=2", "config/c=3"]);
    assert.ok((await putArchived(restored, "config/d", "4")) > unsaved.revision);

    const add = ["member", "add", second.name, "--peer-urls", second.peerUrl, "--endpoints", first.clientUrl];
    const added = await runCommand(add);
    assert.equal(added.code, 0, added.stderr);
    second.flags.set("initial-cluster-state", "existing");
    second.flags.set("initial-cluster", /INITIAL_CLUSTER="(.*)"/.exec(added.stdout)?.[1] ?? "");
    await second.serve();
    await using joined = await connect({ endpoints: [second.clientUrl] });
    await putArchived(joined, "config/e", "5");
    assert.equal((await pairsOf(joined, "config/")).length, 5);
    assert.match(await archiveCommand(context, "status", ...archiveOf(first)), /the cluster was restored/);
  });

  test("with --join, empty nodes wait for the restored member, and join it", async (context) => {
    const url = server.urlOf("join");
    const cluster = await prepareMembers(context, { url, count: 3, forming: "join", args });
    const [first, ...others] = cluster.machines as [ProcessMachine, ...ProcessMachine[]];
    await cluster.serve();
    await using client = await connect({ endpoints: cluster.endpoints });
    await putArchived(client, "a", "1");
    await wipe(cluster.machines);
    await Promise.all(cluster.machines.map((machine) => machine.serve("holds the data of a cluster")));

    await wipe([first]);
    await archiveCommand(context, ...restoreAs(first), "--despite-answers");
    await cluster.serve();
    for (const { clientUrl } of others) {
      await using joined = await connect({ endpoints: [clientUrl] });
      assert.deepEqual(await pairsOf(joined, "a"), ["a=1"]);
      await putArchived(joined, "b", clientUrl);
    }
  });

  test("errors", { concurrency: 1 }, async (outer) => {
    const url = server.urlOf("errors");
    const cluster = await prepareMembers(outer, { url, count: 1, forming: "static", args });
    const [member] = cluster.machines as [ProcessMachine];
    await member.serve();
    await using client = await connect({ endpoints: cluster.endpoints });
    await putArchived(client, "a", "1");
    const intact = await putArchived(client, "b", "2");
    await putArchived(client, "c", "3");
    await member.stop("gracefully");
    const secret = archiveOf(member).slice(1);
    const wrongSecret = ["--archive-secret-file", secretFile(outer, "not the secret of this archive")];
    const missing = `s3://missing/errors?endpoint=${server.endpoint}`;

    /** The commands that rebuild a moment, each of which writes only below `folder`. */
    const commandsIn = (folder: string) => ({
      cluster: ["restore", "--data-dir", join(folder, "data"), "--yes"],
      export: ["restore", "--export", join(folder, "keys.jsonl"), "--scratch-dir", folder],
      verify: ["verify", "--scratch-dir", folder],
    });
    const expectError = async (
      context: TestContext,
      given: readonly string[],
      expected: readonly [code: number, message: RegExp],
      env: Readonly<Record<string, string>> = s3Environment,
    ): Promise<void> => {
      const folder = scratch(context);
      const objects = await server.list("errors/");
      const commands = commandsIn(folder);
      // The commands differ only after they have opened the archive and found the moment.
      for (const command of expected[0] === 3 ? Object.values(commands) : [commands.cluster]) {
        const { code, stdout, stderr } = await run(context, ["archive", ...command, ...given], env);
        assert.match(stderr.join("\n"), expected[1]);
        assert.deepEqual([code, stdout, stderr.length, readdirSync(folder)], [expected[0], [], 1, []]);
      }
      assert.deepEqual(await server.list("errors/"), objects);
    };

    await outer.test("wrong credentials change nothing", (context) =>
      expectError(context, [url, ...secret], [1, /HTTP 403 .*check the credentials/], wrongCredentials),
    );
    await outer.test("a missing bucket is not created", async (context) => {
      await expectError(
        context,
        [missing, ...secret],
        [1, /bucket of s3:\/\/missing\/errors does not exist/],
      );
    });
    await outer.test("a wrong secret changes nothing", (context) =>
      expectError(context, [url, ...wrongSecret], [1, /is encrypted with another secret/]),
    );
    await outer.test("a time outside the span changes nothing", (context) =>
      expectError(context, [url, ...secret, "--to", "2d"], [128, /cannot restore .* begins at revision/]),
    );

    await outer.test(
      "a secret file may have comments, a byte order mark and Windows line endings",
      async (context) => {
        const text = `\uFEFF# new\r\n${"0".repeat(32)}\r\n\r\n ${archiveSecret} `;
        await archiveCommand(
          context,
          "status",
          url,
          "--archive-secret-file",
          secretFile(context, Buffer.from(text)),
        );
      },
    );

    await outer.test("a member without data does not start on an unusable archive", async (context) => {
      const objects = await server.list("errors/");
      for (const [flags, env, message] of [
        [["--archive", url, ...secret], wrongCredentials, /check the credentials/],
        [["--archive", missing, ...secret], s3Environment, /does not exist; create it/],
        [["--archive", url, ...wrongSecret], s3Environment, /another secret/],
        [["--archive", url, ...secret], s3Environment, /holds the data of a cluster/],
      ] as const) {
        const dataDir = join(scratch(context), "data");
        const listen = [
          "--listen-client-urls",
          member.clientUrl,
          "--advertise-client-urls",
          member.clientUrl,
          "--listen-peer-urls",
          member.peerUrl,
          "--initial-advertise-peer-urls",
          member.peerUrl,
        ];
        const { code, stderr } = await run(
          context,
          ["serve", "--data-dir", dataDir, ...listen, ...flags],
          env,
        );
        assert.match(stderr.at(-1) ?? "", message);
        assert.equal(code, 1);
        const entries = existsSync(dataDir) ? readdirSync(dataDir, { recursive: true }) : [];
        assert.deepEqual(
          entries.filter((name) => /log-\d|snap/.test(String(name))),
          [],
        );
      }
      assert.deepEqual(await server.list("errors/"), objects);
    });

    await outer.test("a directory with data is not overwritten", async (context) => {
      const objects = await server.list("errors/");
      const files = readdirSync(member.dataDir, { recursive: true });
      const { code, stderr } = await run(context, ["archive", ...restoreAs(member)], s3Environment);
      assert.match(stderr.join("\n"), /not empty/);
      assert.deepEqual([code, readdirSync(member.dataDir, { recursive: true })], [1, files]);
      assert.deepEqual(await server.list("errors/"), objects);
    });

    await outer.test(
      "Ctrl-C during a stalled download ends the command, and changes nothing",
      async (context) => {
        await using proxy = await BucketProxy.start(server.endpoint);
        proxy.decide = ({ path }) => (path.includes("-snapshot-") ? "hold" : "forward");
        const folder = scratch(context);
        const objects = await server.list("errors/");
        for (const command of [commandsIn(folder).cluster, commandsIn(folder).export]) {
          proxy.requests.length = 0;
          const given = ["archive", ...command, server.urlOf("errors", proxy.endpoint), ...secret];
          const restore = quorate(context, given, s3Environment);
          await until(() => proxy.requests.some(({ path }) => path.includes("-snapshot-")));
          assert.notDeepEqual(readdirSync(folder), []);
          assert.equal((await restore.stop("SIGINT")).code, 130, restore.output);
          assert.deepEqual(
            [restore.lines, readdirSync(folder)],
            [["Error: interrupted; nothing was changed"], []],
          );
        }
        assert.deepEqual(await server.list("errors/"), objects);
      },
    );

    await outer.test(
      "a damaged object is named, and the moments before it can be restored",
      async (context) => {
        const key =
          [...(await server.list("errors/log/")).keys()].findLast((one) => one.includes("-segment-")) ?? "";
        const body = Buffer.from(await (await server.request("GET", key)).arrayBuffer());
        body.writeUInt8(body.readUInt8(30) ^ 1, 30);
        await server.request("PUT", key, { body });
        await expectError(
          context,
          [url, ...secret],
          [3, new RegExp(`${key} fails its checksum; .*revision ${intact} `)],
        );
        assert.match(
          await archiveCommand(context, "verify", url, ...secret, "--to", `${intact}`),
          /: 2 keys/,
        );
      },
    );
  });
});
