/**
 * A client that opens watches of every form, one after another. It polls them irregularly, so that some lag while revisions
 * are compacted; requests progress while events are pending; and resumes a watch at another member or drops it. W1 to W8
 * check what it receives.
 */

import type { WatchRequest } from "@quorate/store";
import type { OpenWatch, StoreMember } from "@quorate/store-member";
import { textOf } from "@quorate/testkit/text";
import type { Seen } from "../observe/observation.ts";
import type { World } from "../world/world.ts";
import { Client } from "./client.ts";
import { Grammar, type SharedKnowledge } from "./grammar.ts";
import { groupSeen } from "./watch-client.ts";
import type { ResultProblem, User } from "./workload.ts";

const fastestMs = 20;
const slowestMs = 600;

/** What is to be watched: a new request, or one that goes on from a watch that is over. */
type Wanted = { readonly request: WatchRequest; readonly resumes: number };

type Current = {
  readonly watch: OpenWatch;
  readonly number: number;
  readonly storeMember: StoreMember;
  readonly request: WatchRequest;
  /** Everything before has been told. */
  nextRevision: number;
};

export class PassingWatcher implements User {
  private readonly client: Client;
  private readonly grammar: Grammar;
  private readonly everyUs: number;
  /** Whether it takes what there is as soon as it is told so. */
  private readonly isKeen: boolean;
  private wanted: Wanted | null = null;
  private current: Current | null = null;
  private opened = 0;
  private isOver = false;
  private problem: ResultProblem | null = null;

  constructor(world: World, number: number, keys: number, hearsay: SharedKnowledge) {
    this.client = new Client(world, 4000 + number, "passing watcher");
    const { random } = this.client;
    this.grammar = new Grammar(random, hearsay, `w${number}`, keys);
    this.everyUs = 1000 * random.between(fastestMs, slowestMs);
    this.isKeen = random.chance(300_000);
  }

  start(): void {
    this.client.after(this.client.random.delayUs(1000, this.everyUs), () => void this.turn());
  }

  stop(): void {
    this.isOver = true;
    this.drop();
  }

  /** A watch of something that cannot be watched, or the other way round. */
  check(): ResultProblem | null {
    return this.problem;
  }

  private async turn(): Promise<void> {
    if (this.isOver) return;
    try {
      await this.client.call(async (storeMember) => {
        if (this.isOver) return;
        // Its member may have died and begun anew.
        if (this.current !== null && this.current.storeMember !== storeMember) this.end(0, true);
        if (this.current === null) this.open(storeMember);
        else this.look(this.current);
      });
    } catch {
      this.end(0, true);
      this.client.leave();
    }
    this.start();
  }

  private open(storeMember: StoreMember): void {
    const { client } = this;
    const { request, resumes } = this.wanted ?? { request: this.grammar.watch(), resumes: 0 };
    this.wanted = null;
    const number = client.number * 10_000 + ++this.opened;
    const next = storeMember.store.revision + 1;
    const watch = storeMember.watch(request, () => {
      const { current } = this;
      if (this.isKeen && current?.number === number) this.poll(current, Number.POSITIVE_INFINITY);
    });
    const key = textOf(request.key);
    const rangeEnd = textOf(request.rangeEnd);
    const isEmpty = rangeEnd !== "" && rangeEnd !== "\0" && key >= rangeEnd;
    if ((watch === null) !== isEmpty)
      this.problem ??= {
        invariant: "W1",
        atUs: client.nowUs,
        text: `${client.place.name} ${watch === null ? "refused" : "began"} a watch from ${key} to ${rangeEnd}`,
      };
    if (watch === null) return;
    const startRevision = request.startRevision === 0 ? next : request.startRevision;
    this.current = { watch, number, storeMember, request, nextRevision: startRevision };
    const { noPut, noDelete, prevKv } = request;
    this.see(storeMember, {
      ...{ kind: "watch-opened", watch: number, key, rangeEnd, startRevision },
      ...{ noPut, noDelete, prevKv, resumes },
    });
  }

  private look(current: Current): void {
    const kind = this.client.random.below(10);
    if (kind < 3) this.poll(current, 1);
    else if (kind < 5) this.poll(current, Number.POSITIVE_INFINITY);
    else if (kind < 9) this.askProgress(current);
    else {
      this.drop();
      if (this.client.random.chance(500_000)) this.client.leave();
    }
  }

  private askProgress(current: Current): void {
    const revision = current.watch.progress();
    if (revision === null) return;
    current.nextRevision = Math.max(current.nextRevision, revision + 1);
    this.see(current.storeMember, { kind: "watch-progress", watch: current.number, revision });
  }

  private poll(current: Current, most: number): void {
    for (let count = 0; count < most; count++) {
      const batch = current.watch.poll();
      if (batch === null) return;
      if (batch.kind === "canceled") {
        this.end(batch.compactRevision, false);
        return;
      }
      const { throughRevision } = batch;
      const groups = batch.groups.map(groupSeen);
      this.see(current.storeMember, {
        ...{ kind: "watch-delivered", watch: current.number },
        ...{ groups, throughRevision },
      });
      current.nextRevision = Math.max(current.nextRevision, throughRevision + 1);
    }
  }

  /** Has enough of it, or wants to go on elsewhere. */
  private drop(): void {
    this.current?.watch.cancel();
    this.end(0, this.client.random.chance(600_000));
  }

  private end(compactRevision: number, resumes: boolean): void {
    const { current } = this;
    this.current = null;
    if (current === null) return;
    const { storeMember, number, request, nextRevision } = current;
    this.see(storeMember, { kind: "watch-ended", watch: number, compactRevision });
    if (resumes) this.wanted = { request: { ...request, startRevision: nextRevision }, resumes: number };
  }

  private see(storeMember: StoreMember, seen: Seen): void {
    this.client.world.witness.see(storeMember.member.id, seen);
  }
}
