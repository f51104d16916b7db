/**
 * Reads log lines and returns events: who wrote each line, when, and what it means. Time is linear in the size of the logs, and
 * memory is bounded.
 *
 * A line passes through `lines/` (its format), `reading/authorship.ts` (is it a member's?), a vocabulary (its meaning),
 * `reading/writer.ts` (its time and section) and `reading/event-store.ts`. At the end, `reading/members.ts` names the members.
 */

import type { LogEvent, Product } from "./event.ts";
import { type Assembled, Assembler } from "./lines/assembler.ts";
import type { Line } from "./lines/line.ts";
import { Rank } from "./lines/time.ts";
import { ownText } from "./own-text.ts";
import { type Author, authorOf, systemLine, withImpliedLevel } from "./reading/authorship.ts";
import { EventStore } from "./reading/event-store.ts";
import { identityOf, PeerNames } from "./reading/identity.ts";
import { assembleMembers, type ReadMember } from "./reading/members.ts";
import { type Gap, otherProgramsName } from "./reading/section.ts";
import { Writer } from "./reading/writer.ts";
import { etcdRows } from "./vocabulary/etcd.ts";
import { QuorateVocabulary } from "./vocabulary/quorate.ts";
import { systemRows } from "./vocabulary/system.ts";
import { type Meaning, Vocabulary } from "./vocabulary/vocabulary.ts";

export type { Gap, ReadMember };

/** Everything that was read. */
export type ReadLogs = {
  readonly members: readonly ReadMember[];
  /** Member by member; those of one file are in the order in which they happened. */
  readonly events: readonly LogEvent[];
  /** Member IDs by name, also of members whose logs are missing. */
  readonly ids: ReadonlyMap<string, string>;
  /** The number of lines that are not empty. */
  readonly lines: number;
  /** The number of lines that are not a member's: other programs' lines, stack traces, fragments. */
  readonly unknownLines: number;
  /**
   * Null if all events fit in memory. Otherwise events before this time (milliseconds since 1970) were dropped, except for fatal
   * errors, known problems, and each member's state at that time.
   */
  readonly detailFromMs: number | null;
  /** Whether there are lines of Quorate, and none of them has an event code. */
  readonly lacksEventCodes: boolean;
};

/** Settings of a {@link LogReader}. */
export type LogReaderOptions = {
  /** Only lines in this span yield events: milliseconds since 1970, both inclusive. A timestamp without a zone is read as UTC. */
  readonly sinceMs?: number;
  readonly untilMs?: number;
  /** The number of events to keep in memory. Default: 50,000. */
  readonly eventsMax?: number;
  /** Timestamps without a year are taken to be from the year before this time. Default: now. */
  readonly nowMs?: number;
};

/** The writers of one host, pod or container in one file. */
type Stream = { readonly writers: Map<string, Writer>; latest: Writer | null };
type File = { readonly name: string; readonly streams: Map<string, Stream> };

/** An event refers to its line, and so to the chunk of input around it, for at most this many characters of input. */
const settleCharacters = 256 * 1024;
const unrecognized: Meaning = { kind: "unrecognized", problem: "", told: {} };
/** The key of the writer that collects other programs' errors. */
const otherPrograms = "\n";

/** Reads logs: the lines of one {@link file} after the other, then {@link finish}. */
export class LogReader {
  private readonly vocabularies = {
    quorate: new QuorateVocabulary(),
    etcd: new Vocabulary(etcdRows),
    system: new Vocabulary(systemRows),
  };
  private readonly options: Required<LogReaderOptions>;
  private readonly store: EventStore;
  private readonly peers = new PeerNames();
  private readonly assemblers: Assembler[] = [];
  private readonly writers: Writer[] = [];
  private lines = 0;
  private memberLines = 0;
  /** Null until a line of Quorate is read. */
  private hasEventCodes: boolean | null = null;
  private unsettledCharacters = 0;

  constructor(options: LogReaderOptions = {}) {
    const { sinceMs = -Infinity, untilMs = Infinity, eventsMax = 50_000, nowMs = Date.now() } = options;
    this.options = { sinceMs, untilMs, eventsMax, nowMs };
    this.store = new EventStore(eventsMax);
  }

  /**
   * Begins a file, and returns the function that takes its lines in order, without their line endings. That function throws a
   * RangeError if the logs come from more than 10,000 files, hosts and members.
   */
  file(name: string): (text: string) => void {
    const file: File = { name, streams: new Map() };
    const assembler = new Assembler((assembled) => this.take(assembled, file));
    this.assemblers.push(assembler);
    return (text) => {
      if (text !== "") this.lines++;
      // A log that was copied from a web page has no-break spaces.
      assembler.take(text.replaceAll("\u00a0", " "));
      this.unsettledCharacters += text.length;
      if (this.unsettledCharacters < settleCharacters) return;
      this.unsettledCharacters = 0;
      this.store.settle();
    };
  }

  /** The number of members' lines so far. Reading it ends a stack trace or other multi-line entry, so read it between files. */
  get knownLines(): number {
    this.assemblers.at(-1)?.flush();
    return this.memberLines;
  }

  /** Returns what was read. Call it once, after the last line. */
  finish(): ReadLogs {
    for (const assembler of this.assemblers) assembler.flush();
    // Logs without a year, a date or any time are placed next to the log with the most complete timestamps.
    const [reference] = this.writers
      .filter(({ section }) => section.lines > 0)
      .sort((one, other) => other.clock.rank - one.clock.rank || other.section.lastMs - one.section.lastMs);
    for (const writer of this.writers) {
      if (reference !== undefined && writer.clock.rank < reference.clock.rank)
        writer.shift(writer.clock.shiftTowards(reference.section.lastMs));
      writer.finish();
    }
    return {
      ...assembleMembers(this.store.finish(), this.peers.names()),
      lines: this.lines,
      unknownLines: this.lines - this.memberLines,
      detailFromMs: this.store.detailFromMs,
      lacksEventCodes: this.hasEventCodes === false,
    };
  }

  private take({ line: parsed, wrapper, number }: Assembled, file: File): void {
    const author = authorOf(parsed, wrapper.program);
    let line = author === "system" ? systemLine(parsed) : parsed;
    const latest = file.streams.get(wrapper.stream)?.latest;
    const product = author === "system" ? (latest?.section.product ?? line.product) : line.product;
    let meaning = this.meaningOf(line, author, product);
    const isKnown = meaning !== null || author === "member";
    if (meaning === null) {
      line = withImpliedLevel(line);
      const isError = line.level === "error" || line.level === "fatal";
      if (isError || (line.level === "warning" && author !== "other")) meaning = unrecognized;
      else if (!isKnown) return;
    }
    if (isKnown) this.memberLines++;

    const key =
      author === "other" ? otherPrograms : line.node || (author === "member" ? wrapper.program : "");
    const writer = this.writerOf(file, wrapper.stream, key);
    const { atMs, shiftMs, isStepBack, isExact } = writer.clock.read(line.time, wrapper.time);
    if (shiftMs !== 0) writer.shift(shiftMs);
    const identity = identityOf(line, meaning?.told.self ?? "", meaning?.kind === "started");
    writer.identify(identity, isStepBack && author !== "other" && line.format !== "shared");
    if (line.product === "etcd") this.peers.learn(line);
    const { section } = writer;
    if (line.product === "quorate") {
      section.product = "quorate";
      this.hasEventCodes ||= "event" in line.fields;
    }
    if (author === "member" && !isExact) section.hasZone = false;
    section.isMember ||= isKnown || (author === "possible" && line.level === "fatal");
    const isEcho = writer.isEcho(line, author, meaning);
    if (writer.clock.rank > Rank.timeOfDay && (atMs < this.options.sinceMs || atMs > this.options.untilMs))
      return;

    const place = { file: file.name, line: number };
    const isSigned = identity.id !== "" || line.node !== "";
    writer.count(line, atMs, place, isSigned);
    if (meaning === null || meaning.kind === "routine" || isEcho) return;
    const { kind, problem, told } = meaning;
    const { peer = "", term = line.term, index = line.index, ms = 0, detail = "" } = told;
    const { level } = line;
    this.store.add(
      section,
      {
        kind,
        level,
        problem,
        atMs,
        place,
        term,
        index,
        peer,
        ms,
        detail,
        text: "",
        count: 1,
        repeatsForMs: 0,
        isSigned,
        repeatKey: 0,
      },
      line,
    );
  }

  private meaningOf(line: Line, author: Author, product: Product): Meaning | null {
    if (author === "other") return null;
    if (author !== "system") return this.vocabularies[product].meaningOf(line);
    // The catalogue of known problems may identify the cause of the exit.
    const known = this.vocabularies[product].meaningOf(line);
    return known !== null && known.problem !== "" ? known : this.vocabularies.system.meaningOf(line);
  }

  /** The writer of a Quorate member's name or a program's. Lines with neither (`key` is empty) go to the one that wrote last. */
  private writerOf(file: File, name: string, key: string): Writer {
    let stream = file.streams.get(name);
    if (stream === undefined) {
      stream = { writers: new Map(), latest: null };
      file.streams.set(ownText(name), stream);
    }
    let writer = key === "" ? (stream.latest ?? undefined) : stream.writers.get(key);
    if (writer === undefined) {
      // Lines that came before the first one with a name belong to that writer.
      const unnamed = key === otherPrograms ? undefined : stream.writers.get("");
      writer = unnamed ?? new Writer(file.name, name, this.store, this.options.nowMs);
      if (unnamed === undefined) this.writers.push(writer);
      else stream.writers.delete("");
      if (key === otherPrograms) writer.section.name = otherProgramsName;
      stream.writers.set(ownText(key), writer);
    }
    if (key !== otherPrograms) stream.latest = writer;
    return writer;
  }
}
