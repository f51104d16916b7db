/**
 * Slow, stalled, failing and full disks: strace attaches to a member and delays or fails its positional writes and syncs.
 * This works for any program and all its threads. A write that is stalled when its process is killed never takes effect.
 */

import type { FaultKind } from "@quorate/sim";
import { Subprocess, type SupervisedProcess } from "@quorate/testkit";
import { LabError } from "../lab-error.ts";

type DiskFault = Extract<FaultKind, { readonly kind: "io-latency" | "io-fault" | "x-io-stall" }>;

/** By the simulator's names. A write may sync itself. */
const callsOf: Readonly<Record<string, readonly string[]>> = {
  write: ["pwrite64", "pwritev"],
  datasync: ["fdatasync", "pwrite64"],
  "sync-directory": ["fsync"],
};

/** The disk operations that can be made to fail. */
export const diskMethods: readonly string[] = Object.keys(callsOf);

function injection(fault: DiskFault): string {
  if (fault.kind === "io-fault") return `error=${fault.errno}`;
  if (fault.kind === "x-io-stall") return "delay_enter=86400s";
  if (fault.percent === 0) return "delay_enter=0";
  return `delay_enter=${fault.delayMs}ms:when=1+${Math.round(100 / fault.percent)}`;
}

/** Resolves, once the fault is active, with a function that ends it. @throws LabError */
export async function beginDiskFault(
  fault: DiskFault,
  member: SupervisedProcess,
): Promise<() => Promise<void>> {
  const { pid } = member;
  if (pid === null) return () => Promise.resolve();
  if (member.diskFaults > 0)
    throw new LabError("disk faults cannot overlap on real members; end each one before the next begins");
  const methods = fault.kind === "io-fault" && fault.methods.length > 0 ? fault.methods : diskMethods;
  const calls = [...new Set(methods.flatMap((method) => callsOf[method] ?? []))].join(",");
  const rules = ["-e", `trace=${calls}`, "-e", `inject=${calls}:${injection(fault)}`];
  member.diskFaults++;
  const tracer = new Subprocess(["strace", "-f", "-o", "/dev/null", ...rules, "-p", `${pid}`]);
  const end = async (): Promise<void> => {
    // SIGKILL releases the calls that strace delays, but would change the error of a call that it is about to fail.
    await tracer.stop(fault.kind === "io-fault" ? "SIGTERM" : "SIGKILL");
    member.diskFaults--;
    member.start();
  };
  const attached = await tracer.line(/Process \d+ attached/).catch(() => null);
  if (attached !== null || member.pid !== pid) return end;
  await end();
  throw new LabError(
    `${fault.kind} failed: ${tracer.output}; strace needs permission to attach to a member: run the lab as root, or where ptrace is allowed`,
  );
}
