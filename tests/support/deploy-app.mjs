// A replica for tests of deploys. It runs a singleton, a job every second and a stream of writes, and records what happens.
// ENTRY is the package's entry, OPTIONS has the options of join(), and EVENTS is the file that all replicas append to.

import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const { ENTRY = "", OPTIONS = "{}", EVENTS = "", WRITE_EVERY_MS = "50" } = process.env;
const record = (event, fields = {}) =>
  appendFileSync(EVENTS, `${JSON.stringify({ event, pid: process.pid, atMs: Date.now(), ...fields })}\n`);

const starting = new AbortController();
const stopped = new Promise((resolve) => process.on("SIGTERM", resolve).on("SIGINT", resolve));
void stopped.then(() => starting.abort());
const { join } = await import(ENTRY);
const cluster = await join({ ...JSON.parse(OPTIONS), signal: starting.signal }).catch((error) => {
  if (error.code !== "aborted") throw error;
  process.exit();
});

cluster.singleton("only", ({ fencingToken, signal }) => {
  record("singleton-started", { fencingToken });
  signal.addEventListener("abort", () => record("singleton-ended"));
});
cluster.schedule("tick", "* * * * * *", ({ slot }) => record("slot", { slotMs: slot.getTime() }), {
  delivery: "at-least-once",
});
process.on("SIGUSR2", async () => {
  const keys = (await cluster.getAll("k/", { keysOnly: true })).map((one) => one.keyText());
  record("report", { keys, status: cluster.status?.() });
});
record("ready");
process.send?.("ready");

for (let number = 0; !starting.signal.aborted; number++) {
  const [key, beganMs] = [`k/${process.pid}/${number}`, Date.now()];
  const error = await cluster.put(key, "").then(
    () => undefined,
    ({ message }) => message,
  );
  record("write", { key, beganMs, error });
  await Promise.race([sleep(Number(WRITE_EVERY_MS)), stopped]);
}
await cluster.close();
// A supervisor's channel would keep the process alive.
process.exit();
