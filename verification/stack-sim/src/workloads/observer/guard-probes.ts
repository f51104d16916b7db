/**
 * Probes of what a server must reject: invalid requests, callers without permission and foreign web pages. None of the requests
 * would change anything if it were accepted.
 */

import { users } from "../../run/round.ts";
import { logIn } from "./gateway-probe.ts";
import { Inconclusive, type Request } from "./http-session.ts";
import type { Probe, Visit } from "./visit.ts";

/** The values that a run may give to `--cors` and `--host-whitelist`. */
export const listedOrigin = "http://page.test";
export const listedHost = "listed.test";

const absent = "/nodes/absent";
const invalidRequests: readonly (readonly [status: number, request: Request])[] = [
  [404, { path: "/absent" }],
  [404, { path: "/livez/linearizable_read" }],
  [404, { path: "/v3/kv/absent", body: {} }],
  [404, { path: "/debug/pprof/" }],
  [404, { path: `${absent}/status` }],
  [404, { path: "/raft/stepdown?to=absent" }],
  [404, { path: "/raft/stepdown", body: { to: "absent" } }],
  [404, { path: `${absent}/replace`, body: { by: "absent" } }],
  ...[
    "/metrics",
    "/health",
    "/version",
    "/nodes",
    "/state/sha256",
    "/debug/report",
    "/dashboard/cluster",
  ].map((path) => [405, { path, body: {} }] as const),
  ...["/v3/kv/range", "/dashboard/snapshot", `${absent}/replace`].map((path) => [405, { path }] as const),
  [400, { path: "/state/sha256?revision=0" }],
  [409, { path: "/state/sha256?revision=999999999999999" }],
  [400, { path: "/nodes/%ff/status" }],
  ...["{", "[]", "", { status: "gone" }, { status: "active", force: 1 }, { state: "active" }].map(
    (body) => [400, { path: `${absent}/status`, body }] as const,
  ),
  [400, { path: `${absent}/replace`, body: {} }],
  [400, { path: `${absent}/replace`, body: { by: 1 } }],
  [413, { path: `${absent}/status`, body: " ".repeat(5000) }],
  [415, { path: `${absent}/status`, body: "{}", headers: { "content-type": "text/plain" } }],
  [400, { path: "/dashboard/snapshot", body: "{}", headers: { "content-type": "text/plain" } }],
  [415, { path: "/etcdserverpb.KV/Range", body: {} }],
];

export const probeInvalidRequests: Probe = async (visit) => {
  for (const [status, request] of visit.round.random.sample(invalidRequests, 6))
    await visit.expect(status, { ...request, headers: { ...visit.as("root"), ...request.headers } });
};

const key = btoa("observer/absent");
const userRoutes = ["cluster", "history", "findings", "configurations"].map((name) => ({
  path: `/dashboard/${name}`,
}));
const rootRoutes: readonly Request[] = [
  ...["/nodes", "/raft/stepdown", "/state/sha256?revision=1", "/debug/report"].map((path) => ({ path })),
  { path: "/dashboard/snapshot", body: {} },
];
const userCalls: readonly Request[] = [
  { path: "/v3/kv/range", body: { key } },
  { path: "/v3/kv/deleterange", body: { key } },
  { path: "/v3/kv/txn", body: { compare: [{ key }], success: [{ request_range: { key } }] } },
  { path: "/v3/cluster/member/list", body: {} },
  { path: "/v3/maintenance/status", body: {} },
];
const rootCalls: readonly Request[] = [
  { path: "/v3/auth/user/list", body: {} },
  { path: "/v3/auth/role/get", body: { role: "root" } },
  { path: "/v3/maintenance/hashkv", body: {} },
];

export const probeAccess: Probe = async (visit) => {
  const { features, random } = visit.round;
  if (features.auth !== "on") return;
  const deny = (status: number, request: Request) => visit.expect(status, request, "XH5");
  await deny(401, random.pick([...userRoutes, ...rootRoutes]));
  await deny(401, {
    ...random.pick([...userRoutes, ...rootRoutes]),
    headers: { authorization: "Bearer abcdefghijklmnop.1" },
  });
  await audited(visit, { event: "denied", user: null, via: "gateway" }, async () => {
    const { text } = await deny(400, random.pick(userCalls));
    // A learner rejects most calls with the same status, before it looks at the user.
    if (text.includes("not supported for learner")) throw new Inconclusive(text);
  });
  await audited(visit, { event: "denied", user: "app", via: "http" }, () =>
    deny(403, { ...random.pick(rootRoutes), headers: visit.as("app") }),
  );
  const headers = await logIn(visit, "app");
  await audited(visit, { event: "denied", user: "app", via: "gateway" }, () =>
    deny(403, { ...random.pick(rootCalls), headers }),
  );
};

/** Administrative requests are audited with their outcome. */
export const probeAudit: Probe = async (visit) => {
  const root = visit.as("root");
  await audited(visit, { event: "admin", outcome: "refused", via: "http" }, () =>
    visit.expect(404, { path: `${absent}/status`, body: { status: "active" }, headers: root }),
  );
  const traceId = "0123456789abcdef0123456789abcdef";
  const headers = { ...(await logIn(visit, "root")), traceparent: `00-${traceId}-0123456789abcdef-01` };
  await audited(visit, { event: "admin", outcome: "ok", via: "gateway", trace_id: traceId }, () =>
    visit.expect(200, { path: "/v3/maintenance/hashkv", body: {}, headers }),
  );
};

/** Checks that the audit log, if it can be read, has a record with these fields by the time that the request is answered. */
async function audited(
  visit: Visit,
  fields: Readonly<Record<string, unknown>>,
  send: () => Promise<unknown>,
): Promise<void> {
  const { machine, observer } = visit;
  const lines: string[] = [];
  const stop = machine.flags.has("audit-log")
    ? machine.followAuditLog?.((line) => lines.push(line))
    : undefined;
  await send().finally(stop);
  if (stop === undefined) return;
  const isRecorded = lines.some((line) => {
    const record = JSON.parse(line) as Readonly<Record<string, unknown>>;
    const isOwn = String(record["peer"]).startsWith(`${observer.application.ip}:`);
    return isOwn && Object.entries(fields).every(([name, value]) => record[name] === value);
  });
  visit.check(
    isRecorded,
    "XH7",
    `the audit log lacks ${JSON.stringify(fields)} among ${lines.join(" ") || "no lines"}`,
  );
}

/** Reports a password in the audit log. */
export function isRevealing(line: string): boolean {
  return Object.values(users).some(({ password }) => line.includes(password));
}

export const probeOrigins: Probe = async (visit) => {
  const { machine, round } = visit;
  const { random } = round;
  const isListed = machine.flags.get("cors") === listedOrigin;
  const origin = random.pick([listedOrigin, "http://foreign.test"]);
  const isNamed = isListed && origin === listedOrigin;
  const { headers } = await visit.expect(isNamed ? 200 : 403, {
    path: "/v3/kv/range",
    method: "OPTIONS",
    headers: { origin },
  });
  const allowed = headers["access-control-allow-origin"];
  visit.check(allowed === (isNamed ? origin : undefined), "XH6", `${origin} is allowed as ${allowed}`);

  const root = visit.as("root");
  const token = await logIn(visit, "root");
  const from = (request: Request, more: Readonly<Record<string, string>>): Request => ({
    ...request,
    headers: { ...more, origin },
  });
  await visit.expect(isNamed ? 200 : 403, from(random.pick(userCalls), token), "XH6");
  if (isNamed) await visit.expect(200, from({ path: "/nodes" }, root));
  else {
    await visit.expect(
      403,
      from(random.pick([...userRoutes, ...rootRoutes, { path: "/debug/vars" }]), root),
      "XH6",
    );
    await visit.expect(403, from(random.pick(rootCalls), token), "XH6");
    await visit.expect(
      403,
      from({ path: "/v3/auth/user/list" }, { connection: "upgrade", upgrade: "websocket" }),
      "XH6",
    );
  }
  await visit.expect(200, { path: "/nodes", headers: { ...root, origin: machine.clientUrl } });
};

/** A page whose name was pointed at the server gets nothing. A program needs a known name only if there is a list. */
export const probeHostNames: Probe = async (visit) => {
  const { machine } = visit;
  // With TLS the client rejects other names itself.
  if (!machine.clientUrl.startsWith("http:")) return;
  const isListed = machine.flags.get("host-whitelist") === listedHost;
  const pageAt = (host: string): Request => ({
    path: "/nodes",
    headers: { ...visit.as("root"), host, origin: `http://${host}` },
  });
  await visit.expect(isListed ? 421 : 200, { path: "/version", headers: { host: "foreign.test" } }, "XH6");
  await visit.expect(
    421,
    { path: "/version", headers: { host: "foreign.test", "sec-fetch-site": "same-origin" } },
    "XH6",
  );
  await visit.expect(403, pageAt("foreign.test:2379"), "XH6");
  await visit.expect(isListed ? 200 : 403, pageAt(`${listedHost}:2379`), "XH6");
};
