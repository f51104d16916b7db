/** DNS wire messages: size limits, truncation and malformed queries. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { randomStream } from "@quorate/testkit/random";
import { decode, encode, type OptAnswer } from "dns-packet";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import { respond } from "../src/dns/message.ts";
import { DnsResolver, type Question } from "../src/dns/resolver.ts";
import { DnsKit } from "./dns-kit.ts";

const limits = { bytesMax: 1232, answersMax: 3 };
const codes = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"];

/** A question as a client sends it; `takes`: the bytes that it says it takes. */
function question(
  name: string,
  type: string,
  takes: number | null = null,
  more: Partial<OptAnswer> = {},
): Buffer {
  const edns: OptAnswer = {
    ...{ type: "OPT", name: ".", udpPayloadSize: takes ?? 0, extendedRcode: 0, ednsVersion: 0 },
    ...{ flags: 0, flag_do: false, options: [], ...more },
  };
  return encode({
    ...{ type: "query", id: 7, flags: 0x0100 },
    questions: [{ name, type: type as "A" }],
    additionals: takes === null ? [] : [edns],
  });
}

/** A registry with so many instances of `web`, each on a host of its own. */
function asker(count: number): (message: Buffer, carrier?: "udp" | "tcp") => Buffer | null {
  const kit = new DnsKit();
  for (let at = 0; at < count; at++)
    kit.register(`${at}`, { address: `10.1.${at >> 8}.${at & 255}`, port: 8000 });
  const resolver = new DnsResolver(kit, answerSettingsDefault);
  return (message, carrier = "udp") =>
    respond(message, carrier, limits, (asked: Question) => resolver.answer(asked));
}

/** How an answer looks from outside. */
function outline(answer: Buffer | null): string {
  if (answer === null) return "nothing";
  const { answers = [], additionals = [], flag_tc: isCut } = decode(answer);
  const glue = additionals.filter(({ type }) => type !== "OPT");
  return `${codes[answer.readUInt8(3) & 0xf]} ${answers.length}+${glue.length}${isCut ? " cut" : ""}`;
}

describe("a DNS response", () => {
  test("echoes the query's ID, RD flag and question, preserving case", () => {
    const message = question("wEb.SerVice.conSUL", "A", 1232);
    const answer = asker(1)(message);
    assert.ok(answer !== null);
    const end = message.length - 11;
    assert.deepEqual(answer.subarray(12, end), message.subarray(12, end));
    const { id, flag_aa, flag_rd, flag_ra, answers } = decode(answer);
    assert.deepEqual([id, flag_aa, flag_rd, flag_ra], [7, true, true, false]);
    assert.equal(answers?.[0]?.name, "wEb.SerVice.conSUL");
  });

  test("with fifty instances is truncated over UDP and complete over TCP", () => {
    const ask = asker(50);
    assert.equal(outline(ask(question("web.service.consul", "SRV"))), "NOERROR 3+3 cut");
    assert.equal(outline(ask(question("web.service.consul", "A"))), "NOERROR 3+0 cut");
    const message = question("web.service.consul", "SRV", 4096);
    const cut = ask(message);
    assert.match(outline(cut), /^NOERROR 2\d\+\d cut$/);
    assert.ok(cut !== null && cut.length <= 1232);
    assert.equal(outline(ask(message, "tcp")), "NOERROR 50+50");
    assert.equal(outline(ask(question("web.service.consul", "SRV"), "tcp")), "NOERROR 50+50");
    assert.equal(outline(ask(question("web.service.consul", "A", 1232))), "NOERROR 50+0");
  });

  test("fits the client's advertised size, which counts as at least 512 bytes", () => {
    const ask = asker(100);
    for (const [takes, most] of [
      [100, 512],
      [700, 700],
      [65_535, 1232],
    ] as const) {
      const answer = ask(question("web.service.consul", "A", takes));
      assert.ok(answer !== null && answer.length <= most && answer.length > most - 20, `${answer?.length}`);
      assert.match(outline(answer), /cut/);
    }
  });

  test("is truncated over TCP at 65,535 bytes", () => {
    const ask = asker(3000);
    const all = ask(question("web.service.consul", "A"), "tcp");
    assert.equal(outline(all), "NOERROR 3000+0");
    const cut = ask(question("web.service.consul", "SRV"), "tcp");
    assert.match(outline(cut), /^NOERROR 1\d{3}\+\d+ cut$/);
    assert.ok(cut !== null && cut.length <= 65_535 && cut.length > 65_400);
  });

  test("compresses names correctly at any offset", () => {
    const answer = asker(600)(question("web.service.consul", "SRV"), "tcp");
    assert.ok(answer !== null && answer.length > 2 ** 15);
    const { answers = [], additionals = [] } = decode(answer);
    const targets = answers.map((record) => (record.type === "SRV" ? record.data.target : ""));
    assert.deepEqual(new Set(additionals.map(({ name }) => name)), new Set(targets));
    assert.deepEqual(new Set(answers.map(({ name }) => name)), new Set(["web.service.consul"]));
    for (const record of additionals) {
      const hex = record.type === "A" ? Buffer.from(record.data.split(".").map(Number)).toString("hex") : "";
      assert.equal(record.name, `${hex}.addr.dc1.consul`);
    }
  });
});

describe("EDNS", () => {
  const optOf = (answer: Buffer | null): OptAnswer | undefined =>
    (answer === null ? [] : (decode(answer).additionals ?? [])).find((record) => record.type === "OPT");

  test("is used in the response if the query used it", () => {
    const ask = asker(1);
    assert.equal(optOf(ask(question("web.service.consul", "A"))), undefined);
    const { udpPayloadSize, flag_do } =
      optOf(ask(question("web.service.consul", "A", 4096, { flags: 0x8000 }))) ?? {};
    assert.deepEqual([udpPayloadSize, flag_do], [1232, true]);
    assert.notEqual(optOf(ask(question("no.service.consul", "A", 4096))), undefined);
  });

  test("supports only version 0", () => {
    const answer = asker(1)(question("web.service.consul", "A", 4096, { ednsVersion: 1 }));
    assert.equal(outline(answer), "NOERROR 0+0");
    const { extendedRcode, ednsVersion } = optOf(answer) ?? {};
    assert.deepEqual([extendedRcode, ednsVersion], [1, 0]);
  });

  test("marks a response as independent of the client's subnet", () => {
    const data = Buffer.from([0, 1, 24, 24, 10, 1, 2]);
    const options = [
      { code: 8, ip: undefined, data },
      { code: 12, length: 40 },
    ] as const;
    const [option, ...others] =
      optOf(asker(1)(question("web.service.consul", "A", 4096, { options: [...options] })))?.options ?? [];
    assert.deepEqual([option?.data, others], [Buffer.from([0, 1, 24, 0, 10, 1, 2]), []]);
    const long = [{ code: 8, ip: undefined, data: Buffer.alloc(200, 1) }] as const;
    const answer = asker(1)(question("web.service.consul", "A", 512, { options: [...long] }));
    assert.deepEqual(optOf(answer)?.options ?? [], []);
  });
});

describe("invalid DNS input", () => {
  const ask = asker(1);
  const message = question("web.service.consul", "A", 1232);
  const changed = (at: number, byte: number): Buffer => {
    const copy = Buffer.from(message);
    copy[at] = byte;
    return copy;
  };

  test("an unsupported or malformed query gets the matching error code", () => {
    assert.equal(outline(ask(question("example.com", "A"))), "REFUSED 0+0");
    assert.equal(outline(ask(question(".", "NS"))), "REFUSED 0+0");
    for (const type of ["AXFR", "IXFR"]) assert.equal(outline(ask(question("consul", type))), "NOTIMP 0+0");
    assert.equal(outline(ask(question("web.service.consul", "UNKNOWN_65"))), "NOERROR 0+0");
    const chaos = encode({ type: "query", questions: [{ name: "version.bind", type: "TXT", class: "CH" }] });
    assert.equal(outline(ask(chaos)), "REFUSED 0+0");
    // An order to update, and two questions at once.
    assert.equal(outline(ask(changed(2, 0x28))), "NOTIMP 0+0");
    assert.equal(outline(ask(changed(5, 2))), "FORMERR 0+0");
    // The dot is part of a label: the name has one less than it seems.
    const dotted = question("web.service.consul", "A");
    dotted[12] = 11;
    dotted[16] = 0x2e;
    assert.equal(outline(ask(dotted)), "FORMERR 0+0");
    const broken = respond(message, "udp", limits, () => null);
    assert.equal(outline(broken), "SERVFAIL 0+0");
  });

  test("a response packet or an incomplete header is dropped", () => {
    assert.equal(ask(changed(2, 0x81)), null);
    for (let end = 0; end < message.length; end++) {
      const answer = ask(message.subarray(0, end));
      assert.ok(answer === null || end >= 12, `${end}`);
    }
    // Room for a quarter of a million records would have to be made.
    assert.equal(outline(ask(Buffer.alloc(12, 0xff).fill(0, 2, 4))), "FORMERR 0+0");
  });

  test("randomly corrupted queries get a valid response or none", () => {
    const random = randomStream(3);
    for (let round = 0; round < 20_000; round++) {
      const noise = Buffer.from(message);
      for (let times = 1 + random.below(4); times > 0; times--)
        noise[random.below(noise.length)] = random.below(256);
      const answer = ask(noise);
      assert.ok(answer === null || (answer.length <= 1232 && decode(answer).flag_qr));
    }
  });
});
