/**
 * What all of one client's uses of a name share: the view, the caller, and the holder if it has one.
 */

import { emitWarning } from "@quorate/etcd-client/warning";
import type { Coordinator } from "../coordinator.ts";
import { ShardCaller } from "./calls/shard-caller.ts";
import { Switchboard } from "./calls/switchboard.ts";
import type { ShardHolder } from "./holder/shard-holder.ts";
import { ShardView } from "./shard-view.ts";

/** One name in one client. It follows the store until its last user has left. */
export class ShardGroup {
  readonly name: string;
  readonly view: ShardView;
  readonly board: Switchboard;
  readonly caller: ShardCaller;
  /** For metrics; see `Host.counts`. */
  readonly counts = { objects: 0, claims: 0 };
  /** The latest is last. An earlier one is handing its shards over. */
  readonly holders = new Set<ShardHolder>();
  /** The coordinator keeps it only as long as somebody else does. */
  private readonly groups: Map<string, ShardGroup>;
  private readonly removeTask: () => void;
  private readonly stopMetering: (() => void) | undefined;
  private users = 0;
  /** Those of the processes that the view showed last. */
  private addresses: ReadonlySet<string | null> = new Set();

  /** A client's groups by name. */
  static allOf(coordinator: Coordinator): Map<string, ShardGroup> {
    return coordinator.share("shards", () => new Map<string, ShardGroup>());
  }

  /** Adds a user to the group of a name. Throws ClientError `invalid`, `closed`. */
  static enter(coordinator: Coordinator, name: string): ShardGroup {
    const groups = ShardGroup.allOf(coordinator);
    coordinator.keyOf("shards", name);
    const group = groups.get(name) ?? new ShardGroup(coordinator, name);
    groups.set(name, group);
    group.users++;
    return group;
  }

  private constructor(coordinator: Coordinator, name: string) {
    this.removeTask = coordinator.shutdown.add("rest", {
      subject: `the calls of shards "${name}"`,
      stop: () => this.caller.drain(),
    });
    this.name = name;
    this.groups = ShardGroup.allOf(coordinator);
    this.view = new ShardView(coordinator, name);
    this.board = coordinator.share("switchboard", () => new Switchboard(coordinator));
    this.caller = new ShardCaller(coordinator, this.view, this.board);
    this.stopMetering = coordinator
      .meterOf()
      ?.followShards(name, () => ({ ...this.counts, ...this.caller.counts }));
    this.view.listeners.add((_, hasPlanInputChanged) => {
      if (!hasPlanInputChanged) return;
      this.closeUnusedLinks();
      this.linkToNewProcesses();
    });
  }

  /** Whether a holder has been declared and not stopped. */
  get isDeclared(): boolean {
    return [...this.holders].some(({ isStopping }) => !isStopping);
  }

  /** Stops the earlier holders, as a hot reload needs it. */
  replaceHolders(): void {
    if (this.isDeclared)
      emitWarning(
        `${this.view.subject} is already declared on this client; the later open replaces the earlier one`,
        {
          code: "QUORATE_DUPLICATE_SHARDS",
        },
      );
    for (const holder of this.holders) void holder.stop();
  }

  /** The last user waits for the calls in flight. Never rejects. */
  async leave(): Promise<void> {
    if (--this.users > 0) return;
    await this.caller.drain();
    // A holder whose work has exceeded its time still needs the view.
    void Promise.all(Array.from(this.holders, ({ ended }) => ended)).then(() => {
      const { groups } = this;
      if (this.users > 0 || groups.get(this.name) !== this) return;
      groups.delete(this.name);
      this.removeTask();
      this.stopMetering?.();
      this.view.mirror.close();
      this.closeUnusedLinks();
    });
  }

  /** A process that calls others will call a new one too, and the keys that move there should not wait for a handshake. */
  private linkToNewProcesses(): void {
    const { view, board, addresses } = this;
    const others = [...view.processes.values()].filter(({ id }) => !board.isLocal(id));
    this.addresses = new Set(others.map(({ address }) => address));
    if (!board.hasLinked) return;
    for (const { address, isClosing } of others)
      if (address && !isClosing && !addresses.has(address)) board.linkTo(address);
  }

  private closeUnusedLinks(): void {
    const groups = [...this.groups.values()];
    this.board.keepOnly(
      new Set(groups.flatMap(({ view }) => Array.from(view.processes.values(), ({ address }) => address))),
    );
  }
}
