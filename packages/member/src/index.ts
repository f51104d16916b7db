/**
 * The public interface of `@quorate/member`. See README.md.
 */

export {
  definiteError,
  indeterminateError,
  MemberError,
  type MemberErrorCode,
} from "@quorate/foundation/member-error";
export { FormatError } from "@quorate/foundation/record-reader";
export type {
  Command,
  PacedWriter,
  ResultCodec,
  SnapshotPurpose,
  SnapshotReader,
  SnapshotWriter,
  StateMachine,
} from "@quorate/foundation/state-machine";
export {
  assembleMember,
  closeLinks,
  type MemberSeams,
  type MemberSettings,
  type PeerSpec,
  peerSpecs,
} from "./assemble.ts";
export { type MemberClock, nextIteration } from "./clock.ts";
export type { ApplicationHandler } from "./cluster/application-requests.ts";
export { randomIncarnation } from "./cluster/bootstrap.ts";
export type { Leadership } from "./cluster/leadership.ts";
export { type Inquired, type LookedUp, lookUp } from "./cluster/look-up.ts";
export {
  failureTolerance,
  type LinkStatus,
  type MemberHealth,
  type MemberStatus,
  type PeerStatus,
} from "./cluster/member-status.ts";
export type { AddedAs } from "./cluster/membership-checks.ts";
export type { Instant, Preconditions } from "./cluster/preconditions.ts";
export { decodeRemovalNotice } from "./cluster/removal-notice.ts";
export {
  better,
  entriesAfter,
  type NewBeginning,
  type RescueReport,
  rescue,
  type Survey,
  survey,
} from "./cluster/rescue.ts";
export { Session } from "./cluster/session.ts";
export type { StepDownOptions, StepDownPlan } from "./cluster/step-down.ts";
export { DamageError } from "./damage.ts";
export type { EventSink, MemberEvent, SourcedEvent } from "./event.ts";
export { clusterIdOf, memberIdOf, newMemberId } from "./ids.ts";
export { LeaderLoss, type LeaderLossReason, type LostLeader } from "./leader-loss.ts";
export { FoundingWindow } from "./life-cycle/founding-window.ts";
export { foundingMsMax, InitHandler, type InitReport, type InitRequest } from "./life-cycle/init-handler.ts";
export type { ArchiveReport, LifeCycle, Prospects, Recovery } from "./life-cycle/life-cycle.ts";
export { type MemberOutcome, RestartRequest } from "./life-cycle/outcome.ts";
export type { LogAccess } from "./log-access.ts";
export type { ArchiveRole, Consistency } from "./loop/engine.ts";
export type { PeerHealth } from "./loop/failure-detector.ts";
export type { WriteReport } from "./loop/log-writer.ts";
export type { PendingRead, Proposed, Waiter } from "./loop/waiters.ts";
export type { WriteTimesReport } from "./loop/write-times.ts";
export {
  type AddOptions,
  type CallOptions,
  type ChangeOptions,
  Member,
  type ReadOptions,
  type ReadyOptions,
  type SetStatusOptions,
  untilAborted,
} from "./member.ts";
export type { LogPlace, MemberLog } from "./member-log.ts";
export { type MemberLimits, memberLimitsDefault } from "./options.ts";
export {
  type AutopilotTiming,
  autopilotTimingDefault,
  type FormingSettings,
  isNameToJoin,
  namesToJoin,
  type ReplicaRole,
} from "./peer-discovery/settings.ts";
export { requestKind } from "./peer-requests.ts";
export {
  placeOfState,
  type ReconstructionHelp,
  type RepairableState,
  type StateReconstructor,
} from "./repair/repairable-state.ts";
export { checkStateMachine, type StateMachineReport } from "./replica/check-state-machine.ts";
export { checkedMachine } from "./replica/checked-machine.ts";
export { decodeEnvelope } from "./replica/envelope.ts";
export type { ClusterOrigin } from "./replica/first-state.ts";
export { OfflineReplica } from "./replica/offline-replica.ts";
export { concatenate, copyChunks, encodeHead, sidecarNames } from "./replica/replica-head.ts";
export type { AutopilotState, ConfigVersion, MemberInfo, NewMember, Placement } from "./replica/roster.ts";
export { autopilotRequester, describeMember } from "./replica/roster.ts";
export { type StartLimits, throwIfAborted, withStartSignal } from "./start-signal.ts";
export { resolveTiming, type TickTiming, type Timing, type TimingProfile, tickMs } from "./timing.ts";
export type { MemberTracer, SendTraceNote } from "./tracer.ts";
