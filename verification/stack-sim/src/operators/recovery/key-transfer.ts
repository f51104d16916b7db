/**
 * Exports a set of keys, changes them, and imports the export again.
 */

import { type Client, ClientError, compare, op } from "@quorate/client";
import { exportKeys, type ImportOptions, importKeys, OperationError } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import type { Application } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { readBytes, writeBytes } from "./snapshot-contents.ts";

/** More than the first page of an export. */
const keyCount = 70;

/** Until when an import has run, which skips revisions. The time is infinite while one runs. */
export function importsOf(round: Round): { untilMs: number } {
  return round.remember("imports", () => ({ untilMs: Number.NEGATIVE_INFINITY }));
}

/** Whether an import may have skipped a revision, so that the archive gives the end of the skip, with these keys. */
export function isEndOfSkip(
  round: Round,
  requested: number,
  revision: number,
  keys: readonly { readonly modRevision: number }[],
): boolean {
  const hasImported = importsOf(round).untilMs > 0;
  return hasImported && revision > requested && keys.every(({ modRevision }) => modRevision < requested);
}

/** Runs one transfer at a random time. Failed steps are repeated, as their error messages advise. */
export async function transferKeys(round: Round, application: Application): Promise<void> {
  const { random } = round;
  if (random.below(2) === 0) return;
  await round.think(random.below(round.activeMs), application);
  const client = round.client(application, "root");
  const host = operationHostOn(application.host);
  const prefix = `${round.prefix}transfer/`;
  const file = `${application.directory}/keys.jsonl`;
  const keyOf = (at: number): string => `${prefix}${String(at).padStart(2, "0")}`;
  const fail = (text: string): void => round.failUnlessRolledBack("XB5", text);
  const original = Array.from({ length: keyCount }, (_, at) => `value ${at}`);

  await changeOnce(
    round,
    client,
    `${round.prefix}filled`,
    new Map(original.map((value, at) => [keyOf(at), value])),
  );
  const plaintext = random.below(2) === 0;
  const exported = await repeat(round, () => exportKeys(client, file, { host, prefix, plaintext }));
  if (exported instanceof OperationError) return fail(`the export failed: ${exported.message}`);
  if (exported.keys !== keyCount) fail(`${exported.keys} of ${keyCount} keys were exported`);

  const [changed, deleted] = random.sample([...original.keys()], 2) as [number, number];
  const changes = new Map([
    [keyOf(changed), "changed"],
    [keyOf(deleted), null],
  ]);
  await changeOnce(round, client, `${round.prefix}changed`, changes);
  const bytes = await readBytes(application.host.disk, file);
  await writeBytes(application.host.disk, `${file}.cut`, bytes.subarray(0, random.below(bytes.length - 1)));
  importsOf(round).untilMs = Number.POSITIVE_INFINITY;
  const cut = await repeat(round, () => importKeys(client, { file: `${file}.cut` }, { host }));
  if (!(cut instanceof OperationError)) round.fail("XB3", "a truncated export was imported");
  const itself = await repeat(round, () => importKeys(client, { client }, { prefix }));
  // The two member lists that it compares can differ while the membership changes.
  if (!(itself instanceof OperationError) && itself.counts.written > 0)
    fail("an import of a cluster into itself wrote keys");

  const onConflict = random.pick<ImportOptions["onConflict"] & string>(["fail", "overwrite", "keep"]);
  const imported = await repeat(round, () => importKeys(client, { file }, { host, onConflict }));
  importsOf(round).untilMs = round.nowMs;
  const values = (await round.insist(() => client.getAll(prefix))).map((one) => one.text());
  round.mark(`imported with ${onConflict}`);
  if (onConflict === "fail") {
    if (!(imported instanceof OperationError && imported.code === "conflict") || !values.includes("changed"))
      fail("an import ignored a key with a different value");
    return;
  }
  if (imported instanceof OperationError) return fail(`the import failed: ${imported.message}`);
  const { counts, verification, revision } = imported;
  const conflicts = onConflict === "keep" ? 1 : 0;
  if (
    verification?.isComplete !== true ||
    revision !== exported.revision ||
    counts.conflicts !== conflicts ||
    counts.written + counts.unchanged + conflicts !== keyCount
  )
    fail(`an import with ${onConflict} reports ${JSON.stringify({ counts, verification })}`);
  const expected = onConflict === "keep" ? original.with(changed, "changed") : original;
  if (values.join() !== expected.join())
    fail(`after an import with ${onConflict}, the values are ${values.join()}`);
}

/** Puts keys, or deletes those with null. The guard key keeps a delayed first attempt from taking effect later. */
async function changeOnce(
  round: Round,
  client: Client,
  guard: string,
  changes: ReadonlyMap<string, string | null>,
): Promise<void> {
  const operations = [...changes].map(([key, value]) =>
    value === null ? op.delete(key) : op.put(key, value),
  );
  await round.insist(() =>
    client
      .txn()
      .if(compare.version(guard).equals(0))
      .do(op.put(guard, ""), ...operations)
      .commit(),
  );
}

/** Repeats an operation while it fails because of the cluster. Returns any other OperationError. */
export async function repeat<Value>(
  round: Round,
  operation: () => Promise<Value>,
): Promise<Value | OperationError> {
  for (;;) {
    try {
      return await operation();
    } catch (error) {
      const isRejected = error instanceof OperationError && !(error.cause instanceof ClientError);
      if (isRejected) return error;
      if (!(error instanceof OperationError || error instanceof ClientError)) throw error;
      if (round.isRolledBack) return new OperationError("failed", error.message);
      round.note(`retrying after: ${error.message}`);
      await round.sleep(300);
    }
  }
}
