/**
 * Fuzz test of the payloads of requests, responses and inquiries between members.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { FormatError } from "@quorate/foundation/record-reader";
import { emptyConfState, makeEntry } from "@quorate/raft";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import {
  decodeBootstrapRequest,
  decodeBootstrapResponse,
  encodeBootstrapRequest,
  encodeBootstrapResponse,
} from "../src/cluster/bootstrap.ts";
import { answerLookUp, decodeLookUpAnswer, decodeLookUpQuestion } from "../src/cluster/look-up.ts";
import {
  decodePlacement,
  decodeProposals,
  decodeReply,
  encodePlacement,
  encodeProposals,
  encodeReply,
} from "../src/peer-requests.ts";
import {
  decodeFragment,
  decodeRepairRequest,
  decodeRepairStatus,
  encodeFragment,
  encodeRepairRequest,
  encodeRepairStatus,
} from "../src/repair/messages.ts";

const link = { index: 300, term: 0, nextTerm: 3 };
const bytes = Uint8Array.of(1, 2, 3);
const failure = definiteError("no-leader", "no leader is known");
const member = { id: 1, name: "a", addresses: ["a:2380"], clientUrls: [], attributes: {}, role: "voter" };

/** Decoders, each with a valid input: bytes, or a value that is sent as JSON. */
const samples: readonly (readonly [(payload: Uint8Array) => unknown, object])[] = [
  [decodeProposals, encodeProposals(3, [bytes, bytes], bytes)],
  [decodePlacement, encodePlacement({ index: 300, term: 3 })],
  [decodePlacement, encodePlacement(failure)],
  [decodeReply, encodeReply(failure)],
  [decodeBootstrapRequest, encodeBootstrapRequest({ chooses: true, list: 300 })],
  [
    decodeBootstrapResponse,
    encodeBootstrapResponse({
      isKnown: true,
      stage: "born",
      incarnation: 300,
      follows: 1,
      isOtherList: false,
    }),
  ],
  [
    (payload) => answerLookUp(decodeLookUpQuestion(payload), [], emptyConfState),
    { addresses: ["a:2380", "http://[::1]:2380"] },
  ],
  [(payload) => decodeRepairRequest(payload, 5), encodeRepairRequest({ kind: "entries", link, count: 9 }, 5)],
  [
    decodeRepairStatus,
    encodeRepairStatus({ incarnation: 5, stage: "running", applied: 300, leaderLast: link }),
  ],
  [
    (payload) => decodeFragment(payload, link),
    encodeFragment({ before: { index: 299, term: 2 }, entries: [makeEntry(0, 3, 300, bytes)] }),
  ],
  [decodeLookUpAnswer, { ids: [1], members: [member] }],
];

fuzz("member-requests", { cases: 1000, rejections: [FormatError] }, () => (mutator) => {
  const [decode, valid] = mutator.pick(samples);
  decode(
    valid instanceof Uint8Array
      ? mutator.bytes(valid)
      : mutator.sometimes(3, Buffer.from(mutator.json(valid))),
  );
});
