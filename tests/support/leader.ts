/**
 * Finds a cluster's leader by querying its members.
 */

import { credentials, Metadata, makeGenericClientConstructor } from "@grpc/grpc-js";
import { decode, encode, maintenanceService, StatusRequest, StatusResponse } from "@quorate/etcd-api";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";

/** The leader, according to one member. */
function queryStatus(url: string, token?: string): Promise<StatusResponse> {
  const Client = makeGenericClientConstructor({}, "status");
  const client = new Client(url.replace("http://", ""), credentials.createInsecure());
  const metadata = new Metadata();
  if (token !== undefined) metadata.set("token", token);
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      maintenanceService.methods.status.path,
      (request: StatusRequest) => Buffer.from(encode(StatusRequest, request)),
      (bytes: Buffer) => decode(StatusResponse, bytes),
      StatusRequest.create(),
      metadata,
      (error, response) => {
        client.close();
        if (error !== null || response === undefined) reject(error ?? new Error("no status"));
        else resolve(response);
      },
    );
  });
}

/** The client URLs of the leader and of one follower. */
export async function findLeader(
  cluster: ProcessTestbed,
  token?: string,
): Promise<{ readonly leader: string; readonly follower: string }> {
  let leader = "";
  let follower = "";
  for (const { clientUrl } of cluster.machines) {
    const { header, leader: lead } = await queryStatus(clientUrl, token);
    if (header?.memberId === lead) leader = clientUrl;
    else follower = clientUrl;
  }
  if (leader === "" || follower === "") throw new Error("the cluster has no leader, or no follower");
  return { leader, follower };
}
