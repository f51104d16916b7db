/**
 * Supplies the member's state to the health checks once the member has started.
 */

import type { Archiver } from "@quorate/archive";
import type { MemberStatus, SourcedEvent } from "@quorate/member";
import type { StoreMember } from "@quorate/store-member";
import { toRpcError } from "../protocol/error-table.ts";
import type { HealthSource } from "./health-checks.ts";

const starting = "the server is starting";
const alarmNames = ["NONE", "NOSPACE", "CORRUPT"];

/** Health checks need no login, so this names neither the archive nor its error. */
export const noLeaseText = "this member does not serve without a lease on its archive";

const awaitsInitText = `no cluster was found. If this is the first start, run "quorate init" once; if not, check the volumes and the archive's URL`;

/** The health of one member. */
export class MemberHealth implements HealthSource {
  private storeMember: StoreMember | null = null;
  private timeoutMs = 0;
  /** Why no calls are served, or null while they are. */
  refusal: string | null = starting;
  /** Set if the server has an archive. @internal */
  archive: Pick<Archiver, "settingsProblem"> | null = null;

  /** The client ports, once the member has started. @internal */
  ports: { readonly error: Error | null } | null = null;

  /** Attaches the started member. `timeoutMs` limits the linearizable read. */
  attach(storeMember: StoreMember, timeoutMs: number): void {
    this.storeMember = storeMember;
    this.timeoutMs = timeoutMs;
    this.refusal = null;
  }

  /** Follows a repair and the wait for a founding, which are part of the start. */
  note({ event }: SourcedEvent): void {
    if (event.kind === "repair-started") this.refusal = `${starting}: it is repairing its data`;
    else if (event.kind === "repaired") this.refusal = starting;
    else if (event.kind === "join-waiting" && this.storeMember === null)
      this.refusal = event.cause === "awaits-init" ? `${starting}: ${awaitsInitText}` : starting;
  }

  /** The last step of a start with automatic recovery. */
  noteLeaseWait(): void {
    const { archiveProblem } = this;
    this.refusal = `${starting}: it is waiting for a lease on its archive${archiveProblem === null ? "" : `; ${archiveProblem}`}`;
  }

  /** @internal */
  get archiveProblem(): string | null {
    return this.archive?.settingsProblem ?? null;
  }

  /** @internal */
  get portsProblem(): string | null {
    return this.ports?.error?.message ?? null;
  }

  get isStoppingForRepair(): boolean {
    return this.storeMember?.member.isStoppingForRepair ?? false;
  }

  get isIsolated(): boolean {
    return this.storeMember?.member.isIsolated ?? false;
  }

  get hasLeader(): boolean {
    return (this.storeMember?.member.lead ?? 0) !== 0;
  }

  get isLearner(): boolean {
    const member = this.storeMember?.member;
    return member !== undefined && (member.isLearner || member.awaitsFormerVote);
  }

  get alarms(): readonly string[] {
    const raised = (this.storeMember?.store.alarms ?? []).map(
      ({ alarm }) => alarmNames[alarm] ?? `alarm ${alarm}`,
    );
    // A full volume raises no alarm, but callers get the same error.
    return this.storeMember?.member.diskSpace.levels.forWrites === "full" ? [...raised, "NOSPACE"] : raised;
  }

  /** The member's status, or null before it has started. */
  status(): MemberStatus | null {
    return this.storeMember?.member.status() ?? null;
  }

  /** Whether authentication is known to be disabled, and anonymous callers are served. */
  get isOpen(): boolean {
    return this.storeMember?.auth.view.enabled === false && this.portsProblem === null;
  }

  async readLinearizable(): Promise<void> {
    if (this.hasLeader && this.needMember().member.logAccess.fenceReason() !== null)
      throw new Error(noLeaseText);
    await asClientsSeeIt(() => this.needMember().confirm({ timeoutMs: this.timeoutMs }));
  }

  async readSerializable(): Promise<void> {
    const storeMember = this.needMember();
    // An isolated member rejects all reads, but is alive.
    if (this.isIsolated) return;
    await asClientsSeeIt(() =>
      storeMember.member.read(() => storeMember.store.revision, { consistency: "stale" }),
    );
  }

  private needMember(): StoreMember {
    if (this.storeMember === null) throw new Error(this.refusal ?? starting);
    return this.storeMember;
  }
}

/** Converts a read's errors to etcd's texts. */
async function asClientsSeeIt(read: () => Promise<unknown>): Promise<void> {
  try {
    await read();
  } catch (error) {
    throw new Error(toRpcError(error).message, { cause: error });
  }
}
