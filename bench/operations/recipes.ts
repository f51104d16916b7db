/**
 * The ways to deploy that the manual recommends, with the options that it gives to `join()`.
 */

import type { JoinOptions } from "@quorate/quorate";

export const recipeNames = ["deployment", "statefulset", "vms", "archive"] as const;
export type RecipeName = (typeof recipeNames)[number];

/** What replaces the replicas. Only the pods of a `deployment` have no volume. */
export type Controller = "deployment" | "statefulset" | "vms";

/** The addresses and paths that the platform provides to one replica. */
type Resources = {
  readonly serviceName: string;
  readonly node: string;
  readonly machines: readonly string[];
  readonly volume: string;
  readonly bucketUrl: string;
};

type Recipe = { readonly controller: Controller; options(resources: Resources): JoinOptions };

/** The benchmark begins with a cluster that serves, so it needs no `quorate init`. */
const cluster = { expect: 3, bootstrap: "auto", secret: "0123456789abcdef".repeat(4) } as const;

export const recipes: Readonly<Record<RecipeName, Recipe>> = {
  /** docs/deploy-temporary.md */
  deployment: {
    controller: "deployment",
    options: ({ serviceName, node }) => ({
      ...cluster,
      peers: serviceName,
      zone: node,
      temporary: true,
      recoverAfterMs: 42_000,
    }),
  },
  /** docs/deploy-disks.md */
  statefulset: {
    controller: "statefulset",
    options: ({ serviceName, node, volume }) => ({
      ...cluster,
      peers: serviceName,
      zone: node,
      dataDir: `${volume}/quorate`,
    }),
  },
  /** docs/guide-deploying-replicas.md */
  vms: {
    controller: "vms",
    options: ({ machines, volume }) => ({ ...cluster, peers: machines.join(), dataDir: `${volume}/quorate` }),
  },
  /** docs/deploy-archive.md */
  archive: {
    controller: "deployment",
    options: ({ serviceName, node, bucketUrl }) => ({
      ...cluster,
      peers: serviceName,
      zone: node,
      archive: { url: bucketUrl, secret: "fedcba9876543210".repeat(4), autoRecover: true },
    }),
  },
};
