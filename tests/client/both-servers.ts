/** Runs the same client tests against Quorate and etcd. */

import { suite, type TestOptions } from "node:test";
import {
  noEtcd,
  type ProcessTestbed,
  type ServerKind,
  startTestbed,
} from "@quorate/testkit/fixtures/processes";

/** Starts a cluster of one member, or of `members`. */
type Start = (members?: number) => Promise<ProcessTestbed>;

/** Shortens etcd's start and failover, and allows leases of one second. */
export const etcdTiming: readonly string[] = ["--heartbeat-interval=20", "--election-timeout=200"];

/** For several members whose leader must not change: on a busy machine, a process can stall for longer than 200 ms. */
export const stableLeader: readonly string[] = [
  "--heartbeat-interval=100",
  "--election-timeout=3000",
  "--pre-vote=true",
];

/** Quorate derives the cluster ID from the token alone; etcd includes the peer URLs. */
const uniqueToken = (): string => `--initial-cluster-token=${crypto.randomUUID()}`;

/** Declares a suite for each server. The two run concurrently, and etcd's is skipped if etcd is not installed. */
export function onBothServers(
  title: string,
  options: TestOptions,
  declare: (start: Start, kind: ServerKind) => void,
): void {
  suite(title, { concurrency: true }, () => {
    for (const kind of ["quorate", "etcd"] as const) {
      const start: Start = (members = 1) =>
        startTestbed(kind, { members, args: kind === "etcd" ? etcdTiming : [uniqueToken()] });
      suite(`on ${kind}`, { concurrency: false, ...options, skip: kind === "etcd" && noEtcd }, () =>
        declare(start, kind),
      );
    }
  });
}
