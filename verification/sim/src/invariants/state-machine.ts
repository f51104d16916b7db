/**
 * The requirements on a custom state machine (D1 to D4). D5, agreement with its model, is checked after the run.
 */

import type { NodeId } from "@quorate/raft";
import type { Checker } from "./checker.ts";

/** What came of an index at the first member that looked. */
type First = { readonly node: NodeId; readonly digest: string };

/**
 * D1: the machine is deterministic: after the same commands, every incarnation of every member has the same state (thesis
 * §3.2, the replicated state machine). Checked at every digest. Any nondeterministic input that the machine used is
 * reported as the likely cause.
 */
export function machineDeterminismChecker(): Checker {
  const firsts = new Map<number, First>();
  const strayed = new Set<string>();
  return {
    id: "D1",
    title: "the machine is deterministic",
    kinds: ["applied", "machine-strayed", "machine-threw"],
    see(observation) {
      if (observation.kind === "machine-strayed") {
        strayed.add(observation.what);
        return null;
      }
      // A typed machine's members also compare changes that no digest has shown yet.
      if (observation.kind === "machine-threw" && observation.message.startsWith("the outcomes of entries"))
        return `member ${observation.node} found that ${observation.message.split(". ")[0]}: the machine is not deterministic${hint(strayed)}`;
      if (observation.kind !== "applied" || observation.digest === "") return null;
      const { node, digest, entry } = observation;
      const first = firsts.get(entry.index);
      if (first === undefined) {
        firsts.set(entry.index, { node, digest });
        return null;
      }
      if (first.digest === digest) return null;
      const who = first.node === node ? "an earlier incarnation of the same member" : `member ${first.node}`;
      return `member ${node} gave digest ${digest} at index ${entry.index}, ${who} ${first.digest}: the machine is not deterministic${hint(strayed)}`;
    },
  };
}

/** Describes the nondeterministic inputs that a machine used while applying commands. */
function hint(strayed: ReadonlySet<string>): string {
  if (strayed.size === 0)
    return ". Does its state depend on how commands are grouped into batches, on the order of a Map, Set or sort, or on something outside of the machine?";
  return `. While it applied commands it called ${[...strayed].join(", ")}: put such values into the command`;
}

/** States of indexes, in the order of the log. */
type Known = { readonly index: number; readonly digest: string };

/**
 * D2: a snapshot contains the whole state (Raft §7): a new machine restored from it has the same digest, and so has a
 * member that continues from it.
 */
export function wholeMachineSnapshotsChecker(): Checker {
  const applied: Known[] = [];
  return {
    id: "D2",
    title: "a snapshot carries the whole state",
    kinds: ["applied", "machine-snapshot", "replicated"],
    see(observation) {
      const { node } = observation;
      switch (observation.kind) {
        case "applied": {
          const { index } = observation.entry;
          if (index > (applied.at(-1)?.index ?? 0)) applied.push({ index, digest: observation.digest });
          return null;
        }
        case "machine-snapshot": {
          const { index, digest, restored } = observation;
          if (digest === restored) return null;
          const when = index === 0 ? "" : ` at index ${index}`;
          return `member ${node} has digest ${digest}${when}, but a new machine restored from its snapshot has ${restored}: the snapshot omits some state, or restore does not load it`;
        }
        case "replicated": {
          if (observation.by !== "restored") return null;
          // Of machine, sessions and members together; the machine's comes first.
          const [digest = ""] = observation.digest.split(".");
          const before = applied.findLast(({ index }) => index <= observation.index);
          if (before === undefined || before.digest === "" || before.digest === digest) return null;
          return `member ${node} restored the snapshot at index ${observation.index} and has digest ${digest}; members that applied the commands had ${before.digest}: the snapshot was modified after it was taken, or restore does not load all of it`;
        }
        default:
          return null;
      }
    },
  };
}

type FirstResult = { readonly node: NodeId; readonly result: string };

/** D3: a command has the same result in every incarnation of every member, so it does not matter which member responds. */
export function sameMachineResultsChecker(): Checker {
  const firsts = new Map<number, FirstResult>();
  const strayed = new Set<string>();
  return {
    id: "D3",
    title: "results are the same everywhere",
    kinds: ["machine-result", "machine-strayed"],
    see(observation) {
      if (observation.kind === "machine-strayed") strayed.add(observation.what);
      if (observation.kind !== "machine-result") return null;
      const { node, index, result } = observation;
      const first = firsts.get(index);
      if (first === undefined) {
        firsts.set(index, { node, result });
        return null;
      }
      if (first.result === result) return null;
      const who = first.node === node ? "an earlier incarnation of the same member" : `member ${first.node}`;
      return `member ${node} gave ${abridged(result)} for the command at index ${index}, ${who} ${abridged(first.result)}: the machine is not deterministic${hint(strayed)}`;
    },
  };
}

const shownMax = 80;

function abridged(text: string): string {
  return text.length <= shownMax ? text : `${text.slice(0, shownMax)}…`;
}

const remedy =
  ". Snapshot chunks may be split anywhere, even inside a character, and their buffers are reused: copy each chunk, and join them in finish()";

/**
 * D4: the machine never throws. An invalid command must produce a result, the same on every member. An exception would
 * crash every member that reaches the entry, and again after every restart.
 */
export function machineNeverThrowsChecker(): Checker {
  return {
    id: "D4",
    title: "the machine never throws",
    kinds: ["machine-threw"],
    see(observation) {
      if (observation.kind !== "machine-threw") return null;
      const { node, what, index, message } = observation;
      const when =
        index === 0
          ? ""
          : what === "apply" || what === "results.encode"
            ? ` at index ${index}`
            : ` after index ${index}`;
      return `on member ${node} ${what}() threw${when}: ${message}${what === "restore" ? remedy : ""}`;
    },
  };
}
