/**
 * Probes of what a load balancer and Prometheus read: health checks and metrics.
 */

import { HealthCheckRequest, healthService, ServingStatus } from "@quorate/etcd-api";
import { Inconclusive, type Response } from "./http-session.ts";
import { fallenCounters, readScrape, type Scrape } from "./metrics-text.ts";
import { type Probe, Visit } from "./visit.ts";

/** The checks that include a linearizable read. */
const strictChecks = [
  ...["/health", "/health?exclude=NOSPACE", "/readyz", "/readyz?verbose"],
  ...["/readyz/linearizable_read", "/readyz?exclude=non_learner&verbose"],
];
const localChecks = [
  ...["/health?serializable=true", "/livez", "/livez?verbose", "/livez/serializable_read"],
  ...["/readyz/data_corruption", "/readyz/non_learner", "/readyz?exclude=linearizable_read&verbose"],
];

/** A member that passes a strict check has every write that was acknowledged before it. */
export const probeHealth: Probe = async (visit) => {
  const { random } = visit.round;
  const before = await scrape(visit);
  await visit.round.think(random.below(500), visit.observer.application);
  const revision = await visit.write();
  const path = random.pick(strictChecks);
  const strict = await askHealth(visit, path);
  const after = await scrape(visit);
  if (before.connection === after.connection) {
    for (const text of fallenCounters(before, after)) visit.check(false, "XH3", text);
    const counter = `etcd_server_health_${strict.status === 200 ? "success" : "failures"}`;
    const isCounted = !path.startsWith("/health") || valueOf(after, counter) > valueOf(before, counter);
    visit.check(isCounted, "XH3", `${counter} did not count a check`);
  }
  if (strict.status === 200 && strict.connection === after.connection) {
    const own = valueOf(after, "etcd_debugging_mvcc_current_revision");
    const text = `${path} passed at revision ${own}, after a write of revision ${revision} was acknowledged`;
    visit.checkUnlessRolledBack(own >= revision, "XH2", text);
    visit.round.mark("healthy");
  }
  const local = await askHealth(visit, random.pick(localChecks));
  for (const { status, text } of [strict, local]) if (status !== 200) throw new Inconclusive(text.trim());
};

async function askHealth(visit: Visit, path: string): Promise<Response> {
  const response = await visit.session.send({ path });
  const { status, text } = response;
  const isJson = path.startsWith("/health");
  const passed = isJson ? /^\{"health":"true","reason":""\}$/ : /^(?:\[\+\]\w+ ok\n)*ok\n$/;
  const failed = isJson ? /^\{"health":"false","reason":".+"\}$/ : /^\[-\]\w+ failed: ./m;
  const excluded = /exclude=(\w+)/.exec(path)?.[1];
  const isConsistent = status === 200 ? passed.test(text) : status === 503 && failed.test(text);
  const isExcluded = excluded === undefined || !text.includes(excluded);
  visit.check(isConsistent && isExcluded, "XH1", `${path} responded with ${status} ${text}`);
  return response;
}

async function scrape(visit: Visit): Promise<Scrape & Pick<Response, "connection">> {
  const { text, connection } = await visit.expect(200, { path: "/metrics" });
  const found = readScrape(text);
  for (const problem of found.problems) visit.check(false, "XH3", problem);
  const orders = [
    ["etcd_server_is_leader", "etcd_server_has_leader"],
    ["etcd_server_proposals_applied_total", "etcd_server_proposals_committed_total"],
    ["etcd_debugging_mvcc_compact_revision", "etcd_debugging_mvcc_current_revision"],
  ] as const;
  // A member that is starting has none of these.
  for (const [low, high] of orders)
    visit.check(!(valueOf(found, low) > valueOf(found, high)), "XH3", `${low} is above ${high}`);
  return { ...found, connection };
}

function valueOf({ values }: Scrape, series: string): number {
  return values.get(series) ?? Number.NaN;
}

/** `--listen-metrics-urls` serves health checks and metrics, and nothing else. */
export const probeMetricsUrl: Probe = async ({ observer, machine }) => {
  const url = machine.flags.get("listen-metrics-urls");
  if (url === undefined) return;
  const visit = new Visit(observer, machine, url);
  try {
    await askHealth(visit, "/livez");
    await visit.expect(404, { path: "/nodes", headers: visit.as("root") }, "XH5");
    await visit.expect(404, { path: "/v3/maintenance/status", body: {} }, "XH5");
  } finally {
    visit.session.close();
  }
};

/** gRPC's health service knows only the unnamed service. */
export const probeGrpcHealth: Probe = async (visit) => {
  const { round, application } = visit.observer;
  const client = round.client(application, "app", { endpoints: [visit.machine.clientUrl] });
  const { check, watch } = healthService.methods;
  const [known, unknown] = [HealthCheckRequest.create(), HealthCheckRequest.create({ service: "other" })];
  const firstOf = async (request: HealthCheckRequest): Promise<number | null> => {
    for await (const { status } of client.rpcStream(watch, request, { timeoutMs: 2000 })) return status;
    return null;
  };
  try {
    const other = await round.attempt(client.rpc(check, unknown));
    visit.check(other.kind !== "ok", "XH1", "gRPC health knows a service that does not exist");
    const watched = await round.attempt(firstOf(unknown));
    const isUnknown = watched.kind !== "ok" || watched.value === ServingStatus.SERVICE_UNKNOWN;
    visit.check(isUnknown, "XH1", "gRPC health watches a service that does not exist");
    for (const ask of [async () => (await client.rpc(check, known)).status, () => firstOf(known)]) {
      const outcome = await round.attempt(ask());
      if (outcome.kind !== "ok") throw new Inconclusive(outcome.error.message);
      if (outcome.value !== ServingStatus.SERVING) throw new Inconclusive(`gRPC health is ${outcome.value}`);
    }
  } finally {
    await client.close();
  }
};
