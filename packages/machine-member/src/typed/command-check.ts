/**
 * Keeps a command out of the log while a running member's code lacks it, because that member would stop there.
 *
 * The members are asked before a command's first use. This only protects availability, so a member that does not respond is passed over.
 */

import { definiteError, MemberError } from "@quorate/foundation/member-error";
import type { MachineOutcome, MachineRunner } from "@quorate/machine";
import type { CallOptions, Member, MemberClock } from "@quorate/member";
import type { OutcomeReporter } from "../outcome-reporter.ts";
import { CommandGate } from "./command-gate.ts";
import type { VersionSwitch } from "./version-switch.ts";

/** Passes commands on in the order of their calls, once the machine has begun and the members have them. */
export class CommandCheck {
  private readonly member: Member<MachineOutcome>;
  private readonly runner: MachineRunner;
  private readonly versionSwitch: VersionSwitch;
  private readonly reporter: OutcomeReporter;
  private readonly gate: CommandGate;
  private isChecking = false;
  /** The outcome of the last check: the version, and why each of its commands must wait; or why there was no check. */
  private found:
    | { readonly version: number; readonly lacking: ReadonlyMap<string, string> }
    | MemberError
    | null = null;

  constructor(
    member: Member<MachineOutcome>,
    runner: MachineRunner,
    clock: MemberClock,
    versionSwitch: VersionSwitch,
    reporter: OutcomeReporter,
  ) {
    this.reporter = reporter;
    this.member = member;
    this.runner = runner;
    this.versionSwitch = versionSwitch;
    this.gate = new CommandGate(
      clock,
      member.limits.proposalsMax,
      "while the members compare their commands",
    );
  }

  /** @throws MemberError `version-inactive` and others, all definite; what `propose` throws */
  pass<Result>(
    name: string,
    options: CallOptions,
    propose: (options: CallOptions) => Promise<Result>,
  ): Promise<Result> {
    if (!this.isChecking) {
      const { found } = this;
      if (
        found !== null &&
        "version" in found &&
        found.version === this.runner.activeVersion &&
        !found.lacking.has(name)
      )
        return propose(options);
      void this.check(Math.max(options.timeoutMs ?? 0, this.member.limits.requestTimeoutMs));
    }
    return this.gate.pass(options, (left) => {
      const { found } = this;
      if (found instanceof MemberError) throw definiteError(found.code, found.message, { cause: found });
      const reason = found?.lacking.get(name);
      if (reason !== undefined) throw definiteError("version-inactive", reason);
      return propose(left);
    });
  }

  private async check(timeoutMs: number): Promise<void> {
    const { member, runner } = this;
    this.isChecking = true;
    this.gate.pause(null);
    try {
      // No version is lower, so this switch only decides the initial state, or is skipped.
      const begin = { kind: "switch", version: 0, changeCount: 0 } as const;
      if (!runner.hasBegun) await member.proposeFor(undefined, runner.encode(begin), { timeoutMs });
      const version = runner.activeVersion;
      this.found = { version, lacking: await this.versionSwitch.findLacking(version) };
      void this.reporter.begin();
    } catch (error) {
      this.found =
        error instanceof MemberError ? error : definiteError("failed", String(error), { cause: error });
    }
    this.isChecking = false;
    this.gate.resume();
  }
}
