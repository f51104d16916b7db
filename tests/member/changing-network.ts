/** Runs in a network namespace of its own: changes a member's address, and prints those that its cluster records. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { startEmbeddedServer, supervise } from "@quorate/daemon/embedded";
import { until } from "@quorate/testkit";

const ip = (command: string) => execFileSync("ip", command.split(" "));
for (const command of [
  "link set lo up",
  "link add lan type veth peer name bridge0",
  "link set lan up",
  "link set bridge0 up",
  "address add 10.9.0.1/24 dev lan",
  "address add 10.7.0.1/24 dev bridge0",
  "address add 10.9.0.9/32 dev lo",
])
  ip(command);

const settingsOf = (name: string, peerUrl: string) => ({
  ...{ name, dataDir: `${process.argv[2]}/${name}`, peerSecret: "s".repeat(32), join: ["10.9.0.9:2380"] },
  ...{ listenPeerUrls: [peerUrl], advertisePeerUrls: [peerUrl], listenClientUrls: [] },
});
const seed = await startEmbeddedServer(
  { ...settingsOf("seed", "http://10.9.0.9:2380"), bootstrapExpect: 1 },
  {},
);
const recorded = () => seed.storeMember.member.members().filter(({ name }) => name === "mover");
/** The seed stands for another machine, which is reached from the address in the LAN. */
const routeFrom = (source: string) => ip(`route replace local 10.9.0.9 dev lo table local src ${source}`);

routeFrom("10.9.0.1");
const started = Promise.withResolvers<typeof seed>();
void supervise({
  start: (options) =>
    startEmbeddedServer(settingsOf("mover", "http://0.0.0.0:2381"), { ...options, exitOnFailure: false }),
  serve: (server) => started.resolve(server),
});
const { member } = (await started.promise).storeMember;
const before = recorded();
// While the LAN has no address, another interface has the route. The member must not move there.
routeFrom("10.7.0.1");
ip("address del 10.9.0.1/24 dev lan");
await until(() => member.lead === 0);
// It checks its address once per second.
assert.equal(await Promise.race([member.outcome, setTimeout(1500, "runs")]), "runs");
ip("address add 10.8.0.2/24 dev lan");
routeFrom("10.8.0.2");
await until(() => recorded()[0]?.addresses[0] !== before[0]?.addresses[0]);
process.stdout.write(
  JSON.stringify([...before, ...recorded()].map(({ id, addresses }) => ({ id, addresses }))),
  () => process.exit(),
);
