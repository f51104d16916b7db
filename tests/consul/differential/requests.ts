/**
 * Random requests for the differential test. They draw on a few names, so that they often meet what earlier ones left.
 */

import type { RandomStream } from "@quorate/testkit/random";
import type { RecordType } from "dns-packet";
import { ownNode } from "./agents.ts";

/** A request. Each side replaces `<session N>` with the ID of its Nth latest session, and `<index KEY>` with a ModifyIndex. */
export type Write = { readonly method: "PUT" | "DELETE"; readonly path: string; readonly body?: unknown };

const services = ["web", "db", "api"];
const serviceIds = ["web-1", "web-2", "db-1", "web"];
const externalNodes = ["ext1", "ext2"];
const nodes = [ownNode, ...externalNodes];
const tags = ["v1", "v2", "Blue"];
const keys = ["app/a", "app/b", "app/sub/c", "app/", "App"];
const prefixes = ["", "app", "app/", "app/sub/", "none/"];
const states = ["passing", "warning", "critical"];
/** Each makes a registration invalid. */
const invalidFields: readonly object[] = [
  { Name: "" },
  { Address: "0.0.0.0" },
  { Port: "x" },
  { Weights: { Passing: 0, Warning: 1 } },
  { Meta: { "a b": "" } },
  { Check: { TTL: "1h", Status: "bad" } },
  { Check: { TTL: "soon" } },
  { Check: { TTL: "1h", Staus: "passing" } },
];

/** The reads on which blocking queries wait throughout. */
export const watchedPaths: readonly string[] = [
  "/v1/catalog/services",
  "/v1/catalog/nodes",
  "/v1/catalog/service/web",
  `/v1/catalog/node/${ownNode}`,
  "/v1/catalog/node/ext1",
  "/v1/health/service/web",
  "/v1/health/service/db?passing",
  "/v1/health/checks/web",
  "/v1/health/node/ext1",
  "/v1/health/state/any",
  "/v1/kv/app/a",
  "/v1/kv/app/?recurse",
  "/v1/kv/?keys&separator=/",
  "/v1/session/list",
];

function put(path: string, body?: unknown): Write {
  return { method: "PUT", path: `/v1/${path}`, body };
}

/** Draws requests. */
export class Requests {
  private readonly random: RandomStream;
  /** The service name that each node has last been given for each ID. */
  private readonly names = new Map<string, string>();

  constructor(random: RandomStream) {
    this.random = random;
  }

  /** One write, after any that prepare it. */
  writes(): readonly Write[] {
    const id = this.pick(serviceIds);
    const draw = [
      () => this.agentRegistration(id),
      () => [this.agentWrite(id)],
      () => [this.agentWrite(id)],
      () => this.catalogWrites(id),
      () => [this.kvWrite()],
      () => [this.kvWrite()],
    ];
    return this.pick(draw)();
  }

  /** The path of a GET. */
  read(): string {
    const service = this.pick([...services, "WEB", "none"]);
    const node = this.pick([...nodes, "EXT1", "none"]);
    const id = this.pick(serviceIds);
    const tag = `tag=${this.pick([...tags, "blue"])}`;
    const filter = (...choices: string[]): string => `filter=${encodeURIComponent(this.pick(choices))}`;
    const query = (...choices: string[]): string => `?${this.some(choices, 3).join("&")}`;
    const ofChecks = filter("Status != passing", 'ServiceID == ""', "ServiceName == web");
    const ofServices = filter("v1 in Tags", "Meta.version == 2", "Port != 80 and Tags is not empty");
    const ofHealth = filter("Checks.Status == warning", "Node.Meta.rack == r1", "version in Service.Meta");
    const ofCatalog = filter("ServiceTags is empty", 'ServiceID matches "-1$"', "not ServicePort == 80");
    const rack = "node-meta=rack:r1";
    return `/v1/${this.pick([
      `agent/services${query(ofServices)}`,
      `agent/checks${query(ofChecks)}`,
      `agent/service/${id}`,
      `agent/health/service/id/${id}${query("format=text")}`,
      `agent/health/service/name/${this.pick(services)}${query("format=text")}`,
      `catalog/services${query(rack)}`,
      `catalog/nodes${query(rack, filter("Meta is empty", "Node != ext1"))}`,
      `catalog/service/${service}${query(tag, "tag=v1", rack, ofCatalog)}`,
      `catalog/node/${node}${query(ofServices)}`,
      `catalog/node-services/${node}${query(ofServices)}`,
      `health/service/${service}${query("passing", tag, rack, ofHealth)}`,
      `health/checks/${service}${query(rack, ofChecks)}`,
      `health/node/${node}${query(ofChecks)}`,
      `health/state/${this.pick(states)}${query(rack, ofChecks)}`,
      `kv/${this.pick(keys)}${query("raw")}`,
      `kv/${this.pick(prefixes)}?${this.pick(["recurse", "keys", "keys&separator=/"])}`,
      `session/info/${this.session()}`,
      `session/node/${node}`,
    ])}`;
  }

  /** A DNS query. */
  question(): readonly [name: string, type: RecordType] {
    const service = this.pick([...services, "WEB", "none"]);
    const type = this.pick(["A", "AAAA", "SRV"] as const);
    const end = this.pick(["consul", "dc1.consul"]);
    return this.pick<readonly [string, RecordType]>([
      [`${service}.service.${end}`, type],
      [`${service}.service.${end}`, "SRV"],
      [`${this.pick(tags)}.${service}.service.${end}`, type],
      [`_${service}._${this.pick(["tcp", "v1"])}.service.${end}`, "SRV"],
      [`${this.pick([...nodes, "EXT1", "none"])}.node.${end}`, this.pick(["A", "AAAA"] as const)],
      [`0a000001.addr.${end}`, "A"],
    ]);
  }

  private agentRegistration(id: string): readonly Write[] {
    const { name, isRenamed } = this.nameFor(ownNode, id);
    const checks = this.pick([
      {},
      { Check: this.ttl() },
      { Check: this.ttl() },
      { Checks: [this.ttl(), this.ttl()] },
    ]);
    const body = { Name: name, ...this.service(ownNode, id, name), ...checks };
    if (!isRenamed && this.random.oneIn(2)) return [put("agent/service/register", body)];
    // See "Registering again" in differences.ts.
    return [
      put(`agent/service/maintenance/${id}?enable=false`),
      put("agent/service/register?replace-existing-checks=true", body),
    ];
  }

  private agentWrite(id: string): Write {
    const check = this.pick([`service:${id}`, `service:${id}`, `service:${id}:1`, "disk", `extra-${id}`]);
    const maintenance = `?enable=${this.random.oneIn(3)}&reason=upgrade`;
    return this.pick([
      put(`agent/service/deregister/${id}`),
      put(`agent/service/maintenance/${id}${maintenance}`),
      put(`agent/maintenance${maintenance}`),
      put("agent/check/register", { Name: "disk", ...this.ttl() }),
      put("agent/check/register", { ID: `extra-${id}`, Name: "extra", ServiceID: id, ...this.ttl() }),
      put(`agent/check/deregister/${check}`),
      put(`agent/check/${this.pick(["pass", "fail"])}/${check}`),
      put(`agent/check/pass/${check}`),
      // Each status has one output: see "Checks" in differences.ts.
      put(`agent/check/warn/${check}?note=slow`),
      put(`agent/check/update/${check}`, { Status: this.pick(["warning", "bad"]), Output: "slow" }),
      put("agent/service/register", { Name: "web", ...this.pick(invalidFields) }),
    ]);
  }

  /** Only for nodes without an agent: Consul's anti-entropy undoes the others at a random time. */
  private catalogWrites(id: string): readonly Write[] {
    const Node = this.pick(externalNodes);
    const Status = this.pick([...states, "passing"]);
    if (this.random.oneIn(4)) {
      const part = this.pick([{}, { ServiceID: id }, { CheckID: this.pick(["ping", `of-${id}`]) }]);
      return [put("catalog/deregister", { Node, ...part })];
    }
    const node = {
      Node,
      Address: this.pick([`10.1.0.${Node.at(-1)}`, `10.1.0.${Node.at(-1)}`, "10.1.0.9", "fd00::9"]),
      ...this.optional({ NodeMeta: { rack: this.pick(["r1", "r2"]) }, TaggedAddresses: { wan: "10.2.0.1" } }),
      ...(this.random.oneIn(5) ? { SkipNodeUpdate: true } : {}),
      ...this.pick([
        {},
        { Check: { CheckID: "ping", Name: "ping", Status } },
        { Checks: [{ Name: "ping", ...this.optional({ Status, Notes: "n" }) }] },
        { Check: { CheckID: `of-${id}`, Name: "of", ServiceID: id, Status, Output: this.pick(["", "out"]) } },
      ]),
    };
    if (this.random.oneIn(4)) return [put("catalog/register", node)];
    const { name, isRenamed } = this.nameFor(Node, id);
    return [
      ...(isRenamed ? [put("catalog/deregister", { Node, CheckID: `of-${id}` })] : []),
      put("catalog/register", { ...node, Service: { Service: name, ...this.service(Node, id, name) } }),
    ];
  }

  private kvWrite(): Write {
    const key = this.pick(keys);
    const value = this.pick(["", "one", "two"]);
    const index = (of: string): string => this.pick(["0", "999999", `<index ${of}>`, `<index ${of}>`]);
    const remove = (path: string): Write => ({ method: "DELETE", path: `/v1/kv/${path}` });
    const operation = (): object => {
      const Verb = this.pick([
        ...["set", "set", "cas", "lock", "unlock", "get", "get-tree", "check-index", "check-session"],
        ...["check-not-exists", "delete", "delete-tree", "delete-cas"],
      ]);
      const Key = this.pick(Verb.endsWith("-tree") ? prefixes.slice(1) : keys);
      const Session = /lock|session/.test(Verb) ? this.session() : "";
      return { KV: { Verb, Key, Value: btoa(value), Index: index(Key), Session } };
    };
    const session = { LockDelay: "0s", ...this.optional({ Name: "s", Behavior: "delete", TTL: "1h" }) };
    return this.pick([
      put(`kv/${key}`, value),
      put(`kv/${key}?flags=${this.pick([0, 7])}`, value),
      put(`kv/${key}?cas=${index(key)}`, value),
      put(`kv/${key}?acquire=${this.session()}`, value),
      put(`kv/${key}?acquire=${this.session()}`, value),
      put(`kv/${key}?release=${this.session()}`, value),
      remove(this.pick([key, `${key}?cas=${index(key)}`, `${this.pick(prefixes)}?recurse`])),
      put("txn", Array.from({ length: 1 + this.random.below(3) }, operation)),
      put("session/create", session),
      put("session/create", {
        ...session,
        ...this.pick([
          { NodeChecks: ["disk"] },
          { Node: "ext1", NodeChecks: ["ping"] },
          { TTL: "1s" },
          { Behavior: "x" },
        ]),
      }),
      put(`session/${this.pick(["destroy", "renew"])}/${this.session()}`),
    ]);
  }

  private nameFor(node: string, id: string): { readonly name: string; readonly isRenamed: boolean } {
    const former = this.names.get(`${node} ${id}`) ?? id.replace(/-.*/, "");
    // Not `db`, whose watch has a filter: Consul fails to wake the watchers of the name that an instance had before.
    const name = former !== "db" && this.random.oneIn(8) ? this.pick(["web", "api"]) : former;
    this.names.set(`${node} ${id}`, name);
    return { name, isRenamed: name !== former };
  }

  private ttl(): object {
    return { TTL: "1h", ...this.optional({ Status: this.pick(["passing", "critical"]), Notes: "n" }) };
  }

  private service(node: string, id: string, name: string): object {
    // Of instances with one address and port, both sides return the weight of a random one.
    const Port = 80 + 10 * nodes.indexOf(node) + serviceIds.indexOf(id);
    const Address = this.pick(["10.0.0.1", "10.0.0.2", "fd00::1", "host.example.com"]);
    // Often repeats the previous registration, which must not wake any query.
    if (this.random.oneIn(3)) return { ID: id, Port };
    if (this.random.oneIn(8)) {
      const [v4, v6] = ["10.0.0.3", "fd00::3"].map((each) => ({ Address: each, Port }));
      return { ID: id, ...v6, TaggedAddresses: { lan_ipv4: v4, lan_ipv6: v6 } };
    }
    return {
      ...(id === name ? {} : { ID: id }),
      Port: Port + this.pick([0, 100]),
      ...this.optional({
        Address,
        Tags: this.some(tags, 2),
        Meta: { version: this.pick(["1", "2", null]) },
        Weights: { Passing: 5, Warning: this.pick([0, 2]) },
        EnableTagOverride: this.random.oneIn(4),
        TaggedAddresses: { wan: { Address: "10.2.0.2", Port: 8080 } },
      }),
    };
  }

  private session(): string {
    return `<session ${this.random.below(2)}>`;
  }

  private pick<Value>(choices: readonly Value[]): Value {
    return choices[this.random.below(choices.length)] as Value;
  }

  /** Each choice with a chance of one in `times`. */
  private some<Value>(choices: readonly Value[], times: number): readonly Value[] {
    return choices.filter(() => this.random.oneIn(times));
  }

  private optional(fields: object): object {
    return Object.fromEntries(this.some(Object.entries(fields), 2));
  }
}
