/**
 * The pipes between the processes of `join()`, below the protocol of calls. Each call of `join()` has a thread and sockets of its own.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { join as joinPath } from "node:path";
import { suite, type TestContext, test } from "node:test";
import { Client } from "@quorate/client";
import type { Pipe, ProcessLinks } from "@quorate/coordination/process-links";
import { type JoinedCluster, type JoinOptions, join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";

const mebibyte = 1024 * 1024;
const secret = "a secret of some length";

/** One end of a pipe, with what has arrived. */
type End = { pipe: Pipe; readonly chunks: Uint8Array[]; bytes: number; isClosed: boolean };

type Process = {
  readonly cluster: JoinedCluster;
  readonly links: ProcessLinks;
  /** The ends of the pipes that it has accepted. */
  readonly accepted: End[];
};

function makeEnd(attach: (listener: Parameters<ProcessLinks["open"]>[1]) => Pipe): End {
  const end: End = {
    pipe: attach({
      onData(bytes) {
        end.chunks.push(bytes);
        end.bytes += bytes.length;
      },
      onClose: () => (end.isClosed = true),
    }),
    ...{ chunks: [], bytes: 0, isClosed: false },
  };
  return end;
}

/** Starts a process that serves pipes. The test's end closes it. */
async function start(context: TestContext, options: JoinOptions): Promise<Process> {
  const cluster = await join({ log: { write: () => undefined }, ...options });
  context.after(() => cluster.close().catch(() => undefined));
  const { links } = Client.coordinatorOf(cluster);
  assert.ok(links !== null);
  const accepted: End[] = [];
  links.serve(
    (pipe) => {
      let result = null as Parameters<ProcessLinks["open"]>[1] | null;
      accepted.push(makeEnd((listener) => ((result = listener), pipe)));
      assert.ok(result !== null);
      return result;
    },
    () => undefined,
  );
  return { cluster, links, accepted };
}

const addressOf = ({ links }: Process): Promise<string> => until(() => links.address);
const open = ({ links }: Process, address: string): End =>
  makeEnd((listener) => links.open(address, listener));

/** Resolves to the caller's end and the other one. */
async function connect(from: Process, to: Process): Promise<[End, End]> {
  const count = to.accepted.length;
  const near = open(from, await addressOf(to));
  const far = await until(() => (near.isClosed ? assert.fail("the pipe has failed") : to.accepted[count]));
  return [near, far];
}

/** Sends random bytes in both directions. */
async function assertCarries([near, far]: [End, End], bytes = 100): Promise<void> {
  const sent = randomBytes(bytes);
  for (const end of [near, far]) {
    end.chunks.length = end.bytes = 0;
    end.pipe.write(new Uint8Array(sent));
  }
  await until(() => [near, far].every((end) => end.isClosed || end.bytes >= bytes));
  for (const end of [near, far]) assert.ok(sent.equals(Buffer.concat(end.chunks)), `${end.bytes} bytes`);
}

async function assertFails(from: Process, address: string): Promise<void> {
  const end = open(from, address);
  end.pipe.write(Buffer.from("private"));
  await until(() => end.isClosed);
  assert.equal(end.bytes, 0);
}

/** Begins to close a process whose work continues. Returns a function that ends the work, and awaits the close. */
async function beginClose({ cluster }: Process): Promise<() => Promise<void>> {
  const [running, work] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  cluster.singleton(randomBytes(4).toString("hex"), () => (running.resolve(), work.promise));
  await running.promise;
  const closing = cluster.close();
  return () => (work.resolve(), closing);
}

/** Returns the options of the replica at each of `count` ports. */
async function planCluster(count: number): Promise<(at: number) => JoinOptions> {
  const ports = await freePorts(count);
  const peers = [`127.0.0.1:${ports[0]}`];
  const server = { electionMinMs: 1000, electionMaxMs: 2000 };
  return (at) => ({
    peers,
    expect: 1,
    host: "127.0.0.1",
    port: ports[at],
    secret,
    name: `replica-${at}`,
    bootstrap: "auto",
    server,
  });
}

suite("pipes between processes", { timeout: 170_000 }, () => {
  test("without peers: reach the owner and its guests, and follow a guest that takes over", async (context) => {
    const dataDir = scratch(context);
    const owner = await start(context, { dataDir });
    const [one, other] = await Promise.all([start(context, { dataDir }), start(context, { dataDir })]);
    for (const from of [owner, one])
      for (const to of [owner, one, other]) await assertCarries(await connect(from, to), 200_000);
    const before = await Promise.all([one, other].map(addressOf));
    const spliced = await connect(one, other);
    const closing = owner.cluster.close();
    await until(() => other.links.address !== before[1]);
    await assertCarries(spliced);
    spliced[0].pipe.close();
    await until(() => [one, other].every(({ links }, at) => ![null, before[at]].includes(links.address)));
    await assertCarries(await connect(one, other));
    await assertCarries(await connect(other, one));
    await closing;
    assert.equal(owner.links.address, null);
    await assertFails(owner, await addressOf(one));
  });

  test("beyond 1,024 pipes, a further one fails until another has closed", async (context) => {
    const dataDir = scratch(context);
    const process = await start(context, { dataDir });
    const address = await addressOf(process);
    const ends: End[] = [];
    // A pipe to itself counts twice. The socket's backlog takes only some at a time.
    while (ends.length < 512) {
      ends.push(...Array.from({ length: 64 }, () => open(process, address)));
      await until(() => process.accepted.length === ends.length);
    }
    await assertFails(process, address);
    ends[0]?.pipe.close();
    await assertCarries(await until(() => connect(process, process).catch(() => null)));
  });

  test("with peers", async (context) => {
    const optionsAt = await planCluster(5);
    const { TMPDIR } = process.env;
    context.after(() =>
      TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
    );
    process.env["TMPDIR"] = scratch(context);
    const onDisk = { ...optionsAt(0), dataDir: joinPath(scratch(context), "data") };
    const voter = await start(context, onDisk);
    const { peers } = onDisk;
    const [guest, standby, script] = await Promise.all([
      start(context, onDisk),
      start(context, { ...optionsAt(1), temporary: true }),
      start(context, { peers, secret, clientOnly: true }),
      // With these, the cluster has enough temporary members.
      ...[3, 4].map((at) => start(context, { ...optionsAt(at), temporary: true })),
    ]);
    const client = await start(context, { ...optionsAt(2), temporary: true });

    await context.test("every kind of process calls, and all but clientOnly are reached", async () => {
      const reachable = [voter, guest, standby, client];
      assert.deepEqual(
        [voter, standby, client].map(({ cluster }) => cluster.status().role),
        ["leader", "standby", "client"],
      );
      for (const from of [...reachable, script])
        for (const to of reachable) {
          const ends = await connect(from, to);
          await assertCarries(ends);
          ends[0].pipe.close();
          await until(() => ends[1].isClosed);
        }
      assert.equal(script.links.address, null);
    });

    await context.test("megabytes arrive in order, also those written just before a close", async () => {
      const [near, far] = await connect(standby, guest);
      await assertCarries([near, far], 3 * mebibyte);
      far.bytes = 0;
      far.pipe.write(new Uint8Array(mebibyte));
      near.pipe.write(new Uint8Array(2 * mebibyte));
      near.pipe.close();
      await until(() => far.isClosed);
      assert.deepEqual([far.bytes, near.isClosed], [2 * mebibyte, false]);
    });

    await context.test("a writer loses its pipe when more than 8 MiB wait for its socket", async () => {
      const [near, far] = await connect(script, voter);
      for (let count = 0; count < 64; count++) near.pipe.write(new Uint8Array(mebibyte));
      await until(() => near.isClosed && far.isClosed);
      assert.ok(far.bytes < 32 * mebibyte);
    });

    await context.test(
      "a bad address only fails the pipe, and a stranger gets only a handshake",
      async (inner) => {
        const address = await addressOf(voter);
        const [processId = ""] = address.split("@");
        const received: Buffer[] = [];
        const stranger = createServer((socket) =>
          socket
            .on("error", () => undefined)
            .on("data", (bytes: Buffer) => (received.push(bytes), socket.end(bytes))),
        );
        inner.after(() => stranger.close());
        await once(stranger.listen(0, "127.0.0.1"), "listening");
        const at = (port: number): string => address.replace(/\d+$/, String(port));
        const count = voter.accepted.length;
        for (const bad of [
          ...[
            "",
            "@@",
            "x".repeat(mebibyte),
            `${address}\n`,
            at(0),
            at(99_999),
            `${processId}@${processId}@`,
          ],
          address.replace(processId, "0".repeat(32)),
          at(optionsAt(1).port ?? 0),
          at((stranger.address() as AddressInfo).port),
        ])
          await assertFails(client, bad);
        const bytes = Buffer.concat(received);
        assert.ok(bytes.length > 0 && !bytes.includes("private") && !bytes.includes(processId, "hex"));
        assert.equal(voter.accepted.length, count);
      },
    );

    await context.test("a process with another secret, or without peers, is not admitted", async (inner) => {
      const count = voter.accepted.length;
      const foreign = {
        ...(await planCluster(1))(0),
        temporary: true,
        secret: "another secret of some length",
      };
      for (const outsider of await Promise.all([start(inner, foreign), start(inner, {})]))
        await assertFails(outsider, await addressOf(voter));
      assert.equal(voter.accepted.length, count);
    });

    await context.test(
      "old and new pipes work while a replica closes, and its last bytes arrive",
      async () => {
        const old = [
          await connect(voter, standby),
          await connect(standby, voter),
          await connect(voter, client),
        ];
        const address = await addressOf(standby);
        const finishClose = await beginClose(standby);
        await until(() =>
          voter.cluster
            .status()
            .members.every(({ name, state }) => state !== "running" || name !== "replica-1"),
        );
        for (const ends of [...old, await connect(voter, standby), await connect(standby, voter)])
          await assertCarries(ends);
        const [near, far] = await connect(standby, guest);
        near.pipe.write(new Uint8Array(2 * mebibyte));
        await finishClose();
        await until(() => far.isClosed);
        assert.equal(far.bytes, 2 * mebibyte);

        // The client takes the free place.
        await until(() => client.cluster.status().role !== "client");
        await assertCarries(old[2] as [End, End]);

        const successor = await start(context, { ...optionsAt(1), temporary: true });
        await assertCarries(await connect(voter, successor));
        await assertFails(voter, address);
      },
    );

    await context.test("a pipe outlasts the restart of a member that was removed", async () => {
      const ends = [await connect(voter, client), await connect(client, voter)];
      const idOf = async (): Promise<bigint | undefined> =>
        (await voter.cluster.cluster.members()).find((member) => member.name === "replica-2")?.id;
      const id = await until(idOf);
      await voter.cluster.cluster.remove(id);
      await until(
        async () => client.cluster.status().role === "client" || ![undefined, id].includes(await idOf()),
      );
      // The port is closed for a moment.
      ends.push(await until(() => connect(voter, client).catch(() => null)));
      for (const each of ends) await assertCarries(each);
    });
  });
});
