/**
 * A probe of the JSON gateway: the life of one key, checked after each step.
 */

import { users } from "../../run/round.ts";
import { Inconclusive } from "./http-session.ts";
import type { Probe, Visit } from "./visit.ts";

type KeyValue = { readonly key: string; readonly value?: string; readonly mod_revision: string };
type Reply = {
  readonly header: { readonly revision: string };
  readonly kvs?: readonly KeyValue[];
  readonly succeeded?: boolean;
  readonly deleted?: string;
};
type WatchLine = { readonly result?: { readonly events?: readonly { readonly kv: KeyValue }[] } };

/** Logs in. The header is empty while authentication is disabled. */
export async function logIn(
  visit: Visit,
  user: keyof typeof users,
): Promise<Readonly<Record<string, string>>> {
  const body = { name: users[user].username, password: users[user].password };
  const { status, text } = await visit.session.send({ path: "/v3/auth/authenticate", body });
  const { auth } = visit.round.features;
  if (status === 200) {
    visit.check(auth !== "off", "XH5", "a login succeeded, but there are no users");
    return { authorization: (JSON.parse(text) as { token: string }).token };
  }
  if (auth !== "on" && text.includes("authentication is not enabled")) return {};
  throw new Inconclusive(text);
}

export const probeGateway: Probe = async (visit) => {
  const { prefix, random } = visit.round;
  const headers = await logIn(visit, "app");
  const version = random.pick(["v3", "v3", "v3beta", "v3alpha"]);
  const call = (path: string, body: object): Promise<Reply> =>
    visit.json({ path: `/${version}/${path}`, headers, body });
  const expect = (what: string, found: unknown, expected: unknown): void => {
    const [foundText, expectedText] = [JSON.stringify(found), JSON.stringify(expected)];
    visit.checkUnlessRolledBack(
      foundText === expectedText,
      "XH8",
      `${what} gave ${foundText} instead of ${expectedText}`,
    );
  };
  const versionOf = ({ key, value, mod_revision }: KeyValue): unknown => [key, value, mod_revision];
  const key = btoa(`${prefix}${random.next()}\xff`);
  const [first, second] = [btoa("\0first"), btoa("\xfesecond")];

  const { revision } = (await call("kv/put", { key, value: first })).header;
  expect("a range", (await call("kv/range", { key })).kvs?.map(versionOf), [[key, first, revision]]);

  const isTrue = random.chance(500_000);
  const put = [{ request_put: { key, value: second } }];
  const txn = await call("kv/txn", {
    compare: [{ key, target: "MOD", result: isTrue ? "EQUAL" : "GREATER", mod_revision: revision }],
    ...(isTrue ? { success: put } : { failure: put }),
  });
  expect("a comparison", txn.succeeded ?? false, isTrue);

  const body = { create_request: { key, start_revision: revision } };
  const { text } = await visit.expect(200, { path: `/${version}/watch`, headers, body, lines: 2 });
  const [, line = "{}"] = text.split("\n");
  // The line has no events if the revision was compacted or the stream failed.
  const [event] = (JSON.parse(line || "{}") as WatchLine).result?.events ?? [];
  if (event !== undefined) expect("a watch", versionOf(event.kv), [key, first, revision]);

  const { kvs } = await call("kv/range", { key });
  expect("a range after a transaction", kvs?.map(versionOf), [[key, second, txn.header.revision]]);
  expect("a deletion", (await call("kv/deleterange", { key })).deleted, "1");
  if (event === undefined) throw new Inconclusive(`a watch gave ${line}`);
};
