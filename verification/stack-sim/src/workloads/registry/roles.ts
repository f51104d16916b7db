/**
 * Processes that compete for the role `primary` with the discovery library, and a standby that a script promotes.
 */

import { registryService } from "@quorate/etcd-api";
import { pause } from "@quorate/foundation";
import type { Round, Workload } from "../../run/round.ts";
import { Holders, type HoldPeriod } from "../locks/holders.ts";
import { eventually, Script } from "./checks.ts";
import { Namespace } from "./namespace.ts";

const service = "db";
const role = "primary";
const ttlMs = 2000;
/** How often a primary reads its signal. */
const workMs = 100;
/** What clock drift can add to a timer of one TTL, and a longer delay that still causes no repeated heartbeat. */
const driftMs = 100;
const slowResponseMs = 150;
/** How long work may take to finish: less than a TTL, several, and more than the limit for instances without a role. */
const finishTimesMs = [500, 5000, 12_000];
/** Processes with the same ID also have the same address and port, as behind a virtual address. */
const sharedPlace = { address: "127.0.0.1", port: 0 };

export const rolesWorkload: Workload = {
  name: "roles",
  percent: 30,
  invariants: {
    XG6: "a role has one holder at a time",
    XG7: "fences only rise",
    XG13: "a free role is granted",
  },
  async run(round) {
    const namespace = new Namespace(round, "cp");
    const holders = new Holders(round, { exclusion: "XG6", fencing: "XG7" });
    const contest: Contest = { round, namespace, holders, leadTimes: [] };
    if (await namespace.create())
      await Promise.all(
        ["a", "b", "c"].map(async (slot) => {
          for (let number = 1; round.isActive; number++) await contend(contest, `${slot}${number}`);
        }),
      );
    for (const { tenure, untilMs } of contest.leadTimes) tenure.confirm(untilMs);
    await round.healed;
    if (!round.isRolledBack) {
      await namespace.settle();
      await Promise.all([
        checkSuccession(contest),
        Script.run(round, "XG7", "promotion", (script) => checkPromotion(script, namespace)),
        Script.run(round, "XG6", "race", (script) => checkRace(script, namespace)),
      ]);
    }
    holders.finish();
    await namespace.remove();
  },
};

type Contest = {
  readonly round: Round;
  readonly namespace: Namespace;
  readonly holders: Holders;
  /** Until when holders that lost the role had the time to stop that `stopMs` promises. */
  readonly leadTimes: { readonly tenure: HoldPeriod; readonly untilMs: number }[];
};

/** One process: it waits for the role, holds it for a while, and ends in one of several ways. */
async function contend({ round, namespace, holders, leadTimes }: Contest, name: string): Promise<void> {
  const { random } = round;
  const application = round.startApplication(name);
  const partition = new AbortController();
  const hidesRegistry = random.below(3) === 0;
  const { clock } = application;
  const plannedEnding = random.pick(["resign", "leave", "update", "kill", "pause", "partition", "partition"]);
  let lastHeartbeatMs = 0;
  const heartbeats =
    round.testbed.isSimulated && !hidesRegistry && plannedEnding === "partition"
      ? { clock, delayMs: slowResponseMs, onSend: () => void (lastHeartbeatMs = clock.now()) }
      : undefined;
  const registry = namespace.open(
    application,
    // Without a listener, a long wait for work would be a process warning.
    { onEvent: () => undefined },
    { hidesRegistry, partition: partition.signal, heartbeats },
  );
  const stopMs = random.pick([0, 500, 500]);
  const elected = new AbortController();
  let isResigning = false;
  let latest: HoldPeriod | undefined;
  const isShared = random.below(2) === 0;
  const ownLeadTimes: { untilMs: number }[] = [];
  let granted = holders.request(role, name);
  const work = async (signal: AbortSignal, tenure: HoldPeriod): Promise<void> => {
    let heldAtMs: number | null = null;
    for (;;) {
      const setAtMs = round.nowMs;
      await pause(application.clock, workMs, signal);
      if (isResigning) return;
      if (signal.aborted) break;
      heldAtMs = setAtMs;
      tenure.confirm(heldAtMs);
    }
    if (heldAtMs === null) return;
    const lead = { tenure, untilMs: heldAtMs + stopMs };
    ownLeadTimes.push(lead);
    leadTimes.push(lead);
  };
  const registration = await registry.register({
    id: isShared ? "shared" : name,
    ...{ service, role, ttlMs, stopMs, inBackground: true },
    ...(isShared ? sharedPlace : { address: application.ip, port: application.reservePort() }),
    onRegistered: ({ signal, fence, id }) => {
      if (signal.aborted || isResigning) return;
      round.note(
        `${name} (${id}, stopMs ${stopMs}${hidesRegistry ? ", plain keys" : ""}) is primary with ${fence}`,
      );
      round.mark("primary elected");
      // It never settles if the process is killed.
      latest = granted(fence, ttlMs / 1000);
      void work(signal, latest);
      elected.abort();
    },
    onLost: ({ message }) => {
      round.note(`${name}: ${message}`);
      granted = holders.request(role, name);
    },
  });
  await pause(round.testbed.clock, round.activeMs, AbortSignal.any([elected.signal, round.signal]));
  await round.pace(1500);
  const ending = round.isActive ? plannedEnding : "resign";
  round.note(`${name}: ${ending}`);
  if (ending === "update") await round.attempt(registration.update({ tags: ["updated"] }));
  if (ending === "pause") {
    const resume = application.pause();
    await round.think(random.between(ttlMs / 2, 2 * ttlMs));
    resume();
  }
  if (ending === "update" || ending === "pause") await round.think(500);
  if (ending === "partition") {
    partition.abort();
    const { signal } = registration;
    if (heartbeats !== undefined && !signal.aborted) {
      const endMs = lastHeartbeatMs + ttlMs - stopMs;
      clock.setTimer(
        () => {
          round.mark("role timed out");
          if (!signal.aborted)
            round.fail("XG6", `${name} keeps its role for longer than its last heartbeat allows`);
        },
        Math.max(0, endMs + driftMs - clock.now()),
      );
    }
    await Promise.all([round.think(2.5 * ttlMs), round.sleep(ttlMs + 2 * driftMs)]);
  }
  isResigning = true;
  if (ending !== "kill" && ending !== "partition") {
    // A process that deregisters has stopped its work, and gives up the rest of its time for that.
    for (const lead of ownLeadTimes) lead.untilMs = Math.min(lead.untilMs, round.nowMs);
    if (ending === "leave" && registration.isRegistered) {
      const endMs = clock.now() + random.pick(finishTimesMs);
      // The work goes on after its signal, and is excused only once the TTL has passed.
      const finished = (async () => {
        while (clock.now() < endMs && registration.expiresInMs > 0) {
          latest?.confirm();
          await pause(clock, workMs, new AbortController().signal);
        }
      })();
      await registry.leave({ drainMs: workMs, finish: () => finished });
      await finished;
    } else await registry[Symbol.asyncDispose]();
  }
  application.kill();
}

/** All contenders have ended, so the role becomes free. */
async function checkSuccession({ round, namespace, holders }: Contest): Promise<void> {
  const application = round.startApplication("heir");
  const rpc = namespace.connect(application);
  const granted = holders.request(role, "heir");
  await eventually(round, async () => {
    const outcome = await round.attempt(rpc.register({ service, id: "heir" }, { role }));
    if (outcome.kind !== "ok")
      return { invariant: "XG13", text: `the role is not free: ${outcome.error.message}` };
    granted(outcome.value.fence, ttlMs / 1000);
    return null;
  });
}

/** Of simultaneous requests for a free role, one is granted. Simultaneous changes to its holder all take effect. */
async function checkRace(script: Script, namespace: Namespace): Promise<void> {
  const { round, service: name } = script;
  const { methods } = registryService;
  const rpc = namespace.connect(round.startApplication(name));
  const outcomes = await Promise.all(
    ["a", "b", "c"].map((slot) =>
      round.attempt(rpc.register({ service: name, id: `${name}-${slot}` }, { role })),
    ),
  );
  const winners = outcomes.flatMap((outcome) =>
    outcome.kind === "ok" ? [outcome.value.registration?.id ?? ""] : [],
  );
  if (winners.length > 1) round.fail("XG6", `${winners.join(" and ")} were all granted one role`);
  const [id] = winners;
  if (id === undefined) return;
  await Promise.all([
    rpc.call(methods.setMaintenance, { id, on: true, reason: "race" }),
    rpc.call(methods.drain, { id, limitMs: 1 }),
  ]);
  const marks = async (): Promise<unknown> => {
    const instance = (await rpc.list(name)).get(id);
    return [instance?.maintenance, instance?.draining];
  };
  await script.becomes(`the maintenance and drain of ${id}`, marks, ["race", true]);
}

async function checkPromotion(script: Script, namespace: Namespace): Promise<void> {
  const { round, service: name } = script;
  const rpc = namespace.connect(round.startApplication(name));
  const checks = round.random.pick([[], [{ kind: "ttl", ttlMs: 60_000 }]]);
  const standby = { service: name, id: `${name}-standby`, checks };
  const primary = { service: name, id: `${name}-primary`, checks };
  const waiting = await rpc.register(standby);
  const { fence } = await rpc.register(primary, { role });
  await script.rejects(
    "a request for a role that is taken",
    rpc.register(standby, { role }),
    "already-exists",
  );
  script.equal("the standby's fence after that", (await rpc.register(standby)).fence, waiting.fence);
  const longer = { ...primary, checks: [{ kind: "ttl", ttlMs: 90_000 }] };
  script.equal("the primary's fence with a new TTL", (await rpc.register(longer, { role })).fence, fence);
  await script.rejects("a request after the new TTL", rpc.register(standby, { role }), "already-exists");
  await script.rejects(
    "a second process with the primary's ID",
    rpc.register(primary, { role, newLife: true }),
    "already-exists",
  );
  if (round.random.below(2) === 0) await rpc.register(primary);
  else await rpc.call(registryService.methods.deregister, { id: primary.id, fence });
  const promoted = await rpc.register(standby, { role });
  if (promoted.fence <= fence)
    round.fail(
      "XG7",
      `the promoted standby has the fence ${promoted.fence}, and the former primary had ${fence}`,
    );
}
