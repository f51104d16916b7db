import { test, vi } from "vitest";
import useCluster from "./scenario.cjs";

test("fake timers before the import", async () => {
  vi.useFakeTimers();
  await useCluster(await import("quorate"));
});

test("connect() under fake timers", async () => {
  vi.useFakeTimers();
  const { connect, join } = await import("quorate");
  const cluster = await join({ clientPort: 0 });
  const client = await connect({ endpoints: cluster.urls });
  await client.withLock("lock", () => client.put("greeting", "hello"));
  await client.close();
  await cluster.close();
});
