/**
 * The sections that are loaded on demand: leases, services with their instances, and the membership history.
 */

import { spanText } from "@quorate/foundation";
import { roleKey } from "@quorate/registry";
import { listText } from "../assessment.ts";
import type { ConfigurationView } from "../view.ts";
import { type Api, ApiError } from "./api.ts";
import { bytesOf, editableText, endOfPrefix, fromBase64, keyText, toBase64 } from "./bytes.ts";
import { type Child, h, type View, valueOf } from "./dom.ts";
import { dateText, levelSign } from "./formatting.ts";
import { LazyResult } from "./lazy-result.ts";
import { ReadableKeys } from "./readable-keys.ts";

const leasesShown = 50;
const rolesShown = 100;

/** The method of a {@link LazyResult}: `reload` is for the periodic update. */
type Loading = "load" | "reload";

/** A section that is loaded when it is opened. */
export function section(
  id: string,
  title: string,
  readAgain: () => void,
  ...content: readonly Child[]
): View {
  return h(
    "section",
    { key: id, "aria-labelledby": `${id}-title` },
    h(
      "div",
      { class: "head" },
      h("h2", { id: `${id}-title` }, title),
      h("button", { type: "button", onclick: readAgain }, "Refresh"),
    ),
    content,
  );
}

type Row = readonly [key: string, cells: readonly Child[]];

/** A table with more rows than this has a search field. */
const unsearchedRowsMax = 10;
/** The text in each table's search field, by its ID. */
const searches = new Map<string, string>();
/** The event by which a search asks for a redraw. */
export const searchEvent = "quorate-search";

/** A table whose rows become cards on narrow screens. A long one can be searched, and `id` keeps its search from all other tables. */
export function table(id: string, head: readonly string[], rows: readonly Row[]): Child {
  const search = searches.get(id) ?? "";
  const wanted = search.trim().toLowerCase();
  const shown = rows.filter(([, cells]) => wanted === "" || textOf(cells).toLowerCase().includes(wanted));
  const oninput = (event: Event): void => {
    searches.set(id, valueOf(event));
    dispatchEvent(new Event(searchEvent));
  };
  return [
    (rows.length > unsearchedRowsMax || search !== "") &&
      h("input", {
        key: `search ${id}`,
        type: "search",
        class: "search",
        placeholder: "Search",
        "aria-label": "Search the table",
        value: search,
        oninput,
      }),
    grid(head, shown),
    shown.length < rows.length && h("p", { class: "quiet" }, `${shown.length} of ${rows.length} rows match.`),
  ];
}

function textOf(child: Child): string {
  if (child === null || child === false) return "";
  if (typeof child !== "object") return String(child);
  return "tag" in child ? textOf(child.children) : child.map(textOf).join(" ");
}

/** A table without a search. */
export function grid(head: readonly string[], rows: readonly Row[]): View {
  return h(
    "table",
    { class: "cards" },
    h(
      "thead",
      {},
      h(
        "tr",
        {},
        head.map((text) => h("th", { scope: "col" }, text)),
      ),
    ),
    h(
      "tbody",
      {},
      rows.map(([key, [first, ...cells]]) =>
        h(
          "tr",
          { key },
          h("th", { scope: "row" }, first ?? ""),
          cells.map((cell, at) => h("td", { "data-label": head[at + 1] }, cell)),
        ),
      ),
    ),
  );
}

type Lease = { readonly id: string; readonly ttl: string; readonly keys: readonly string[] };

/** The leases, ordered by expiry. */
export class Leases {
  private readonly api: Api;
  private readonly found: LazyResult<{ readonly count: number; readonly leases: readonly Lease[] }>;

  constructor(api: Api, redraw: () => void) {
    this.api = api;
    this.found = new LazyResult(redraw);
  }

  open(how: Loading = "load"): void {
    void this.found[how](async () => {
      const { leases = [] } = await this.api
        .post<{ leases?: readonly { ID: string }[] }>("/v3/lease/leases", {})
        .catch((cause: unknown) => {
          if (!(cause instanceof ApiError && cause.status === 403)) throw cause;
          throw new Error(
            "Some leases have keys that you may not read. To list leases, you need read permission for all of their keys, or the role root.",
            { cause },
          );
        });
      const shown = leases.slice(0, leasesShown);
      return { count: leases.length, leases: await Promise.all(shown.map(({ ID }) => this.look(ID))) };
    });
  }

  view(): Child {
    return section(
      "leases",
      "Leases",
      () => this.open(),
      this.found.view(({ count, leases }) =>
        count === 0
          ? h("p", { class: "quiet" }, "There are no leases.")
          : [
              table(
                "leases",
                ["Lease", "Time left", "Keys"],
                leases.map(({ id, ttl, keys }) => [
                  id,
                  [
                    h("code", { class: "unbroken" }, id),
                    h("span", { class: "unbroken" }, ttl),
                    keys.join(", ") || "none",
                  ],
                ]),
              ),
              count > leases.length &&
                h(
                  "p",
                  { class: "quiet" },
                  `The first ${leases.length} of ${count}. The search covers only these.`,
                ),
            ],
      ),
    );
  }

  private async look(wireId: string): Promise<Lease> {
    const id = BigInt.asUintN(64, BigInt(wireId)).toString(16);
    try {
      const {
        TTL = "0",
        grantedTTL = "0",
        keys = [],
      } = await this.api.post<{
        TTL?: string;
        grantedTTL?: string;
        keys?: readonly string[];
      }>("/v3/lease/timetolive", { ID: wireId, keys: true });
      const ttl = `${spanText(Number(TTL) * 1000)} of ${spanText(Number(grantedTTL) * 1000)}`;
      return { id, ttl, keys: keys.map((key) => keyText(fromBase64(key))) };
    } catch {
      return { id, ttl: "not known without a leader", keys: ["not known"] };
    }
  }
}

type ServiceJson = {
  readonly name: string;
  readonly tags?: readonly string[];
  readonly instances?: number;
  readonly offered?: number;
  readonly offered_failing?: number;
  readonly protected?: number;
};
type InstanceJson = {
  readonly registration: {
    readonly id: string;
    readonly service: string;
    readonly address?: string;
    readonly port?: number;
    readonly tags?: readonly string[];
    readonly meta?: readonly { readonly key: string; readonly value?: string }[];
    readonly checks?: readonly { readonly status?: string; readonly output?: string }[];
  };
  readonly owner?: string;
  readonly health?: string;
  readonly offered?: boolean;
  readonly maintenance?: string;
  readonly draining?: boolean;
  readonly protection?: string;
  readonly fence?: string;
  readonly flapping_until_ms?: string;
};
type Instance = InstanceJson & { readonly roles: readonly string[] };
type StandingJson = { readonly standing?: { readonly missing_members?: readonly string[] } };
type ServicesJson = StandingJson & { readonly services?: readonly ServiceJson[] };
type Registry = {
  readonly readable: ReadableKeys;
  readonly namespaces: readonly string[];
  readonly services: readonly ServiceJson[];
  readonly missing: readonly string[];
};

/** The service registry. */
export class Services {
  private readonly api: Api;
  private readonly found: LazyResult<Registry>;
  private readonly instances: LazyResult<readonly Instance[]>;
  private namespace = "default";
  private chosen = "";

  constructor(api: Api, redraw: () => void) {
    this.api = api;
    this.found = new LazyResult(redraw);
    this.instances = new LazyResult(redraw);
  }

  open(how: Loading = "load"): void {
    void this.found[how](async () => {
      const [names, readable] = await Promise.all([
        this.api.post<{ namespaces?: readonly { name: string }[] }>("/v3/registry/list-namespaces", {}),
        ReadableKeys.load(this.api),
      ]);
      const namespaces = (names.namespaces ?? [])
        .map(({ name }) => name)
        .filter((name) => readable.touches(bytesOf(`${name}/`)));
      if (!readable.touches(bytesOf(`${this.namespace}/`))) this.namespace = namespaces[0] ?? this.namespace;
      const listed = await this.listServices(readable, this.namespace);
      return {
        readable,
        namespaces,
        services: listed.services ?? [],
        missing: listed.standing?.missing_members ?? [],
      };
    });
    if (this.chosen !== "") this.choose(this.chosen, how);
  }

  view(): Child {
    return section(
      "services",
      "Services",
      () => this.open(),
      this.found.view(({ readable, namespaces, services, missing }) => [
        readable.notice(bytesOf(`${this.namespace}/`), `services of the namespace ${this.namespace}`),
        namespaces.some((name) => name !== "default") &&
          h(
            "label",
            { class: "inline" },
            "Namespace",
            h(
              "select",
              {
                onchange: (event) => {
                  this.namespace = valueOf(event);
                  this.chosen = "";
                  this.open();
                },
              },
              namespaces.map((name) =>
                h("option", { key: name, value: name, selected: name === this.namespace }, name),
              ),
            ),
          ),
        missing.length > 0 &&
          h(
            "p",
            {},
            levelSign("warning"),
            ` This member cannot reach ${listText(missing)}: their latest changes are missing here.`,
          ),
        services.length === 0 &&
          readable.covers(bytesOf(`${this.namespace}/`)) &&
          h("p", { class: "quiet" }, "No service is registered."),
        services.length > 0 &&
          table(
            `services ${this.namespace}`,
            ["Service", "Healthy", "Tags"],
            services.map((service) => [service.name, this.service(service)]),
          ),
        this.chosen !== "" &&
          this.instances.view((instances) =>
            h(
              "div",
              {
                key: `instances of ${this.chosen}`,
                class: "instances",
                // The list of services above can be longer than the screen.
                onmounted: (event) => (event.currentTarget as Element).scrollIntoView({ block: "nearest" }),
              },
              h("h3", {}, `Instances of ${this.chosen}`),
              instanceTable(`instances ${this.namespace}/${this.chosen}`, instances),
            ),
          ),
      ]),
    );
  }

  /** Permissions treat an instance as the key `NAMESPACE/SERVICE/ID`. Without the whole namespace, they name the services to read. */
  private async listServices(readable: ReadableKeys, namespace: string): Promise<ServicesJson> {
    const prefix = `${namespace}/`;
    if (readable.covers(bytesOf(prefix))) return this.api.post("/v3/registry/list-services", { namespace });
    const names = readable.starts
      .map((start) => editableText(start) ?? "")
      .filter((start) => start.startsWith(prefix))
      .map((start) => start.slice(prefix.length).replace(/\/.*/s, ""))
      .filter((name) => name !== "" && readable.covers(bytesOf(`${prefix}${name}/`)));
    const lists = await Promise.all(
      [...new Set(names)].map((service) => this.listInstances(namespace, service)),
    );
    return { ...lists[0], services: lists.flatMap(({ instances = [] }) => summaryOf(instances) ?? []) };
  }

  private listInstances(
    namespace: string,
    service: string,
  ): Promise<StandingJson & { readonly instances?: readonly InstanceJson[] }> {
    return this.api.post("/v3/registry/list-instances", { namespace, service });
  }

  private service({
    name,
    tags = [],
    instances = 0,
    offered = 0,
    offered_failing: failing = 0,
    protected: kept = 0,
  }: ServiceJson): readonly Child[] {
    const healthy = offered - failing;
    const level = healthy === 0 ? "critical" : healthy < instances ? "warning" : "good";
    return [
      h(
        "button",
        {
          type: "button",
          class: "link",
          "aria-expanded": String(name === this.chosen),
          onclick: () => this.choose(name),
        },
        name,
      ),
      [levelSign(level), ` ${healthy} of ${instances}`, kept > 0 && `, ${kept} protected`],
      tags.join(", ") || "–",
    ];
  }

  private choose(service: string, how: Loading = "load"): void {
    if (service !== this.chosen) this.instances.clear();
    this.chosen = service;
    void this.instances[how](() => this.readInstances(this.namespace, service));
  }

  /** A role is a key whose value is the holder's ID. One from an earlier incarnation is left to expire. */
  private async readInstances(namespace: string, service: string): Promise<readonly Instance[]> {
    const start = bytesOf(roleKey(namespace, service, ""));
    const [{ instances = [] }, { kvs = [] }] = await Promise.all([
      this.listInstances(namespace, service),
      ReadableKeys.load(this.api).then((readable) =>
        readable.read(start, endOfPrefix(start), { limit: rolesShown }),
      ),
    ]);
    return instances.map((instance) => ({
      ...instance,
      roles: kvs
        .filter(({ value }) => value === toBase64(bytesOf(instance.registration.id)))
        .filter((role) => role.lease === undefined || Number(role.mod_revision) >= Number(instance.fence))
        .map(({ key }) => keyText(fromBase64(key).subarray(start.length))),
    }));
  }
}

/** The row that the member's list of services has for these instances; null if there are none. */
function summaryOf(instances: readonly InstanceJson[]): ServiceJson | null {
  const [first] = instances;
  if (first === undefined) return null;
  const offered = instances.filter((instance) => instance.offered === true);
  return {
    name: first.registration.service,
    tags: [...new Set(instances.flatMap(({ registration }) => registration.tags ?? []))].sort(),
    instances: instances.length,
    offered: offered.length,
    offered_failing: offered.filter(({ health }) => health === "critical").length,
    protected: instances.filter(({ protection = "" }) => protection !== "").length,
  };
}

function instanceTable(tableId: string, instances: readonly Instance[]): Child {
  return table(
    tableId,
    ["Instance", "State", "Address", "Owner", "Tags and metadata"],
    instances.map((instance) => {
      const { id, address = "", port = 0, tags = [], meta = [] } = instance.registration;
      const labels = [...tags, ...meta.map(({ key, value = "" }) => `${key}=${value}`)];
      return [
        id,
        [
          [
            h("span", { class: "unbroken" }, id),
            instance.roles.map((role) => h("span", { class: "badge leader" }, role)),
          ],
          instanceState(instance),
          h("span", { class: "unbroken" }, `${address}:${port}`),
          instance.owner || "–",
          labels.join(", ") || "–",
        ],
      ];
    }),
  );
}

/** The health, and then each reason for it. A drain is planned, and no failure. */
function instanceState(instance: InstanceJson): Child {
  const { health = "", offered = false, draining = false, maintenance = "", protection = "" } = instance;
  const words = [
    !(draining && health === "passing") && health,
    draining && "draining",
    Number(instance.flapping_until_ms ?? 0) > 0 && "flapping",
  ];
  const failing = (instance.registration.checks ?? []).filter(({ status }) => status !== "passing");
  const parts = [
    words.filter(Boolean).join(", "),
    maintenance !== "" && `in maintenance: ${maintenance}`,
    protection !== "" && `protected: ${protection}`,
    ...failing.map(({ output }) => output),
  ];
  const isFailing = health === "critical" || !(offered || draining);
  const level = isFailing ? "critical" : health === "passing" && !draining ? "good" : "warning";
  return [levelSign(level), ` ${parts.filter(Boolean).join("; ")}`];
}

/** The membership configurations, latest first. */
export class Configurations {
  private readonly api: Api;
  private readonly found: LazyResult<readonly ConfigurationView[]>;

  constructor(api: Api, redraw: () => void) {
    this.api = api;
    this.found = new LazyResult(redraw);
  }

  open(how: Loading = "load"): void {
    void this.found[how](() => this.api.get<readonly ConfigurationView[]>("/dashboard/configurations"));
  }

  view(): Child {
    return section(
      "configurations",
      "Configurations",
      () => this.open(),
      this.found.view((all) =>
        table(
          "configurations",
          ["Version", "When", "Voters", "Learners", "Requested by", "Log position"],
          all.map(({ version, atMs, by, members, term, index }) => {
            const names = (isVoter: boolean): string =>
              members
                .filter((member) => member.isVoter === isVoter)
                .map(({ id, name }) => name || id)
                .join(", ") || "none";
            return [
              String(version),
              [
                version,
                atMs > 0
                  ? dateText(atMs)
                  : version === 1
                    ? "at bootstrap"
                    : `right after version ${version - 1}`,
                names(true),
                names(false),
                by || "–",
                `${index}, term ${term}`,
              ],
            ];
          }),
        ),
      ),
    );
  }
}
