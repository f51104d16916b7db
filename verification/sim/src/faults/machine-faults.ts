/**
 * Faults of processes, disks, clocks and client links. Each function starts a fault on some machines and returns how to end
 * it.
 */

import type { RandomStream } from "@quorate/testkit/random";
import { Priority } from "@quorate/testkit/virtual-time";
import type { Fault } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import type { DiskTrouble } from "../world/machine-disk.ts";
import type { World } from "../world/world.ts";
import type { Undo } from "./network-faults.ts";

/** Begins a fault on a machine; null if it is none of these, or the machine is not in a state to suffer it. */
export function beginMachineFault(
  fault: Fault,
  machine: Machine,
  world: World,
  random: RandomStream,
): Undo | null {
  return (
    beginProcessFault(fault, machine, world, random) ??
    beginDiskFault(fault, machine, world, random) ??
    beginClockFault(fault, machine, world) ??
    beginClientFault(fault, machine)
  );
}

function beginProcessFault(fault: Fault, machine: Machine, world: World, random: RandomStream): Undo | null {
  switch (fault.kind) {
    case "pod-kill":
      machine.hold();
      if (fault.losesPower) machine.losePower(fault.keepsUnsyncedPercent);
      else machine.kill();
      return () => machine.release();
    case "x-aimed-power-loss":
      return aimPowerLoss(fault, machine, world, random);
    case "pod-failure":
      machine.hold();
      machine.kill();
      return () => machine.release();
    case "x-restart-storm":
      return repeat(world, fault.everyMs, () => {
        if (random.chance(500_000)) machine.kill();
        else machine.losePower(random.chance(500_000) ? 0 : 50);
        machine.start();
      });
    case "x-event-loop-pause":
      machine.pause();
      return () => machine.resume();
    case "x-late-timers":
      return lateTimers(machine, fault.upToMs);
    case "stress-cpu":
      return lateTimers(machine, fault.workers * sliceMs);
    case "stress-memory":
      return lateTimers(machine, sliceMs);
    case "x-busy-loop":
      return holdUp(machine, world, fault, random);
    case "x-write-load":
      return writeLoad(machine, world, fault.perSecond);
    case "x-isolate": {
      // A stopped process takes it up only when it goes on, which may be after this is over.
      let isOver = false;
      machine.arrive(() => {
        if (!isOver) machine.member?.isolate(true);
      });
      return () => {
        isOver = true;
        machine.arrive(() => machine.member?.isolate(false));
      };
    }
    default:
      return null;
  }
}

/** How long the scheduler runs another process. */
const sliceMs = 4;

function lateTimers({ clock }: Machine, upToMs: number): Undo {
  clock.lateUpToUs = upToMs * 1000;
  return () => {
    clock.lateUpToUs = 0;
  };
}

/** So many of a million moments that fit are taken: each time another one. */
const takenPerMillion = 400_000;

/** Has the power fail while what the fault is aimed at is being written, or when a part of it is done and a part is not. */
function aimPowerLoss(
  { moment, keepsUnsyncedPercent }: Extract<Fault, { readonly kind: "x-aimed-power-loss" }>,
  machine: Machine,
  world: World,
  random: RandomStream,
): Undo {
  let isOver = false;
  let isDown = false;
  const restore = (): void => {
    if (isDown) machine.release();
    isDown = false;
  };
  const strike = (): void => {
    if (isOver || isDown) return;
    isDown = true;
    machine.hold();
    machine.losePower(keepsUnsyncedPercent);
    world.time.after(1000 * random.between(5, 300), Priority.fault, restore);
  };
  const unwatch = machine.disk.watchSyncs(({ lastsUs, isBorder, together }) => {
    if (moment === "segment-border" ? !isBorder : together < 2) return;
    if (random.chance(takenPerMillion))
      world.time.after(random.below(2 * lastsUs + 1), Priority.fault, strike);
  });
  return () => {
    isOver = true;
    unwatch();
    restore();
  };
}

/** Stops a process again and again, for a moment. */
function holdUp(
  machine: Machine,
  { time }: World,
  { everyMs, upToMs }: Extract<Fault, { readonly kind: "x-busy-loop" }>,
  random: RandomStream,
): Undo {
  let isOver = false;
  const next = (): void => {
    if (isOver) return;
    // One that something else has stopped stays so.
    const isOurs = !machine.isPaused;
    machine.pause();
    time.after(1 + random.below(upToMs * 1000), Priority.fault, () => {
      if (isOurs) machine.resume();
      time.after(everyMs * 1000, Priority.fault, next);
    });
  };
  next();
  return () => {
    isOver = true;
  };
}

/** Between two portions of a load of writes. */
const loadEveryMs = 10;
const loadTimeoutMs = 1000;

/** Writes that nobody waits for: what comes of them shows in the log. */
function writeLoad(machine: Machine, world: World, perSecond: number): Undo {
  let due = 0;
  let written = 0;
  return repeat(world, loadEveryMs, () => {
    for (due += (perSecond * loadEveryMs) / 1000; due >= 1; due--) {
      const number = world.time.nowUs + written++;
      machine.arrive(() => {
        const running = machine.process?.running ?? null;
        if (running === null) return;
        world.subject.probe(running, machine.name, number, loadTimeoutMs).catch(() => undefined);
      });
    }
  });
}

/** Does something now and again and again until it is taken back. */
function repeat(world: World, everyMs: number, act: () => void): Undo {
  let isOver = false;
  const next = (): void => {
    if (isOver) return;
    act();
    world.time.after(everyMs * 1000, Priority.fault, next);
  };
  next();
  return () => {
    isOver = true;
  };
}

function beginClientFault(fault: Fault, { clientLink }: Machine): Undo | null {
  switch (fault.kind) {
    case "x-client-cut": {
      const to = fault.direction === "from" ? 0 : 1;
      const from = fault.direction === "to" ? 0 : 1;
      clientLink.cutsTo += to;
      clientLink.cutsFrom += from;
      return () => {
        clientLink.cutsTo -= to;
        clientLink.cutsFrom -= from;
      };
    }
    case "x-client-delay":
      clientLink.delayUs += fault.latencyMs * 1000;
      return () => {
        clientLink.delayUs -= fault.latencyMs * 1000;
      };
    default:
      return null;
  }
}

function beginDiskFault(fault: Fault, machine: Machine, world: World, random: RandomStream): Undo | null {
  const always = 1_000_000;
  const often = 100_000;
  const { state } = machine;
  switch (fault.kind) {
    case "io-latency": {
      const byUs = fault.delayMs * 1000;
      // A commit of the state is many operations: it has its share of the slow ones.
      const shareUs = Math.round((byUs * fault.percent) / 100);
      state.slowByUs += shareUs;
      const end = trouble(machine, { what: { kind: "slow", byUs }, perMillion: fault.percent * 10_000 });
      return () => {
        state.slowByUs -= shareUs;
        end();
      };
    }
    case "io-fault":
      return trouble(machine, {
        what: { kind: "error", code: fault.errno === "ENOSPC" ? "full" : "io", methods: fault.methods },
        perMillion: often,
      });
    case "x-io-stall": {
      state.stall();
      const end = trouble(machine, { what: { kind: "stall" }, perMillion: always });
      return () => {
        state.unstall();
        end();
      };
    }
    case "x-torn-write":
      return trouble(machine, { what: { kind: "torn" }, perMillion: often });
    case "x-lost-write":
      return trouble(machine, { what: { kind: "lost" }, perMillion: often });
    case "x-misdirected-write":
      return trouble(machine, { what: { kind: "misdirected" }, perMillion: often });
    case "x-fsync-lie":
      return trouble(machine, { what: { kind: "lie" }, perMillion: 5 * often });
    case "x-bit-rot":
      // Not while it starts: the ghost reads the log right behind the recovery, and must find what that found.
      if ((machine.isUp && machine.view === null) || !world.atlas.charge(machine.id)) return null;
      rot(machine, fault.flips, random);
      return () => undefined;
    default:
      return null;
  }
}

function trouble({ disk }: Machine, what: DiskTrouble): Undo {
  disk.begin(what);
  return () => disk.end(what);
}

/** Where bits flip if it is to hit the newest of what was logged: within so many bytes of its end. */
const newestBytes = [500, 500, 2000] as const;

/** Flips bits in what was written: anywhere, or in the newest of the log. What is zero says nothing, and is spared. */
function rot({ disk }: Machine, flips: number, random: RandomStream): void {
  const files = disk.rotting("log");
  const segments = files.filter((path) => path.includes("/log-"));
  for (let flip = 0; flip < flips && files.length > 0; flip++) {
    const isNewest = random.chance(600_000);
    const path = isNewest ? segments.at(-1) : random.pick(files);
    const written = path === undefined ? [] : writtenBytes(disk.memory.contents(path));
    if (path === undefined || written.length === 0) continue;
    const from = isNewest ? firstAfter(written, (written.at(-1) as number) - random.pick(newestBytes)) : 0;
    disk.memory.flip(path, written[random.between(from, written.length - 1)] as number, 1 << random.below(8));
  }
}

/** Positions of the bytes that are not zero, in order. */
function writtenBytes(bytes: Uint8Array): readonly number[] {
  const positions: number[] = [];
  for (let at = 0; at < bytes.length; at++) if (bytes[at] !== 0) positions.push(at);
  return positions;
}

function firstAfter(positions: readonly number[], limit: number): number {
  return positions.findIndex((position) => position > limit);
}

function beginClockFault(fault: Fault, machine: Machine, world: World): Undo | null {
  const { clock } = machine;
  switch (fault.kind) {
    case "time-offset":
      clock.wallOffsetMs += fault.offsetMs;
      return () => {
        clock.wallOffsetMs -= fault.offsetMs;
      };
    case "x-clock-drift":
      clock.setDrift(fault.ppm);
      return () => clock.setDrift(0);
    case "x-clock-strobe": {
      let isAhead = false;
      const end = repeat(world, fault.periodMs, () => {
        clock.wallOffsetMs += isAhead ? -fault.offsetMs : fault.offsetMs;
        isAhead = !isAhead;
      });
      return () => {
        end();
        if (isAhead) clock.wallOffsetMs -= fault.offsetMs;
      };
    }
    default:
      return null;
  }
}
