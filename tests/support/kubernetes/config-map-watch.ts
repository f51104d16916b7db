/**
 * A watch of the ConfigMaps that resumes after its last event, as Kubernetes' informers do, and records what it receives.
 */

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiServer } from "./api-server.ts";
import { type ConfigMap, configMapsPath } from "./config-maps.ts";

type WatchEvent =
  | { readonly type: "ADDED" | "MODIFIED" | "DELETED"; readonly object: ConfigMap }
  | { readonly type: "ERROR"; readonly object: { readonly code: number; readonly message: string } };

const retryMs = 100;

export class ConfigMapWatch {
  /** In the order of arrival. */
  readonly events: { readonly name: string; readonly version: number }[] = [];
  /** Why the watch cannot continue; null while it runs. */
  failure: Error | null = null;
  private readonly stopping = new AbortController();
  private readonly ended: Promise<void>;

  /** Watches the changes after resource version `from`. */
  constructor(server: ApiServer, from: number) {
    this.ended = this.follow(server, from).catch((error: unknown) => {
      if (!this.stopping.signal.aborted) this.failure = error as Error;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.stopping.abort();
    await this.ended;
  }

  private async follow(server: ApiServer, from: number): Promise<never> {
    const { signal } = this.stopping;
    for (;;) {
      const path = `${configMapsPath}?watch=1&resourceVersion=${this.events.at(-1)?.version ?? from}`;
      const input = await server.open("GET", path, undefined, signal);
      // The API server returns 429 while its cache starts.
      if (input.statusCode !== 200) input.resume();
      else for await (const line of createInterface({ input })) this.record(JSON.parse(line) as WatchEvent);
      await sleep(retryMs, undefined, { signal });
    }
  }

  private record({ type, object }: WatchEvent): void {
    if (type !== "ERROR")
      this.events.push({ name: object.metadata.name, version: Number(object.metadata.resourceVersion) });
    else if (object.code < 500) throw new Error(`the watch ended with ${object.code}: ${object.message}`);
  }
}
