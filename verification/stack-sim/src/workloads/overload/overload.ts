/**
 * Greedy clients beside a light one, on members with small and unequal memory budgets.
 */

import { sliceUnits } from "@quorate/budget";
import type { Client } from "@quorate/client";
import {
  kvService,
  PutRequest,
  RangeRequest,
  type RangeResponse,
  RpcCode,
  SortOrder,
  SortTarget,
  TxnRequest,
  WatchCreateRequest,
  watchService,
} from "@quorate/etcd-api";
import { bytesOf } from "@quorate/sim";
import { type Application, infrastructureOf } from "@quorate/testkit/testbed";
import type { Outcome, Round, Workload } from "../../run/round.ts";

const { put, range, txn } = kvService.methods;
const requestBytesMax = 64 * 1024;
/** Together about a fifth of the smallest budget's share for responses. */
const documents = 10;
const documentBytes = 16_000;
const greedyClients = 3;
/** A slice ends with the request that exceeds it. */
const sliceUnitsMax = sliceUnits + 128;
const once = { once: true, timeoutMs: 20_000 };

export const overloadWorkload: Workload = {
  name: "overload",
  // Its small requests and budgets would fail the workloads that write large values.
  percent: 0,
  needsInfrastructure: true,
  invariants: {
    XO1: "responses stay within their share, requests and responses within the pool, and each iteration's work is bounded",
    XO2: "a member holds no memory for clients that have gone",
    XO3: "a response that had to wait for memory is complete",
    XO4: "a rejected write has no effect, and an acknowledged one has",
    XO5: "a light client is not rejected because of greedy ones",
  },
  async prepare({ testbed, streams }) {
    const random = streams.stream("memory budgets");
    for (const { flags } of testbed.machines) {
      flags.set("max-request-bytes", String(requestBytesMax));
      flags.set("memory-budget", random.pick(["2MiB", "2MiB", "3MiB", "8MiB"]));
    }
  },
  run: (round) => new Overload(round).run(),
};

class Overload {
  private readonly round: Round;
  private readonly all: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };
  /** How the write of each key ended. */
  private readonly writes = new Map<string, Outcome>();
  private serial = 0;

  constructor(round: Round) {
    this.round = round;
    this.all = { key: bytesOf(`${round.prefix}doc/`), rangeEnd: bytesOf(`${round.prefix}doc0`) };
  }

  async run(): Promise<void> {
    const { round } = this;
    const light = round.client(round.startApplication("light"));
    const putDocument = (at: number) =>
      round.insist(() => light.put(`${round.prefix}doc/${at}`, new Uint8Array(documentBytes).fill(at)));
    await Promise.all(Array.from({ length: documents }, (_, at) => putDocument(at)));
    const greedy = Array.from({ length: greedyClients }, (_, at) => round.startApplication(`greedy-${at}`));
    let isOver = false;
    const loads = Promise.all(greedy.map((one) => this.beGreedy(one))).finally(() => (isOver = true));
    await Promise.all([loads, this.beLight(light, () => isOver), this.watchBudgets(() => isOver)]);
    await round.healed;
    await this.checkWrites(light);
    await this.checkReturned(greedy);
    await round.insist(() => light.delete({ prefix: round.prefix }));
  }

  /** Sends bursts, and sometimes stops reading in the middle of one. */
  private async beGreedy(application: Application): Promise<void> {
    const { round } = this;
    const { random } = round;
    const client = round.client(application, "app", {
      endpoints: [random.pick(round.enabledMachines).clientUrl],
    });
    do {
      const kind = round.nextOf("burst", ["lists", "puts", "transactions", "watches"] as const);
      const burst = this.burst(kind, client);
      if (random.chance(500_000)) {
        await round.sleep(random.between(1, 30));
        const resume = application.pause();
        await round.sleep(random.pick([50, 500, 2500]));
        resume();
      }
      await burst;
      await round.think(200);
    } while (round.isActive);
    await client.close();
  }

  private async burst(kind: "lists" | "puts" | "transactions" | "watches", client: Client): Promise<void> {
    const { round, all } = this;
    const times = (count: number, call: () => Promise<unknown>) =>
      Promise.all(Array.from({ length: count }, call));
    if (kind === "lists") {
      const orders = [
        {},
        { sortOrder: SortOrder.DESCEND },
        { sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.MOD },
      ];
      await times(8, async () => {
        const request = RangeRequest.create({ ...all, ...round.random.pick(orders) });
        const outcome = await round.attempt(client.rpc(range, request, once));
        if (outcome.kind === "ok") this.checkDocuments(outcome.value);
      });
    } else if (kind === "puts") {
      await times(50, () =>
        this.write((request) => client.rpc(put, { ...request, value: new Uint8Array(4000) }, once)),
      );
    } else if (kind === "transactions") {
      const list = { request: { case: "requestRange", value: RangeRequest.create(all) } } as const;
      // Its response exceeds every budget.
      const lists = Array.from({ length: 60 }, () => list);
      const rejected = this.write((value) =>
        client.rpc(
          txn,
          TxnRequest.create({ success: [{ request: { case: "requestPut", value } }, ...lists] }),
          once,
        ),
      );
      await times(6, () =>
        this.write(async (value) => {
          const request = TxnRequest.create({ success: [{ request: { case: "requestPut", value } }, list] });
          const listed = (await client.rpc(txn, request, once)).responses[1]?.response;
          this.checkDocuments(listed?.case === "responseRange" ? listed.value : null);
        }),
      );
      await rejected;
    } else {
      const value = WatchCreateRequest.create({ ...all, startRevision: 1 });
      await times(6, async () => {
        const opened = await round.attempt(client.rpcDuplex(watchService.methods.watch));
        if (opened.kind !== "ok") return;
        opened.value.stream.send({ requestUnion: { case: "createRequest", value } });
        await round.sleep(round.random.pick([20, 300]));
        opened.value.stream.cancel();
      });
    }
  }

  private async write(send: (request: PutRequest) => Promise<unknown>): Promise<void> {
    const key = `${this.round.prefix}write/${this.serial++}`;
    const outcome = await this.round.attempt(send(PutRequest.create({ key: bytesOf(key) })));
    if (outcome.kind !== "ok" && outcome.error.grpcCode === RpcCode.resourceExhausted) {
      this.round.mark("a write was rejected");
      if (outcome.kind === "unknown")
        this.round.fail("XO4", `the outcome is unknown after: ${outcome.error.message}`);
    }
    this.writes.set(key, outcome);
  }

  private checkDocuments(response: RangeResponse | null): void {
    const whole = response?.kvs.filter(
      ({ key, value }) => value.length === documentBytes && value[0] === (key.at(-1) ?? 0) - 48,
    );
    if (whole?.length !== documents)
      this.round.fail("XO3", `a list has ${whole?.length ?? 0} of ${documents} documents`);
  }

  private async beLight(client: Client, isOver: () => boolean): Promise<void> {
    const { round } = this;
    const key = bytesOf(`${round.prefix}light`);
    while (!isOver()) {
      const calls = [
        client.rpc(put, PutRequest.create({ key }), once),
        client.rpc(range, RangeRequest.create({ key }), once),
      ];
      for (const outcome of await Promise.all(calls.map((call) => round.attempt<unknown>(call))))
        if (outcome.kind !== "ok" && outcome.error.grpcCode === RpcCode.resourceExhausted)
          round.fail("XO5", outcome.error.message);
      await round.sleep(100);
    }
  }

  private budgets() {
    const infrastructure = infrastructureOf(this.round.testbed);
    return this.round.enabledMachines.flatMap((machine) => {
      const budget = infrastructure.budgetOf(machine);
      return budget === null ? [] : [{ name: machine.name, budget }];
    });
  }

  private async watchBudgets(isOver: () => boolean): Promise<void> {
    const { round } = this;
    while (!isOver()) {
      for (const { name, budget } of this.budgets()) {
        const { shares } = budget;
        const { requestBytes, responseBytes, peakSliceUnits, waiting, droppedResponses } =
          budget.statistics();
        if (
          responseBytes > shares.responseBytes ||
          requestBytes + responseBytes > shares.poolBytes + shares.essentialBytes
        )
          round.fail(
            "XO1",
            `${name} holds ${requestBytes} bytes of requests and ${responseBytes} of responses`,
          );
        if (peakSliceUnits > sliceUnitsMax)
          round.fail("XO1", `${name} did ${peakSliceUnits} units of work in one slice`);
        if (waiting.bulk > 0) round.mark("a read waits for memory");
        if (droppedResponses > 0) round.mark("a response was dropped");
      }
      await round.sleep(10);
    }
  }

  private async checkWrites(client: Client): Promise<void> {
    const { round } = this;
    const stored = await round.insist(() => client.getAll(`${round.prefix}write/`, { keysOnly: true }));
    const keys = new Set(stored.map((one) => one.keyText()));
    for (const [key, { kind }] of this.writes)
      if (kind !== "unknown" && keys.has(key) !== (kind === "ok"))
        round.fail(
          "XO4",
          `${key} is ${keys.has(key) ? "stored" : "missing"}, though its write ended as ${kind}`,
        );
  }

  private async checkReturned(applications: readonly Application[]): Promise<void> {
    const held = () =>
      this.budgets().flatMap(({ name, budget }) =>
        budget
          .heaviestClients(Number.POSITIVE_INFINITY)
          .filter(
            ({ peer, memoryBytes }) =>
              memoryBytes !== 0 && applications.some(({ ip }) => peer.startsWith(`${ip}:`)),
          )
          .map(({ peer, memoryBytes }) => `${name} holds ${memoryBytes} bytes for ${peer}`),
      );
    // The end of a connection may have to be sent again.
    for (let waitedMs = 0; held().length > 0 && waitedMs < 30_000; waitedMs += 100)
      await this.round.sleep(100);
    for (const text of held()) this.round.fail("XO2", text);
  }
}
