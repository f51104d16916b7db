/**
 * Sends each request to Consul and to a member, and collects the differences between their responses and between the blocking
 * queries that wake.
 */

import { setTimeout as pause } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { until } from "@quorate/testkit";
import type { RecordType } from "dns-packet";
import type { Response, Side } from "./agents.ts";
import { intendedDifferences, type Mismatch } from "./differences.ts";
import { type Json, normalizeDns, normalizeHttp } from "./normal-form.ts";
import { type Write, watchedPaths } from "./requests.ts";

/** How long a blocking query may take to return after its result has changed. */
const wakeMsMax = 10_000;
const unknownSession = "00000000-0000-0000-0000-000000000000";

/** A blocking query, and the response whose index it waits on. */
type Watch = { readonly known: Response; readonly returned: Promise<boolean>; hasReturned: boolean };

/** What a write did to a watched path. */
type Outcome = {
  readonly value: Json;
  readonly hasChanged: boolean;
  readonly hasWoken: boolean;
  readonly returned: Promise<boolean>;
};

/** One side, with the session IDs and indexes that only it knows. */
class Client {
  readonly side: Side;
  private readonly sessions: string[] = [];
  private readonly released = new Set<string>();
  private readonly watches = new Map<string, Watch>();

  constructor(side: Side) {
    this.side = side;
  }

  async send(method: string, path: string, body: unknown = ""): Promise<Json> {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const response = await this.side.send(method, await this.fill(path), await this.fill(text));
    if (path === "/v1/session/create" && response.status === 200)
      this.sessions.push((JSON.parse(response.text) as { readonly ID: string }).ID);
    return this.normalize(path, response);
  }

  /** A member releases the locks of an ended session in a write of its own. Destroying the session again waits for that. */
  async awaitReleases(): Promise<void> {
    const { text } = await this.side.send("GET", "/v1/session/list");
    for (const id of this.sessions) {
      if (text.includes(id) || this.released.has(id)) continue;
      this.released.add(id);
      await this.side.send("PUT", `/v1/session/destroy/${id}`);
    }
  }

  /** Reads a path, finds out whether the query that waits on it has woken, and leaves one waiting. */
  async poll(path: string): Promise<Outcome> {
    const now = await this.side.send("GET", path);
    const value = this.normalize(path, now);
    const watch = this.watches.get(path);
    const hasChanged = watch !== undefined && !isDeepStrictEqual(this.normalize(path, watch.known), value);
    // A client that is between two queries sees a higher index as a wake, too.
    const hasWoken = watch !== undefined && (watch.hasReturned || now.index > watch.known.index);
    if (watch === undefined || hasWoken || hasChanged) this.watch(path, now);
    return { value, hasChanged, hasWoken, returned: watch?.returned ?? Promise.resolve(false) };
  }

  private watch(path: string, known: Response): void {
    const query = `${path}${path.includes("?") ? "&" : "?"}index=${known.index}&wait=10m`;
    const watch: Watch = {
      known,
      hasReturned: false,
      returned: this.side.send("GET", query).then(
        () => (watch.hasReturned = true),
        () => false,
      ),
    };
    this.watches.set(path, watch);
  }

  private normalize(path: string, response: Response): Json {
    const text = this.sessions.reduce((all, id, at) => all.replaceAll(id, `session-${at}`), response.text);
    return normalizeHttp(path, response.status, text);
  }

  private async fill(template: string): Promise<string> {
    let text = template.replace(/<session (\d)>/g, (_, age) => this.sessions.at(-1 - age) ?? unknownSession);
    for (const [placeholder, key] of template.matchAll(/"?<index (.*?)>"?/g)) {
      const entry = await this.side.send("GET", `/v1/kv/${key}`);
      text = text.replace(placeholder, /"ModifyIndex": ?(\d+)/.exec(entry.text)?.[1] ?? "0");
    }
    return text;
  }
}

/** A run of both sides. */
export class Comparison {
  /** One line for each difference so far. */
  readonly differences: string[] = [];
  private readonly clients: readonly [consul: Client, quorate: Client];

  constructor(consul: Side, quorate: Side) {
    this.clients = [new Client(consul), new Client(quorate)];
  }

  async write({ method, path, body }: Write): Promise<void> {
    this.compare(`${method} ${path}`, await this.both((client) => client.send(method, path, body)));
  }

  async read(path: string): Promise<void> {
    this.compare(`GET ${path}`, await this.both((client) => client.send("GET", path)));
  }

  async resolve(name: string, type: RecordType): Promise<void> {
    const responses = await this.both(async ({ side }) => normalizeDns(await side.resolve(name, type)));
    this.compare(`${type} ${name}`, responses);
  }

  /** Compares the watched paths. A query must wake if its result has changed, and otherwise only if Consul's does. */
  async poll(): Promise<void> {
    await this.awaitSessions();
    const polls = watchedPaths.map(async (path) => {
      const [consul, quorate] = await this.both((client) => client.poll(path));
      this.compare(`GET ${path}`, [consul.value, quorate.value]);
      const returns = (): Promise<boolean> =>
        Promise.race([quorate.returned, pause(wakeMsMax, false, { ref: false })]);
      if (quorate.hasChanged && !(quorate.hasWoken && (await returns())))
        this.differences.push(`GET ${path}: the result changed, but the blocking query did not wake`);
      if (!quorate.hasChanged && quorate.hasWoken && !consul.hasWoken)
        this.differences.push(`GET ${path}: the blocking query woke without a change, and Consul's did not`);
    });
    await Promise.all(polls);
  }

  /** Whether flap damping has set in at the member, after which the two sides no longer agree. */
  async isDamped(): Promise<boolean> {
    return (await this.clients[1].side.send("GET", "/v1/agent/checks")).text.includes("_service_flapping");
  }

  /** A member ends a session shortly after its check has failed, and Consul in the same write. */
  private async awaitSessions(): Promise<void> {
    const startMs = performance.now();
    await until(async () => {
      const [consul, quorate] = await this.both(({ side }) => side.send("GET", "/v1/session/list"));
      const count = ({ text }: Response): number => (JSON.parse(text) as unknown[]).length;
      return count(quorate) <= count(consul) || performance.now() - startMs > wakeMsMax;
    });
    await this.clients[1].awaitReleases();
  }

  private both<Value>(act: (client: Client) => Promise<Value>): Promise<[Value, Value]> {
    return Promise.all([act(this.clients[0]), act(this.clients[1])]);
  }

  private compare(request: string, [consul, quorate]: readonly [Json, Json]): void {
    const found = firstUnintended({ request, place: "", parent: null, consul, quorate });
    if (found === null) return;
    const values = `${JSON.stringify(found.consul)} in Consul and ${JSON.stringify(found.quorate)} in Quorate`;
    this.differences.push(`${request}: ${found.place} is ${values}`);
  }
}

/** The first place at or below this one at which the values differ in a way that is not intended. */
function firstUnintended(here: Mismatch): Mismatch | null {
  const { request, place, consul, quorate } = here;
  if (isDeepStrictEqual(consul, quorate)) return null;
  if (Object.values(intendedDifferences).some((accepts) => accepts?.(here))) return null;
  if (typeof consul !== "object" || typeof quorate !== "object" || consul === null || quorate === null)
    return here;
  const [left, right] = [new Map(Object.entries(consul)), new Map(Object.entries(quorate))];
  for (const key of new Set([...left.keys(), ...right.keys()])) {
    // Two statuses that differ as intended have different bodies.
    if (place === "" && key === "body" && left.get("status") !== right.get("status")) continue;
    const below = {
      request,
      place: `${place}.${key}`,
      parent: consul,
      consul: left.get(key),
      quorate: right.get(key),
    };
    const found = firstUnintended(below);
    if (found !== null) return found;
  }
  return null;
}
