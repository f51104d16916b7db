/**
 * Servers that the recorder itself runs on the members' private network.
 */

import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline, Transform } from "node:stream";
import type { DrillCluster, DrillMember } from "./cluster.ts";

/**
 * Gives the sandbox a hosts file of its own, and a name server that responds with NXDOMAIN to every query. Returns a
 * function that sets which members the hosts file lists.
 */
export async function usePrivateDns({
  scratch,
  third,
}: DrillCluster): Promise<(members: readonly DrillMember[]) => void> {
  const address = sandboxAddress(third);
  const server = createSocket("udp4", (query, from) => {
    query.writeUInt16BE(0x8183, 2);
    server.send(query, from.port, from.address);
  });
  await new Promise<void>((resolve) => server.bind(53, address, resolve).unref());
  for (const [name, text] of Object.entries({ hosts: "", "resolv.conf": `nameserver ${address}\n` })) {
    writeFileSync(join(scratch, name), text);
    execFileSync("mount", ["--bind", join(scratch, name), `/etc/${name}`]);
  }
  return (members) => {
    const lines = members.map((member) => `${member.address} ${member.hostName}\n`);
    writeFileSync(join(scratch, "hosts"), `127.0.0.1 localhost\n${lines.join("")}`);
  };
}

/**
 * Puts a proxy in front of each etcd member that changes the time in its responses to `/raft/probing` by the difference
 * between its clock offset and that of the member that asks. Call it before the cluster starts.
 */
export async function shiftProbedTimes(
  { members }: DrillCluster,
  offsetMsAt: (address: string) => number,
): Promise<void> {
  for (const member of members) {
    const [host, port] = [sandboxAddress(member), 2381 + member.place];
    member.peerUrl = `http://${host}:${port}`;
    const proxy = createServer({ noDelay: true }, (dialer) => {
      const shiftMs = offsetMsAt(member.address) - offsetMsAt(dialer.remoteAddress ?? "");
      // Only the date and the whole seconds are replaced, so Content-Length stays right.
      const shift = (time: string): string =>
        new Date(Date.parse(`${time}Z`) + shiftMs).toISOString().slice(0, time.length);
      const rewrite = new Transform({
        transform: (bytes: Buffer, _, done) =>
          done(
            null,
            Buffer.from(bytes.toString("latin1").replace(/(?<="Now":")[\dT:-]{19}/, shift), "latin1"),
          ),
      });
      pipeline(
        dialer,
        connect({ host: member.address, port: 2380, noDelay: true }),
        rewrite,
        dialer,
        () => undefined,
      );
    });
    await once(proxy.listen(port, host).unref(), "listening");
  }
}

/** The recorder's address in a member's subnet. */
function sandboxAddress({ address }: DrillMember): string {
  return address.replace(/\d+$/, "254");
}
