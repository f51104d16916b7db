/** In-process members and registry clients, all closed when the test ends. */

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { connect } from "@quorate/client";
import { registryService, SetNamespaceRequest } from "@quorate/etcd-api";
import type { Server, ServerSettings } from "@quorate/server";
import { until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { type DiscoveryEvent, openRegistry, type Registry, type RegistryOptions } from "../src/index.ts";

/** One member, which can be stopped and started again with its data. */
export class TestMember {
  private readonly settings: ServerSettings;
  private running: Server | null = null;

  constructor(settings: ServerSettings) {
    this.settings = settings;
  }

  get url(): string {
    return this.settings.listenClientUrls[0] ?? "";
  }

  get server(): Server {
    if (this.running === null) throw new Error(`${this.settings.name} does not run`);
    return this.running;
  }

  async start(): Promise<void> {
    this.running = await startTestServer(this.settings);
  }

  async stop(): Promise<void> {
    await this.running?.stop();
    this.running = null;
  }

  /** Cuts it off from the other members, and from nobody else; or ends that. */
  isolate(on: boolean): void {
    this.server.storeMember.member.isolate(on);
  }

  /** Ids of a service's instances as this member lists them. */
  lists(service = "web", namespace = "default"): string {
    const { directory } = this.server.registry;
    return directory
      .instances(namespace, service)
      .map(({ id }) => id)
      .join(" ");
  }
}

/** Members of a new cluster, started. */
export async function startMembers(
  count: 1 | 3,
  changes: Partial<ServerSettings> = {},
): Promise<readonly TestMember[]> {
  const settings = await clusterSettings(["a", "b", "c"].slice(0, count), changes);
  const members = settings.map((each) => new TestMember(each));
  await Promise.all(members.map((member) => member.start()));
  return members;
}

/** URLs of members. */
export function urlsOf(members: readonly TestMember[]): readonly string[] {
  return members.map(({ url }) => url);
}

/** Makes a namespace consistent, for all members. */
export async function makeConsistent(members: readonly TestMember[], namespace: string): Promise<void> {
  await using client = await connect({ endpoints: urlsOf(members) });
  const request = SetNamespaceRequest.create({ name: namespace, mode: "cp" });
  await client.rpc(registryService.methods.setNamespace, request);
  await until(() => members.every(({ server }) => server.registry.modeOf(namespace) === "cp"));
}

/** A registry, and what it told. */
export type Opened = { readonly registry: Registry; readonly events: DiscoveryEvent[] };

/** Opens a registry without a list on disk, unless the options name a place for it. */
export function open(
  context: TestContext,
  endpoints: readonly string[],
  options: Partial<RegistryOptions> = {},
): Opened {
  const events: DiscoveryEvent[] = [];
  const registry = openRegistry({
    cacheDir: null,
    onEvent: (event) => events.push(event),
    ...options,
    endpoints,
  });
  context.after(() => registry[Symbol.asyncDispose]());
  return { registry, events };
}

/** A port on loopback at which somebody takes connections, for instances that need no more. Open until the end of the test file. */
export async function ownPort(): Promise<number> {
  const server = createServer((socket) => socket.on("error", () => undefined));
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  closeLater(() => void server.close());
  server.unref();
  const address = server.address();
  return typeof address === "object" && address !== null ? address.port : 0;
}

/** A directory that goes at the end of the test file: registries write into it until they are closed, and a moment longer. */
export function scratch(): string {
  const path = mkdtempSync(join(tmpdir(), "quorate-discovery-"));
  closeLater(() => rmSync(path, { recursive: true, force: true, maxRetries: 5 }));
  return path;
}

/** Ids of the instances that get calls. */
export function offered(registry: Registry, service = "web"): string {
  return registry
    .service(service)
    .instances()
    .filter(({ isOffered }) => isOffered)
    .map(({ id }) => id)
    .join(" ");
}
