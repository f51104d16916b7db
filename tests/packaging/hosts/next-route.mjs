import { join } from "quorate";

export const dynamic = "force-dynamic";

export async function GET() {
  const cluster = await (globalThis.cluster ??= join({ clientPort: 0 }));
  const statuses = [];
  for (const path of ["/metrics", "/dashboard"]) statuses.push((await fetch(cluster.urls[0] + path)).status);
  // Passwords are hashed in a thread of their own.
  await cluster.auth.addUser("alice", "a long password");
  return Response.json({ visits: await cluster.counter("visits").add(), statuses });
}
