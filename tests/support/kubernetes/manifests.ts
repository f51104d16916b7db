/** Finds the Kubernetes manifests that the repository offers to its users. */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseAllDocuments } from "yaml";

/** The fields of a Kubernetes object that the tests read. */
export type Manifest = {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec?: { readonly template?: PodTemplate };
};

type PodTemplate = {
  readonly metadata: { readonly labels: object };
  readonly spec: {
    readonly topologySpreadConstraints?: readonly object[];
    readonly containers: readonly {
      readonly args?: readonly string[];
      readonly env?: readonly object[];
      readonly resources?: { readonly requests?: Readonly<Record<string, string>> };
    }[];
    readonly volumes?: readonly { readonly emptyDir?: object }[];
  };
};

/** A file with manifests. Its path is relative to the repository's root. */
export type Recipe = {
  readonly file: string;
  readonly text: string;
  readonly manifests: readonly Manifest[];
};

const root = resolve(import.meta.dirname, "../../..");
const patterns = [
  "README.md",
  "{packages,verification}/*/README.md",
  "{docs,examples,deploy}/**/*.{md,yaml,yml}",
];

/** Scans YAML files and the YAML blocks of pages. @throws AssertionError if a manifest is not valid YAML */
export function findRecipes(): Recipe[] {
  return globSync(patterns, { cwd: root, exclude: ["**/node_modules/**"] })
    .toSorted()
    .map((file) => {
      const text = readFileSync(join(root, file), "utf8");
      const sources = file.endsWith(".md") ? yamlBlocks(text) : [text];
      return { file, text, manifests: sources.flatMap((source) => parseManifests(file, source)) };
    })
    .filter(({ manifests }) => manifests.length > 0);
}

/** Whether the object keeps pods running. */
export function isWorkload({ kind }: Manifest): boolean {
  return ["Deployment", "StatefulSet", "ReplicaSet"].includes(kind);
}

function yamlBlocks(page: string): string[] {
  return [...page.matchAll(/^( *)```ya?ml\b[^\n]*\n(.*?)^\1```/gms)].map(([, indent = "", block = ""]) =>
    block.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
  );
}

function parseManifests(file: string, source: string): Manifest[] {
  if (!/^(?:apiVersion|kind):/m.test(source)) return [];
  // Kubernetes reads YAML 1.1, in which `yes` is a boolean and `0600` is octal.
  return parseAllDocuments(source, { version: "1.1" }).flatMap((document) => {
    assert.deepEqual(document.errors, [], file);
    return (document.toJS() as Manifest | null) ?? [];
  });
}
