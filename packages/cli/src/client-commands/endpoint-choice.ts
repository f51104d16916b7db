/**
 * Decides which endpoints a command uses: those given, the default server, or a replica of `join()` on this machine.
 */

import { connect, type Socket } from "node:net";
import { homedir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { CommandFailure, clientExitCode } from "./command-failure.ts";
import type { CommandIo } from "./command-io.ts";
import { type ConnectionSettings, defaultEndpoint, replicaScheme } from "./connection-flags.ts";
import type { ReplicaRoutes } from "./replica-routes.ts";

/**
 * What happens if no endpoint is given and the default one refuses connections. A local replica is used:
 *
 * - `suggest`: not at all, and only mentioned;
 * - `after-timeout`: in its working directory, when the command would otherwise fail, so that it still reaches a server that is starting;
 * - `in-its-folder`: at once, in its working directory;
 * - `at-once`: from anywhere.
 *
 * If a server of another cluster does listen, the command fails in a replica's working directory. With the last two, it fails anywhere.
 */
export type ReplicaFallback = "never" | "suggest" | "after-timeout" | "in-its-folder" | "at-once";

/** A member, as its cluster lists it. The ID is in hexadecimal. */
export type ListedUrls = {
  readonly id: string;
  readonly name: string;
  readonly clientUrls: readonly string[];
};

const retryMs = 100;
/** The commands and subcommands that only show something. `endpoint health` is a probe, which must fail if its server is down. */
const inspections = new Set([
  "dashboard",
  "doctor",
  "get",
  "hashkv",
  "holders",
  "list",
  "shards",
  "status",
  "timetolive",
  "watch",
]);

/** The fallback of a command. A script whose server is down must not change or back up another store. */
export function fallbackOf(command: string, isForApplications: boolean): ReplicaFallback {
  if (inspections.has(command)) return isForApplications ? "at-once" : "after-timeout";
  return isForApplications ? "in-its-folder" : "suggest";
}

export class EndpointChoice {
  /** Null until an endpoint needs a replica. */
  routes: ReplicaRoutes | null = null;
  private readonly io: CommandIo;
  private readonly settings: ConnectionSettings;
  private readonly fallback: ReplicaFallback;
  private readonly readMemberIds: (endpoint: string) => Promise<readonly string[]>;
  private defaultChoice: Promise<string> | null = null;

  /** `readMemberIds` lists the cluster at an endpoint, in hexadecimal. */
  constructor(
    io: CommandIo,
    settings: ConnectionSettings,
    fallback: ReplicaFallback,
    readMemberIds: (endpoint: string) => Promise<readonly string[]>,
  ) {
    this.readMemberIds = readMemberIds;
    this.io = io;
    this.settings = settings;
    // Certificates are meant for a server.
    this.fallback = settings.usesTls ? "never" : fallback;
  }

  /** The endpoint to use in place of the given one. @throws CommandFailure if it needs a replica and none serves, or if two clusters fit */
  async resolve(endpoint: string): Promise<string> {
    if (endpoint.startsWith(replicaScheme)) return (await this.loadRoutes()).add(endpoint);
    if (endpoint !== defaultEndpoint || this.fallback === "never") return endpoint;
    return (this.defaultChoice ??= this.chooseDefault());
  }

  /** The endpoints of each member. Replicas have no client URLs, or all the same one on loopback, and are reached through a local one. */
  async ofMembers(members: readonly ListedUrls[]): Promise<(readonly string[])[]> {
    const isViaReplica = (await this.resolve(this.settings.endpoints[0] ?? "")).startsWith(replicaScheme);
    const needsReplica = (member: ListedUrls): boolean =>
      member.name !== "" && (isViaReplica || !hasOwnUrl(member, members));
    const routes = members.some(needsReplica) ? await this.loadRoutes() : null;
    if (routes === null || !(await routes.reaches(members.map(({ id }) => id))))
      return members.map(({ clientUrls }) => clientUrls);
    return members.map((member) =>
      needsReplica(member) ? [replicaScheme + member.name] : member.clientUrls,
    );
  }

  /** Opens a connection to a resolved endpoint of a replica. @throws Error with the reason */
  async open(endpoint: string): Promise<Socket> {
    return (await this.loadRoutes()).open(endpoint);
  }

  private async chooseDefault(): Promise<string> {
    const { findDirectories } = await import("@quorate/quorate/replica-directories");
    if (findDirectories().length === 0) return defaultEndpoint;
    const routes = await this.loadRoutes();
    if ((await routes.replicas()).length === 0) return defaultEndpoint;
    const { fallback } = this;
    const isForApplications = fallback === "in-its-folder" || fallback === "at-once";
    // A supervisor and cron start unrelated programs in the same two directories.
    const isShared = !isForApplications && ["/", homedir()].includes(process.cwd());
    const isOwnApplication = !isShared && (await routes.restrictTo(process.cwd()));
    if (!(await isRefused())) {
      if (isOwnApplication || isForApplications) await this.rejectOtherCluster(routes);
      return defaultEndpoint;
    }
    if (fallback === "suggest" || (fallback !== "at-once" && !isOwnApplication)) {
      const folders = new Set((await routes.replicas()).map(({ folder }) => JSON.stringify(folder)));
      this.io.stderr.write(
        `A replica of join() runs on this machine, in ${[...folders].join(" and ")}. If you mean that one, add --endpoints ${replicaScheme}\n`,
      );
      return defaultEndpoint;
    }
    if (fallback === "after-timeout") {
      const { commandTimeoutMs } = this.settings;
      this.io.stderr.write(
        `Waiting ${commandTimeoutMs / 1000} s for a server at ${defaultEndpoint}. To use the local replica at once, set QUORATE_ENDPOINTS=${replicaScheme}\n`,
      );
      for (
        const endMs = performance.now() + commandTimeoutMs;
        performance.now() < endMs;
        await sleep(retryMs)
      )
        if (!(await isRefused())) return defaultEndpoint;
    }
    const endpoint = await routes.add(replicaScheme);
    this.io.stderr.write(`Using ${endpoint}\n`);
    return endpoint;
  }

  /** @throws CommandFailure unless the default endpoint belongs to the cluster of these replicas */
  private async rejectOtherCluster(routes: ReplicaRoutes): Promise<void> {
    // As a URL, the endpoint is not resolved again. A server that does not list its members is not known to be the application's.
    const ids = await this.readMemberIds(`http://${defaultEndpoint}`).catch(() => []);
    const others = await routes.outside(ids);
    if (others.length === 0) return;
    const details = [
      `  --endpoints ${defaultEndpoint}   # the server`,
      ...others.map(({ dataDir, name }) => `  --endpoints ${replicaScheme}${dataDir}   # ${name}`),
    ];
    throw new CommandFailure(
      clientExitCode.badConnection,
      "both a server and a replica of join() run on this machine; choose one, or set QUORATE_ENDPOINTS:",
      { details },
    );
  }

  private async loadRoutes(): Promise<ReplicaRoutes> {
    const { ReplicaRoutes } = await import("./replica-routes.ts");
    return (this.routes ??= new ReplicaRoutes((line) => void this.io.stderr.write(line)));
  }
}

/** Whether a member has a client URL that no other member has too. */
export function hasOwnUrl(member: ListedUrls, members: readonly ListedUrls[]): boolean {
  return member.clientUrls.some((url) =>
    members.every((other) => other === member || !other.clientUrls.includes(url)),
  );
}

/** Whether nothing listens at the default endpoint. */
function isRefused(): Promise<boolean> {
  const [host = "", port] = defaultEndpoint.split(":");
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(port), timeout: 1000 });
    const end = (error?: NodeJS.ErrnoException): void => {
      socket.destroy();
      resolve(error?.code === "ECONNREFUSED");
    };
    socket.on("connect", end).on("timeout", end).on("error", end);
  });
}
