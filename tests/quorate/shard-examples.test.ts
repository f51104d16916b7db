/**
 * Three processes each of examples/chat-room and examples/poller.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { type TestContext, test } from "node:test";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { runCommand } from "../support/run-client-command.ts";

const appOf = (example: string): string => resolve(import.meta.dirname, "../../examples", example, "app.ts");

async function deploy(context: TestContext, example: string) {
  const all: Subprocess[] = [];
  context.after(() => Promise.all(all.map((one) => one.stop())));
  const [folder, peerPorts, ports] = [scratch(context), await freePorts(3), await freePorts(3)];
  const database = join(folder, "chat.db");
  const start = (at: number) => {
    const env = {
      ...{ PEERS: peerPorts.map((each) => `127.0.0.1:${each}`).join(), SECRET: "a secret of some length" },
      ...{ PORT: `${ports[at]}`, PEER_PORT: `${peerPorts[at]}`, DATA_DIR: join(folder, `${at}`) },
      ...{ DATABASE: database, TTL_SECONDS: "4" },
    };
    const child = new Subprocess([process.execPath, appOf(example)], { env: { ...process.env, ...env } });
    all.push(child);
    return { at, child, address: `127.0.0.1:${ports[at]}` };
  };
  const replicas = [0, 1, 2].map(start);
  await Promise.all(replicas.map(({ child }) => child.line("quorate init")));
  const { code, stderr } = await runCommand(["init", `--endpoints=replica://${join(folder, "0")}`]);
  assert.equal(code, 0, stderr);
  await Promise.all(replicas.map(({ child }) => child.line("listening")));
  return { replicas, start, database };
}

type Replica = Awaited<ReturnType<typeof deploy>>["replicas"][number];

/** Sends its next message soon after the previous one has come back or failed. */
async function enterRoom(context: TestContext, replica: Replica) {
  const socket = new WebSocket(`ws://${replica.address}/lobby`);
  context.after(() => socket.close());
  const user = { replica, socket, heard: [] as string[], errors: [] as string[], sent: 0, isTalking: true };
  const latest = (): string => `${replica.child.child.pid} says ${user.sent}`;
  const talk = (): void => {
    if (!user.isTalking || socket.readyState !== WebSocket.OPEN) return;
    user.sent++;
    socket.send(latest());
  };
  socket.addEventListener("message", ({ data }) => {
    const text = String(data);
    const isError = !/^\d+: /.test(text);
    (isError ? user.errors : user.heard).push(text);
    if (isError || text.endsWith(latest())) setTimeout(talk, 50);
  });
  await once(socket, "open");
  talk();
  return user;
}

test("chat room: the room and its sockets have at most 25 lines", () => {
  assert.ok(readFileSync(appOf("chat-room"), "utf8").trimEnd().split("\n").length <= 25);
});

test("chat room: sockets stay open and miss nothing while the room moves in a close and in a kill", async (context) => {
  const { replicas, start, database } = await deploy(context, "chat-room");
  let users = await Promise.all(replicas.map((replica) => enterRoom(context, replica)));
  const everyoneTalks = async (): Promise<void> => {
    const goals = users.map(({ sent, errors }) => sent - errors.length + 3);
    await until(() => users.every(({ sent, errors }, at) => sent - errors.length >= (goals[at] ?? 0)));
  };
  const tokenOf = ({ child }: Replica): number =>
    Number([...child.output.matchAll(/opened \/lobby with token (\d+)/g)].at(-1)?.[1] ?? 0);
  const stopHolder = async (signal: "SIGTERM" | "SIGKILL") => {
    await everyoneTalks();
    const [holder = assert.fail()] = users
      .map(({ replica }) => replica)
      .sort((one, other) => tokenOf(other) - tokenOf(one));
    users = users.filter(({ replica }) => replica !== holder);
    const { code } = await holder.child.stop(signal);
    await everyoneTalks();
    assert.ok(users.some(({ replica }) => tokenOf(replica) > tokenOf(holder)));
    return { ...holder, code };
  };

  const closed = await stopHolder("SIGTERM");
  assert.equal(closed.code, 0, closed.child.output);
  assert.deepEqual(
    users.flatMap(({ errors }) => errors),
    [],
  );
  const restarted = start(closed.at);
  await restarted.child.line("listening");
  users.push(await enterRoom(context, restarted));
  await stopHolder("SIGKILL");

  for (const user of users) user.isTalking = false;
  using store = new DatabaseSync(database, { timeout: 5_000 });
  const select = store.prepare("SELECT text FROM messages ORDER BY number");
  const texts = select.all().map(({ text }) => String(text));
  assert.equal(new Set(texts).size, texts.length);
  await until(() => users.every(({ heard }) => heard.length >= texts.length));
  for (const { socket, heard } of users) {
    assert.equal(socket.readyState, WebSocket.OPEN);
    assert.deepEqual(
      heard.slice(0, texts.length),
      texts.map((text, at) => `${at + 1}: ${text}`),
    );
  }
});

test("poller: the tenants are spread evenly, also after a replica has closed", async (context) => {
  const { replicas } = await deploy(context, "poller");
  const [first = assert.fail(), second = assert.fail(), third = assert.fail()] = replicas;
  const url = `http://${first.address}`;
  const spreadOver = (running: readonly Replica[], share: number) =>
    until(async () => {
      const holders = Object.entries((await (await fetch(url)).json()) as Record<string, string | null>);
      return running.every(({ address, child }) => {
        const own = holders.filter(([, holder]) => holder === address);
        return own.length === share && own.every(([tenant]) => child.output.includes(`polling ${tenant} `));
      });
    });
  for (let tenant = 0; tenant < 12; tenant++)
    assert.ok((await fetch(`${url}/tenant-${tenant}`, { method: "PUT" })).ok);
  await spreadOver(replicas, 4);
  assert.equal((await third.child.stop("SIGTERM")).code, 0, third.child.output);
  await spreadOver([first, second], 6);
});
