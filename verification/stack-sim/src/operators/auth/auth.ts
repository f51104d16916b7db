/**
 * An administrator who enables authentication and changes a user, its roles and their permissions, while that user makes requests.
 */

import { type Round, users, type Workload } from "../../run/round.ts";
import { Administrator } from "./administrator.ts";
import { Prober } from "./prober.ts";
import { checkTokens } from "./tokens.ts";

/** The changes in a round. */
const changesPerRound = 10;

export const authOperator: Workload = {
  name: "auth",
  percent: 100,
  invariants: {
    XA1: "an allowed request had permission",
    XA2: "a denied request lacked permission",
    XA3: "a watch ends with its permission",
    XA4: "a token works only while it is valid",
    XA5: "users and roles are listed as they are",
    XA6: "the client renews an expired token",
  },
  async prepare({ features, streams, testbed }) {
    if (features.auth === "on" && testbed.isSimulated && streams.stream("root password").chance(300_000))
      for (const machine of testbed.machines) {
        const path = `${machine.directory}/root-password`;
        await machine.writeFile(path, `${users.root.password}\n`);
        // Simulated peers have no credentials.
        machine.flags.set("root-password-file", path).set("insecure", "true");
      }
    if (features.auth === "off" || !streams.stream("auth setup").chance(500_000)) return;
    for (const { flags } of testbed.machines) flags.set("auth-token-ttl", testbed.isSimulated ? "2" : "10");
  },
  async run(round) {
    if (round.features.auth === "off") return;
    const client = round.client(round.startApplication("administrator"), "root");
    const { enabled } = await round.insist(() => client.auth.status());
    const administrator = new Administrator(round, client, enabled);
    const prober = new Prober(round, administrator);
    try {
      await round.operate(() => administer(round, administrator, prober));
    } finally {
      await prober.close();
    }
    await round.healed;
    round.noteEffect("authentication");
    // A rescue or a restore may have undone it.
    if (round.isRolledBack) await administrator.setEnabled(true);
    await administrator.checkListings();
    const isCertain = !administrator.history.enabled
      .during({ fromMs: round.nowMs, toMs: Infinity })
      .includes(false);
    if (isCertain && !round.isRolledBack) {
      await administrator.demote();
      const intruder = new Prober(round, administrator);
      try {
        await intruder.tryForbidden();
      } finally {
        await intruder.close();
      }
    }
    if (round.testbed.isSimulated && isCertain) await checkTokens(round, administrator);
    await administrator.deleteUser();
    for (const role of administrator.roles) await administrator.deleteRole(role);
    for (const id of administrator.leases) await round.insist(() => client.revokeLease(id));
    await round.insist(() => client.delete({ prefix: round.prefix }));
  },
};

async function administer(round: Round, administrator: Administrator, prober: Prober): Promise<void> {
  const { random } = round;
  const pauseMs = round.activeMs / changesPerRound;
  await administrator.setUp();
  const change = async (): Promise<void> => {
    const enablingStep = random.below(changesPerRound / 2);
    const disablingStep = enablingStep + random.between(2, changesPerRound);
    for (let step = 0; step < changesPerRound; step++) {
      const isLater = round.features.auth === "later";
      const switches = isLater && [enablingStep, disablingStep, disablingStep + 1].includes(step);
      // One request races with the change, and the next ones follow its response at once.
      await Promise.all([
        switches ? administrator.setEnabled(step !== disablingStep) : administrator.changeSomething(),
        prober.probe(1),
      ]);
      const puts = [0, 1].map((cell) =>
        round.attempt(administrator.client.put(`${administrator.key(cell)}/watched`, String(round.nowMs))),
      );
      await Promise.all([prober.probe(3), ...puts]);
      if (random.chance(100_000)) await administrator.checkListings();
      await round.think(random.below(1.5 * pauseMs));
    }
    await administrator.setEnabled(true);
  };
  const changed = new AbortController();
  await Promise.all([
    change().finally(() => changed.abort()),
    prober.watch(0, changed.signal),
    prober.watch(1, changed.signal),
  ]);
}
