/**
 * Every Kubernetes recipe keeps its voters on different nodes. The drill in `../etcd-clients/kubernetes.test.ts` shows where
 * Kubernetes' scheduler places the pods.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { findRecipes, isWorkload } from "../support/kubernetes/manifests.ts";

const recipes = findRecipes();

test("the scan finds the manifests of pages and of YAML files", () => {
  const pages = ["deploy-archive", "deploy-disks", "deploy-temporary", "guide-deploying-replicas"];
  assert.partialDeepStrictEqual(
    recipes.map(({ file }) => file.replaceAll("\\", "/")),
    ["deploy/kubernetes/quorate.yaml", ...pages.map((page) => `docs/${page}.md`)],
  );
});

for (const { file, text, manifests } of recipes)
  for (const { kind, spec } of manifests.filter(isWorkload)) {
    const template = spec?.template;

    test(`${file}: the ${kind} spreads its pods over at least three nodes`, () => {
      assert.deepEqual(template?.spec.topologySpreadConstraints, [
        {
          topologyKey: "kubernetes.io/hostname",
          maxSkew: 1,
          whenUnsatisfiable: "DoNotSchedule",
          // Without it, the pod of a drained or lost node joins another on one of the two remaining nodes.
          minDomains: 3,
          // Without it, a tainted node counts as an empty one, and no other node may take a second pod.
          nodeTaintsPolicy: "Honor",
          labelSelector: { matchLabels: template?.metadata.labels },
          // A Deployment's old pods run beside the new ones, and must not count. A StatefulSet's old pods must.
          ...(kind === "Deployment" && { matchLabelKeys: ["pod-template-hash"] }),
        },
      ]);
    });

    test(`${file}: the ${kind} requests memory and storage, so that a node under pressure evicts it last`, () => {
      const requests = template?.spec.containers[0]?.resources?.requests ?? {};
      assert.match(requests["memory"] ?? "", /^\d+[MG]i$/);
      if (template?.spec.volumes?.some(({ emptyDir }) => emptyDir !== undefined) === true)
        assert.match(requests["ephemeral-storage"] ?? "", /^\d+[MG]i$/);
      if (kind === "StatefulSet") assert.match(text, /requests: \{ storage: \d+Gi \}/);
    });

    test(`${file}: the ${kind} passes its node's name as the zone`, () => {
      const [container] = template?.spec.containers ?? [];
      const variable = { name: "NODE_NAME", valueFrom: { fieldRef: { fieldPath: "spec.nodeName" } } };
      assert.partialDeepStrictEqual(container?.env, [variable]);
      const programs = text.match(/join\(\{\n.*?^\}\)/gms) ?? [];
      for (const program of programs) assert.match(program, /zone: process\.env\["NODE_NAME"\]/);
      if (programs.length === 0) assert.partialDeepStrictEqual(container?.args, ["--zone=$(NODE_NAME)"]);
    });
  }
