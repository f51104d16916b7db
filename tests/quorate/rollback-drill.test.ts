/** The documented StatefulSet under Kubernetes' own controller, with replicas as processes. */

import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { freePort, Subprocess, scratch } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { ApiServer, findApiServer } from "../support/kubernetes/api-server.ts";
import { findRecipes } from "../support/kubernetes/manifests.ts";
import { ReplicaKubelet, type RunningPod } from "../support/kubernetes/replica-kubelet.ts";

const statefulSet =
  findRecipes()
    .find(({ file }) => file === "docs/deploy-disks.md")
    ?.manifests.find(({ kind }) => kind === "StatefulSet") ?? assert.fail("no StatefulSet");

function allRun(image: string): (pods: readonly RunningPod[]) => boolean {
  return (pods) =>
    pods.filter((pod) => pod.image === image && pod.isReady && pod.killAtMs === null).length === 3;
}

test("a rollback during a deploy fails no write, although a pod takes 60 s to start", {
  skip: onlyInDrills("the simulator's orchestrator rolls back too"),
  timeout: 900_000,
}, async (context) => {
  const { program, missing } = findApiServer();
  if (program === null) return context.skip(missing);
  await using store = await startTestbed("quorate", {
    args: ["--heartbeat-interval=100", "--election-timeout=1000"],
  });
  await using server = await ApiServer.create(program, store.endpoints);
  // With this gate, the controller itself would wait.
  const gate = "--feature-gates=MaxUnavailableStatefulSet=false";
  await server.start(gate);
  const controller = new Subprocess(
    [
      join(dirname(program), "kube-controller-manager"),
      ...[`--kubeconfig=${server.kubeconfig}`, "--secure-port=0", "--leader-elect=false", gate],
      "--controllers=statefulset,serviceaccount",
    ],
    { test: context },
  );
  await using kubelet = new ReplicaKubelet(server, scratch(context), await freePort());
  const runUntil = (isDone: (pods: readonly RunningPod[]) => boolean): Promise<void> =>
    kubelet.runUntil(
      (pods) => (controller.pid === null ? assert.fail(controller.output) : isDone(pods)),
      context.signal,
    );
  // Only a pod on a node has a grace period, and no scheduler runs.
  const template = statefulSet.spec?.template;
  const spec = {
    ...statefulSet.spec,
    template: { ...template, spec: { ...template?.spec, nodeName: "node" } },
  };
  const path = `${await server.create({ ...statefulSet, spec })}/app`;
  const deploy = (image: string): Promise<void> => {
    const containers = template?.spec.containers.map((container) => ({ ...container, image }));
    return server.patch(path, { spec: { template: { spec: { containers } } } });
  };
  await runUntil(allRun("app:1"));
  const beganMs = Date.now();

  await deploy("app:2");
  await runUntil((pods) => pods.length >= 4);
  kubelet.startMs = 60_000;
  await runUntil((pods) => pods.length >= 5);
  kubelet.startMs = 0;
  await deploy("app:1");
  const [needed = assert.fail(), slow = assert.fail()] = [...kubelet.pods.values()].slice(3);
  await runUntil(() => needed.killAtMs !== null);
  assert.equal(slow.process, null, "the controller stops a second pod while the first is down");
  await runUntil(allRun("app:1"));

  assert.deepEqual(await needed.process?.ended, { code: 0, signal: null });
  assert.match(needed.process?.output ?? "", /close\(\) waits up to \d+ s for the return of app-1/);
  const { longestMs, errors } = kubelet.events.writesBetween(beganMs);
  assert.deepEqual(errors, []);
  context.diagnostic(`the longest write took ${longestMs} ms`);
  await kubelet.events.check([...kubelet.pods.values()].at(-1)?.process?.pid ?? assert.fail());
});
