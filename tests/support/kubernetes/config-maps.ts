/**
 * The Kubernetes load: numbered ConfigMaps of 2 to 10 kB in one namespace, and a record of the acknowledged writes to them.
 */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import type { ApiResponse, ApiServer } from "./api-server.ts";

export type ConfigMap = {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
  readonly data: { readonly contents: string };
};

type Page = {
  readonly metadata: { readonly resourceVersion: string; readonly continue?: string };
  readonly items: readonly ConfigMap[];
};

export const configMapsPath = "/api/v1/namespaces/load/configmaps";
const creators = 16;

const nameOf = (number: number): string => `object-${String(number).padStart(7, "0")}`;

/** Pseudo-random, so that compression gains little. */
function contentsOf(number: number): string {
  const characters = 2000 + ((number * 7919) % 8001);
  const outputLength = Math.floor((characters * 3) / 4);
  return createHash("shake256", { outputLength }).update(String(number)).digest("base64");
}

function parse({ status, body }: ApiResponse, expectedStatus: number): unknown {
  if (status !== expectedStatus) throw new Error(`the API server returned ${status}: ${body.slice(0, 500)}`);
  return JSON.parse(body);
}

export class ConfigMaps {
  readonly count: number;
  /** The name that each acknowledged write changed, by its resource version, which is the store's revision. */
  readonly acknowledged = new Map<number, string>();
  private readonly server: ApiServer;
  private updates = 0;

  constructor(server: ApiServer, count: number) {
    this.server = server;
    this.count = count;
  }

  /** Returns the namespace's resource version, which precedes all objects. */
  async createNamespace(): Promise<number> {
    const response = await this.server.call("POST", "/api/v1/namespaces", { metadata: { name: "load" } });
    return Number((parse(response, 201) as Pick<ConfigMap, "metadata">).metadata.resourceVersion);
  }

  /** Creates all objects from 16 clients. @throws Error if a request fails */
  async create(): Promise<void> {
    let next = 0;
    const createSome = async (): Promise<void> => {
      for (let number = next++; number < this.count; number = next++) {
        const object = { metadata: { name: nameOf(number) }, data: { contents: contentsOf(number) } };
        this.record(parse(await this.server.call("POST", configMapsPath, object), 201) as ConfigMap);
      }
    };
    await Promise.all(Array.from({ length: creators }, createSome));
  }

  /** Changes a label of the next object. After a server error the outcome is unknown, and nothing is recorded. */
  async update(): Promise<void> {
    const number = this.updates++;
    const patch = { metadata: { labels: { update: String(number) } } };
    const response = await this.server.call(
      "PATCH",
      `${configMapsPath}/${nameOf(number % this.count)}`,
      patch,
    );
    if (response.status < 500) this.record(parse(response, 200) as ConfigMap);
  }

  /** Lists all objects, in pages of `limit` or, with 0, in one response. */
  async list(limit: number): Promise<ConfigMap[]> {
    const pages: Page[] = [];
    do {
      const token = encodeURIComponent(pages.at(-1)?.metadata.continue ?? "");
      const response = await this.server.call("GET", `${configMapsPath}?limit=${limit}&continue=${token}`);
      pages.push(parse(response, 200) as Page);
    } while (pages.at(-1)?.metadata.continue);
    return pages.flatMap(({ items }) => items);
  }

  /** Asserts that a list has every object once, in order, with its contents and its last acknowledged write. */
  verify(list: readonly ConfigMap[]): void {
    assert.equal(list.length, this.count, "the number of listed objects");
    const listed = new Map<string, number>();
    for (const [number, { metadata, data }] of list.entries()) {
      assert.equal(metadata.name, nameOf(number));
      assert.ok(data.contents === contentsOf(number), `${metadata.name} has the wrong contents`);
      listed.set(metadata.name, Number(metadata.resourceVersion));
    }
    for (const [version, name] of this.acknowledged)
      assert.ok((listed.get(name) ?? 0) >= version, `${name} lacks the acknowledged write ${version}`);
  }

  private record({ metadata }: ConfigMap): void {
    const version = Number(metadata.resourceVersion);
    assert.ok(!this.acknowledged.has(version), `two writes were acknowledged with version ${version}`);
    this.acknowledged.set(version, metadata.name);
  }
}
