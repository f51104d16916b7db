/** A cancellation behaves like an AbortController, whenever its signal is first read. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Cancellation } from "../src/abort.ts";

test("a signal that is first read after the abort has the first reason, which is created once", () => {
  const cancellation = new Cancellation();
  let created = 0;
  cancellation.abort(() => new Error(`reason ${++created}`));
  cancellation.abort(new Error("later"));
  assert.deepEqual([cancellation.isAborted, created], [true, 0]);
  assert.throws(() => cancellation.signal.throwIfAborted(), { message: "reason 1" });
  assert.equal(cancellation.signal.reason, cancellation.reason);
});

test("the listener runs once, after the signal is aborted and before the signal's listeners", () => {
  const cancellation = new Cancellation();
  const { signal } = cancellation;
  const calls: string[] = [];
  signal.addEventListener("abort", () => calls.push("signal"));
  cancellation.listener = ({ message }) => calls.push(`${message} ${signal.aborted}`);
  cancellation.abort(new Error("lost"));
  assert.deepEqual(calls, ["lost true", "signal"]);
});
