/** The ways from temporary replicas to replicas with disks, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { simulate } from "./simulated-deployment.ts";

const skip = process.env["QUORATE_LONG_TESTS"] === undefined && "expensive: npm run test:drills";

for (const [way, isStopped, temporaries, hasArchive] of [
  ["while the temporary replicas run", false, 0, false],
  ["after a full stop, with one temporary founder", true, 1, false],
  ["after a full stop, through an archive", true, 0, true],
] as const)
  test(`fencing tokens rise in a move to disks ${way}`, { skip: hasArchive && skip }, () =>
    simulate(async (deployment) => {
      const { pods } = deployment;
      const write = async (): Promise<number> =>
        (await pods[0]?.client.put("key", ""))?.revision ?? assert.fail();
      deployment.hasArchive = hasArchive;
      await deployment.start(3);
      const before = await write();
      if (isStopped) await deployment.stopAll();
      const starting = deployment.start(temporaries);
      deployment.isTemporary = false;
      await Promise.all([starting, deployment.start(2)]);
      await deployment.start(1);
      await deployment.stop(pods.filter(({ isTemporary }) => isTemporary));
      await deployment.settle();
      deployment.beginOutage();
      await deployment.untilReady([...pods].map((pod) => deployment.restart(pod, true)));
      assert.ok((await write()) > before);
      await deployment.verify();
    }),
  );
