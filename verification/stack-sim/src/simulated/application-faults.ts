/**
 * Faults of users' processes, of connections and of buckets. Plans name them as `x-custom` faults.
 */

import { type CustomFault, type CustomFaults, type Machine, type RandomStream } from "@quorate/sim";
import type { BucketFault } from "./simulated-buckets.ts";
import type { SimulatedApplication, SimulatedTestbed } from "./simulated-testbed.ts";

/** Clients of leases assume that clocks differ in rate by less than this, in parts per million. */
const driftPpmMax = 20_000;

export function applicationFaults(testbed: SimulatedTestbed): CustomFaults {
  const some = (random: RandomStream): readonly SimulatedApplication[] => {
    const all = [...testbed.applications];
    return random.sample(all, random.between(1, Math.max(1, Math.ceil(all.length / 2))));
  };
  const pause: CustomFault = ({ random }) => {
    const resumes = some(random)
      .filter(({ gate }) => gate.isOpen)
      .map((application) => application.pause());
    if (resumes.length === 0) return null;
    return () => {
      for (const resume of resumes) resume();
    };
  };
  const drift: CustomFault = ({ random }) => {
    const clocks = some(random).map(({ machineClock }) => machineClock);
    if (clocks.length === 0) return null;
    for (const clock of clocks) clock.setDrift(random.between(-driftPpmMax, driftPpmMax));
    return () => {
      for (const clock of clocks) clock.setDrift(0);
    };
  };
  const ipsOf = (machines: readonly Machine[]): readonly string[] =>
    testbed.machines.filter(({ machine }) => machines.includes(machine)).map(({ ip }) => ip);
  const reset: CustomFault = ({ machines, random }) => {
    const ips = new Set(ipsOf(machines));
    const count = testbed.tcp.reset((localIp) => ips.has(localIp) && random.chance(500_000));
    return count === 0 ? null : () => undefined;
  };
  const ofBuckets =
    (fault: BucketFault): CustomFault =>
    ({ machines, random }) =>
      testbed.buckets.begin(fault, random.chance(500_000) ? null : ipsOf(machines));
  return {
    "client-pause": pause,
    "client-drift": drift,
    "connection-reset": reset,
    "bucket-delay": ofBuckets("delay"),
    "bucket-loss": ofBuckets("loss"),
    "bucket-outage": ofBuckets("outage"),
  };
}
