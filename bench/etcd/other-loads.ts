/**
 * Loads on a single key, watches, authentication, and the duration of operations on many keys.
 */

import { type Client, connect } from "@quorate/client";
import { AuthenticateRequest, authService } from "@quorate/etcd-api";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { findLeader } from "../../tests/support/leader.ts";
import { bulk, type Call, gets, grants, keyOf, puts } from "./calls.ts";
import { runLoad } from "./load.ts";
import { amount, duration, inRounds, memoryMiB, type Side } from "./measure.ts";
import { keys, seconds } from "./options.ts";
import { measureWatchFanOut } from "./watch-fan-out.ts";

function rate(
  sides: readonly Side[],
  name: string,
  call: Call,
  inFlight: number,
  at: "leader" | "follower" = "leader",
): Promise<void> {
  return inRounds(sides, `${name}, ${inFlight} in flight`, async ({ cluster, token }) =>
    runLoad((await findLeader(cluster, token))[at], { ...call, inFlight, seconds, token }),
  );
}

export async function withLittleData(sides: readonly Side[]): Promise<void> {
  for (const { cluster } of sides)
    await runLoad((await findLeader(cluster)).leader, { ...puts(256), inFlight: 10, seconds });
  for (const inFlight of [1000, 100, 1]) await rate(sides, "put", puts(256), inFlight);
  await rate(sides, "put at a follower", puts(256), 100, "follower");
  for (const inFlight of [1000, 1]) await rate(sides, "linearizable get", gets(false), inFlight);
  await rate(sides, "linearizable get at a follower", gets(false), 100, "follower");
  await rate(sides, "serializable get", gets(true), 1000);
  for (const bytes of [64, 4096]) await rate(sides, `put of ${bytes} B`, puts(bytes), 1000);
  await rate(sides, "transaction of 100 puts", bulk(null), 10);
  await inRounds(sides, "events to 100 watches", async ({ cluster }) =>
    measureWatchFanOut((await findLeader(cluster)).leader, 100, seconds),
  );
  for (const side of sides) side.token = await signIn(side.cluster);
  await rate(sides, "put with authentication", puts(256), 1000);
}

/** Enables authentication, and returns root's token. */
async function signIn(cluster: ProcessTestbed): Promise<string> {
  await using client = await connect({ endpoints: [(await findLeader(cluster)).leader] });
  const user = { name: "root", password: "of a benchmark" };
  await client.auth.addUser(user.name, user.password);
  await client.auth.grantRole(user.name, "root");
  await client.auth.enable();
  return (await client.rpc(authService.methods.authenticate, AuthenticateRequest.create(user))).token;
}

export async function withManyKeys(sides: readonly Side[]): Promise<void> {
  const toEnd = async ({ endpoint }: Client, call: Call, inFlight: number): Promise<void> => {
    const { failed } = await runLoad(endpoint, { ...call, inFlight, seconds: Number.POSITIVE_INFINITY });
    if (failed > 0) process.stderr.write(`${failed} calls of ${call.path} failed\n`);
  };
  await duration(sides, `${keys} keys written`, (client) => toEnd(client, bulk(keys), 10));
  await amount(sides, "memory of a member with them, MiB", memoryMiB);
  await rate(sides, "put of any of these keys", puts(256, keys), 1000);
  await duration(sides, "5000 watches set up", (client) =>
    Promise.all(Array.from({ length: 5000 }, (_, at) => client.watch({ key: keyOf(at) }).started)),
  );
  await duration(sides, "10000 leases granted", (client) => toEnd(client, grants(10_000), 100));
  await duration(sides, "physical compaction", async (client) =>
    client.compact((await client.range({ key: "any" })).revision, { physical: true }),
  );
  await duration(sides, "a fourth member added, started and read from", addMember);
}

export async function addMember(client: Client, cluster: ProcessTestbed): Promise<void> {
  const member = await cluster.addMachine(`m${cluster.machines.length + 1}`);
  member.flags.set("initial-cluster", cluster.initialCluster).set("initial-cluster-state", "existing");
  await client.cluster.add([member.peerUrl]);
  await member.serve(undefined, 600_000);
  await using reader = await connect({ endpoints: [member.clientUrl], requestTimeoutMs: 600_000 });
  await reader.get(keyOf(0));
}
