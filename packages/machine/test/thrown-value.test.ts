/** Errors of commands and queries that hold parts of the state. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { test } from "node:test";
import { defineMachine } from "../src/define-machine.ts";
import { ChangeBatch, ChangeState, emptyPlan, encodeCommand, MachineRunner, runQuery } from "../src/index.ts";

const initial = () => ({ order: { cents: 1 }, stock: new Map([["tea", 2]]), large: [""] });
type State = ReturnType<typeof initial>;

class OrderError extends Error {}

const machineOf = (fail: (state: State) => void) => defineMachine({ initial: initial(), commands: { fail } });

/** Each returns what its caller gets as the cause. */
const runners: Record<string, (fail: (state: State) => void) => unknown> = {
  "a shared machine's command"(fail) {
    const batch = new ChangeBatch(new ChangeState(initial(), []), {
      ...{ code: machineOf(fail), plan: emptyPlan, ageMs: 0, nowMs: 1, firstIndex: 1, idLifetimeMs: 1 },
      ...{ isFull: false, roomBytes: 2 ** 30, spareBytes: 0 },
      idSource: { batch: "a", path: "a/", headId: "a", sha256: (data) => hash("sha256", data) },
    });
    batch.add(encodeCommand({ name: "fail", input: undefined }));
    return batch.thrown.get(0);
  },
  "a member's command"(fail) {
    const outcome = new MachineRunner(machineOf(fail)).execute({ name: "fail", input: undefined }, 1);
    return "cause" in outcome && outcome.cause;
  },
  "a query"(fail) {
    try {
      return runQuery(initial(), fail);
    } catch (error) {
      return error;
    }
  },
};

for (const [subject, run] of Object.entries(runners))
  test(`the error of ${subject} keeps its class, and has copies of the parts of the state that it holds`, () => {
    for (const finish of [(error: Error) => error, (error: Error): Error => Object.freeze(error)]) {
      const error = run(({ order, stock, large }) => {
        order.cents++;
        large.push("x".repeat(2 ** 21));
        const details = Object.freeze({ orders: [order], stock });
        throw finish(Object.assign(new OrderError("no", { cause: order }), { large, order, details }));
      });
      assert.ok(error instanceof OrderError);
      assert.deepEqual([error.message, error.cause], ["no", { cents: 2 }]);
      assert.equal(
        JSON.stringify(error),
        '{"order":{"cents":2},"details":{"orders":[{"cents":2}],"stock":{}}}',
      );
      assert.deepEqual(Reflect.get(error, "details"), {
        orders: [{ cents: 2 }],
        stock: new Map([["tea", 2]]),
      });
    }
    const part = run(({ order }) => {
      throw order as unknown;
    });
    assert.deepEqual(part, { cents: 1 });
  });
