/**
 * The loggers that `join()` accepts.
 */

import assert from "node:assert/strict";
import { Console } from "node:console";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { pino } from "pino";
import { toServerLog } from "../src/join/application-log.ts";

const message = "the key 100%o is slow";

test("a console gets the message unchanged, and then the fields", () => {
  const stream = new PassThrough({ encoding: "utf8" });
  toServerLog(new Console(stream))?.write("warn", message, { event: "disk-slow" });
  assert.equal(stream.read(), `${message} { event: 'disk-slow' }\n`);
});

test("a pino logger gets the fields as fields", () => {
  const stream = new PassThrough({ encoding: "utf8" });
  toServerLog(pino({ base: null, timestamp: false }, stream))?.write("warn", message, { event: "disk-slow" });
  assert.deepEqual(JSON.parse(stream.read() as string), { level: 40, event: "disk-slow", msg: message });
});

test("a logger that is also a stream, as winston's is, gets the message and the fields by level", () => {
  const calls: unknown[] = [];
  const note = (...parts: unknown[]): unknown => calls.push(parts);
  const logger = Object.assign(new PassThrough({ objectMode: true }), {
    info: note,
    warn: note,
    error: note,
    child: note,
  });
  toServerLog(logger)?.write("warn", message, { event: "disk-slow" });
  assert.deepEqual([calls, logger.read()], [[[{ event: "disk-slow", message }]], null]);
});
