/** Shared machines of 0.7.0 under load, through a rolling upgrade and their conversion. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client, ClientError } from "@quorate/client";
import { type MachineHead, readHead } from "@quorate/coordination/machine-layout";
import * as current from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { releasedLibrary } from "../support/previous-release.ts";
import { makeReplicas, serveOne } from "./mixed-clusters.ts";

type Release = typeof current;
type Order = { readonly token: string; readonly isValid: boolean; readonly at: Date; readonly note: string };

const prefix = "/quorate/machine/shop/";
/** About 60 commands make a checkpoint due. */
const note = "x".repeat(4096);

/** With `isClosed`, an edit rejects every order that the log has. */
const defineShop = ({ defineMachine }: Release, isClosed = false) =>
  defineMachine({
    initial: {
      tokens: [] as string[],
      recent: new Map<string, { at: Date; index: number; nowMs: number }>(),
    },
    commands: {
      place({ tokens, recent }, { token, isValid, at }: Order, { index, nowMs }) {
        recent.set(token, { at, index, nowMs });
        if (recent.size > 5) recent.delete(recent.keys().next().value ?? "");
        if (!isValid || isClosed) throw new RangeError(`${token} is rejected`);
        return tokens.push(token);
      },
    },
  });

const withMigration = (release: Release) => {
  const shop = defineShop(release);
  return shop.upgrade({ migrate: (state) => ({ ...state, isMigrated: true }), commands: shop.commands });
};

type Definition = ReturnType<typeof defineShop>;
type Shop = current.SharedMachine<
  Parameters<Definition["commands"]["place"]>[0],
  Pick<Definition["commands"], "place">
>;

async function headOf(client: Client): Promise<MachineHead> {
  return readHead((await client.get(`${prefix}head`))?.text() ?? "") ?? assert.fail("there is no head");
}

/** The callers of all replicas, and the outcomes that they have got. */
class Load {
  private readonly problems: string[] = [];
  /** The position of each order in the state. */
  private readonly placed = new Map<string, number>();
  /** The first orders with an ID, of each replica. */
  private readonly repeatable: Order[] = [];
  /** Each replica that has callers, with the number of their commands. */
  private readonly running = new Map<Shop, { count: number; done: Promise<unknown> }>();
  private orders = 0;

  readonly onError = ({ message }: Error): void => void this.problems.push(message);

  start(shop: Shop): void {
    const callers = { count: 0, done: Promise.resolve<unknown>(null) };
    this.running.set(shop, callers);
    const call = async (hasId: boolean): Promise<void> => {
      for (; this.running.has(shop) && this.problems.length === 0; callers.count++) {
        const order = { token: `${++this.orders}`, isValid: this.orders % 5 > 0, at: new Date(), note };
        try {
          this.placed.set(order.token, await shop.propose("place", order, hasId ? { id: order.token } : {}));
        } catch (error) {
          if (order.isValid || (error as ClientError).code !== "command-failed") this.onError(error as Error);
        }
        if (hasId && callers.count < 10) this.repeatable.push(order);
      }
    };
    callers.done = Promise.all([call(true), call(false)]);
  }

  /** Closes a replica while its last commands are in flight. */
  async stop(shop: Shop, closable: { close(): Promise<void> } = shop): Promise<void> {
    const callers = this.running.get(shop);
    this.running.delete(shop);
    await Promise.all([callers?.done, closable.close()]);
  }

  async stopCallers(): Promise<void> {
    const callers = [...this.running.values()];
    this.running.clear();
    await Promise.all(callers.map(({ done }) => done));
  }

  /** Waits for commands of every replica, and then for a checkpoint. Resolves to its head. */
  async untilCheckpoint(client: Client): Promise<MachineHead> {
    const wanted = [...this.running.values()].map((callers) => ({ callers, count: callers.count + 10 }));
    await this.until(() => wanted.every(({ callers, count }) => callers.count >= count));
    const { id } = (await headOf(client)).checkpoint;
    await this.until(async () => (await headOf(client)).checkpoint.id !== id);
    return headOf(client);
  }

  /** Checks that the replicas agree, have each acknowledged order once, and return the first outcomes of IDs. The callers must have stopped. */
  async check(...shops: readonly Shop[]): Promise<void> {
    assert.deepEqual(this.problems, []);
    for (const shop of shops)
      await Promise.all(
        this.repeatable.map(async (order) => {
          const repeat = shop.propose("place", order, { id: order.token });
          if (order.isValid) assert.equal(await repeat, this.placed.get(order.token));
          else await assert.rejects(repeat, { code: "command-failed", message: /is rejected/ });
        }),
      );
    const states = await Promise.all(shops.map((shop) => shop.read((state) => state)));
    for (const state of states) {
      assert.deepEqual(state, states[0]);
      assert.equal(state.tokens.length, this.placed.size);
      assert.deepEqual(new Map(state.tokens.map((token, at) => [token, at + 1])), this.placed);
    }
  }

  private until(check: () => boolean | Promise<boolean>): Promise<unknown> {
    return until(() => {
      assert.deepEqual(this.problems, []);
      return check();
    }, check.toString.bind(check));
  }
}

test("a machine of join() loses and repeats nothing in a rolling upgrade with a rollback, and converts when all members are new", async (context) => {
  const former = await releasedLibrary();
  const join = await makeReplicas(context);
  const load = new Load();
  const clients: Client[] = [];
  const shops: Shop[] = [];
  await using stack = new AsyncDisposableStack();
  stack.defer(async () => void (await Promise.all(clients.map((client) => client.close()))));
  stack.defer(() => load.stopCallers());
  const clientAt = (at: number): Client => clients[at % 3] ?? assert.fail();
  const start = async (release: Release, at: number, isEdited = false): Promise<void> => {
    clients[at] = await join(release, at);
    const shop = await clientAt(at).machine("shop", defineShop(release, isEdited), { onError: load.onError });
    shops[at] = shop;
    if (!isEdited) load.start(shop);
  };
  const stop = (at: number) => load.stop(shops[at] ?? assert.fail(), clientAt(at));
  const replace = async (at: number, release: Release): Promise<number> => {
    await stop(at);
    assert.equal((await load.untilCheckpoint(clientAt(at + 1))).format, 1, `while replica ${at} is stopped`);
    await start(release, at);
    return (await load.untilCheckpoint(clientAt(at))).format;
  };
  await Promise.all([0, 1, 2].map((at) => start(former, at)));
  await load.untilCheckpoint(clientAt(0));

  assert.equal(await replace(0, current), 1);
  const openSum = ({ defineMachine }: Release, at: number) =>
    clientAt(at).machine(
      "sum",
      defineMachine({ initial: { sum: 0 }, commands: { add: (one) => ++one.sum } }),
    );
  assert.equal(await (await openSum(current, 0)).propose("add"), 1);
  assert.equal(await (await openSum(former, 2)).propose("add"), 2, "0.7.0 opens what a new replica creates");
  assert.equal(await replace(1, current), 1);
  assert.equal(await replace(0, former), 1);
  assert.equal(await replace(0, current), 1);
  await load.stopCallers();
  await load.check(...shops);

  for (const shop of shops) load.start(shop);
  await replace(2, current);
  await until(async () => (await headOf(clientAt(0))).format === 2);
  await load.untilCheckpoint(clientAt(0));
  await load.stopCallers();
  // The restart finds these orders in the log.
  for (const shop of shops) load.start(shop);
  await load.stopCallers();
  await stop(1);
  await start(current, 1, true);
  await load.check(...shops);
  assert.equal(await (await openSum(current, 1)).propose("add"), 3);
});

test("a machine of connect() follows a version switch of 0.7.0, and converts only at activate()", async (context) => {
  const former = await releasedLibrary();
  const endpoints = await serveOne(context);
  const load = new Load();
  await using stack = new AsyncDisposableStack();
  const connect = async (release: Release, replica: string): Promise<Client> =>
    stack.use(await release.connect({ endpoints, coordination: { replica } }));
  const [oldClient, client] = [await connect(former, "old"), await connect(current, "new")];
  stack.defer(() => load.stopCallers());
  const start = async (replica: Client, definition: Definition | ReturnType<typeof withMigration>) => {
    const shop = await replica.machine("shop", definition, { onError: load.onError });
    load.start(shop);
    return shop;
  };
  const first = await start(oldClient, defineShop(former));
  const second = await start(oldClient, withMigration(former));
  const [shop, other] = [
    await start(client, withMigration(current)),
    await start(client, withMigration(current)),
  ];
  assert.equal((await load.untilCheckpoint(client)).version, 1);
  await load.stop(first);
  await shop.waitForVersion({ timeoutMs: 60_000 });
  assert.equal((await load.untilCheckpoint(client)).format, 1);
  await assert.rejects(shop.activate(), {
    code: "version-inactive",
    message: /replica old runs Quorate 0\.7\.0/,
  });

  await load.stop(second);
  await load.untilCheckpoint(client);
  assert.equal((await load.untilCheckpoint(client)).format, 1, "the new replicas trim the log");
  await load.stopCallers();
  await using returned = await oldClient.machine("shop", withMigration(former));
  await load.check(returned, shop, other);
  await returned.close();

  load.start(shop);
  load.start(other);
  await load.untilCheckpoint(client);
  await shop.activate();
  const { format, version } = await load.untilCheckpoint(client);
  assert.deepEqual([format, version], [2, 2]);
  await load.stopCallers();
  const tip = await client.get(`${prefix}tip`);
  await assert.rejects(oldClient.machine("shop", withMigration(former)), {
    code: "machine-stopped",
    message: /unknown format.*upgrade Quorate/,
  });
  assert.equal((await client.get(`${prefix}tip`))?.modRevision, tip?.modRevision);
  assert.equal(await client.count({ prefix: `${prefix}running/replica/` }), 0);
  await load.check(shop, other);
});
