/** Three members' Consul APIs in virtual time, called by clients on several hosts. */

import assert from "node:assert/strict";
import { randomStream } from "@quorate/testkit/random";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import { type AnswerSettings, DnsResolver } from "../src/dns/resolver.ts";
import type { AgentService, CatalogNode, HealthCheck } from "../src/services/description.ts";
import { ServiceCluster, type ServiceMember } from "./services-kit.ts";

export type Entry = {
  readonly Node: CatalogNode;
  readonly Service: AgentService;
  readonly Checks: HealthCheck[];
};

export const local = "127.0.0.1";
export const [hostA, hostB] = ["10.0.0.1", "10.0.0.2"];
export const ttl = { TTL: "1h", Status: "passing" };

/** Three members, and clients that call them from an address. */
export class Hosts {
  readonly cluster = new ServiceCluster(3);
  readonly registry = this.cluster.registry;

  static async started(): Promise<Hosts> {
    const hosts = new Hosts();
    await hosts.wait(1000);
    return hosts;
  }

  member(id: number): ServiceMember {
    return this.cluster.member(id);
  }

  wait(ms: number): Promise<void> {
    return this.registry.clock.advance(ms);
  }

  /** The status of a `PUT /v1/agent/…`, once the other members have heard of it. */
  async put(at: number, from: string, path: string, body?: object): Promise<number> {
    const { status } = await this.member(at).send(`PUT /v1/agent/${path}`, body, { peer: `${from}:1` });
    await this.wait(200);
    return status;
  }

  async register(at: number, from: string, fields: object = {}): Promise<void> {
    const service = { Name: "web", ID: "w", Port: 80, ...fields };
    assert.equal(await this.put(at, from, "service/register", service), 200);
  }

  entries(at: number, query = "web"): Promise<readonly Entry[]> {
    return this.member(at).value(`GET /v1/health/service/${query}`);
  }

  /** The endpoints that a member offers. */
  async offered(at: number, service = "web"): Promise<string> {
    const entries = await this.entries(at, `${service}?passing`);
    return entries
      .map(({ Node, Service }) => `${Service.Address || Node.Address}:${Service.Port}`)
      .sort()
      .join(" ");
  }

  /** The addresses in a member's DNS response, or the ports of its SRV records. */
  resolve(at: number, name: string, settings: Partial<AnswerSettings> = {}, type = "A"): string {
    const { catalog } = this.member(at).services;
    const { clock } = this.registry;
    const source = {
      catalog,
      directory: catalog.directory,
      clock,
      wallNow: () => 0,
      random: randomStream(1),
    };
    const { answers } = new DnsResolver(source, { ...answerSettingsDefault, ...settings }).answer({
      name,
      type,
    });
    return [...answers]
      .flatMap(({ record }) =>
        record.type === "SRV" ? `${record.data.port}` : record.type === "A" ? record.data : [],
      )
      .sort()
      .join(" ");
  }

  async listed(at: number, what: "services" | "checks"): Promise<string> {
    return Object.keys(await this.member(at).value(`GET /v1/agent/${what}`)).join(" ");
  }

  async heal(): Promise<void> {
    this.registry.heal();
    await this.wait(12_000);
  }
}
