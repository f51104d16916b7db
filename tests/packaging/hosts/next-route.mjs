import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

export const dynamic = "force-dynamic";

/** Uses the files that the package loads at run time. */
export async function GET() {
  const { cluster } = globalThis;
  const statuses = [];
  for (const path of ["/metrics", "/dashboard"]) statuses.push((await fetch(cluster.urls[0] + path)).status);
  // Passwords are hashed in a thread of their own.
  await cluster.auth.addUser("alice", "a long password");
  return Response.json({ statuses, schedules: (await cluster.schedules.list()).map(({ name }) => name) });
}

/** A request and a task that are in progress at SIGTERM, and need the cluster after it. */
export async function POST() {
  const { cluster } = globalThis;
  const signaled = once(process, "SIGTERM");
  cluster.singleton("consumer", async ({ signal, held }) => {
    console.log("task started");
    await once(signal, "abort");
    console.log("task ended, held:", (await cluster.txn().if(held).commit()).succeeded);
  });
  await signaled;
  // Time for a faulty shutdown to close the cluster.
  await sleep(500);
  return Response.json(await cluster.mutex("late").run(() => cluster.counter("visits").add()));
}
