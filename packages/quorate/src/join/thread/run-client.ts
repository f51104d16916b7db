/**
 * The program of `join`'s thread with `clientOnly`. It has no directory and no port, and never asks for admission. It polls only while
 * no member accepts its tunnel, because a last member waits for nodes that have polled it.
 */

import type { Socket } from "node:net";
import { completeSettings, peerAccess, peerAddress } from "@quorate/daemon/embedded";
import { pause } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { clusterIdOf } from "@quorate/member";
import { makeNodeHost, openDiscovery } from "@quorate/member/node";
import { parseListenAddress, resolveName } from "@quorate/transport";
import type { Report } from "../calls/call-link.ts";
import type { CallRouter } from "../calls/call-router.ts";
import { HoldTimeout } from "../holds/hold-timeout.ts";
import type { ClusterStatus } from "../protocol/cluster-status.ts";
import type { FromThread, ThreadData } from "../protocol/messages.ts";
import type { Outbox } from "../protocol/outbox.ts";
import { ClientRole } from "./client-role.ts";

/** How the application's news reach the members. The role that the process has at the moment sets it. */
export type Reports = {
  send: (report: Report) => void;
};

const pollEveryMs = 500;

/** Reaches the members' peer ports with the cluster's credentials, but not as a member. The caller closes it. */
function openOutsiderDiscovery(
  settings: ReturnType<typeof completeSettings>,
): ReturnType<typeof openDiscovery> {
  const { join: names = [], advertisePeerUrls, joinClusterId, clusterToken } = settings;
  const host = makeNodeHost();
  const listen = peerAddress(advertisePeerUrls[0] ?? "");
  return openDiscovery(host, { ...peerAccess(settings), listen }, names, {
    clusterId: joinClusterId ?? clusterIdOf(clusterToken),
    memberId: 1 + host.random.below(2 ** 48),
  });
}

/** Opens one tunnel in that way. Null if that fails. */
export async function openTunnel(settings: ThreadData["settings"], address: string): Promise<Socket | null> {
  const discovery = openOutsiderDiscovery(completeSettings(settings));
  return discovery.openTunnel(address).finally(() => discovery.close());
}

/** Runs until the signal is aborted. */
export async function runClient(
  data: ThreadData & { readonly departure: Promise<unknown> },
  router: CallRouter,
  outbox: Outbox<FromThread>,
  signal: AbortSignal,
  reports: Reports,
): Promise<void> {
  const settings = completeSettings(data.settings);
  const { join: names = [], advertisePeerUrls } = settings;
  const host = makeNodeHost();
  const listen = peerAddress(advertisePeerUrls[0] ?? "");
  const discovery = openOutsiderDiscovery(settings);
  const unserved = `this process has clientOnly, and no replica at ${names.join(", ")} serves it`;
  let isReady = false;
  const publish = (status: ClusterStatus): void =>
    outbox.send({
      kind: "health",
      status: status.members.length > 0 ? status : { ...status, message: unserved },
    });
  const holdTimeout = new HoldTimeout(systemClock, publish, data.settings.archive === undefined);
  const role = new ClientRole(router, systemClock, (status) => {
    holdTimeout.note(status);
    publish(status);
    if (isReady || status.state === "unavailable") return;
    isReady = true;
    outbox.send({ kind: "ready", urls: [], shareDir: null });
  });
  role.acceptsInvitations = false;
  void data.departure.then(() => role.announceClose());
  reports.send = (report) => role.report(report);
  const search = async (): Promise<void> => {
    const { port } = parseListenAddress(listen);
    const listed = (await Promise.all(names.map((name) => resolveName(name, port).catch(() => [])))).flat();
    // Clients begin at different members.
    let addresses: readonly string[] = [...listed.splice(host.random.below(listed.length || 1)), ...listed];
    for (let reported = ""; !signal.aborted;) {
      await role.act(addresses, discovery.openTunnel);
      await pause(systemClock, pollEveryMs, signal);
      addresses = role.members;
      if (signal.aborted || router.hasDestination) continue;
      const { statuses, failures } = await discovery.poll({
        needsOneMember: true,
        isForeign: () => false,
        signal,
      });
      const members = [...statuses].flatMap(([address, { stage }]) => (stage === "member" ? address : []));
      if (members.length > 0) addresses = members;
      const message = [
        isReady
          ? unserved
          : `${unserved}. If the replicas start only after this process, leave that option out`,
        ...failures.slice(0, 8).map(({ address, text }) => `${address}: ${text}`),
      ].join("; ");
      if (message !== reported)
        outbox.send({ kind: "log", level: "info", message, fields: { event: "join-waiting" } });
      reported = message;
    }
  };
  // A look-up cannot be canceled.
  if (!signal.aborted)
    await Promise.race([search(), new Promise((resolve) => signal.addEventListener("abort", resolve))]);
  role.end();
  discovery.close();
}
