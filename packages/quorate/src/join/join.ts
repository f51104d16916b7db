/**
 * Embeds a member in a worker thread, where a busy application cannot delay its heartbeats, and connects a client to it.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join as joinPath } from "node:path";
import type { Client } from "@quorate/client";
import { JoinError } from "./join-error.ts";
import { type JoinOptions, keptRevisions, serverSettingsOf } from "./join-options.ts";
import { MemberHandle } from "./member-handle.ts";
import type { ThreadChannel } from "./thread-channel.ts";

export type { JoinErrorCode } from "./join-error.ts";
export type { JoinOptions } from "./join-options.ts";

/** A client of the member that runs in this process. Closing it also stops the member. */
export type JoinedCluster = Client & {
  /** The URLs of the dashboard and of etcd's API; empty without `clientPort`. */
  readonly urls: readonly string[];
};

/** Implements `join` of the package's root entry, which documents it. */
export async function joinCluster(options: JoinOptions): Promise<JoinedCluster> {
  const settings = serverSettingsOf(options);
  if (options.signal?.aborted) throw abortedError(options.signal);
  const dataDir = settings.dataDir ?? mkdtempSync(joinPath(tmpdir(), "quorate-"));
  const removeData = (): void => {
    process.off("exit", removeData);
    if (settings.dataDir === undefined) rmSync(dataDir, { recursive: true, force: true, maxRetries: 3 });
  };
  if (settings.dataDir === undefined) process.on("exit", removeData);
  const member = new MemberHandle({ settings: { ...settings, dataDir } }, options.log);
  const stopMember = (): Promise<void> => member.stop().then(removeData);
  let client: Client;
  let urls: readonly string[];
  try {
    // The client's code loads while the member starts.
    [client, urls] = await Promise.all([createClient(member.channel, options), untilReady(member, options)]);
    await client.ready();
  } catch (error) {
    await stopMember();
    throw error;
  }
  const destroy = client.destroy.bind(client);
  const close = client.close.bind(client);
  void member.failed.then(async (error) => {
    destroy(error);
    await stopMember();
    process.nextTick(options.onError ?? rethrow, error);
  });
  return Object.assign(client, {
    urls,
    close: () => close().then(stopMember),
    destroy(cause?: Error): void {
      destroy(cause);
      void stopMember();
    },
  });
}

async function createClient(channel: ThreadChannel, options: JoinOptions): Promise<Client> {
  const { createEmbeddedClient } = await import("@quorate/client/embedded");
  const { coordination, credentials, requestTimeoutMs, onEvent, name, server } = options;
  // The member compacts every five minutes, which under load is too late for a small quota.
  const mayCompact = server?.autoCompaction === undefined && credentials === undefined;
  return createEmbeddedClient(channel, {
    ...(credentials === undefined ? {} : { credentials }),
    ...(requestTimeoutMs === undefined ? {} : { requestTimeoutMs }),
    ...(onEvent === undefined ? {} : { onEvent }),
    coordination: {
      ...(name === undefined ? {} : { replica: name }),
      ...(mayCompact ? { keepRevisions: keptRevisions } : {}),
      ...coordination,
    },
  });
}

async function untilReady(
  member: MemberHandle,
  { signal, startTimeoutMs }: JoinOptions,
): Promise<readonly string[]> {
  const { promise, resolve, reject } = Promise.withResolvers<readonly string[]>();
  const abort = (): void => reject(abortedError(signal));
  const late = (): void => {
    const why = member.lastWarning === "" ? "" : `: ${member.lastWarning}`;
    reject(
      new JoinError("timeout", `the member was not ready within startTimeoutMs, ${startTimeoutMs} ms${why}`),
    );
  };
  const timer = startTimeoutMs === undefined ? undefined : setTimeout(late, startTimeoutMs).unref();
  signal?.addEventListener("abort", abort);
  void member.ready.then(resolve);
  void member.failed.then(reject);
  try {
    return await promise;
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

function abortedError(signal: AbortSignal | undefined): JoinError {
  return new JoinError("aborted", "the start of the member was aborted", { cause: signal?.reason });
}

function rethrow(error: Error): never {
  throw error;
}
