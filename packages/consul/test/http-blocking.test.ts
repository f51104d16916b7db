/**
 * Blocking queries: what every route that has an index can rely on.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ApiKit, type Seen } from "@quorate/testkit/fixtures/consul/api-kit";
import { jsonResponse } from "../src/http/response.ts";

/** A value with an index, at `/v1/thing`. */
class Thing {
  index = 7;
  value = "first";
  /** How often it was looked at, and how often an answer was written. */
  looks = 0;
  answers = 0;
  newest: number | null = null;
  isEventuallyConsistent = false;
  readonly watchers = new Set<() => void>();
  readonly kit: ApiKit;

  constructor() {
    this.kit = new ApiKit([
      {
        method: "GET",
        path: "/v1/thing/:name",
        handle: (request) => ({
          shape: `thing ${String(request.isPretty)}`,
          isEventuallyConsistent: this.isEventuallyConsistent,
          version: () => `${this.index} ${this.value}`,
          look: () => {
            this.looks++;
            const { value } = this;
            return {
              index: this.index,
              ...(this.newest === null ? {} : { newest: this.newest }),
              answer: () => {
                this.answers++;
                return jsonResponse(value, request.isPretty);
              },
            };
          },
          watch: (wake) => {
            this.watchers.add(wake);
            return () => this.watchers.delete(wake);
          },
        }),
      },
    ]);
  }

  set(value: string, index = this.index + 1): void {
    this.value = value;
    this.index = index;
    for (const wake of this.watchers) wake();
  }
}

/** What it says, with its index, and after how many seconds. */
async function timed(thing: Thing, line: string, connection = {}): Promise<string> {
  const { time } = thing.kit;
  const beganAtMs = time.now();
  const { text, index } = await thing.kit.send(line, { connection });
  return `${text} ${index} after ${Math.round((time.now() - beganAtMs) / 100) / 10} s`;
}

describe("a blocking query", () => {
  it("returns immediately if the index is absent, 0, negative or old", async () => {
    const thing = new Thing();
    for (const query of ["", "?index=0", "?index=-1", "?index=6", "?wait=10s"])
      assert.equal(await timed(thing, `GET /v1/thing${query}`), '"first" 7 after 0 s', query);
  });

  it("waits for a greater index", async () => {
    const thing = new Thing();
    const answer = thing.kit.begin("GET /v1/thing?index=7&wait=60s");
    await thing.kit.time.advance(30_000);
    thing.set("second");
    const { text, index } = await thing.kit.time.run(answer);
    assert.deepEqual([text, index, thing.kit.time.now()], ['"second"', 8, 30_000]);
    assert.equal(thing.watchers.size, 0);
  });

  it("keeps waiting after a spurious wake-up", async () => {
    const thing = new Thing();
    const answer = thing.kit.begin("GET /v1/thing?index=7&wait=60s");
    await thing.kit.time.advance(1000);
    thing.set("the same index", 7);
    await thing.kit.time.advance(1000);
    thing.set("second");
    assert.equal((await thing.kit.time.run(answer)).index, 8);
    assert.equal(thing.kit.time.now(), 2000);
  });

  it("returns the same index after its wait time plus at most 1/16 jitter", async () => {
    const thing = new Thing();
    assert.equal(await timed(thing, "GET /v1/thing?index=7&wait=16s"), '"first" 7 after 17 s');
    assert.equal(await timed(thing, "GET /v1/thing?index=7&wait=160ms"), '"first" 7 after 0.2 s');
  });

  it("waits five minutes by default, and ten at most", async () => {
    const thing = new Thing();
    assert.equal(await timed(thing, "GET /v1/thing?index=7"), '"first" 7 after 318.8 s');
    assert.equal(await timed(thing, "GET /v1/thing?index=7&wait=2h"), '"first" 7 after 637.5 s');
  });

  it("neither hangs nor spins on an index that this member did not issue", async () => {
    const thing = new Thing();
    const connection = {};
    const line = "GET /v1/thing?index=999&wait=5m";
    assert.equal(await timed(thing, line, connection), '"first" 7 after 0 s');
    assert.equal(await timed(thing, line, connection), '"first" 7 after 1 s');
    assert.equal(await timed(thing, line, connection), '"first" 7 after 1 s');
    assert.equal(await timed(thing, line), '"first" 7 after 0 s');
    // A proxy sends the queries of many clients over one connection.
    assert.equal(await timed(thing, "GET /v1/thing/other?index=999", connection), '"first" 7 after 0 s');
  });

  it("gets a response at once for an index of 16 digits, also as Lua writes it", async () => {
    const thing = new Thing();
    for (const index of ["1798267425000123", "1.7982674250001e%2B15", "1.7e+15", "1e+015", "2E15"])
      assert.equal(await timed(thing, `GET /v1/thing?index=${index}`), '"first" 7 after 0 s', index);
  });

  describe("that is ahead of an eventually consistent member", () => {
    function lagging(): Thing {
      return Object.assign(new Thing(), { newest: 1000, isEventuallyConsistent: true });
    }

    it("gets the member's index at its timeout, not its own", async () => {
      assert.equal(await timed(lagging(), "GET /v1/thing?index=9&wait=16s"), '"first" 7 after 17 s');
    });

    it("keeps waiting while the member catches up", async () => {
      const thing = lagging();
      thing.kit.time.setTimer(() => thing.set("second"), 2000);
      thing.kit.time.setTimer(() => thing.set("third"), 2500);
      assert.equal(await timed(thing, "GET /v1/thing?index=9&wait=16s"), '"third" 9 after 17 s');
    });

    it("is woken by a change whose index is below its own", async () => {
      const thing = lagging();
      thing.kit.time.setTimer(() => thing.set("second"), 2000);
      assert.equal(await timed(thing, "GET /v1/thing?index=9&wait=16s"), '"second" 8 after 3 s');
    });
  });

  it("returns the client's index if it is from the same log and nothing has changed", async () => {
    const thing = new Thing();
    thing.newest = 20;
    assert.equal(await timed(thing, "GET /v1/thing?index=12&wait=16s"), '"first" 12 after 17 s');
    assert.equal(await timed(thing, "GET /v1/thing?index=21&wait=16s"), '"first" 7 after 0 s');
  });

  it("rejects invalid parameters with the reason", async () => {
    const thing = new Thing();
    const told = async (query: string): Promise<string> => {
      const { status, text } = await thing.kit.send(`GET /v1/thing?${query}`);
      return `${status} ${text}`;
    };
    assert.equal(await told("index=one"), "400 Invalid index");
    assert.equal(await told("index=1&wait=soon"), "400 Invalid wait time");
    assert.equal(
      await told("stale&consistent"),
      "400 Cannot specify ?stale with ?consistent, conflicting semantics.",
    );
  });

  it("is cleaned up when its client disconnects", async () => {
    const thing = new Thing();
    const answer = thing.kit.begin("GET /v1/thing?index=7");
    await thing.kit.time.advance(1000);
    assert.equal(thing.watchers.size, 1);
    thing.kit.hangUp();
    await thing.kit.time.run(answer);
    assert.equal(thing.watchers.size, 0);
    assert.equal(thing.kit.time.now(), 1000);
  });

  it("gets a response when the server stops", async () => {
    const thing = new Thing();
    const answer = thing.kit.begin("GET /v1/thing?index=7");
    await thing.kit.time.advance(1000);
    thing.kit.api.release();
    assert.equal((await thing.kit.time.run(answer)).text, '"first"');
  });
});

it("10,000 blocking queries wake in batches, and share one read and one serialization", async () => {
  const thing = new Thing();
  const { kit } = thing;
  const count = 10_000;
  let answered = 0;
  const answers = Array.from({ length: count }, async (): Promise<Seen> => {
    const answer = await kit.begin("GET /v1/thing?index=7&wait=10m");
    answered++;
    return answer;
  });
  await kit.time.advance(1000);
  assert.equal(thing.watchers.size, count);
  thing.looks = thing.answers = 0;
  thing.set("second");
  // Between two portions everything else that the process has to do gets its turn.
  let turns = 0;
  let most = 0;
  while (answered < count) {
    const before = answered;
    await kit.time.until(() => answered > before, 1000);
    most = Math.max(most, answered - before);
    turns++;
  }
  for (const { text, index } of await Promise.all(answers)) assert.deepEqual([text, index], ['"second"', 8]);
  assert.ok(most <= 100, `${most} were answered at once`);
  assert.ok(turns >= 100);
  assert.deepEqual([thing.looks, thing.answers], [1, 1]);
});

it("queries that wake together share one response, however long it takes to send them all", async () => {
  const thing = new Thing();
  const { time } = thing.kit;
  // Sending one response takes 5 ms.
  const answers = Array.from({ length: 200 }, async () => {
    await thing.kit.begin("GET /v1/thing?index=7");
    time.freeze(5);
  });
  await time.advance(1000);
  thing.set("second");
  await time.run(Promise.all(answers));
  assert.equal(thing.answers, 1);
});
