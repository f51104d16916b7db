/**
 * A process with one member, which the benchmark controls over the IPC channel. It exits with its parent.
 */

import { startMember } from "@quorate/machine-member/node";
import type { Member } from "@quorate/member";
import { type SelfTime, startProfile } from "../profile.ts";
import { serveCalls } from "../remote-process.ts";
import { CountingMachine } from "./counting-machine.ts";
import { runLoad, seekFirstWrite } from "./load.ts";
import { Observer } from "./observer.ts";
import type { AnswerOf, ArgumentOf, Placing, Procedure, View } from "./protocol.ts";

const machine = new CountingMachine();
const observer = new Observer();
let running: Member<number> | null = null;
let finishProfile: ((file: string) => Promise<readonly SelfTime[]>) | null = null;

function member(): Member<number> {
  if (running === null) throw new Error("the member was not started");
  return running;
}

async function start({ name, peers, dataDir }: Placing): Promise<View> {
  const onEvent = observer.note;
  running = await startMember({ name, peers, dataDir, stateMachine: machine, leaseReads: true, onEvent });
  return view();
}

function view(): View {
  const { id, lead, term, commit, applied, peers } = member().status();
  const isLeader = id === lead;
  const matches = peers.filter((peer) => peer.id !== id).map(({ match }) => match ?? 0);
  return { isLeader, term, commit, applied, matchMin: isLeader ? Math.min(...matches) : null };
}

type Handlers = {
  readonly [Name in Procedure]: (argument: ArgumentOf<Name>) => AnswerOf<Name> | Promise<AnswerOf<Name>>;
};

const handlers: Handlers = {
  start,
  view,
  usage: () => {
    const { user, system } = process.cpuUsage();
    return { cpuMicros: user + system, diskWrites: observer.diskWrites, diskEntries: observer.diskEntries };
  },
  load: (load) => runLoad(member(), machine, load),
  seek: (search) => seekFirstWrite(member(), observer, search),
  profileStart: async () => {
    finishProfile = await startProfile();
    return null;
  },
  profileStop: async ({ file }) => (await finishProfile?.(file)) ?? [],
  stop: async () => {
    await running?.stop();
    return null;
  },
};

serveCalls(handlers);
