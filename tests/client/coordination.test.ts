/**
 * The coordination primitives against Quorate and etcd.
 */

import { after, before } from "node:test";
import { type Client, connect } from "@quorate/client";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { onBothServers } from "./both-servers.ts";
import { coordinationSuite } from "./coordination-suite.ts";
import { schedulesSuite } from "./schedules-suite.ts";

onBothServers("a separate cluster", {}, (start) => {
  let cluster: ProcessTestbed;
  let replicas: [Client, Client, Client];
  const open = (replica: string): Promise<Client> =>
    connect({ endpoints: cluster.endpoints, coordination: { replica } });
  before(async () => {
    cluster = await start();
    replicas = await Promise.all([open("a"), open("b"), open("c")]);
  });
  after(async () => {
    await Promise.all(replicas.map((client) => client.close()));
    await cluster.stop();
  });
  const backend = { replicas: () => replicas, connect: () => open("extra") };
  coordinationSuite(backend);
  schedulesSuite(backend);
});
