/**
 * What a self-forming member needs from its host before it starts: its ID, its address, and a way to find the others.
 */

import { isLoopback } from "@quorate/foundation/loopback";
import { definiteError } from "@quorate/foundation/member-error";
import type { NodeId } from "@quorate/raft";
import type { DataDirectory, Identity } from "@quorate/storage";
import {
  formatAddress,
  Inquirer,
  type InquiryResponse,
  isAddress,
  isWildcard,
  parseListenAddress,
  resolveName,
} from "@quorate/transport";
import type { Host } from "../host.ts";
import type { NodeSettings } from "../node-settings.ts";
import { lacksCredentials, linkSecurityOf, type PeerCredentials } from "../peer-credentials.ts";
import { settingName } from "../terms.ts";
import { Discovery, membersAmong, statusTimeoutMs } from "./discovery.ts";
import { decodePromises } from "./messages.ts";
import { waitForOwnHost } from "./own-host.ts";
import { advertisedMax, type Forming } from "./settings.ts";

/** The settings for a node's addresses and authentication. */
export type PeerAccess = PeerCredentials & {
  readonly listen?: string;
  readonly advertise?: readonly string[];
  readonly machineIdentity?: string | undefined;
};

const portDefault = 2380;
const listenDefault = `0.0.0.0:${portDefault}`;
const idMax = 2 ** 52 - 1;

/** The ID in the join record, or else a new one. An ID thus belongs to one disk, and dies with it. */
export async function newcomerId({ random }: Host, { joinRecord }: DataDirectory): Promise<NodeId> {
  const promises = await joinRecord.read();
  return promises === null ? 1 + random.below(idMax) : decodePromises(promises).id;
}

/** Where to listen, and what to advertise. @throws MemberError `invalid` if strangers could join */
export async function ownAddresses(
  host: Host,
  settings: NodeSettings,
  { names, expect }: Forming,
): Promise<{ readonly listen: string; readonly advertised: readonly string[] }> {
  const { listen = listenDefault, advertise, dataDir, signal, onEvent } = settings;
  const bound = parseListenAddress(listen);
  if (lacksCredentials(settings) && !isLoopback(bound.host) && host.isNetworkTrusted !== true) {
    throw definiteError(
      "invalid",
      `any host that reaches ${listen} could join this cluster and read its data. Give all nodes a shared secret (--peer-secret-file, or the setting secret or peerSecret) or peer certificates with a CA, or listen on 127.0.0.1. To do without, set --insecure, or the setting insecure`,
    );
  }
  const ownHost = async (): Promise<string> =>
    isWildcard(bound.host)
      ? waitForOwnHost(host, {
          ...{
            names,
            expect,
            signal,
            wildcard: bound.host,
            port: bound.port || portDefault,
            logDir: dataDir,
          },
          onWaiting: (reason) =>
            onEvent?.({ source: "member", event: { kind: "join-waiting", reason, cause: "peers-unknown" } }),
        })
      : bound.host;
  const advertised = advertise ?? [formatAddress(await ownHost(), bound.port)];
  if (advertised.length === 0 || advertised.length > advertisedMax)
    throw definiteError("invalid", `advertise must have 1 to ${advertisedMax} addresses`);
  return { listen, advertised };
}

/** The caller closes the result. Credentials are read at its first request. @internal */
export function openDiscovery(
  host: Host,
  { listen = listenDefault, advertise = [], machineIdentity: machine, ...credentials }: PeerAccess,
  names: readonly string[],
  { clusterId, memberId }: Identity,
): Discovery {
  const { sockets, clock, wallNow, random } = host;
  const { port } = parseListenAddress(advertise[0] ?? listen);
  const security = { ...linkSecurityOf(credentials), anyHost: true };
  let opening: Promise<Inquirer> | null = null;
  let isClosed = false;
  const open = (): Promise<Inquirer> => {
    opening ??= Inquirer.open({ clusterId, machine, sockets, clock, wallNow, ...security });
    return opening;
  };
  const isSecured = security.tls !== null || security.secret !== null;
  /** Between TLS and plain TCP, a member ends the connection without a byte, as a proxy does. It responds to the other kind. */
  const respondsOtherwise = async (address: string): Promise<boolean> => {
    // Such a node has tried both kinds already.
    if (security.insecure && security.secret !== null) return false;
    const other = { tls: null, secret: isSecured ? null : "not the secret of any cluster" };
    const inquirer = await Inquirer.open({ clusterId: 0n, sockets, clock, wallNow, ...other });
    const response = await inquirer
      .ask(address, new Uint8Array(), statusTimeoutMs)
      .finally(() => inquirer.close());
    return (
      response.ok ||
      response.cause !== null ||
      (!isSecured && response.contact === "rejected" && response.sign !== "mute")
    );
  };
  const ask = async (
    inquirer: Inquirer,
    address: string,
    question: Uint8Array,
    timeoutMs: number,
  ): Promise<InquiryResponse> => {
    let response = await inquirer.ask(address, question, timeoutMs);
    // A member that is starting or busy ends one connection too, and would log the other kind as a wrong secret.
    if (!response.ok && response.sign === "mute" && timeoutMs <= statusTimeoutMs)
      response = await inquirer.ask(address, question, timeoutMs);
    if (response.ok || response.sign !== "mute" || !(await respondsOtherwise(address).catch(() => false)))
      return response;
    const text = `${response.text}; ${isSecured ? "the peer uses neither a shared secret nor TLS" : "the peer requires a shared secret or TLS"}`;
    return { ok: false, cause: null, contact: "rejected", text };
  };
  return new Discovery({
    ...{ names, port, clock, process: random.below(idMax) },
    self: { id: memberId, addresses: advertise.filter(isAddress) },
    resolve: host.resolveName ?? resolveName,
    async inquire(address, question, timeoutMs) {
      if (isClosed) return { ok: false, cause: null, text: "the search has ended" };
      return open().then(
        (inquirer) => ask(inquirer, address, question, timeoutMs),
        (error: unknown) => {
          opening = null;
          return { ok: false, cause: null, text: (error as Error).message, contact: "rejected" };
        },
      );
    },
    openTunnel: async (address) =>
      isClosed
        ? null
        : open().then(
            (inquirer) => inquirer.tunnel(address, statusTimeoutMs),
            () => null,
          ),
    close() {
      isClosed = true;
      void opening?.then(
        (inquirer) => inquirer.close(),
        () => undefined,
      );
    },
  });
}

/**
 * An address at which another member may be running: one of `recorded`, or one that the names to join lead to. Only a node that
 * reports that it has no data is certainly none. Null if there is no such address.
 * @throws MemberError `refused` if the name server does not respond
 * @internal
 */
export async function findRunningMember(
  host: Host,
  access: PeerAccess & { readonly join?: readonly string[] },
  identity: Identity,
  recorded: readonly string[],
): Promise<string | null> {
  const discovery = openDiscovery(host, access, access.join ?? [], identity);
  try {
    // The second poll includes the contacts of the nodes that have responded to the first.
    for (let round = 0; round < 2; round++) {
      discovery.mention(recorded);
      const { statuses, foreign, failures: all } = await discovery.poll();
      await discovery.examineStalled(all);
      const failures = all.filter((failure) => !discovery.isMute(failure));
      const [found] = [
        ...membersAmong([...statuses, ...foreign]),
        ...failures.filter(({ cause }) => cause !== null),
      ];
      if (found !== undefined) return found.address;
      const unknown = failures.find(({ sign }) => sign === "name-error");
      if (unknown !== undefined)
        throw definiteError(
          "refused",
          `cannot check whether other members are running at ${unknown.address}: ${unknown.text}. Repair the name server, or give IP addresses in ${settingName("--join")}`,
        );
    }
    return null;
  } finally {
    discovery.close();
  }
}
