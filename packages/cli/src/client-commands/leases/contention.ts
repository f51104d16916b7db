/**
 * What `lock` and `elect` share. Each stands in etcd's queue of its name, and in that of an application's mutex or singleton.
 */

import { escapeName, nameLengthMax } from "@quorate/coordination/key-layout";
import type { Twin, TwinOptions } from "@quorate/etcd-client/twin";
import { isText } from "@quorate/terminal/raw-arguments";
import { prefixOf } from "../application/primitive-keys.ts";
import type { CommandContext } from "../command-context.ts";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";

/** How the commands appear among an application's replicas. */
export const contenders = {
  semaphore: { replica: "quorate lock", weight: 1, limit: 1 },
  singleton: { replica: "quorate elect" },
} as const;

/** The command's key in the queue of the application's primitive. Null if no primitive can have this name. */
export async function twinFor(
  kind: keyof typeof contenders,
  name: string,
  flags: { readonly prefix: string },
  context: CommandContext,
): Promise<Twin | null> {
  if (name === "" || name.length > nameLengthMax || !isText(name)) return null;
  const prefix = `${await prefixOf(flags, context)}${kind}/${escapeName(name)}/`;
  return { prefix, value: JSON.stringify({ ...contenders[kind], requestedAt: Date.now() }) };
}

/** Waits for the lock or the election. An interrupt while waiting is a failure. */
export async function acquire<Held>(
  take: (options: TwinOptions) => Promise<Held>,
  options: TwinOptions,
  twin: Twin | null,
): Promise<Held> {
  // Loaded lazily: the built package has it in one file with the client.
  const { withTwin } = await import("@quorate/etcd-client/twin");
  try {
    return await take(twin === null ? options : withTwin(options, twin));
  } catch (cause) {
    if (options.signal.aborted)
      throw new CommandFailure(clientExitCode.failure, "context canceled: interrupted while waiting", {
        cause,
      });
    if (twin === null || !isDenied(cause)) throw cause;
    const remedy = `The user needs readwrite on the keys under the name, and under ${JSON.stringify(twin.prefix)} to exclude an application. If no application uses the name, pass a --prefix that the user may write.`;
    throw new CommandFailure(clientExitCode.failure, messageOf(cause), { cause, details: [remedy] });
  }
}

/** Whether a call has failed for lack of a permission. */
export function isDenied(error: unknown): boolean {
  return error instanceof Error && "code" in error && error.code === "permission-denied";
}

/** The error for a lock or leadership that was lost before it was released. */
export function lostError(what: string, signal: AbortSignal): CommandFailure {
  const why = signal.reason === undefined ? "its lease expired or was revoked" : messageOf(signal.reason);
  return new CommandFailure(clientExitCode.failure, `session expired: the ${what} is lost: ${why}`);
}
