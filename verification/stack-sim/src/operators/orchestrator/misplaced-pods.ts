/**
 * A deploy whose pods do not find their data: their volumes are missing, or their archive has a wrong prefix. It is then rolled back.
 */

import type { Round } from "../../run/round.ts";
import { Deployment } from "./deployment.ts";

/** The pods are watched for `outageMs`. */
export async function deployMisplaced(
  round: Round,
  place: "volumes" | "archive",
  outageMs: number,
): Promise<void> {
  const deployment = new Deployment(round, round.random.pick([1, 3, 3]));
  const { pods } = deployment;
  deployment.bootstrap = "manual";
  deployment.hasArchive = place === "archive";
  deployment.isTemporary = deployment.hasArchive;
  await deployment.found(deployment.expect);
  await deployment.untilHeld();
  const end = deployment.beginOutage();
  const replaceAll = async (): Promise<void> => {
    if (place === "volumes") {
      for (const pod of pods) deployment.crash(pod);
      for (const pod of pods) deployment.restart(pod, true);
    } else {
      await deployment.stopAll();
      while (pods.length < deployment.expect) deployment.launch();
    }
  };
  deployment.isMisplaced = true;
  await replaceAll();
  await deployment.expectNoFounding(outageMs);
  deployment.isMisplaced = false;
  await replaceAll();
  await deployment.untilWorking();
  end();
  await deployment.verify();
  for (const pod of pods) pod.isClosing = true;
  round.mark(`pods without their ${place}`);
}
