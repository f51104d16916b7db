/**
 * One log line in one shape, whatever its format: Quorate's JSON and text, zap's JSON and console format (etcd 3.4 and later),
 * capnslog (3.4 and earlier), and the formats of the libraries and scripts that write to the same log.
 */

import type { Level, Product } from "../event.ts";
import { firstOf, type LineFields, parseJsonFields, parseTextFields } from "./fields.ts";
import { parseTime, type Time } from "./time.ts";
import { levelNames, timeNames } from "./unwrap.ts";

export type { LineFields };

/** A line. */
export type Line = {
  readonly product: Product;
  /** `info` if the line has no level. */
  readonly level: Level;
  /** The name of the Quorate member that wrote it; empty in other lines. */
  readonly node: string;
  readonly time: Time | null;
  /**
   * `member`: a format of etcd or Quorate. `shared`: logrus or klog, which Kubernetes uses for everything else too.
   * `unknown`: text that any program may have written.
   */
  readonly format: "member" | "shared" | "unknown";
  /** Without time, level, caller and capnslog's package prefix. */
  readonly message: string;
  readonly fields: LineFields;
  /** Quorate puts these on every line; 0 elsewhere. */
  readonly term: number;
  readonly index: number;
};

const noFields: LineFields = {};

/** Parses an unwrapped line. `level` applies if the line has none. Returns null for JSON without a message. */
export function parseLine(content: string | LineFields, level = ""): Line | null {
  if (typeof content !== "string") return parseRecord(content, level);
  const text = content.trimEnd();
  if (text.startsWith("{")) return parseRecord(parseJsonFields(text), level) ?? parseUnknown(text, level);
  const ofReplica = parseReplicaText(text);
  if (ofReplica !== null) return ofReplica;
  // What Quorate or V8 prints when the process exits on an error, whatever the format of the log.
  if (text.startsWith("quorate: ") || /^FATAL ERROR: .*JavaScript heap/.test(text))
    return { ...etcdLine("unknown", null, "fatal", text), product: "quorate" };
  return (
    parseCallerFirst(text) ??
    parsePlain(text) ??
    parseQuorateText(text) ??
    parseZapConsole(text) ??
    parseLogrus(text) ??
    parseUnknown(text, level)
  );
}

function parseRecord(fields: LineFields, outerLevel: string): Line | null {
  const { msg, service, node, term, index } = fields;
  const message = msg ?? fields["message"];
  if (typeof message !== "string") return null;
  const time = parseTime(firstOf(fields, timeNames));
  const named = firstOf(fields, levelNames);
  const level = typeof named === "string" ? named : outerLevel;
  if (service === "quorate" && typeof node === "string") {
    const line = etcdLine("member", time, level, message, fields);
    return { ...line, product: "quorate", node, term: countOf(term), index: countOf(index) };
  }
  if (msg !== undefined || "caller" in fields || "local-member-id" in fields)
    return etcdLine("member", time, level, message, withErrorField(fields));
  return { ...parseUnknown(message, level), time, fields: withErrorField(fields) };
}

function withErrorField(fields: LineFields): LineFields {
  const renamed = fields["err"] ?? fields["error.message"];
  return renamed === undefined ? fields : { error: renamed, ...fields };
}

function countOf(value: unknown): number {
  return typeof value === "number" ? value : 0;
}

const quorateText =
  /^(\d\d:\d\d:\d\d\.\d{3}) (DEBUG|INFO|WARN|ERROR|FATAL) +(\S+) t(\d+) +i(\d+) +(?! )(.*)$/s;

/** `08:03:07.202 WARN  a t3 i14   message   name=value`. */
function parseQuorateText(text: string): Line | null {
  const match = quorateText.exec(text);
  if (match === null) return null;
  const [, time, level = "", node = "", term, index, rest = ""] = match;
  const first = rest.search(/ [a-zA-Z]\w*=/);
  const message = first < 0 ? rest : rest.slice(0, first).trimEnd();
  const fields = first < 0 ? noFields : parseTextFields(rest.slice(first));
  const line = etcdLine("member", parseTime(time), level, message, fields);
  return { ...line, product: "quorate", node, term: Number(term), index: Number(index) };
}

/** `quorate: message event=code name=value`, as `join()` logs by default. */
function parseReplicaText(text: string): Line | null {
  if (!text.startsWith("quorate: ") || !text.includes(" event=")) return null;
  const first = text.search(/ [a-zA-Z]\w*=/);
  const message = text.slice("quorate: ".length, first);
  const given = parseTextFields(text.slice(first));
  // The line omits an error that is part of its message.
  const fields = String(given["event"]).endsWith("-failed") ? { error: message, ...given } : given;
  return { ...etcdLine("unknown", null, "warn", message, fields), product: "quorate" };
}

const zapConsole =
  /^(?:(\d\S+(?: [\d:.]+)?)\s+)?(debug|info|warn|error|dpanic|panic|fatal)\s+(?:[\w.-]+\s+)?([\w.@/-]+\.go:\d+)\s+(\S.*)$/is;

/** `2026-12-20T00:32:20.123Z  info  raft  etcdserver/zap_raft.go:77  message  {"name": …}`. */
function parseZapConsole(text: string): Line | null {
  const match = zapConsole.exec(text);
  if (match === null) return null;
  const [, time, level = "", caller, rest = ""] = match;
  return consoleLine(time, level, caller, rest);
}

const callerFirst =
  /^(?:\[?(\d[\d/-]{9}[T ][\d:.,]+(?:Z|[+-]\d\d:?\d\d)?)\]?\s+)?\[([\w.@/-]+\.go:\d+)\]\s*\[?(debug|info|notice|warn(?:ing)?|error|d?panic|fatal|[CEWNIDT](?= \|))(?:\]|:| \||(?=\s))(.*)$/is;

/** `2026-12-20 00:32:20.123 [server.go:77] WARN message`, with the level in brackets or in capnslog's form too. */
function parseCallerFirst(text: string): Line | null {
  const match = callerFirst.exec(text);
  if (match === null) return null;
  const [, time, caller, level = "", rest = ""] = match;
  return consoleLine(time, level, caller, rest.trimStart().replace(packagePrefix, ""));
}

/** `rest` is the message, and perhaps its fields as JSON. */
function consoleLine(
  time: string | undefined,
  level: string,
  caller: string | undefined,
  rest: string,
): Line {
  const at = rest.search(/\s\{"/);
  const fields = { caller, ...(at < 0 ? noFields : parseJsonFields(rest.slice(at + 1))) };
  return etcdLine("member", parseTime(time), level, at < 0 ? rest : rest.slice(0, at).trimEnd(), fields);
}

const goTime = String.raw`(?<time>\d{4}[-/]\d\d[-/]\d\d \d\d:\d\d:\d\d(?:\.\d+)?)`;
const levelWord = "(?<level>DEBUG|INFO|WARN|WARNING|ERROR|PANIC|FATAL)";

/** What precedes the message in formats without fields. */
const headers: readonly (readonly [Line["format"], RegExp])[] = [
  // capnslog: 2026-12-20 00:32:20.123456 I | etcdserver:
  ["member", new RegExp(`^(?:${goTime} +)?(?<level>[CEWNIDT]) \\| (?:[\\w./-]+: )?`)],
  // The raft library: raft2026/12/20 00:32:20 INFO:
  ["member", new RegExp(`^raft ?${goTime} (?:${levelWord}: )?`)],
  // gRPC: WARNING: 2026/12/20 00:32:20, or the other way round
  ["member", new RegExp(`^${levelWord}: ${goTime} `)],
  ["member", new RegExp(`^${goTime} ${levelWord}: `)],
  // Bitnami's scripts: etcd 00:32:20.12 WARN  ==>
  ["member", new RegExp(`^etcd (?<time>\\d\\d:\\d\\d:\\d\\d\\.\\d+) +${levelWord} +==> `)],
  // klog: E1220 00:32:20.123456     812 file.go:12]
  ["shared", /^(?<level>[IWEF])(?<time>\d{4} \d\d:\d\d:\d\d\.\d+) +\d+ \S+\] /],
  // Go's standard logger
  ["unknown", new RegExp(`^${goTime} `)],
];

function parsePlain(text: string): Line | null {
  for (const [format, header] of headers) {
    const match = header.exec(text);
    if (match === null) continue;
    const { time, level = "" } = match.groups ?? {};
    const message = text.slice(match[0].length);
    if (format !== "unknown") return etcdLine(format, parseTime(time), level, message);
    return parseZapConsole(text) ?? { ...parseUnknown(message, ""), time: parseTime(time) };
  }
  return null;
}

/** `time="2026-12-20T00:32:20Z" level=warning msg="…"` or `WARN[0012] …`, as k3s and RKE2 write. */
function parseLogrus(text: string): Line | null {
  const terminal = /^(DEBU|INFO|WARN|ERRO|FATA|PANI)\[([^\]]*)\] /.exec(text);
  if (terminal !== null)
    return etcdLine("shared", parseTime(terminal[2]), terminal[1] ?? "", text.slice(terminal[0].length));
  if (!/^(?:time|ts|level)=/.test(text)) return null;
  const line = parseRecord(parseTextFields(text), "");
  if (line === null) return null;
  // k0s logs each line of etcd as the message of a line of its own.
  const inner = line.fields["component"] === "etcd" ? parseLine(line.message) : null;
  return inner === null
    ? { ...line, format: "shared" }
    : { ...inner, format: "member", time: inner.time ?? line.time };
}

const packagePrefix =
  /^(?:etcdserver|etcdmain|embed|rafthttp|raft|wal|snap|mvcc|auth|lease|compactor|discovery|pkg)(?:\/[\w/]+)?: /;
/** The first line of a Go program's crash report. */
export const crashStart = /^(?:panic|fatal error): /;

/** Text without a header. Under journald, capnslog writes this. */
function parseUnknown(text: string, level: string): Line {
  // The end of a JSON line whose beginning was cut off.
  const fields = text.includes('"msg":"') ? parseJsonFields(text) : noFields;
  const { msg, ts, level: own } = fields;
  if (typeof msg === "string")
    return etcdLine("unknown", parseTime(ts), typeof own === "string" ? own : level, msg, fields);
  return etcdLine("unknown", null, crashStart.test(text) ? "fatal" : level, text.replace(packagePrefix, ""));
}

/** Longer messages lose their middle: patterns match the beginning and the end, and may take quadratic time. */
const messageCharactersMax = 4096;

function etcdLine(
  format: Line["format"],
  time: Time | null,
  level: string,
  text: string,
  fields = noFields,
): Line {
  const half = messageCharactersMax / 2;
  const message = text.length > messageCharactersMax ? `${text.slice(0, half)}…${text.slice(-half)}` : text;
  return {
    product: "etcd",
    level: levelOf(level),
    node: "",
    time,
    format,
    message,
    fields,
    term: 0,
    index: 0,
  };
}

function levelOf(name: string): Level {
  if (name === "info") return "info";
  if (/^(?:f|p|c|dp|alert|emerg)/i.test(name)) return "fatal";
  if (/^e/i.test(name)) return "error";
  if (/^w/i.test(name)) return "warning";
  return /^(?:d$|deb|t)/i.test(name) ? "debug" : "info";
}
