/** A map's `update` beside values that its replica cannot read whole, and with functions that return nothing. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MapUpdate, StandardSchema } from "@quorate/client";
import * as v from "valibot";
import { withClients } from "./scripted-clients.ts";

const key = "/quorate/map/accounts/ann";
const used = v.number();
const plan = v.picklist(["free"]);
const date = v.pipe(
  v.string(),
  v.transform((text) => new Date(text)),
);

/** Stores a value, and replaces it by an update. Returns the error, if there is one and the value is untouched. */
async function replace(stored: string | Uint8Array, schema?: StandardSchema): Promise<string> {
  let message = "";
  await withClients(async ({ start }) => {
    const { client } = start("a");
    const { revision } = await client.put(key, stored);
    const map = await client.map("accounts", { ...(schema && { schema }), onError: () => undefined });
    await map.update("ann", () => map.deletion).catch((error: unknown) => (message = String(error)));
    assert.equal((await client.get(key))?.modRevision, message === "" ? undefined : revision);
  });
  return message;
}

test("map update: rejects a stored value that it cannot read whole, and names the part", async () => {
  const cases: [string | Uint8Array, StandardSchema | undefined, RegExp][] = [
    ["{", undefined, /is not JSON/],
    [Uint8Array.of(0x22, 0xe9, 0x22), undefined, /UTF-8/],
    ['{"id":12345678901234567891}', undefined, /would round/],
    ['{"plan":"team"}', v.object({ plan }), /does not match the schema: plan/],
    ['{"plan":"team"}', v.object({ plan: v.fallback(plan, "free") }), /at plan/],
    ['{"used":1,"tags":{}}', v.object({ used }), /at tags/],
    [
      '{"days":[{"used":1},{"used":2,"note":null}]}',
      v.object({ days: v.array(v.object({ used })) }),
      /at days\.1\.note/,
    ],
    ["[1,2]", v.tuple([used]), /at 1/],
    ['{"extra":1}', v.object({ id: v.optional(v.number(), () => Math.random()) }), /at extra/],
  ];
  for (const [stored, schema, problem] of cases) assert.match(await replace(stored, schema), problem);
});

test("map update: rejects a stored value whose fallback differs from call to call", async () => {
  for (const period of [2, 3, Number.POSITIVE_INFINITY]) {
    let calls = 0;
    const next = (): number => calls++ % period;
    const whole = v.fallback(v.object({ used }), () => ({ used: next() }));
    for (const schema of [v.object({ used: v.fallback(used, next) }), whole])
      assert.match(await replace('{"used":"much"}', schema), /at used/);
  }
});

test("map: set and update reject a value that the schema would not read back whole", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const schema: StandardSchema = v.object({ used, plan: v.fallback(plan, "free") });
    const map = await client.map("accounts", { schema });
    await map.set("ann", { used: 1 });
    for (const [value, message] of [
      [{ used: 2, extra: 1 }, /at extra.*leave that data out/],
      [{ used: 2, plan: "team" }, /at plan/],
    ] as const) {
      await assert.rejects(map.set("ann", value), { code: "invalid", message });
      await assert.rejects(
        map.update("ann", () => value),
        { code: "invalid", message },
      );
    }
    assert.equal((await client.get(key))?.text(), '{"used":1}');
  }));

test("map update: accepts a schema that adds, converts, renames or keeps data", async () => {
  const cases: [string, StandardSchema | undefined][] = [
    ['{"large":100000000000000000000,"id":"12345678901234567891"}', undefined],
    ["{}", v.object({ used: v.optional(used, 0) })],
    ['{"used":null}', v.object({ used: v.nullish(used, 0) })],
    ['{"used":1,"extra":[1]}', v.looseObject({ used })],
    ['["2030-01-01","2030-01-01T00:00:00.000Z"]', v.array(date)],
    ['" Ann "', v.pipe(v.string(), v.trim())],
    ['" Ann "', v.fallback(v.pipe(v.string(), v.trim()), () => String(Math.random()))],
    [
      '{"used":1}',
      v.pipe(
        v.object({ used }),
        v.transform((old) => ({ count: old.used })),
      ),
    ],
    [
      '{"a":1}',
      v.pipe(
        v.record(v.string(), v.unknown()),
        v.transform((all) => new Map(Object.entries(all))),
      ),
    ],
  ];
  for (const [stored, schema] of cases) assert.equal(await replace(stored, schema), "", stored);
});

test("map update: checks a value that another replica writes while its function runs", () =>
  withClients(async ({ start }) => {
    const map = await start("old").client.map("accounts", { schema: v.object({ used }) });
    const { client } = start("young");
    const updating = map.update("ann", async () => {
      await client.put(key, '{"used":1,"isBlocked":true}');
      return { used: 2 };
    });
    await assert.rejects(updating, { code: "invalid", message: /at isBlocked/ });
  }));

test("map update: a function that returns nothing is an error, and only the deletion deletes", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const [typed, untyped] = [await client.map<number>("scores"), await client.map("scores")];
    await typed.set("ann", 900);
    type IsAccepted<Result, Input> = [Result] extends [MapUpdate<Input> | Promise<MapUpdate<Input>>]
      ? true
      : false;
    false satisfies IsAccepted<number | undefined, number | undefined>;
    false satisfies IsAccepted<undefined, unknown>;
    false satisfies IsAccepted<Promise<void>, unknown>;
    for (const name of ["ann", "absent"])
      for (const nothing of [undefined, Promise.resolve()])
        await assert.rejects(
          typed.update(name, () => nothing as never),
          { code: "invalid", message: /returned nothing.*deletion/ },
        );
    assert.deepEqual(await untyped.update("ann", async (best) => ({ best })), { best: 900 });
    for (const name of ["ann", "absent"])
      assert.equal(await typed.update(name, async () => typed.deletion), undefined);
    assert.equal(typed.size, 0);
  }));

test("map update: a Date needs a schema that reads it back", () =>
  withClients(async ({ start }) => {
    const { client } = start("a");
    const plain = await client.map<Date>("times");
    await assert.rejects(
      plain.update("ann", () => new Date(0)),
      { code: "invalid", message: /Date.*toISOString/ },
    );
    const map = await client.map("times", { schema: v.union([v.date(), date]) });
    await map.set("ann", new Date(0));
    assert.deepEqual(await map.update("ann", (at) => new Date(Number(at) + 1)), new Date(1));
  }));
