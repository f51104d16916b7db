/**
 * Fetches dashboard data from other members over the peer links. A member that cannot be reached directly is queried
 * through a third, so that a broken or one-way link does not hide a running member.
 */

import type { Reading } from "@quorate/doctor";
import { errorMessage } from "@quorate/foundation";
import { definiteError } from "@quorate/member";
import type { StoreMember } from "@quorate/store-member";
import type { HistoryView, MemberView } from "../view.ts";

/** The data that the doctor needs from a member. */
export type ReadingView = Pick<Reading, "status" | "readMs" | "readError" | "limits"> & {
  /** In the text format of Prometheus. */
  readonly metrics: string;
};

/** The response type of each kind of query. */
export type QueryResponses = {
  readonly view: MemberView;
  readonly history: HistoryView;
  readonly reading: ReadingView;
};

/** A query. `afterMs` applies only to the history. */
export type Query<Kind extends keyof QueryResponses = keyof QueryResponses> = {
  readonly kind: Kind;
  readonly afterMs: number;
};

/** The outcome of a query to one member. */
export type QueryOutcome<Answer> =
  | { readonly ok: true; readonly answer: Answer; readonly via: number }
  | { readonly ok: false; readonly error: string };

/** The JSON form of a query. With `to`, the receiver relays it. */
type SentQuery = Query & { readonly to?: number };

const timeoutMs = 1000;
/** Shorter, so that a relaying member can still respond in time. */
const passedTimeoutMs = 700;
/** The number of members that are tried as relays. */
const messengersMax = 2;

/** Queries the cluster's members for dashboard data. */
export class PeerQueries {
  private readonly storeMember: StoreMember;
  private readonly respondLocally: (question: Query) => Promise<object>;

  /** `respondLocally` handles the queries that are addressed to this member. */
  constructor(storeMember: StoreMember, respondLocally: (question: Query) => Promise<object>) {
    this.storeMember = storeMember;
    this.respondLocally = respondLocally;
    storeMember.serveNeighbours(async (_peer, bytes) => {
      const question = readQuestion(bytes);
      if (question === null)
        throw definiteError("refused", "this member does not support that query; upgrade it");
      const { to, ...own } = question;
      if (to !== undefined && to !== storeMember.member.id) return this.send(to, own, passedTimeoutMs);
      return Buffer.from(JSON.stringify(await respondLocally(own)));
    }, "dashboard");
  }

  /** Queries all members, including this one. Never rejects. */
  async ask<Kind extends keyof QueryResponses>(
    questionFor: (member: number) => Query<Kind>,
  ): Promise<ReadonlyMap<number, QueryOutcome<QueryResponses[Kind]>>> {
    const { member } = this.storeMember;
    const ids = member.members().flatMap(({ id }) => (member.hasDeparted(id) ? [] : id));
    const results = new Map(
      await Promise.all(
        ids.map(async (id) => [id, await this.queryOne<Kind>(id, id, questionFor(id))] as const),
      ),
    );
    const messengers = ids.filter((id) => id !== member.id && results.get(id)?.ok === true);
    await Promise.all(
      ids.map(async (id) => {
        if (results.get(id)?.ok === true || messengers.length === 0) return;
        const tries = messengers
          .slice(0, messengersMax)
          .map((messenger) => this.queryOne<Kind>(messenger, id, questionFor(id)));
        const found = (await Promise.all(tries)).find(({ ok }) => ok);
        if (found !== undefined) results.set(id, found);
      }),
    );
    return results;
  }

  private async queryOne<Kind extends keyof QueryResponses>(
    receiver: number,
    to: number,
    question: Query<Kind>,
  ): Promise<QueryOutcome<QueryResponses[Kind]>> {
    try {
      if (to === this.storeMember.member.id)
        return { ok: true, answer: (await this.respondLocally(question)) as QueryResponses[Kind], via: to };
      const bytes = await this.send(receiver, receiver === to ? question : { ...question, to }, timeoutMs);
      return {
        ok: true,
        answer: JSON.parse(Buffer.from(bytes).toString()) as QueryResponses[Kind],
        via: receiver,
      };
    } catch (error) {
      return { ok: false, error: reasonOf(error) };
    }
  }

  private send(receiver: number, question: SentQuery, limitMs: number): Promise<Uint8Array> {
    const bytes = Buffer.from(JSON.stringify(question));
    return this.storeMember.askNeighbour(receiver, bytes, limitMs, "dashboard");
  }
}

/** Describes a failed query, without the member's numeric ID. */
function reasonOf(error: unknown): string {
  const text = errorMessage(error);
  return text.replace(/^member \d+ did not (?:answer|respond): /, "").replace(/ to member \d+/, "");
}

/** Parses a query. Returns null for one that this version does not know. */
function readQuestion(bytes: Uint8Array): SentQuery | null {
  const { kind, afterMs, to } = JSON.parse(Buffer.from(bytes).toString()) as Partial<SentQuery>;
  if (kind !== "view" && kind !== "history" && kind !== "reading") return null;
  return { kind, afterMs: Number(afterMs), ...(typeof to === "number" ? { to } : {}) };
}
