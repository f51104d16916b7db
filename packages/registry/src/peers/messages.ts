/**
 * The registry messages between members. They are JSON, so that a newer member can add fields that an older one
 * ignores.
 */

import { decodeText, encodeText } from "@quorate/foundation/bytes";
import type { NodeId } from "@quorate/raft";
import { topicCharsMax } from "../index-table.ts";
import { bucketCount, digestLength } from "../records/digest.ts";
import { FieldReader, RegistryFormatError } from "../records/field-reader.ts";
import type { Health, RegistryRecord } from "../records/instance.ts";
import { nameCharsMax, readRecord } from "../records/read-record.ts";
import type { Mark } from "../records/version.ts";

/** Records in one message. */
export const recordsPerMessageMax = 100;
/** Characters of free text after which a message takes no more records: it must cross a slow link within the request timeout. */
const textCharsPerMessageMax = 512 * 1024;
/** After this many marks, a response ends with the current bucket. */
export const marksPerAnswerMax = 5000;
/** Indexes in one message. */
export const topicsPerMessageMax = 1000;
/** Heartbeats in one message. */
export const beatsPerMessageMax = 2000;

/** A heartbeat or a reported status. */
export type Beat = {
  readonly key: string;
  /** The incarnation that it refers to; null: any. */
  readonly fence: number | null;
  /** The check to update; null for all of the instance's checks that expect reports. */
  readonly check: string | null;
  readonly status: Health;
  /** Null keeps the previous output. */
  readonly output: string | null;
};

/** The result of a beat. `gone`: its incarnation has ended. `unknown`: there is no such instance or check. */
export type BeatVerdict = "taken" | "gone" | "unknown-instance" | "unknown-check";

/** An operator's change to an instance. Omitted fields are unchanged. */
export type Order = {
  /** The reason for maintenance; null ends it. */
  readonly maintenance?: string | null;
  readonly isDraining?: boolean;
  /** The incarnation to change. Default: the current one. */
  readonly fence?: number;
};

/** The sender's indexes. After a start, the sender also requests all of the receiver's. */
export type IndexesRequest = {
  readonly kind: "indexes";
  readonly floor: number;
  readonly topics: readonly (readonly [string, number])[];
  readonly wantsTable: boolean;
};

/** A request from one member to another. */
export type PeerRequest =
  | IndexesRequest
  /** Records that changed, or that a comparison found missing; `unreached` lists the members that the sender could not notify. */
  | {
      readonly kind: "push";
      readonly records: readonly RegistryRecord[];
      readonly unreached: readonly NodeId[];
      readonly wereMissed: boolean;
    }
  /** The mode of a namespace has changed: the receiver responds once it has applied the change. */
  | { readonly kind: "catch-up" }
  /** Requests the receiver's digest. */
  | { readonly kind: "digest" }
  /** Requests the differences in the named buckets within `[from, to)`. The response states how far it got. */
  | {
      readonly kind: "compare";
      readonly sums: readonly number[];
      /** Null: all. */
      readonly only: readonly number[] | null;
      readonly from: number;
      readonly to: number;
    }
  | { readonly kind: "fetch"; readonly keys: readonly string[] }
  /** At `timeoutUs`, in microseconds since 1970, the sender stops waiting and applies them itself. */
  | { readonly kind: "beats"; readonly beats: readonly Beat[]; readonly timeoutUs: number }
  /** Changes an instance that the receiver owns. */
  | { readonly kind: "order"; readonly key: string; readonly order: Order; readonly timeoutUs: number }
  /** Releases the protected instances of this service that the receiver owns. */
  | { readonly kind: "release"; readonly namespace: string; readonly service: string }
  /** Requests the time since the receiver last heard from this member. */
  | { readonly kind: "hears"; readonly member: NodeId }
  /** Requests a health check of this instance from the receiver. */
  | { readonly kind: "probe"; readonly key: string }
  /** Requests the service's subscribers that were not notified in time of this instance's drain or removal. */
  | { readonly kind: "told"; readonly key: string; readonly service: string; readonly waitMs: number };

/** Encodes a request or a response. */
export function encodeMessage(message: object): Uint8Array {
  return encodeText(JSON.stringify(message));
}

/** How many of some records, from the first, go into one message; at least one. A missing record counts, and has no size. */
export function countForMessage(records: readonly (RegistryRecord | undefined)[]): number {
  let [count, chars] = [0, 0];
  for (const record of records) {
    if (count === recordsPerMessageMax || chars >= textCharsPerMessageMax) break;
    count++;
    if (record?.kind !== "instance") continue;
    for (const tag of record.tags) chars += tag.length + 3;
    for (const { output } of record.checks) chars += output.length;
    for (const value of Object.values(record.meta)) chars += value.length;
  }
  return count;
}

/** Reads a request; null if this member does not know its kind. @throws RegistryFormatError */
export function readQuestion(bytes: Uint8Array): PeerRequest | null {
  const fields = fieldsOf(bytes);
  const kind = fields.text("kind", 20);
  switch (kind) {
    case "push":
      return {
        kind,
        records: readRecords(fields),
        unreached: fields.list("unreached", 100, readCount),
        wereMissed: fields.flag("wereMissed"),
      };
    case "catch-up":
    case "digest":
      return { kind };
    case "compare":
      return {
        kind,
        sums: readSums(fields),
        only: fields.optional("only", () => fields.list("only", bucketCount, readBucket)),
        from: fields.count("from", bucketCount),
        to: fields.count("to", bucketCount),
      };
    case "fetch":
      return { kind, keys: fields.list("keys", recordsPerMessageMax, readKey) };
    case "beats":
      return {
        kind,
        beats: fields.list("beats", beatsPerMessageMax, readBeat),
        timeoutUs: fields.count("timeoutUs"),
      };
    case "order":
      return {
        kind,
        key: fields.text("key", keyCharsMax),
        order: readOrder(fields.optional("order", (value) => value)),
        timeoutUs: fields.count("timeoutUs"),
      };
    case "release":
      return {
        kind,
        namespace: fields.text("namespace", nameCharsMax),
        service: fields.text("service", nameCharsMax),
      };
    case "indexes":
      return {
        kind,
        floor: fields.count("floor"),
        topics: fields.list("topics", topicsPerMessageMax, readTopic),
        wantsTable: fields.flag("wantsTable"),
      };
    case "hears":
      return { kind, member: fields.count("member") };
    case "probe":
      return { kind, key: fields.text("key", keyCharsMax) };
    case "told":
      return {
        kind,
        key: fields.text("key", keyCharsMax),
        service: fields.text("service", nameCharsMax),
        waitMs: fields.count("waitMs", waitMsMax),
      };
    default:
      return null;
  }
}

/** A view of the fields of a response. @throws RegistryFormatError */
export function fieldsOf(bytes: Uint8Array): FieldReader {
  let value: unknown;
  try {
    value = JSON.parse(decodeText(bytes) ?? "");
  } catch (error) {
    throw new RegistryFormatError(`a message from a peer is not valid JSON: ${String(error)}`);
  }
  return new FieldReader(value, "message");
}

/** Reads `sums`, a digest. @throws RegistryFormatError */
export function readSums(fields: FieldReader): readonly number[] {
  return fields.list("sums", digestLength, readCount);
}

/** Reads the number of a bucket. @throws RegistryFormatError */
export function readBucket(value: unknown, path: string): number {
  return new FieldReader({ value }, path).count("value", bucketCount - 1);
}

/** Reads `records`. @throws RegistryFormatError */
export function readRecords(fields: FieldReader): readonly RegistryRecord[] {
  return fields.list("records", recordsPerMessageMax, readRecord);
}

/** Reads `marks`: pairs of a key and its mark. @throws RegistryFormatError */
export function readMarks(fields: FieldReader): readonly (readonly [string, Mark])[] {
  return fields.list("marks", 100 * marksPerAnswerMax, (value, path) => {
    const mark = new FieldReader(value, path);
    return [
      mark.text("key", keyCharsMax),
      {
        fence: mark.count("fence"),
        seq: mark.count("seq"),
        owner: mark.count("owner"),
        changedUs: mark.count("changedUs"),
        isFinal: mark.flag("isFinal"),
      },
    ] as const;
  });
}

/** The longest wait that a request may specify. */
const waitMsMax = 600_000;
const keyCharsMax = nameCharsMax * 2 + 1;

function readOrder(value: unknown): Order {
  const fields = new FieldReader(value, "order");
  const isDraining = fields.optional("isDraining", () => fields.flag("isDraining"));
  const hasMaintenance = typeof value === "object" && value !== null && "maintenance" in value;
  return {
    ...fields.optional("fence", () => ({ fence: fields.count("fence") })),
    ...(isDraining === null ? {} : { isDraining }),
    ...(hasMaintenance
      ? { maintenance: fields.optional("maintenance", () => fields.text("maintenance", 512)) }
      : {}),
  };
}

function readCount(value: unknown, path: string): number {
  return new FieldReader({ value }, path).count("value");
}

function readTopic(value: unknown, path: string): readonly [string, number] {
  const [topic, index] = Array.isArray(value) ? (value as readonly unknown[]) : [];
  const fields = new FieldReader({ topic, index }, path);
  return [fields.text("topic", topicCharsMax), fields.count("index")];
}

function readKey(value: unknown, path: string): string {
  return new FieldReader({ value }, path).text("value", keyCharsMax);
}

function readBeat(value: unknown, path: string): Beat {
  const fields = new FieldReader(value, path);
  return {
    key: fields.text("key", keyCharsMax),
    fence: fields.optional("fence", () => fields.count("fence")),
    check: fields.optional("check", () => fields.text("check", nameCharsMax)),
    status: fields.choice("status", ["passing", "warning", "critical"]),
    output: fields.optional("output", () => fields.text("output", 4096)),
  };
}
