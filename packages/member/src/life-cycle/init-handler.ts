/**
 * Carries out `quorate init` at one node: gives its life cycle the order to found a cluster, and reports the result. See "Founding by
 * order" in the README.
 */

import { type Clock, pause } from "@quorate/foundation";
import { initCommand } from "../terms.ts";
import type { FoundingOrder, LifeCycle, ListedAddress } from "./life-cycle.ts";

/** @internal */
export type InitRequest = FoundingOrder & {
  /** How long to wait for missing nodes, and for an archive that cannot be read. */
  readonly patienceMs: number;
};

/** @internal */
export type InitReport = {
  /**
   * - `exists`: a cluster or a used archive exists.
   * - `invalid`: the request names an address that is not listed.
   * - `blocked`: no cluster serves yet, and the order may be repeated.
   */
  readonly outcome: "founded" | "exists" | "invalid" | "blocked";
  /** Why no cluster was founded, with the remedy. Empty if one was. */
  readonly message: string;
  /** What the node has found; for a founded cluster, just before the founding. */
  readonly addresses: readonly ListedAddress[];
  /** Whether the names may stand for further addresses. */
  readonly mayBeTruncated: boolean;
  readonly archive: "none" | "empty" | "used" | "unknown";
};

/** How long the agreement and the first election may take, beyond the request's patience. @internal */
export const foundingMsMax = 30_000;
const recheckMs = 50;

type Findings = Omit<InitReport, "outcome" | "message">;

/** Serves `quorate init` at one node, across restarts of the node's member. @internal */
export class InitHandler {
  private readonly clock: Clock;
  private readonly staticList: readonly string[];
  private life: LifeCycle | null = null;
  private isServing = false;
  private isBusy = false;

  /** `staticList` has the peer addresses of a static member list. */
  constructor(clock: Clock, staticList: readonly string[] = []) {
    this.clock = clock;
    this.staticList = staticList;
  }

  /** Whether this node has the data of a cluster, or serves its clients. */
  get hasCluster(): boolean {
    const { life } = this;
    return this.isServing || (life !== null && (life.running !== null || life.contents.data === "member"));
  }

  /** Called at each start. */
  attach(life: LifeCycle): void {
    this.life = life;
    this.isServing = false;
  }

  noteServing(): void {
    this.isServing = true;
  }

  /** The order is in force until this resolves, or `signal` is aborted. An agreement that has begun may finish later. Never rejects. */
  async order(request: InitRequest, signal: AbortSignal = new AbortController().signal): Promise<InitReport> {
    if (this.isBusy)
      return { ...this.findings(), outcome: "blocked", message: "another quorate init is running here" };
    const withdraw = (): void => this.life?.noteFoundingOrder(null);
    this.isBusy = true;
    signal.addEventListener("abort", withdraw);
    try {
      return await this.follow(request, signal);
    } finally {
      signal.removeEventListener("abort", withdraw);
      withdraw();
      this.isBusy = false;
    }
  }

  private async follow({ without, patienceMs }: InitRequest, signal: AbortSignal): Promise<InitReport> {
    const { clock } = this;
    const order = { without };
    const patienceEndMs = clock.now() + patienceMs;
    let found = this.findings();
    for (let isOrdered = false; ; await pause(clock, recheckMs, signal)) {
      const { life } = this;
      const isOver = signal.aborted || clock.now() >= patienceEndMs + foundingMsMax;
      const isFounded = life?.settings.isStatic === true ? this.hasCluster : life?.hasFounded === true;
      if (isOrdered && isFounded) {
        if (this.isServing) return { ...found, outcome: "founded", message: "" };
        const message = "the founders have agreed, but this node does not serve yet. See their logs";
        if (isOver) return { ...found, outcome: "blocked", message };
        continue;
      }
      found = this.findings();
      const existing = this.findExisting(found);
      if (existing !== null) return { ...found, outcome: "exists", message: existing };
      if (life !== null && this.hasPolled(life) && !signal.aborted) {
        const stray = without.find((one) => !found.addresses.some(({ address }) => address === one));
        if (stray !== undefined && !isOrdered)
          return { ...found, outcome: "invalid", message: `--without ${stray} is not a listed address` };
        life.noteFoundingOrder(order);
        isOrdered = true;
      }
      const obstacle = this.findObstacle(found, without);
      if (obstacle !== null && (isOver || clock.now() >= patienceEndMs))
        return { ...found, outcome: "blocked", message: obstacle };
      if (isOver) {
        const message = "the founders have not finished their agreement, but still may. See their logs";
        return { ...found, outcome: "blocked", message };
      }
    }
  }

  /** Whether the node has found that it has no data, and has polled the others. */
  private hasPolled(life: LifeCycle): boolean {
    return life.peers !== "peers-unknown" || life.silentAddresses.length > 0;
  }

  private findings(): Findings {
    const { life } = this;
    if (life === null) return { addresses: [], mayBeTruncated: false, archive: "unknown" };
    const archive = describeArchive(life);
    if (this.hasCluster || !this.hasPolled(life)) return { addresses: [], mayBeTruncated: false, archive };
    const { addresses, mayBeTruncated } = life.survey ?? {
      addresses: this.staticList.map(
        (address): ListedAddress => ({
          address,
          state: life.silentAddresses.includes(address) ? "silent" : "empty",
          detail: "",
        }),
      ),
      mayBeTruncated: false,
    };
    return { addresses, mayBeTruncated, archive };
  }

  /** What shows that this is not the first start; null if nothing does. */
  private findExisting({ archive }: Findings): string | null {
    const { life } = this;
    if (this.hasCluster) return "a cluster exists, and this node belongs to it";
    if (life === null) return null;
    if (life.hasFounded) return "a cluster exists, and its founders are starting it";
    const finding = life.archive?.finding ?? "archive-empty";
    if (archive === "used" && finding !== "archive-empty")
      return `the archive has been used: ${life.explain(finding)}`;
    // The founders of a static list report each other as a cluster.
    if (life.peers === "cluster-found")
      return life.settings.isStatic ? null : "a cluster exists, and this node is joining it";
    if (life.peers === "no-quorum" || life.peers === "ambiguous-cluster" || life.peers === "cluster-seen")
      return `a cluster exists: ${life.explain(life.peers)}`;
    return null;
  }

  /** What prevents the founding; null if it needs only time. */
  private findObstacle({ archive }: Findings, without: readonly string[]): string | null {
    const { life } = this;
    if (life === null || !this.hasPolled(life)) return "this node has not polled the others yet; see its log";
    if (life.peers === "unidentified-peer") return life.explain(life.peers);
    if (archive === "unknown") return life.explain("archive-unknown");
    return life.survey?.shortage ?? describeSilence(life.silentAddresses, without);
  }
}

/** Why silent addresses prevent a founding, and the remedy; null if all are in `without`. */
export function describeSilence(silent: readonly string[], without: readonly string[]): string | null {
  const addresses = silent.filter((address) => !without.includes(address));
  if (addresses.length === 0) return null;
  const flags = silent.map((address) => ` --without ${address}`).join("");
  return `a new cluster needs every listed address to say that it is empty, and ${addresses.join(", ")} ${addresses.length === 1 ? "has" : "have"} not. Start the missing nodes; if they have never held data, or are gone for good, run "${initCommand()}${flags}"`;
}

function describeArchive({ recovery, archive }: LifeCycle): InitReport["archive"] {
  if (recovery === null) return "none";
  const finding = archive?.finding ?? "archive-unknown";
  if (finding === "archive-unknown" || finding === "archive-unusable") return "unknown";
  return finding === "archive-empty" ? "empty" : "used";
}
