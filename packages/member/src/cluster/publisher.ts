/**
 * Publishes this member's name and client URLs when the roster's differ, and retries until that succeeds.
 */

import { backoffMs, pause } from "@quorate/foundation";
import { MemberError } from "@quorate/foundation/member-error";
import type { Engine } from "../loop/engine.ts";

/** What a member publishes about itself. Null leaves the client URLs unchanged. */
export type Publication = { readonly name: string; readonly clientUrls: readonly string[] | null };

const retryBackoff = { firstMs: 100, maxMs: 1000 };

/** Resolves when the roster has the published data, or the member has stopped. */
export async function publish(engine: Engine, publication: Publication): Promise<void> {
  let reported = "";
  for (let attempt = 1; engine.isRunning; attempt++) {
    try {
      if (await publishOnce(engine, publication)) return;
    } catch (error) {
      if (!(error instanceof MemberError)) throw error;
      if (error.code === "name-exists" && reported !== error.message) {
        reported = error.message;
        engine.emit({ kind: "membership", step: "publish", message: error.message });
      }
    }
    await pause(engine.clock, backoffMs(attempt, retryBackoff));
  }
}

/** True if nothing is left to do. The local replica alone may predate this member's previous incarnation. */
async function publishOnce(engine: Engine, { name, clientUrls }: Publication): Promise<boolean> {
  const { id, replica, limits } = engine;
  const known = await engine.read(() => replica.roster.get(id), "linearizable", limits.requestTimeoutMs);
  // The member is not added yet, which will change, or was removed, which stops it.
  if (known === undefined) return false;
  const urls = clientUrls ?? known.clientUrls;
  if (known.name === name && isEqual(known.clientUrls, urls)) return true;
  const body = { kind: "publish-member", id, name, clientUrls: urls } as const;
  await engine.proposals.submit(body, limits.requestTimeoutMs);
  return true;
}

function isEqual(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((url, position) => url === other[position]);
}
