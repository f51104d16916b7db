/**
 * Appends and reads tokens, and checks the responses against the model: one list, on which each call takes effect at one moment.
 */

import { EffectLedger } from "../cluster-host/effect-ledger.ts";
import type { Recorder } from "../run/round.ts";
import type { SimulatedMachine } from "../simulated/simulated-testbed.ts";
import type { CallEnd, MemberProcesses } from "./member-processes.ts";
import type { Append } from "./token-machines.ts";

const timeoutMs = 2000;

export class TokenCallers {
  private readonly processes: MemberProcesses;
  private readonly recorder: Recorder;
  private readonly ledger: EffectLedger;
  /** The acknowledged tokens, by the position in their results. */
  private readonly positions = new Map<number, string>();
  /** The length of the list, as far as responses have shown it. */
  private knownLength = 0;
  private count = 0;

  constructor(processes: MemberProcesses, recorder: Recorder) {
    this.processes = processes;
    this.recorder = recorder;
    this.ledger = new EffectLedger((_, text) => recorder.violation("XY1", text));
  }

  /** Appends a new token at the first machine. With several, the command has an ID, and each of the others repeats it. */
  async append(kind: Append["kind"], machines: readonly SimulatedMachine[]): Promise<CallEnd<unknown>> {
    const { ledger, recorder, knownLength } = this;
    const token = `t${++this.count}`;
    const options = { timeoutMs, ...(machines.length > 1 && { id: token }) };
    const ends: CallEnd<unknown>[] = [];
    if (kind === "poison") ledger.reject(token);
    for (const machine of machines) {
      const end = await this.processes.call(machine, (member) => member.append({ token, kind }, options));
      ends.push(end);
      this.note(machine, `${kind} ${token}`, end);
      if (end.kind === "ok") this.acknowledge(token, end.value.position, knownLength);
      if (kind === "poison" && end.kind === "ok")
        recorder.violation("XY4", `the command ${token} has not failed`);
      if (kind !== "poison" && end.kind !== "ok" && end.code === "command-failed")
        recorder.violation("XY4", `${machine.name} has rejected ${token}, which another member can run`);
    }
    if (ends.every((end) => end.kind === "refused")) ledger.reject(token);
    return ends.at(-1) as CallEnd<unknown>;
  }

  async read(machine: SimulatedMachine): Promise<CallEnd<unknown>> {
    const { ledger, recorder, knownLength } = this;
    const { count } = ledger;
    const end = await this.processes.call(machine, (member) => member.read({ timeoutMs }));
    this.note(machine, "read", end);
    if (end.kind !== "ok") return end;
    const tokens = end.value;
    ledger.check(machine.name, tokens, count);
    if (tokens.length < knownLength)
      recorder.violation("XY1", `${machine.name} has read ${tokens.length} tokens after ${knownLength}`);
    for (const [position, token] of this.positions)
      if ((tokens[position - 1] ?? token) !== token)
        recorder.violation(
          "XY1",
          `${machine.name} does not have ${token} at position ${position} of its result`,
        );
    this.knownLength = Math.max(this.knownLength, tokens.length);
    return end;
  }

  private acknowledge(token: string, position: number, lengthBefore: number): void {
    if (position <= lengthBefore || (this.positions.get(position) ?? token) !== token)
      this.recorder.violation("XY1", `the result of ${token} has position ${position}, which was taken`);
    this.positions.set(position, token);
    this.knownLength = Math.max(this.knownLength, position);
    this.ledger.acknowledge(token);
  }

  private note({ name }: SimulatedMachine, subject: string, end: CallEnd<unknown>): void {
    const { recorder } = this;
    recorder.call(end.kind);
    recorder.note("own-members", `${subject} at ${name}: ${end.kind === "ok" ? "ok" : end.message}`);
    if (end.kind !== "ok" && end.code === "command-failed") recorder.mark("own members: command failed");
  }
}
