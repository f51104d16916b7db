/** Each fate of a stopped replica's directory, with its coverage mark and its effect on the disk, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";
import { infrastructureOf } from "@quorate/testkit/testbed";
import { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { Round, RoundState } from "../src/run/round.ts";

/** Runs a script on a deployment of one expected pod, and compares the marks. */
function scenario(
  title: string,
  expected: readonly string[],
  run: (deployment: Deployment) => Promise<void>,
): void {
  void test(`data fate: ${title}`, async () => {
    const virtual = new VirtualScenario(1);
    const marks: string[] = [];
    const recorder = { ...virtual.context.recorder, mark: (name: string) => void marks.push(name) };
    const round = new Round({ ...virtual.context, recorder }, new RoundState(), "orchestrator", 1, 0);
    await virtual.run(run(new Deployment(round, 1)));
    assert.deepEqual(
      marks.flatMap((mark) => mark.split(": data: ").slice(1)),
      expected,
    );
  });
}

/** Starts a pod, and lets it write. */
async function startOne(deployment: Deployment): Promise<Pod> {
  const pod = deployment.launch();
  await deployment.untilWorking();
  return pod;
}

/** What remains of an ended pod's directory. */
async function remains({ round }: Deployment, pod: Pod): Promise<"data" | "nothing"> {
  await pod.settled;
  const disk = infrastructureOf(round.testbed).diskAfter(pod.application);
  const list = (path: string) => disk.list(path).catch(() => []);
  assert.deepEqual(await list("closed"), []);
  return (await list(pod.application.directory)).length > 0 ? "data" : "nothing";
}

scenario(
  "a standby and then the last voter close, and leave nothing",
  ["mark-until-exit (handed-over)", "delete (ended)", "keep-until-exit (last-copy)", "delete (ended)"],
  async (deployment) => {
    for (const pod of [await startOne(deployment), await startOne(deployment)].toReversed()) {
      await deployment.stop([pod]);
      assert.equal(await remains(deployment, pod), "nothing");
    }
  },
);

scenario(
  "the last copy returns if its process fails after close()",
  ["keep-until-exit (last-copy)", "keep (restart)"],
  async (deployment) => {
    const pod = await startOne(deployment);
    await pod.close();
    deployment.crash(pod);
    pod.settleData("close", "failure");
    await pod.settled;
    await deployment.untilReady([deployment.restart(pod, true)]);
    await deployment.verify();
  },
);

scenario("a restart finds the data after an exit without close()", ["keep (restart)"], async (deployment) => {
  const pod = await startOne(deployment);
  await deployment.exit(pod);
  await pod.settled;
  await deployment.untilReady([deployment.restart(pod, true)]);
  await deployment.verify();
});

scenario("a dataDir outlasts close()", ["keep (data-dir)"], async (deployment) => {
  deployment.isTemporary = false;
  const pod = await startOne(deployment);
  await deployment.stop([pod]);
  assert.equal(await remains(deployment, pod), "data");
});

scenario(
  "writes that the archive lacks outlast close()",
  ["keep-unsaved (unarchived)"],
  async (deployment) => {
    deployment.hasArchive = true;
    const pod = await startOne(deployment);
    deployment.beginOutage();
    infrastructureOf(deployment.round.testbed).blockBuckets();
    await pod.client.put("last", "write");
    await deployment.stop([pod]);
    assert.equal(await remains(deployment, pod), "data");
  },
);

scenario(
  "a pod that closes before it has a cluster leaves nothing",
  ["delete (empty)"],
  async (deployment) => {
    deployment.expect = 3;
    const pod = deployment.launch();
    await deployment.round.sleep(1000);
    await deployment.stop([pod]);
    assert.equal(await remains(deployment, pod), "nothing");
  },
);
