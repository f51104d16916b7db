/** Clusters of `startMember` in this process, and a small disk machine for them. */

import assert from "node:assert/strict";
import {
  cpSync,
  createReadStream,
  createWriteStream,
  existsSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import type { TestContext } from "node:test";
import type { Machine } from "@quorate/machine/define";
import { type DiskMachineSpec, defineDiskMachine } from "@quorate/machine/define-disk";
import type { DiskMember, MachineMember } from "@quorate/machine-member";
import { startMember } from "@quorate/machine-member/node";
import type { MemberError } from "@quorate/member";
import type { NodeSettings } from "@quorate/member/node";
import { freePorts, scratch } from "@quorate/testkit";

type List = { readonly file: string; readonly items: string[] };

export const names = ["a", "b", "c"] as const;
export const patient = { timeoutMs: 30_000 };

/** A list in one JSON file. An item that starts with `bad` is added, and then `apply` throws. */
export function listSpec(
  methods: Partial<DiskMachineSpec<List, string, number>> = {},
): DiskMachineSpec<List, string, number> {
  return {
    open(directory) {
      const file = join(directory, "list.json");
      const [position, ...items] = existsSync(file)
        ? (JSON.parse(readFileSync(file, "utf8")) as [number, ...string[]])
        : [0];
      return { state: { file, items }, position };
    },
    apply({ items }, item) {
      const length = items.push(item);
      if (item.startsWith("bad")) throw Object.assign(new RangeError(`${item} is taken`), { status: 409 });
      return length;
    },
    commit({ file, items }, position) {
      writeFileSync(`${file}.new`, JSON.stringify([position, ...items]));
      renameSync(`${file}.new`, file);
    },
    snapshot: ({ file }) => createReadStream(file),
    restore: (directory, chunks) => pipeline(chunks, createWriteStream(join(directory, "list.json"))),
    close: () => undefined,
    ...methods,
  };
}

export type ListMember = DiskMember<List, string, number>;

export const listMachine = (methods?: Parameters<typeof listSpec>[0]) => defineDiskMachine(listSpec(methods));

export const itemsOf = (one: ListMember): Promise<string[]> => one.read(({ items }) => [...items], patient);

/** Resolves to the error of a call that must fail. */
export const errorOf = (
  call: Promise<unknown>,
): Promise<MemberError & { cause: Error & Record<string, unknown> }> =>
  call.then(
    () => assert.fail("the call has succeeded"),
    (error: unknown) => error as never,
  );

type Started<Given> =
  Given extends Machine<infer State, infer Commands> ? MachineMember<State, Commands> : ListMember;

export async function ownMembers(context: TestContext, all: readonly string[] = names) {
  const folder = scratch();
  const ports = await freePorts(all.length);
  const peers = Object.fromEntries(all.map((name, at) => [name, `127.0.0.1:${ports[at]}`]));
  const running: { stop(): Promise<void> }[] = [];
  context.after(async () => {
    await Promise.allSettled(running.map((one) => one.stop()));
    rmSync(folder, { recursive: true });
  });
  const dirOf = (name: string): string => join(folder, name);
  const start = async <Given>(
    name: string,
    machine: Given,
    settings: Partial<NodeSettings> = {},
    library: { startMember: typeof startMember } = { startMember },
  ) => {
    const one = await library.startMember({
      name,
      peers,
      dataDir: dirOf(name),
      exitOnFailure: false,
      ...settings,
      machine,
    } as never);
    running.push(one);
    return one as Started<Given>;
  };
  /** The commands after `first` stay uncommitted. */
  const startWithoutCommits = async (machine: ReturnType<typeof listMachine>): Promise<ListMember> => {
    const { promise: committed, resolve } = Promise.withResolvers<void>();
    // The interval begins with the first periodic commit, which may even precede the election.
    const onEvent: NodeSettings["onEvent"] = ({ event }) =>
      void (event.kind === "state-flushed" && resolve());
    const one = await start("a", machine, { limits: { flushIntervalMs: 60_000 }, onEvent });
    await Promise.all([one.propose("first", patient), committed]);
    return one;
  };
  /** A copy of the directory of `a`, as a crash would leave it now. */
  const crash = (): string => {
    cpSync(dirOf("a"), dirOf("crashed"), { recursive: true });
    return dirOf("crashed");
  };
  const founder = { name: "a", address: peers["a"] ?? "", newToken: "new", newDataDir: dirOf("new") };
  const startNew = <Given>(machine: Given) =>
    start("a", machine, { token: "new", dataDir: founder.newDataDir, peers: { a: founder.address } });
  return { folder, peers, dirOf, start, startWithoutCommits, crash, founder, startNew };
}
