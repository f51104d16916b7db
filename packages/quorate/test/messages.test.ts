import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { MessageChannel } from "node:worker_threads";
import { Inbox, Outbox, type ToThread } from "../src/join/messages.ts";

const responses = (...ids: number[]) =>
  ids.map((id) => ({ kind: "status", id, frame: null, code: 0, text: "" }) as const);

test("Inbox: each response's continuation ends before the next begins, and their requests leave together", async (context) => {
  const { port1, port2 } = new MessageChannel();
  context.after(() => port1.close());
  const outbox = new Outbox<ToThread>(port1);
  const steps: number[] = [];
  const proceed = async (id: number): Promise<void> => {
    for (let step = 0; step < 3; step++) steps.push(await Promise.resolve(id));
    outbox.send({ kind: "end", id });
  };
  new Inbox(outbox, (message) => void ("id" in message && proceed(message.id))).receive(responses(1, 2));
  assert.deepEqual(await once(port2, "message"), [[1, 2].map((id) => ({ kind: "end", id }))]);
  assert.deepEqual(steps, [1, 1, 1, 2, 2, 2]);
});

test("Inbox: keeps the order of batches that arrive in one task, as at the thread's exit", () => {
  const delivered: unknown[] = [];
  const inbox = new Inbox(new Outbox(new MessageChannel().port1), (message) => delivered.push(message));
  inbox.receive(responses(1, 2, 3));
  inbox.receive(responses(4, 5));
  inbox.flush();
  assert.deepEqual(delivered, responses(1, 2, 3, 4, 5));
});
