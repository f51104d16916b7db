/**
 * Members on a few machines, their network and their name, in ticks of 5 s. A member has a leader exactly when it reaches a voter that
 * reaches a majority. In each tick every member looks the name up and may poll once, which takes no time.
 */

import { type Cluster, type Processes, type Sight, tickMs } from "./processes.ts";

export type Machine = {
  run: "running" | "paused" | "down";
  /** The machines that it cannot reach, as letters. */
  cut: string;
  /** `truncated` responses list only its own members, if the name does. So do `split` ones, which seem complete. */
  dns: "working" | "failing" | "truncated" | "split";
  /** The machines whose processes it has seen end, and not return. */
  ended: string;
  /** The machines that its responses list, and for how many more ticks they ignore changes of the name. */
  cached: string;
  staleTicks: number;
};

type Node = { readonly id: number; readonly letter: string; cluster: Cluster | null; state: number };

export class World {
  /** By letter. */
  readonly machines: Record<string, Machine> = {};
  /** The machines whose members the name lists. */
  listed = "";
  /** Set when two clusters have granted at once. */
  isSplit = false;
  private nodes: Node[] = [];
  private readonly processes: Processes;

  constructor(processes: Processes) {
    this.processes = processes;
  }

  /** `layout` has a letter for the machine of each member: a capital for a voter, and a small one for a standby. */
  found(layout: string): void {
    const letters = layout.toUpperCase().split("");
    const members = letters.map((_, at) => at + 1);
    const voters = members.filter((id) => layout[id - 1] === letters[id - 1]);
    const cluster = this.processes.table.constant({ incarnation: 1, members, voters, predecessor: null });
    this.listed = [...new Set(letters)].toSorted().join("");
    for (const letter of this.listed)
      this.machines[letter] = {
        run: "running",
        cut: "",
        ended: "",
        dns: "working",
        cached: this.listed,
        staleTicks: 0,
      };
    this.nodes = letters.map((letter, at) => ({
      id: at + 1,
      letter,
      cluster,
      state: this.processes.start(at + 1, cluster),
    }));
  }

  copy(): World {
    const copy = new World(this.processes);
    for (const letter in this.machines) copy.machines[letter] = { ...this.machine(letter) };
    copy.nodes = this.nodes.map((node) => ({ ...node }));
    copy.listed = this.listed;
    return copy;
  }

  key(): string {
    const parts: (string | number | undefined)[] = [this.listed];
    for (const { run, cut, ended, dns, cached, staleTicks } of Object.values(this.machines))
      parts.push(run[0], cut, dns[0], cached, staleTicks, ended);
    for (const { state } of this.nodes) parts.push(" ", state);
    return parts.join("");
  }

  machine(letter: string): Machine {
    return this.machines[letter] as Machine;
  }

  /** The `late` machines keep their response until it is `staleMs` out of date. */
  publish(listed: string, late: string, staleMs: number): void {
    this.listed = listed;
    for (const letter of late) this.machine(letter).staleTicks ||= staleMs / tickMs + 1;
  }

  /** Gives the members of a machine new processes. */
  reset(letter: string, keepsData: boolean): void {
    const ending = this.machine(letter);
    // Where the name suffices, this would only multiply the states.
    if (!this.processes.trustsName && ending.run !== "down")
      for (const other of Object.values(this.machines))
        if (!(other.cut + other.ended).includes(letter)) other.ended += letter;
    ending.ended = "";
    // An election takes less than a tick, and the other members notice it.
    for (const node of this.processes.trustsName ? [] : this.members())
      if (node.letter !== letter && !this.hasLeaderWithout(node, ending))
        [node.state] = this.processes.check(node.state, { ...this.sightOf(node), hasLeader: false });
    for (const node of this.nodes)
      if (node.letter === letter) this.start(node, keepsData ? node.cluster : null, node.state);
  }

  /** A process that wakes up first runs on what it saw before. */
  resume(letter: string): void {
    this.machine(letter).run = "running";
    for (const node of this.members())
      if (node.letter === letter) [node.state] = this.processes.check(node.state, null);
    this.judge();
  }

  tick(): void {
    for (const machine of Object.values(this.machines)) {
      if (machine.staleTicks > 0) machine.staleTicks--;
      else machine.cached = this.listed;
    }
    for (const node of this.nodes)
      node.state = this.processes[this.machine(node.letter).run === "down" ? "ageWhileDown" : "age"](
        node.state,
      );
    for (const node of this.members()) {
      const machine = this.machine(node.letter);
      if (machine.ended === "") continue;
      for (const { letter } of this.linksOf(node)) machine.ended = machine.ended.replace(letter, "");
    }
    // A successor polls at once after its start.
    this.act(this.act(this.members()));
  }

  /** The cluster incarnations that grant now. */
  granting(): readonly number[] {
    const open = this.members().filter((node) => this.processes.isOpen(node.state) && this.hasLeader(node));
    return [...new Set(open.map(({ cluster }) => cluster?.incarnation ?? 0))];
  }

  /** Returns the members that have begun a successor. */
  private act(members: readonly Node[]): readonly Node[] {
    const { processes } = this;
    const polls = members.flatMap((node) => {
      const [state, poll] = processes.check(node.state, this.sightOf(node));
      node.state = state;
      return poll === null ? [] : { node, ...poll };
    });
    const survivors: Node[] = [];
    for (const { node, question, targets } of polls) {
      this.judge();
      const results = targets.map((id) => {
        const other = this.nodes[id - 1] as Node;
        const { run, cut } = this.machine(other.letter);
        if (run === "paused" || cut.includes(node.letter) || survivors.includes(other)) return "silent";
        if (run === "down") return "absent";
        const [state, status] = processes.answer(other.state, question);
        other.state = state;
        return status;
      });
      const [state, verdict] = processes.observe(node.state, targets, results);
      node.state = state;
      if (verdict === "survivor") survivors.push(node);
      else if (verdict !== null) this.start(node, null);
    }
    this.judge();
    for (const node of survivors) {
      const incarnation = Math.max(...this.nodes.map(({ cluster }) => cluster?.incarnation ?? 0)) + 1;
      this.start(
        node,
        processes.table.constant({
          incarnation,
          members: [node.id],
          voters: [node.id],
          predecessor: node.cluster,
        }),
      );
    }
    return survivors;
  }

  private judge(): void {
    this.isSplit ||= this.nodes.some(({ cluster }) => cluster?.predecessor) && this.granting().length > 1;
  }

  private start(node: Node, cluster: Cluster | null, previous?: number): void {
    node.cluster = cluster;
    node.state = this.processes.start(node.id, cluster, previous);
  }

  private members(): readonly Node[] {
    return this.nodes.filter(
      ({ cluster, letter }) => cluster !== null && this.machine(letter).run === "running",
    );
  }

  /** Includes the member itself. */
  private linksOf({ cluster, letter }: Node): readonly Node[] {
    const { cut } = this.machine(letter);
    return this.members().filter((other) => other.cluster === cluster && !cut.includes(other.letter));
  }

  private hasLeader(node: Node): boolean {
    const voters = node.cluster?.voters ?? [];
    const votersAround = (one: Node): readonly Node[] =>
      this.linksOf(one).filter(({ id }) => voters.includes(id));
    return votersAround(node).some((voter) => 2 * votersAround(voter).length > voters.length);
  }

  private hasLeaderWithout(node: Node, machine: Machine): boolean {
    const { run } = machine;
    machine.run = "down";
    const hasLeader = this.hasLeader(node);
    machine.run = run;
    return hasLeader;
  }

  private sightOf(node: Node): Sight {
    const { dns, cached, ended } = this.machine(node.letter);
    const shown =
      dns === "failing" ? "" : dns !== "working" && cached.includes(node.letter) ? node.letter : cached;
    return {
      hasLeader: this.hasLeader(node),
      linked: this.linksOf(node).map(({ id }) => id),
      listed: this.nodes.filter(({ letter }) => shown.includes(letter)).map(({ id }) => id),
      ended: this.nodes.filter(({ letter }) => ended.includes(letter)).map(({ id }) => id),
      isComplete: dns === "working" || dns === "split",
    };
  }
}
