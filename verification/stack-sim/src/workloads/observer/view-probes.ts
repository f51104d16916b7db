/**
 * Probes of the read-only routes for operators and the dashboard. Their views must be consistent, and agree across members.
 */

import type { ClusterHistory, ClusterView, ConfigurationView, FindingView } from "@quorate/dashboard";
import type { NodesView, StepDownView } from "@quorate/server";
import { Inconclusive } from "./http-session.ts";
import { type Probe, Visit } from "./visit.ts";

export const probeAbout: Probe = async (visit) => {
  const { etcdserver } = await visit.json<{ etcdserver: string }>({ path: "/version" });
  visit.check(/^\d+\.\d+\.\d+/.test(etcdserver), "XH1", `/version names the version ${etcdserver}`);
  visit.agree("the version", etcdserver);
  const { text } = await visit.expect(200, { path: "/" });
  visit.check(text.includes("Quorate"), "XH1", "/ does not name the product");
  const variables = await visit.json<{ cmdline: string[]; "raft.status": object | null }>({
    path: "/debug/vars",
  });
  const isDiscreet =
    variables.cmdline.length <= 2 && !JSON.stringify(variables["raft.status"]).includes('"addresses"');
  visit.check(
    isDiscreet || visit.round.features.auth !== "on",
    "XH5",
    "/debug/vars shows flags or addresses to anyone",
  );
  const report = await visit.json<{ log: string[]; limits: { used: number; max: number }[] }>({
    path: "/debug/report",
    headers: visit.as("root"),
  });
  const isPlausible =
    Array.isArray(report.log) && report.limits.every(({ used, max }) => used >= 0 && max > 0);
  visit.check(isPlausible, "XH1", `/debug/report has the limits ${JSON.stringify(report.limits)}`);
};

export const probeNodes: Probe = async (visit) => {
  const headers = visit.as("root");
  const view = await visit.json<NodesView>({ path: "/nodes", headers });
  const { id, leader, term, nodes } = view;
  const isConsistent =
    new Set(nodes.map((node) => node.id)).size === nodes.length &&
    nodes.every(
      (node) =>
        node.isSelf === (node.id === id) &&
        (node.role === "leader") === (node.id === leader) &&
        (node.behind ?? 0) >= 0,
    );
  visit.check(isConsistent, "XH4", `/nodes contradicts itself: ${JSON.stringify(view)}`);
  if (leader !== null) visit.agree(`the leader of term ${term}`, leader);
  if (nodes.length === 0) throw new Inconclusive("/nodes lists no members");
  const node = visit.round.random.pick(nodes);
  const spelling = visit.round.random.pick([node.id, `0x${node.id.toUpperCase()}`]);
  const status = await visit.json<{ id: string }>({ path: `/nodes/${spelling}/status`, headers });
  visit.check(status.id === node.id, "XH4", `the status of ${node.id} describes ${status.id}`);
  const plan = await visit.json<StepDownView>({ path: "/raft/stepdown", headers });
  const isPossible = plan.to === null ? plan.reasons.length > 0 : plan.to.id !== plan.leader.id;
  visit.check(isPossible, "XH4", `the plan of a step-down is ${JSON.stringify(plan)}`);
};

/** Members have the same hash at a revision, and a write changes it. */
export const probeDigest: Probe = async (visit) => {
  const { round, observer } = visit;
  const revision = await visit.write();
  const hashAt = async (at: Visit, wanted: number): Promise<string> => {
    await at.expect(200, { path: "/readyz/linearizable_read" });
    const path = `/state/sha256?revision=${wanted}`;
    const { sha256 } = await at.json<{ sha256: string }>({ path, headers: at.as("root") });
    return sha256;
  };
  const own = await hashAt(visit, revision);
  const isChanged = own !== (await hashAt(visit, revision - 1));
  visit.checkUnlessRolledBack(isChanged, "XH4", `the write of revision ${revision} did not change the hash`);
  const other = new Visit(
    observer,
    round.random.pick(round.testbed.machines.filter((one) => one.isEnabled || one === visit.machine)),
  );
  const theirs = await hashAt(other, revision).finally(() => other.session.close());
  // Re-encryption changes the hash of a revision on every member, so it may differ only if it has changed here too.
  const isReencrypted =
    theirs !== own && round.features.encryption !== "off" && (await hashAt(visit, revision)) !== own;
  const text = `the hash of revision ${revision} is ${own}, but ${theirs} at ${other.machine.name}`;
  visit.checkUnlessRolledBack(theirs === own || isReencrypted, "XH4", text);
};

export const probeDashboard: Probe = async (visit) => {
  const { random, features } = visit.round;
  const user = random.pick(["root", "app"] as const);
  const headers = visit.as(user);
  const cluster = await visit.json<ClusterView>({ path: "/dashboard/cluster", headers });
  const viewer = `${cluster.user} ${cluster.mayAdminister}`;
  const [open, closed] = ["null true", `${user} ${user === "root"}`];
  const viewers = { off: [open], on: [closed], later: [open, closed, `null false`, `${user} true`] };
  visit.check(viewers[features.auth].includes(viewer), "XH5", `the dashboard takes ${user} for ${viewer}`);
  visit.agree("the cluster's ID", cluster.clusterId);
  for (const { id, view } of cluster.members) {
    if (view === null) continue;
    const isConsistent = view.id === id && view.applied <= view.commit;
    visit.check(isConsistent, "XH4", `the dashboard shows ${id} as ${JSON.stringify(view)}`);
    if (view.lead !== "") visit.agree(`the leader of term ${view.term}`, view.lead);
  }

  const afterMs = cluster.nowMs - random.pick([1000, 10_000]);
  const path = `/dashboard/history?after=${cluster.self}:${afterMs}`;
  const history = await visit.json<ClusterHistory>({ path, headers });
  for (const [id, { samples, events }] of Object.entries(history.members)) {
    const isNew =
      id !== cluster.self ||
      [...samples.atMs, ...events.map(({ atMs }) => atMs)].every((atMs) => atMs > afterMs);
    const isRising = samples.commit.every((commit, at) => commit >= (samples.commit[at - 1] ?? 0));
    visit.check(
      isNew && isRising,
      "XH4",
      `the history of ${id} after ${afterMs} is ${JSON.stringify(samples)}`,
    );
    for (const { kind, term, lead } of events)
      if (kind === "leader") visit.agree(`the leader of term ${term}`, lead);
  }

  const configurations = await visit.json<ConfigurationView[]>({
    path: "/dashboard/configurations",
    headers,
  });
  for (const [at, { version, members }] of configurations.entries()) {
    const newer = configurations[at - 1]?.version ?? Infinity;
    visit.check(version < newer, "XH4", `configuration ${version} is listed after ${newer}`);
    visit.agree(
      `configuration ${version}`,
      members
        .map(({ id, isVoter }) => `${id}:${isVoter}`)
        .sort()
        .join(),
    );
  }
};

/** The doctor's findings are complete sentences about known things. */
export const probeFindings: Probe = async (visit) => {
  for (const finding of await visit.json<FindingView[]>({
    path: "/dashboard/findings",
    headers: visit.as("app"),
  })) {
    const { rule, title, cause, remedy } = finding;
    const isComplete = title !== "" && !/undefined|NaN/.test([title, cause, ...remedy].join());
    visit.check(isComplete, "XH1", `a finding is incomplete: ${JSON.stringify(finding)}`);
    visit.round.mark(`finding ${rule}`);
  }
};
