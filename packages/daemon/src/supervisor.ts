/**
 * Runs one server after another, for as long as their members end in order to restart. `quorate serve`, `join()` and the simulator use it.
 */

import { MemberError, type MemberOutcome } from "@quorate/member";
import type { ServerOptions } from "@quorate/server";
import type { Server } from "./server.ts";

/** Why a server ends. */
export type Ending = MemberOutcome | { readonly kind: "stopped" };

/** How the last server has ended. One that has `failed` is not stopped, because its disk may hang. */
export type Supervised =
  | { readonly kind: "stopped" | "removed" }
  | { readonly kind: "start-failed"; readonly error: unknown }
  | { readonly kind: "failed"; readonly error: Error; readonly server: Server };

export type SupervisorDeps = {
  /** Starts a server that does not exit on failure. */
  readonly start: (options: Required<Pick<ServerOptions, "signal" | "onMember">>) => Promise<Server>;
  /** Uses the server. It is stopped when both this call and `ending` have resolved. */
  readonly serve: (server: Server, ending: Promise<Ending>) => Promise<void> | void;
  /** Whether a member that was removed starts again, and so joins with a new ID. Default false. */
  readonly rejoins?: boolean;
  /** Stops the server, or aborts its start. */
  readonly signal?: AbortSignal;
};

/** @throws the error of an orderly stop */
export async function supervise(deps: SupervisorDeps): Promise<Supervised> {
  while (deps.signal?.aborted !== true) {
    const result = await runOnce(deps);
    if (result !== null && !(deps.rejoins === true && isRemoval(result))) return result;
  }
  return { kind: "stopped" };
}

/** A node that is removed before it has any data has no member yet, so its start fails. */
function isRemoval(result: Supervised): boolean {
  if (result.kind !== "start-failed") return result.kind === "removed";
  return result.error instanceof MemberError && result.error.code === "removed";
}

/** Null if the member has asked for a restart. */
async function runOnce({ start, serve, signal }: SupervisorDeps): Promise<Supervised | null> {
  const attempt = new AbortController();
  const ending = Promise.withResolvers<Ending>();
  const end = (how: Ending): void => {
    ending.resolve(how);
    // A failure ends the start by itself, with its own error.
    if (how.kind !== "failed") attempt.abort();
  };
  const stop = (): void => end({ kind: "stopped" });
  signal?.addEventListener("abort", stop);
  try {
    let server: Server;
    try {
      server = await start({ signal: attempt.signal, onMember: (member) => void member.outcome.then(end) });
    } catch (error) {
      const kind = attempt.signal.aborted ? (await ending.promise).kind : "failed";
      if (kind === "failed") return { kind: "start-failed", error };
      return kind === "restart" ? null : { kind };
    }
    await serve(server, ending.promise);
    const how = await ending.promise;
    if (how.kind === "failed") return { kind: "failed", error: how.error, server };
    // It releases its files and ports even if its database takes no last commit.
    if (how.kind === "restart")
      return await server.stop().then(
        () => null,
        () => null,
      );
    await server.stop();
    return { kind: how.kind };
  } finally {
    signal?.removeEventListener("abort", stop);
  }
}
