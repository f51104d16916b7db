/**
 * The cluster that the lab runs against.
 */

import type { ClientOptions } from "@quorate/client";

/** Members that the lab starts on this machine for each run. */
export type LocalTarget = {
  readonly kind: "quorate" | "etcd";
  /** The command that starts a member, without its flags: `["etcd"]`, `["quorate", "serve"]`. */
  readonly command: readonly string[];
  /** Additional flags for each member, placed after the lab's own. */
  readonly flags: readonly string[];
  /** Additional environment variables for each member. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The network between members: a proxy in this process, or a kernel network namespace for each (needs root). */
  readonly network: "proxy" | "namespaces";
};

/** A running cluster, with one endpoint per member. The lab writes under its own prefix and deletes it afterwards. */
export type RemoteTarget = { readonly kind: "remote" } & Pick<
  ClientOptions,
  "endpoints" | "tls" | "credentials"
>;

/** The cluster that a live run tests: local processes that the run starts, or a remote cluster. */
export type Target = LocalTarget | RemoteTarget;
