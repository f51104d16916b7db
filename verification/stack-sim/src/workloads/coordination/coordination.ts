/**
 * An application that uses the coordination primitives.
 */

import type { Workload } from "../../run/round.ts";
import { drawCalendar } from "./calendar.ts";
import { CloseObstacles } from "./close-obstacles.ts";
import { CounterUsers } from "./counters.ts";
import { LockUsers } from "./locks.ts";
import { MapUsers } from "./maps.ts";
import { MutexUsers } from "./mutexes.ts";
import { RateLimitUsers } from "./rate-limits.ts";
import type { PrimitiveUsers, WallTime } from "./replica.ts";
import { runReplicas } from "./replica-set.ts";
import { ScheduleUsers } from "./schedules.ts";
import { SemaphoreUsers } from "./semaphores.ts";
import { SingleDateUsers } from "./single-dates.ts";
import { SingletonUsers } from "./singletons.ts";
import { SteeredScheduleUsers } from "./steered-schedules.ts";

export const coordinationWorkload: Workload = {
  name: "coordination",
  percent: 25,
  needsInfrastructure: true,
  invariants: {
    XP1: "a singleton runs on one replica at a time",
    XP2: "the fencing tokens of holds only rise",
    XP3: "singletons, schedules and permits resume on a healed cluster",
    XP4: "an attempt of a slot runs once",
    XP5: "only real slots run, and none early",
    XP6: "at-least-once misses no slot",
    XP7: "scheduled runs do not overlap",
    XP8: "a semaphore's permits are not exceeded",
    XP9: "permits are granted in order of request",
    XP10: "a map is current unless it is stale",
    XP11: "a map's updates are atomic",
    XP12: "a counter loses and repeats nothing",
    XP13: "a rate limit is not exceeded",
    XP14: "a rate limit rejects early only within its slack",
    XP15: "a rate limit's writes are bounded",
    XP16: "primitives report only documented errors",
    XP17: "a closed client leaves nothing running",
    XP18: "a paused schedule claims no slot",
    XP19: "requested runs start, and no others",
    XP40: "holder() names the replica that holds a singleton",
    XP41: "peek() is right within the slack of a rate limit",
    XP30: "each name of a mutex has one holder, and an owner keeps it for holdMs",
    XP31: "the tokens of a mutex's name rise from holder to holder",
    XP32: "extensions, releases and reads of a mutex agree with its holder",
    XP50: "a schedule's claims follow its acknowledged changes",
    XP51: "a canceled run is aborted, and not repeated",
    XP52: "a removed schedule stays removed until it is declared or stored again",
    XP53: "status() and list() show acknowledged changes and true results",
    XP54: "a single date runs, and then leaves the store",
    XP55: "stopped schedules and handlers leave no candidate or claim",
    XP60: "a hold does not pass on beside its work",
    XP61: "close() waits for running work, and no longer",
    XP62: "a stop without a limit does not abort a job",
    XP63: "close() ends beside watches and nested locks",
  },
  async run(round) {
    const { random } = round;
    const calendar = drawCalendar(random);
    const wall: WallTime = {
      originMs: calendar.focusMs - random.between(1000, Math.max(1000, round.activeMs - 1000)) - round.nowMs,
      skewMsMax: random.pick([0, 0, 5, 5, 100, 100, 700, 700, 3000, 14_000]),
    };
    const holds: readonly PrimitiveUsers[] = [
      new SingletonUsers(round),
      new ScheduleUsers(round, "frequent", calendar.frequent),
      new ScheduleUsers(round, "daily", calendar.daily),
      new SemaphoreUsers(round),
      new MutexUsers(round),
      new LockUsers(round),
      new CloseObstacles(round),
    ];
    const data: readonly PrimitiveUsers[] = [
      new MapUsers(round),
      new CounterUsers(round),
      new RateLimitUsers(round, wall),
    ];
    const drawSchedules = random.pick([
      () => new SteeredScheduleUsers(round, "declared"),
      () => new SteeredScheduleUsers(round, "stored"),
      () => new SingleDateUsers(round, wall),
    ]);
    const primitives = [
      ...round.nextOf("primitives", [holds, data, holds, data, [...holds, ...data]]),
      drawSchedules(),
    ];
    await runReplicas(round, wall, primitives);
  },
};
