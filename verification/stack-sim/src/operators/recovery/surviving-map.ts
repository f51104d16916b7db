/**
 * A map whose client outlives the cluster, and synchronizes as soon as the successor responds.
 */

import type { Application } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";

export type SurvivingMap = {
  /** Makes the change that the recovery may lose. */
  readonly change: () => Promise<void>;
  /** Call it once the old cluster has stopped. Resolves when the copy has been compared with the successor. */
  readonly check: () => Promise<void>;
};

/** Opens the map, and writes the value that a backup gets. */
export async function openSurvivingMap(
  round: Round,
  application: Application,
  name: string,
): Promise<SurvivingMap> {
  const client = round.client(application, "root", {
    endpoints: round.testbed.machines.map(({ clientUrl }) => clientUrl),
    coordination: { prefix: round.prefix },
  });
  const map = await round.insist(() => client.map<string>(name));
  await round.insist(() => map.set("flag", "older"));
  const key = `${round.prefix}map/${name}/flag`;
  return {
    change: () => round.insist(() => map.set("flag", "newer")),
    async check() {
      await round.insist(() => map.sync());
      const local = map.get("flag");
      const stored = (await round.insist(() => client.get(key)))?.json();
      if (local !== stored)
        round.fail("XB6", `after sync(), a map has ${local}, and the new cluster ${String(stored)}`);
      if (stored !== "newer") round.mark("map synchronized after a lost write");
      await client.close();
    },
  };
}
