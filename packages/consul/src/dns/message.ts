/**
 * DNS messages (RFC 1035, RFC 6891): parses queries, and encodes responses within the client's size limit.
 */

import { type DecodedPacket, decode, encode, type OptAnswer, type Answer as PacketRecord } from "dns-packet";
import type { DnsRecord } from "./records.ts";
import type { Question, Reply } from "./resolver.ts";

/** Limits on UDP responses, whose source address is not verified. */
export type UdpLimits = {
  /** The largest response for clients that advertise a size. Other clients get 512 bytes. */
  readonly bytesMax: number;
  /** The most answer records for clients that advertise no size. */
  readonly answersMax: number;
};

const headerBytes = 12;
const plainBytesMax = 512;
const streamBytesMax = 65_535;
/** Records that a question may bring with it: one for EDNS, and signatures of some kinds. */
const recordsMax = 4;

const responseFlag = 0x8000;
const opcodeFlags = 0x7800;
const authoritativeFlag = 0x0400;
const truncatedFlag = 0x0200;
/** The flags that a response copies: opcode, recursion desired and checking disabled. */
const repeatedFlags = 0x7910;
const dnssecFlag = 0x8000;

const codes = { NOERROR: 0, FORMERR: 1, SERVFAIL: 2, NXDOMAIN: 3, NOTIMP: 4, REFUSED: 5 } as const;

/**
 * Responds to a message.
 *
 * @param carrier TCP responses have no UDP size limit
 * @param answer resolves the question; null means a server failure
 * @returns null if the message is not a query or is malformed, and gets no response
 */
export function respond(
  message: Buffer,
  carrier: "udp" | "tcp",
  limits: UdpLimits,
  answer: (question: Question) => Reply | null,
): Buffer | null {
  if (message.length < headerBytes || (message.readUInt16BE(2) & responseFlag) !== 0) return null;
  if ((message.readUInt16BE(2) & opcodeFlags) !== 0) return refuse(message, codes.NOTIMP);
  const [questions, ...others] = [4, 6, 8, 10].map((at) => message.readUInt16BE(at));
  // Checked before decoding, because the decoder allocates by the declared counts.
  if (questions !== 1 || others.reduce((sum, count) => sum + count, 0) > recordsMax)
    return refuse(message, codes.FORMERR);
  let packet: DecodedPacket;
  try {
    packet = decode(message);
  } catch {
    return null;
  }
  const [question] = packet.questions ?? [];
  if (question === undefined) return null;
  const name = question.name === "." ? "" : question.name;
  const plain = nameBytes(name);
  const asked = message.subarray(0, headerBytes + plain.length + typeAndClassBytes);
  // A label with a dot or with non-text bytes is ambiguous once it is decoded.
  if (!plain.equals(asked.subarray(headerBytes, -typeAndClassBytes))) return refuse(message, codes.FORMERR);
  const edns = packet.additionals?.find((record) => record.type === "OPT") ?? null;
  const writer = new ReplyWriter(asked, edns, carrier, limits);
  if (edns !== null && edns.ednsVersion !== 0) return writer.finish(codes.NOERROR);
  if (question.class !== "IN") return writer.finish(codes.REFUSED);
  if (question.type === "AXFR" || question.type === "IXFR") return writer.finish(codes.NOTIMP);
  const reply = answer({ name, type: question.type });
  if (reply === null) return writer.finish(codes.SERVFAIL);
  writer.write(reply);
  return writer.finish(codes[reply.code]);
}

/** Builds a response that has only a header. */
function refuse(message: Buffer, code: number): Buffer {
  const head = Buffer.alloc(headerBytes);
  head.writeUInt16BE(message.readUInt16BE(0), 0);
  head.writeUInt16BE((message.readUInt16BE(2) & repeatedFlags) | responseFlag | code, 2);
  return head;
}

/** Where messages are written, one after the other; copied when they are complete. */
const scratch = Buffer.alloc(streamBytesMax);

/** Writes as much of a response as fits, with name compression (RFC 1035 §4.1.4). */
class ReplyWriter {
  private readonly bytesMax: number;
  private readonly answersMax: number;
  /** Written last; its room is kept free. */
  private readonly edns: Buffer;
  private readonly questionEnd: number;
  private readonly counts = { answers: 0, authorities: 0, additionals: 0 };
  private at: number;
  private flags: number;

  /** @param asked the message up to the end of its question, which is repeated as it is */
  constructor(
    asked: Buffer,
    edns: OptAnswer | null,
    carrier: "udp" | "tcp",
    { bytesMax, answersMax }: UdpLimits,
  ) {
    const udpBytesMax = Math.max(plainBytesMax, Math.min(edns?.udpPayloadSize ?? 0, bytesMax));
    this.answersMax = carrier === "tcp" || edns !== null ? Number.POSITIVE_INFINITY : answersMax;
    this.edns = edns === null ? Buffer.alloc(0) : ednsBytes(edns, bytesMax);
    this.bytesMax = (carrier === "tcp" ? streamBytesMax : udpBytesMax) - this.edns.length;
    this.questionEnd = asked.length;
    this.at = asked.copy(scratch);
    this.flags = (asked.readUInt16BE(2) & repeatedFlags) | responseFlag;
  }

  write({ code, answers, domain, authority }: Reply): void {
    if (code !== "REFUSED") this.flags |= authoritativeFlag;
    /** The targets of SRV and NS records, and the offsets of their names. */
    const targets = new Map<string, { readonly at: number; readonly addresses: readonly DnsRecord[] }>();
    let owner = { at: headerBytes, name: "" };
    let left = this.answersMax;
    for (const { record, target } of answers) {
      const dataAt = this.at + ownerBytes + dataOffset;
      if ((record.type !== "CNAME" && left-- === 0) || !this.put(owner.at, record, owner.name)) {
        this.flags |= truncatedFlag;
        break;
      }
      this.counts.answers += 1;
      if (record.type === "CNAME") owner = { at: dataAt, name: record.data };
      const at = dataAt + (record.type === "SRV" ? srvHeadBytes : 0);
      if (target !== undefined && !targets.has(target.name))
        targets.set(target.name, { at, addresses: target.addresses });
    }
    // The domain is the suffix of the question's name: a length, its text, and the terminator.
    const domainAt = this.questionEnd - typeAndClassBytes - domain.length - 2;
    const isEmpty = this.counts.answers === 0 && (this.flags & truncatedFlag) === 0;
    if (isEmpty && authority !== null && this.put(domainAt, authority)) this.counts.authorities += 1;
    for (const [name, { at, addresses }] of targets) {
      // All addresses of a name or none: a client takes what it finds here for complete (RFC 2181 §9).
      const start = this.at;
      if (addresses.every((record) => this.put(at, record, name)))
        this.counts.additionals += addresses.length;
      else this.at = start;
    }
  }

  finish(code: number): Buffer {
    const { edns, counts } = this;
    scratch.writeUInt16BE(this.flags | code, 2);
    scratch.writeUInt16BE(counts.answers, 6);
    scratch.writeUInt16BE(counts.authorities, 8);
    scratch.writeUInt16BE(counts.additionals + (edns.length > 0 ? 1 : 0), 10);
    this.at += edns.copy(scratch, this.at);
    return Buffer.from(scratch.subarray(0, this.at));
  }

  /** Writes a record for the name at an offset. Returns false if it does not fit. */
  private put(nameAt: number, record: DnsRecord, name = ""): boolean {
    const bytes = bytesOf(record);
    // A pointer has 14 bits.
    const owner = nameAt < 2 ** 14 ? null : nameBytes(name);
    const length = owner?.length ?? ownerBytes;
    if (this.at + length + bytes.length > this.bytesMax) return false;
    if (owner === null) scratch.writeUInt16BE(0xc000 | nameAt, this.at);
    else owner.copy(scratch, this.at);
    this.at += length + bytes.copy(scratch, this.at + length);
    return true;
  }
}

/** A pointer to a name. */
const ownerBytes = 2;
/** Type, class, TTL and length precede a record's data; priority, weight and port precede the name in an SRV record. */
const dataOffset = 10;
const srvHeadBytes = 6;
const typeAndClassBytes = 4;

const encoded = new WeakMap<DnsRecord, Buffer>();

/** Encodes a record without its name. Service records are sent repeatedly. */
function bytesOf(record: DnsRecord): Buffer {
  return encoded.getOrInsertComputed(record, () =>
    recordBytes({ ...record, name: "." } as PacketRecord).subarray(1),
  );
}

function nameBytes(name: string): Buffer {
  return encode({ type: "query", questions: [{ name, type: "A" }] }).subarray(headerBytes, -4);
}

function recordBytes(record: PacketRecord): Buffer {
  return encode({ type: "response", answers: [record] }).subarray(headerBytes);
}

const clientSubnet = 8;
/** Family, two lengths, and the longest address. */
const clientSubnetBytesMax = 20;

/** The OPT record for an EDNS client. The client's subnet is ignored, so its scope is 0 (RFC 7871). */
function ednsBytes({ ednsVersion, flags, options }: OptAnswer, udpPayloadSize: number): Buffer {
  const subnet = options.find(({ code }) => code === clientSubnet)?.data;
  const isEchoed = subnet !== undefined && subnet.length >= 4 && subnet.length <= clientSubnetBytesMax;
  const data = Buffer.from(subnet ?? []);
  if (isEchoed) data[3] = 0;
  return recordBytes({
    type: "OPT",
    name: ".",
    udpPayloadSize,
    // The upper bits of BADVERS, 16; the only version is 0.
    extendedRcode: ednsVersion === 0 ? 0 : 1,
    ednsVersion: 0,
    flags: flags & dnssecFlag,
    flag_do: (flags & dnssecFlag) !== 0,
    options: isEchoed ? [{ code: clientSubnet, ip: undefined, data }] : [],
  });
}
