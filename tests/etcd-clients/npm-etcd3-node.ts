/**
 * An empty TLS server for tests of the npm package etcd3. Drills also run them against etcd, to validate the
 * expectations.
 */

import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { etcdIsAbsent } from "@quorate/testkit/fixtures/etcd";
import {
  type ProcessMachine,
  type ProcessTestbed,
  type ServerKind,
  startTestbed,
} from "@quorate/testkit/fixtures/processes";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { Etcd3, type IKeyValue, type IOptions, type WatchBuilder, type Watcher } from "etcd3";
import { onlyInDrills } from "../support/drill.ts";

/** The timeout for a test that hangs. */
const testTimeoutMs = 120_000;

/** A single-member cluster with a certificate for its address, and its clients. */
export class TlsNode {
  /** The CA that a client must trust. */
  readonly rootCertificate: Buffer;
  private readonly cluster: ProcessTestbed;
  private readonly certificates: string;
  private readonly clients: Etcd3[] = [];

  private constructor(cluster: ProcessTestbed, certificates: string, rootCertificate: Buffer) {
    this.cluster = cluster;
    this.certificates = certificates;
    this.rootCertificate = rootCertificate;
  }

  static async start(kind: ServerKind): Promise<TlsNode> {
    const certificates = scratch();
    const authority = new TestAuthority("npm-etcd3");
    const { cert, key } = authority.issue({
      commonName: "node",
      addresses: ["127.0.0.1"],
      dnsNames: ["localhost"],
    });
    const [certFile, keyFile] = [join(certificates, "node.crt"), join(certificates, "node.key")];
    writeFileSync(certFile, cert);
    writeFileSync(keyFile, key);
    const flags = ["--cert-file", certFile, "--key-file", keyFile];
    const cluster = await startTestbed(kind, { members: 1, clientScheme: "https", args: flags });
    return new TlsNode(cluster, certificates, Buffer.from(authority.cert));
  }

  get url(): string {
    return this.member.clientUrl;
  }

  get name(): string {
    return this.member.name;
  }

  private get member(): ProcessMachine {
    const [member] = this.cluster.machines;
    if (member === undefined) throw new Error("the node has no member");
    return member;
  }

  /** Creates an ordinary client, which is closed with the node. */
  connect(options: Partial<IOptions> = {}): Etcd3 {
    const { rootCertificate } = this;
    // grpc-js sends the host as the server name, and Node throws if that is an IP address.
    const hosts = this.url.replace("127.0.0.1", "localhost");
    const client = new Etcd3({ hosts, credentials: { rootCertificate }, ...options });
    this.clients.push(client);
    return client;
  }

  /** Kills the server. */
  async kill(): Promise<void> {
    await this.member.stop("kill");
  }

  /** Starts it again with its data; resolves when it serves. */
  async restart(): Promise<void> {
    await this.member.serve();
  }

  async stop(): Promise<void> {
    for (const client of this.clients) client.close();
    await this.cluster.stop();
    rmSync(this.certificates, { recursive: true, force: true });
  }
}

/** Runs scenarios sequentially on one node of each available kind. Each scenario uses its own keys. */
export function withNodes(
  part: string,
  scenarios: Readonly<Record<string, (node: TlsNode) => Promise<void>>>,
): void {
  for (const kind of ["quorate", "etcd"] as const) {
    const skip = kind === "etcd" && (etcdIsAbsent || onlyInDrills("also runs against Quorate"));
    test(`npm etcd3 with ${kind}: ${part}`, { skip, timeout: testTimeoutMs }, async (context) => {
      const node = await TlsNode.start(kind);
      try {
        for (const [title, scenario] of Object.entries(scenarios)) {
          await context.test(title, () => scenario(node));
        }
      } finally {
        await node.stop();
      }
    });
  }
}

/** The events that a watcher received, in order, as `put key=value` and `delete key`. */
export class Seen {
  readonly watcher: Watcher;
  readonly events: string[] = [];
  readonly revisions: number[] = [];
  private readonly waiting = new Set<() => void>();

  private constructor(watcher: Watcher) {
    this.watcher = watcher;
    const take = (event: string, { mod_revision: revision }: IKeyValue): void => {
      this.events.push(event);
      this.revisions.push(Number(revision));
      for (const look of this.waiting) look();
    };
    watcher.on("put", (kv) => take(`put ${kv.key.toString()}=${kv.value.toString()}`, kv));
    watcher.on("delete", (kv) => take(`delete ${kv.key.toString()}`, kv));
  }

  /** Starts a watch, and resolves when the server confirms it. Historical events are recorded too. */
  static async of(builder: WatchBuilder): Promise<Seen> {
    const seen = new Seen(builder.watcher());
    await once(seen.watcher, "connected");
    return seen;
  }

  /** Resolves with all events once the given number has arrived. */
  until(count: number): Promise<readonly string[]> {
    return new Promise((resolve) => {
      const look = (): void => {
        if (this.events.length < count) return;
        this.waiting.delete(look);
        resolve(this.events);
      };
      this.waiting.add(look);
      look();
    });
  }
}
