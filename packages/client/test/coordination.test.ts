/**
 * The coordination primitives against etcd.
 */

import { after, before, suite } from "node:test";
import { coordinationSuite } from "@quorate/testkit/fixtures/client/coordination-suite";
import { type EtcdCluster, noEtcd, startEtcd } from "@quorate/testkit/fixtures/client/etcd";
import { type Client, connect } from "../src/index.ts";

suite("on etcd", { skip: noEtcd }, () => {
  let etcd: EtcdCluster;
  let replicas: [Client, Client, Client];
  const open = (replica: string): Promise<Client> =>
    connect({ endpoints: etcd.endpoints, coordination: { replica } });
  before(async () => {
    etcd = await startEtcd();
    replicas = await Promise.all([open("a"), open("b"), open("c")]);
  });
  after(async () => {
    await Promise.all(replicas.map((client) => client.close()));
    await etcd.stop();
  });
  coordinationSuite({ replicas: () => replicas, connect: () => open("extra") });
});
