/**
 * The public interface of `@quorate/sim`. See README.md.
 */

export { type LinkFault, MachineClock, noLinkFault } from "@quorate/testkit/machine";
export { type Change, type Due, differenceOf, isInRange, StoreModel } from "@quorate/testkit/models";
export { ProcessGate } from "@quorate/testkit/process-gate";
export { type RandomStream, RandomStreams } from "@quorate/testkit/random";
export { bytesOf, textOf } from "@quorate/testkit/text";
export type { VirtualTime } from "@quorate/testkit/virtual-time";
export { Priority } from "@quorate/testkit/virtual-time";
export { type CampaignOptions, type CampaignRun, runPlan, runSeed } from "./campaign/campaign.ts";
export { type Experiment, makeExperiment } from "./campaign/experiment.ts";
export { exitCodes, type FinalVerdict, type Unfinished, worstVerdict } from "./campaign/final-verdict.ts";
export { PairMemory, unreportedRunsMax } from "./campaign/pair-memory.ts";
export {
  failureOf,
  type ShrinkOptions,
  type ShrinkProgress,
  type Shrunk,
  shrinkPlan,
} from "./campaign/shrink-plan.ts";
export { type RunOptions, type RunReport, type RunStatistics, Simulation } from "./campaign/simulation.ts";
export { withTypedRuns } from "./campaign/typed-runs.ts";
export type { Client } from "./clients/client.ts";
export { Grammar, SharedKnowledge } from "./clients/grammar.ts";
export { isSingleCall } from "./clients/single-calls.ts";
export type { CustomFault, CustomFaults } from "./faults/fault-driver.ts";
export { FaultDriver } from "./faults/fault-driver.ts";
export { describeLinks, faultyLinks } from "./faults/network-faults.ts";
export { describeMembers, knowsNames, type Selectable, select } from "./faults/selection.ts";
export { allCheckers, checkerTitles } from "./invariants/all-checkers.ts";
export type { Checker, MakeChecker } from "./invariants/checker.ts";
export { describeVerdict, type Verdict as RunVerdict } from "./invariants/verdict.ts";
export { type CheckOptions, checkHistory, type HistoryReport } from "./linearizability/check-history.ts";
export type { Model, Operation } from "./linearizability/history.ts";
export {
  HistoryFormatError,
  type RecordedHistory,
  type RegisterInput,
  type RegisterOutput,
  readHistory,
  registerModel,
  type TextMapInput,
  type TextMapOutput,
  textMapModel,
} from "./linearizability/recorded-history.ts";
export type { Evidence, Verdict } from "./linearizability/search.ts";
export { type RunMeasurement, recoveriesMs, type Spread } from "./measure/measurement.ts";
export { RunMeter } from "./measure/run-meter.ts";
export type { ThresholdResult, Thresholds } from "./measure/thresholds.ts";
export { type CoverageCounts, expectedMarks, registryMarks } from "./observe/coverage.ts";
export type { Ghost } from "./observe/ghost.ts";
export type { Observation, Seen } from "./observe/observation.ts";
export { flavourNames } from "./plan/flavours/all-flavours.ts";
export { isPairMark, type Pair, pairMark, pairNamed } from "./plan/pairs.ts";
export { type Fault, type FaultKind, memberName, type Plan, type Selector } from "./plan/plan.ts";
export { pickInRotation } from "./plan/rotation.ts";
export { drawStorageTuning } from "./plan/settings.ts";
export { type SwarmOptions, swarmPlan } from "./plan/swarm.ts";
export {
  type HostedMachine,
  hasClusterHost,
  hostedMachine,
  rejectClusterHost,
} from "./plugin/cluster-host.ts";
export {
  ModuleShapeError,
  readMachineModule,
  readPluginModule,
  readWorkloadModule,
} from "./plugin/module-shape.ts";
export type { CustomUser, MakeCustomUser } from "./plugin/plugin.ts";
export { definePlugin, type PluginFault, type SimulationPlugin } from "./plugin/plugin.ts";
export {
  type ClientContext,
  type CommandCall,
  defineSimulatedMachine,
  defineWorkload,
  type QueryCall,
  type SimulatedMachine,
  type SimulatedWorkload,
  type TypedCall,
} from "./plugin/simulated-machine.ts";
export { StrayInputs } from "./plugin/stray-inputs.ts";
export { defineMachineWorkload, type MachineCall } from "./plugin/typed-machine.ts";
export { historyPage } from "./report/history-page.ts";
export { junitText, reportJson } from "./report/report-data.ts";
export { framePage, reportPage } from "./report/report-page.ts";
export { summarize } from "./report/report-summary.ts";
export {
  pairFlavourOf,
  type ReportInput,
  type RunRecord,
  RunRecordStore,
  recordOf,
  unfinishedRecord,
} from "./report/run-record.ts";
export { type Markup, markup } from "./report/web-page.ts";
export { findScenarios, scenarioNames } from "./scenario/built-in-scenarios.ts";
export { ScenarioError } from "./scenario/field-schemas.ts";
export {
  type Expectation,
  parseScenarios,
  readScenarios,
  type Scenario,
  scenarioOfFailure,
  writeScenario,
} from "./scenario/scenario.ts";
export { studyElections, studyLines } from "./study/election-study.ts";
export { attachHostDisk } from "./world/host-disk.ts";
export { JournalBackend, type RecordDamage } from "./world/journal-backend.ts";
export type { BegunProcess, ListenToProcess, Machine, ProcessListener } from "./world/machine.ts";
export { MachineDisk } from "./world/machine-disk.ts";
export type { Running } from "./world/subject.ts";
export { World } from "./world/world.ts";
