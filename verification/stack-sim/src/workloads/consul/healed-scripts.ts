/**
 * Scripts for a healed cluster, where every response is known in advance. Each uses a fresh prefix and two members, and throws
 * Inconclusive if a request fails, so that it can be repeated.
 */

import type { Round } from "../../run/round.ts";
import { Inconclusive } from "../observer/http-session.ts";
import { type ConsulClient, entriesOf, type Reply } from "./consul-client.ts";
import { certainShare } from "./history.ts";
import { createSession, type SessionInfo } from "./sessions.ts";

export type Stage = {
  readonly round: Round;
  readonly one: ConsulClient;
  readonly other: ConsulClient;
  readonly folder: string;
};

/** A query must be woken long before its wait time ends. */
const waitMs = 40_000;

/** Each kind of change wakes the queries that it concerns, and no other. */
export async function checkWakeUps({ round, one, other, folder }: Stage): Promise<void> {
  const key = `/v1/kv/${folder}lock`;
  const isDeleting = round.random.chance(500_000);
  const session = await createSession(round, one, { lifetime: "unlimited", isDeleting, lockDelayMs: 1000 });
  const next = await createSession(round, other, { lifetime: "unlimited", isDeleting, lockDelayMs: 0 });
  if (session === null || next === null) throw new Inconclusive("a session was not created");
  const wakes = async (path: string, change: string, isShown: (reply: Reply) => boolean): Promise<void> => {
    const { index } = await other.served(`GET ${path}`);
    const sinceMs = round.nowMs;
    const write = async (): Promise<void> => {
      await round.sleep(round.random.pick([0, 50]));
      // A query must keep waiting through changes that do not concern it, even those of similar keys.
      const isOfOneKey = path === `${key}?`;
      for (const near of isOfOneKey ? [`${key}2`, key.slice(0, -1)] : []) {
        await one.served(`PUT ${near}`);
        await one.served(`DELETE ${near}`);
      }
      await one.served(change, { body: "" });
    };
    const [reply] = await Promise.all([
      other.served(`GET ${path}&index=${index}&wait=${waitMs}ms`, { timeoutMs: 2 * waitMs }),
      write(),
    ]);
    const tookMs = Math.round(round.nowMs - sinceMs);
    if (tookMs > waitMs * certainShare || reply.index <= index || !isShown(reply))
      round.fail(
        "XC3",
        `${tookMs} ms after ${change}, ${path} went from ${index} to ${reply.index}: ${reply.text}`,
      );
  };
  const lockPath = (): string => round.random.pick([`${key}?`, `/v1/kv/${folder}?recurse`]);
  await wakes(lockPath(), `PUT ${key}?acquire=${session.id}`, ({ text }) => text.includes(session.id));
  const destroyedAtMs = round.nowMs;
  await wakes(lockPath(), `PUT /v1/session/destroy/${session.id}`, (reply) =>
    isDeleting ? reply.status === 404 : entriesOf(reply).length === 1 && !reply.text.includes(session.id),
  );
  while ((await other.served(`PUT ${key}?acquire=${next.id}`)).text.trim() !== "true") {
    if (round.nowMs > destroyedAtMs + waitMs) return round.fail("XC4", "a lock-delay of 1 s does not end");
    await round.sleep(400);
  }
  if (round.nowMs < destroyedAtMs + 1000 * certainShare)
    round.fail("XC4", "a lock was acquired during its lock-delay");
  await one.served(`PUT /v1/kv/${folder}kept`);
  await wakes(`/v1/kv/${folder}?keys`, `DELETE ${key}`, ({ text }) => !text.includes("lock"));
  await wakes(
    `/v1/session/info/${next.id}?`,
    `PUT /v1/session/destroy/${next.id}`,
    ({ text }) => !text.includes(next.id),
  );
  const { index } = await other.served(`GET /v1/kv/${folder}kept`);
  const sinceMs = round.nowMs;
  const [idle] = await Promise.all([
    other.served(`GET /v1/kv/${folder}kept?index=${index}&wait=300ms`),
    one.served(`PUT /v1/kv/${folder}kept`).then(() => one.served(`PUT /v1/kv/${folder}kept2`)),
  ]);
  if (idle.index !== index || round.nowMs < sinceMs + 300 * certainShare)
    round.fail("XC3", "a query was woken although its entry did not change");
}

/** Listings, transactions whose operations depend on each other, invalid requests and credentials. */
export async function checkRequests({ round, one, other, folder }: Stage): Promise<void> {
  const kv = `/v1/kv/${folder}`;
  const expect = async (
    line: string,
    body: object | string,
    status: number,
    text: RegExp | string,
  ): Promise<void> => {
    const reply = await round.random.pick([one, other]).served(line, { body });
    const found = reply.text.replaceAll(folder, "").trim();
    if (reply.status !== status || (typeof text === "string" ? found !== text : !text.test(found)))
      round.fail("XC5", `${line} returned ${reply.status} ${found} instead of ${status} ${String(text)}`);
  };
  const txn = (...operations: readonly (readonly [string, string, object?])[]): object =>
    operations.map(([Verb, key, more]) => ({ KV: { Verb, Key: folder + key, Value: btoa(key), ...more } }));
  await expect(
    "PUT /v1/txn",
    txn(["set", "a"], ["set", "d/x"], ["set", "d/y"], ["get", "a"]),
    200,
    /"Value":"YQ=="/,
  );
  await expect(`GET ${kv}?keys&separator=/`, "", 200, '["a","d/"]');
  await expect(`GET ${kv}d/x?raw`, "", 200, "d/x");
  await expect("PUT /v1/txn", txn(["delete", "a"], ["check-not-exists", "d/x"]), 409, /"OpIndex":1/);
  await expect(
    "PUT /v1/txn",
    txn(["check-index", "a", { Index: 1 }], ["get", "b"]),
    409,
    /"OpIndex":0.*"OpIndex":1/,
  );
  await expect(
    "PUT /v1/txn",
    txn(["delete-tree", "d/"], ["set", "d/w"], ["get-tree", "d/"]),
    200,
    /^(?!.*d\/x).*ZC93/,
  );
  await expect(`GET ${kv}?keys`, "", 200, '["a","d/w"]');
  await expect(`PUT ${kv}a?flags=18446744073709551615`, "", 200, "true");
  await expect(`GET ${kv}a`, "", 200, /"Flags":18446744073709551615,"Value":null/);
  const invalid: readonly (readonly [string, object | string, number])[] = [
    [`PUT ${kv}a?cas=1&acquire=x`, "", 400],
    [`PUT ${kv}a?flags=-1`, "", 400],
    [`GET ${kv}a?stale&consistent`, "", 400],
    [`GET ${kv}a?index=x`, "", 400],
    [`GET ${kv}a?index=1&wait=soon`, "", 400],
    ["DELETE /v1/kv/", "", 400],
    ["PUT /v1/txn", "{", 400],
    ["PUT /v1/txn", [{ Node: {} }], 400],
    ["PUT /v1/txn", txn(["rename", "a"]), 409],
    ["PUT /v1/txn", txn(...Array.from({ length: 129 }, () => ["get", "a"] as const)), 413],
    ["PUT /v1/session/create", { TTL: "9s" }, 400],
    ["PUT /v1/session/create", { Behavior: "keep" }, 400],
    ["PUT /v1/session/renew/none", "", 404],
  ];
  for (const [line, body, status] of round.random.sample(invalid, 5)) await expect(line, body, status, /./);
  if (round.features.auth === "off") return;
  const root = round.client(round.startApplication("root"), "root");
  if (!(await round.insist(() => root.auth.status())).enabled) return;
  const line = round.random.pick([
    `GET ${kv}a?stale`,
    `DELETE ${kv}a`,
    "PUT /v1/session/create",
    "GET /v1/session/list",
  ]);
  const { status } = await one.send(line, { headers: {} });
  if (status !== 0 && status < 500 && status !== 403)
    round.fail("XC5", `${line} without a token returned ${status}`);
}

/** Removes the round's sessions, including those whose creation had an unknown outcome, and its keys. */
export async function cleanUp({ round, one }: Stage): Promise<void> {
  const sessions = JSON.parse((await one.served("GET /v1/session/list")).text) as SessionInfo[];
  for (const { ID, Name } of sessions)
    if (Name === round.prefix) await one.served(`PUT /v1/session/destroy/${ID}`);
  await one.served(`DELETE /v1/kv/${round.prefix}?recurse`);
}
