/**
 * An observer of the servers' HTTP interface. Among faults it runs random probes, which may be inconclusive. On the healed cluster
 * every probe must complete.
 */

import type { Round, Workload } from "../../run/round.ts";
import { probeGateway } from "./gateway-probe.ts";
import * as guards from "./guard-probes.ts";
import { probeGrpcHealth, probeHealth, probeMetricsUrl } from "./health-probes.ts";
import { Inconclusive } from "./http-session.ts";
import { probeAbout, probeDashboard, probeDigest, probeFindings, probeNodes } from "./view-probes.ts";
import { type Observer, type Probe, Visit } from "./visit.ts";

const probes: readonly Probe[] = [
  ...[probeHealth, probeGrpcHealth, probeMetricsUrl, probeGateway],
  ...[probeAbout, probeNodes, probeDigest, probeDashboard, probeFindings],
  ...[
    guards.probeInvalidRequests,
    guards.probeAccess,
    guards.probeAudit,
    guards.probeOrigins,
    guards.probeHostNames,
  ],
];
/** The probes whose results depend most on faults are drawn more often. */
const drawnProbes = [...probes, probeHealth, probeHealth, probeNodes, probeDashboard];

export const observerWorkload: Workload = {
  name: "observer",
  percent: 40,
  invariants: {
    XH1: "HTTP responses are as documented",
    XH2: "a healthy member has all earlier writes",
    XH3: "metrics are valid and counters only rise",
    XH4: "members' views agree",
    XH5: "HTTP routes require their permission",
    XH6: "foreign origins and hosts are rejected",
    XH7: "the audit log is complete and discreet",
    XH8: "the JSON gateway returns what was written",
  },
  async prepare({ testbed, streams }) {
    const random = streams.stream("observer flags");
    const choices = [
      ["cors", guards.listedOrigin],
      ["host-whitelist", guards.listedHost],
    ] as const;
    const flags = choices.filter(() => random.chance(500_000));
    for (const machine of testbed.machines) {
      for (const [flag, value] of flags) machine.flags.set(flag, value);
      if (!testbed.isSimulated) continue;
      machine.flags.set("audit-log", "stderr");
      machine.flags.set("listen-metrics-urls", machine.clientUrl.replace(/:\d{1,5}$/, ":9379"));
    }
  },
  async run(round) {
    const application = round.startApplication("probes");
    const client = round.client(application);
    const observer = { round, application, client, facts: new Map<string, string>() };
    const stops = round.testbed.machines.map((machine) =>
      machine.followAuditLog?.((line) => {
        if (guards.isRevealing(line))
          round.fail("XH7", `${machine.name}: the audit log has a password: ${line}`);
      }),
    );
    for (await pause(round); round.isActive; await pause(round))
      await runProbe(observer, round.random.pick(drawnProbes));
    await round.healed;
    for (const probe of probes) while (!(await runProbe(observer, probe))) await round.sleep(300);
    await round.insist(() => client.delete({ prefix: round.prefix }));
    for (const stop of stops) stop?.();
  },
};

function pause(round: Round): Promise<void> {
  return round.think(round.activeMs / 40 + round.random.below(round.activeMs / 12));
}

/** Runs a probe on a random server, and returns whether it completed. */
async function runProbe(observer: Observer, probe: Probe): Promise<boolean> {
  const { round } = observer;
  if (round.enabledMachines.length === 0) return false;
  const visit = new Visit(observer, round.random.pick(round.enabledMachines));
  try {
    await probe(visit);
    round.note(`${probe.name} on ${visit.machine.name} completed`);
    return true;
  } catch (error) {
    if (!(error instanceof Inconclusive)) throw error;
    round.note(`${probe.name} on ${visit.machine.name} is inconclusive: ${error.message}`);
    round.mark("inconclusive");
    return false;
  } finally {
    visit.session.close();
  }
}
