/** What `join()` advises a replica with an archive to do, carried out on real sockets. */

import assert from "node:assert/strict";
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { suite, type TestContext, test } from "node:test";
import { type JoinOptions, join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { credentials, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { runCommand } from "../support/run-client-command.ts";

/** Starts a replica with the archived key `a`. */
async function startFirst(context: TestContext) {
  const [port = 0, otherPort = 0] = await freePorts(2);
  const url = scratch(context);
  const lines: string[] = [];
  const start = async (options: JoinOptions = {}) => {
    const cluster = await join({
      ...{
        peers: `127.0.0.1:${port}`,
        host: "127.0.0.1",
        port,
        expect: 1,
        secret: "a secret of some length",
      },
      archive: { url, autoRecover: true, encrypt: false },
      bootstrap: "auto",
      log: { write: (_level: string, message: string) => void lines.push(message) },
      ...{ signal: context.signal, ...options },
    });
    context.after(() => cluster.close().catch(() => undefined));
    return cluster;
  };
  const first = await start();
  await first.maintenance.waitForArchive((await first.put("a", "1")).revision);
  return { first, start, url, lines, otherPort };
}

suite("temporary replicas with an archive", { concurrency: 2, timeout: 120_000 }, () => {
  test("a replica with a new secret names the secret, and then a command that hands it the archive", async (context) => {
    const { first, start, url, lines, otherPort } = await startFirst(context);
    const starting = start({ port: otherPort, secret: "another secret of some length" });
    await until(
      () => lines.some((line) => /waiting.*secret/.test(line) && !line.includes(url)),
      () => lines.join("\n"),
    );
    const tool = ["archive", "restore", url, "--yes"];
    assert.match((await runCommand(tool)).stderr, /a server responds at/);
    await first.close();
    const command = (): string | undefined => /run "quorate (.*?)"/.exec(lines.join("\n"))?.[1];
    await until(
      () => command() !== undefined,
      () => lines.join("\n"),
    );
    const { code, stderr } = await runCommand(command()?.split(" ") ?? []);
    assert.equal(code, 0, stderr);
    assert.equal((await (await starting).get("a"))?.text(), "1");
  });

  test("a long hold and a batch of IDs are acknowledged only after a write of the head", async (context) => {
    const s3 = await S3StandIn.start(context);
    await using cluster = await join({
      archive: { url: s3.url(), credentials, autoRecover: true, encrypt: false },
      bootstrap: "auto",
      log: { write: () => undefined },
    });
    let puts = 0;
    s3.intercept = ({ method }, execute) => {
      if (method === "PUT") puts++;
      return execute();
    };
    const holdAndRelease = () => cluster.mutex("long", { ttlSeconds: 300 }).run(() => undefined);
    for (const take of [holdAndRelease, () => cluster.counter("ids").next()]) {
      await cluster.maintenance.waitForArchive();
      puts = 0;
      await take();
      assert.ok(puts >= 2, `${puts} uploads`);
    }
  });

  for (const fault of ["stall", { status: 404 }] as const)
    test(`close() archives the last write although one request fails: ${JSON.stringify(fault)}`, async (context) => {
      const s3 = await S3StandIn.start(context);
      const options = {
        archive: { url: s3.url(), credentials, autoRecover: true, encrypt: false },
        bootstrap: "auto" as const,
        log: { write: () => undefined },
      };
      const first = await join(options);
      await first.put("last", "1");
      let failures = 0;
      s3.intercept = ({ method }, execute) => (method === "PUT" && failures++ === 0 ? fault : execute());
      await first.close();
      await using second = await join(options);
      assert.equal((await second.get("last"))?.text(), "1");
    });

  test("an application that gains or drops peers through its archive can restart", async (context) => {
    const [port = 0] = await freePorts(1);
    const alone = {
      bootstrap: "auto" as const,
      archive: { url: scratch(context), autoRecover: true, encrypt: false },
      log: { write: () => undefined },
    };
    const first = await join(alone);
    await first.put("a", "1");
    await first.close();
    assert.equal((await runCommand(["archive", "restore", alone.archive.url, "--yes"])).code, 0);
    const peers = {
      peers: `127.0.0.1:${port}`,
      host: "127.0.0.1",
      port,
      expect: 1,
      secret: "a secret of some length",
    };
    const options = { ...alone, ...peers, dataDir: scratch(context) };
    await (await join(options)).close();
    await (await join(options)).close();
    const single = { ...alone, expect: 1, secret: peers.secret, dataDir: scratch(context) };
    await (await join(single)).close();
    await using restarted = await join(single);
    assert.equal((await restarted.get("a"))?.text(), "1");
  });

  test("close() keeps the directory if the last upload fails, and a replica archives it later", async (context) => {
    const { first, start, url } = await startFirst(context);
    // No record can be written while a file has the name of their folder.
    const log = joinPath(url, "log");
    renameSync(log, `${log}-away`);
    writeFileSync(log, "");
    await first.put("b", "2");
    const message = await first.close().then(() => "closed", String);
    const dataDir = /kept in (\S+)\. /.exec(message)?.[1] ?? assert.fail(message);
    context.after(() => rmSync(dataDir, { recursive: true, force: true }));
    rmSync(log);
    renameSync(`${log}-away`, log);
    await (await start({ dataDir })).close();
    assert.equal((await (await start()).get("b"))?.text(), "2");
  });
});
