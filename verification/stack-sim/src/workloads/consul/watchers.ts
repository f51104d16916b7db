/**
 * Blocking queries among faults.
 */

import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { ConsulClient, entriesOf } from "./consul-client.ts";
import type { History } from "./history.ts";
import { keyNames } from "./key-user.ts";

/** Follows a key or a prefix, as `consul watch` does: a client that ignores responses with a known index must miss nothing. */
export async function followKeys(round: Round, history: History): Promise<void> {
  const application = round.startApplication("watcher");
  const isList = round.random.chance(600_000);
  let client = new ConsulClient(round, application);
  let last = { path: "", index: 0, text: "" };
  while (round.isActive) {
    const { folder } = history;
    const keys = (isList ? keyNames : [keyNames[0]]).map((name) => folder + name);
    const path = isList ? `${folder}?recurse&` : `${keys[0]}?`;
    const index = path === last.path ? last.index : 0;
    const calledAt = round.nowMs;
    const reply = await client.send(`GET /v1/kv/${path}index=${index}&wait=700ms`);
    if (reply.kind !== "ok") {
      client.http.close();
      client = new ConsulClient(round, application);
      await round.think(200, application);
      continue;
    }
    const entries = entriesOf(reply);
    history.checkEntries(entries, reply.index);
    history.recordRead(keys, calledAt, entries);
    if (reply.index < index)
      round.failUnlessRolledBack("XC2", `a query for the index ${index} returned ${reply.index}`);
    // The end of a session shows at once, but raises the index only when the release is recorded.
    if (reply.index === index && reply.text !== last.text && !last.text.includes('"Session"'))
      round.failUnlessRolledBack(
        "XC3",
        `${path} changed from ${last.text} to ${reply.text} at the index ${index}`,
      );
    last = { path, index: reply.index, text: reply.text };
    await round.think(round.random.below(100), application);
  }
}

/** A query that waits at one member through the whole round, for a key that is written only after it. */
export class ParkedQuery {
  readonly client: ConsulClient;
  isWoken = false;
  private readonly round: Round;
  private isStopped = false;

  constructor(round: Round, machine: ServerMachine) {
    this.round = round;
    this.client = new ConsulClient(round, round.startApplication("parked"), machine);
  }

  async run(key: string): Promise<void> {
    for (let index = 0; !this.isStopped && !this.isWoken;) {
      const reply = await this.client.send(`GET /v1/kv/${key}?stale&index=${index}&wait=10m`, {
        timeoutMs: 700_000,
      });
      this.isWoken = reply.status === 200;
      if (index > 0 || reply.status !== 404) await this.round.sleep(500);
      index = reply.index;
    }
  }

  stop(): void {
    this.isStopped = true;
    this.client.http.close();
  }
}
