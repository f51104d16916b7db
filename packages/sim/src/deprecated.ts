/**
 * Former names of this package's exports, kept for programs that use them.
 */

import type { LinkFault } from "@quorate/testkit/machine";
import type { ExperimentOptions } from "./campaign/experiment.ts";
import { unreportedRunsMax } from "./campaign/pair-memory.ts";
import type { RunStatistics } from "./campaign/simulation.ts";
import { faultyLinks } from "./faults/network-faults.ts";
import type { ClientContext } from "./plugin/simulated-machine.ts";
import { RunRecordStore } from "./report/run-record.ts";

/** @deprecated Use {@link ExperimentOptions}. */
export type ExperimentParts = ExperimentOptions;

/** @deprecated Use {@link RunRecordStore}. */
export type RecordKeeper = RunRecordStore;

/** @deprecated Use {@link RunStatistics}. */
export type RunFigures = RunStatistics;

/** @deprecated Use {@link LinkFault}. */
export type WayFault = LinkFault;

/** @deprecated Use {@link faultyLinks}. */
export const faultyWays = faultyLinks;

/** @deprecated Use {@link ClientContext}. */
export type ClientTurn = ClientContext;

/** @deprecated Use {@link unreportedRunsMax}. */
export const untoldRunsMax = unreportedRunsMax;
/** @deprecated Use {@link RunRecordStore}. */
export const RecordKeeper = RunRecordStore;
