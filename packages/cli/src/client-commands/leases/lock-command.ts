/**
 * `lock`: holds a lock until it is interrupted, or for as long as a command runs.
 */

import { setTimeout as wait } from "node:timers/promises";
import type { Lock } from "@quorate/client";
import { kvService, RangeRequest, RangeResponse } from "@quorate/etcd-api";
import { isText } from "@quorate/terminal/raw-arguments";
import type { Command } from "commander";
import { prefixFlags } from "../application/primitive-keys.ts";
import type { CommandContext } from "../command-context.ts";
import { defineCommand } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import { type CommandIo, interruptSignal, untilOver } from "../command-io.ts";
import { integer } from "../flags.ts";
import { bytesOf, textOf } from "../keys/key-range.ts";
import { printKeyValueFields } from "../keys/kv-output.ts";
import { toGoJson } from "../output/go-json.ts";
import { printHeaderFields } from "../output/header-output.ts";
import { type Claim, graceShare, runSupervised } from "../processes/supervisor.ts";
import { acquire, lostError, twinFor } from "./contention.ts";

/** Between SIGTERM and SIGKILL: a fifth of the TTL, and at most this. */
const graceMsMax = 2000;
const pollMs = 50;

const details = `Acquires the lock, prints its key, and holds the lock until interrupted. With a command after '--', holds
the lock while the command runs, and passes the key in ETCD_LOCK_KEY, the revision in ETCD_LOCK_REV and the fencing
token in QUORATE_FENCING_TOKEN. The token increases with each holder. A holder can stall and lose the lock without
noticing, so the protected resource should reject any token lower than the highest it has seen. With -w json the token
is printed as "fencing_token".

The lock excludes etcdctl lock, and an application's lock(), mutex() and semaphore() of the same name.

The command and its descendants are stopped before the lock can expire, also if this process is killed or paused. If
renewals fail or the lock is deleted, they get SIGTERM, and SIGKILL a fifth of the TTL (at most 2s) later. After an
interrupt the lock is held until all of them have exited. Only a command that succeeds can leave processes running.`;

/** Adds the command. */
export function addLockCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "lock",
    usage: "<lockname> [-- command arg...]",
    summary: "acquire a distributed lock, or run a command while holding it",
    details,
    examples: ["quorate lock nightly", "quorate lock nightly --ttl 30 -- ./report.sh"],
    flags: {
      ttl: integer("seconds", 10, "release the lock this long after this process dies"),
      ...prefixFlags,
    },
    bytes: { from: 0, to: 1 },
    async run({ args, dashAt, flags }, context) {
      const [name, ...command] = args;
      if (name === undefined)
        throw badArguments("lock takes a lock name argument and an optional command to execute");
      // An unset variable after -- would hold the lock forever.
      if (dashAt === args.length) throw badArguments("a command is missing after --");
      if (command.length > 0 && !isText(name))
        throw badArguments(
          "a lock name that is not valid UTF-8 cannot be passed to a command in ETCD_LOCK_KEY",
        );
      // As in etcdctl, the server raises a TTL that is too short.
      const ttlSeconds = flags.ttl > 0 ? flags.ttl : 60;
      const connection = await context.connect();
      const interrupt = interruptSignal(context.io);
      try {
        await using lock = await acquire(
          (options) => connection.client.lock(bytesOf(name), options),
          { ttlSeconds, signal: interrupt.signal },
          await twinFor("semaphore", name, flags, context),
        );
        await hold(context, lock, command, interrupt.signal);
      } finally {
        interrupt.dispose();
      }
    },
  });
}

async function hold(
  context: CommandContext,
  lock: Lock,
  command: readonly string[],
  interrupted: AbortSignal,
): Promise<void> {
  if (command.length > 0) return runUnderLock(context, lock, command, interrupted);
  await showLock(context, lock);
  await untilOver(lock.signal, interrupted);
  if (!interrupted.aborted) throw lostError("lock", lock.signal);
}

async function runUnderLock(
  context: CommandContext,
  lock: Lock,
  command: readonly string[],
  interrupted: AbortSignal,
): Promise<void> {
  const env = {
    ETCD_LOCK_KEY: textOf(lock.key),
    ETCD_LOCK_REV: String(lock.fencingToken),
    QUORATE_FENCING_TOKEN: String(lock.fencingToken),
  };
  const stopMs = Math.min(graceMsMax, (lock.lease.ttlSeconds * 1000) / 5) / graceShare;
  const isOver = (): boolean => !lock.isHeld() || interrupted.aborted;
  // Just after an outage, the lease may need a renewal before there is time to run anything.
  while (lock.lease.remainingMs() <= stopMs && !isOver()) await wait(pollMs);
  using claim = claimOf(lock, stopMs);
  const result = isOver()
    ? null
    : await runSupervised(context.io, command, { env, signal: interrupted, claim, stopMs, kind: "job" });
  if (claim.signal.aborted) throw lostError("lock", claim.signal);
  if (result?.ok === true) return;
  if (result === null)
    throw new CommandFailure(clientExitCode.signalled, "interrupted; the command was not started");
  if (!interrupted.aborted) throw new CommandFailure(clientExitCode.failure, result.reason);
  throw new CommandFailure(
    clientExitCode.signalled,
    `interrupted; the command did not finish (${result.reason})`,
  );
}

/** The lock as a claim that counts as lost `stopMs` before its lease can expire. */
function claimOf({ lease, signal }: Lock, stopMs: number): Claim & Disposable {
  const expiring = new AbortController();
  let expiresAtMs = 0;
  let timer: NodeJS.Timeout | undefined;
  // A revoked lease reports no time left, but the command still gets its grace period.
  const expiresInMs = (): number => {
    if (lease.isHeld()) expiresAtMs = performance.now() + lease.remainingMs();
    return expiresAtMs - performance.now();
  };
  const check = (): void => {
    const leftMs = expiresInMs() - stopMs;
    if (leftMs > 0) timer = setTimeout(check, Math.min(leftMs, stopMs));
    else
      expiring.abort(
        new Error("its lease could not be renewed in time; a longer --ttl outlasts longer outages"),
      );
  };
  check();
  return {
    signal: AbortSignal.any([signal, expiring.signal]),
    get expiresInMs() {
      return expiresInMs();
    },
    [Symbol.dispose]: () => clearTimeout(timer),
  };
}

async function showLock(context: CommandContext, lock: Lock): Promise<void> {
  const { output } = context;
  const connection = await context.connect();
  const response = await connection.call(kvService.methods.range, RangeRequest.create({ key: lock.key }));
  const [kv] = response.kvs;
  if (kv === undefined) throw lostError("lock", lock.signal);
  output.show({
    simple() {
      output.bytesLine(kv.key);
      output.bytesLine(kv.value);
    },
    fields() {
      printHeaderFields(output, response.header);
      printKeyValueFields(output, kv);
      output.field("FencingToken", lock.fencingToken);
    },
    json: () => ({ ...toGoJson(RangeResponse, response), fencing_token: lock.fencingToken }),
  });
}
