/**
 * Runs one member as a process: parses the command line, serves HTTP, prints one line per event, and shuts down
 * gracefully.
 */

import { type Member, MemberError, memberIdOf, type SourcedEvent, type StateMachine } from "quorate/member";
import { startMember } from "quorate/member/node";
import { StorageError } from "quorate/storage";
import { TransportError } from "quorate/transport";
import { eventLine } from "./event-line.ts";
import { RequestError, type Routes, required, serve } from "./http-server.ts";
import { type MemberOptions, readMemberOptions, UsageError } from "./member-options.ts";

/** What an example adds to a member. */
export type Application<Result> = {
  /** The routes of this example. */
  readonly routes: (member: Member<Result>) => Routes;
  /** Background work, which runs until `stop` is aborted. */
  readonly work?: (member: Member<Result>, stop: AbortSignal) => Promise<void>;
};

const token = "quorate";

/** Runs a member until SIGTERM or SIGINT. An expected failure prints one line and sets the exit code. */
export async function runMember<Result>(
  stateMachine: StateMachine<Result>,
  application: Application<Result>,
): Promise<void> {
  let member: Member<Result> | null = null;
  try {
    const options = readMemberOptions(process.argv.slice(2));
    member = await start(options, stateMachine);
    await serveUntilStopped(member, options, application);
  } catch (error) {
    const line = startFailure(error);
    if (line === null) throw error;
    console.error(`${process.argv[1]?.split(/[\\/]/).slice(-3).join("/")}: ${line}`);
    process.exit(error instanceof UsageError ? 2 : 1);
  }
}

/** The line that explains a failed start; null for a bug, which needs its stack. */
function startFailure(error: unknown): string | null {
  if (error instanceof UsageError || error instanceof MemberError) return error.message;
  if (error instanceof StorageError || error instanceof TransportError) return error.message;
  if (error instanceof Error && "syscall" in error && error.syscall === "listen")
    return `cannot serve HTTP: ${error.message}; choose another port with --http`;
  return null;
}

function start<Result>(options: MemberOptions, stateMachine: StateMachine<Result>): Promise<Member<Result>> {
  const { name, peers, dataDir, join, tls, profile, limits, segmentBytes } = options;
  return startMember<Result>({
    name,
    token,
    peers,
    dataDir,
    join,
    profile,
    limits,
    stateMachine,
    onEvent: makeEventPrinter(name, Object.keys(peers)),
    ...(tls === null ? {} : { tls }),
    ...(segmentBytes === null ? {} : { segmentBytes }),
  });
}

/** Prints notable events, and suppresses repeated lines. */
function makeEventPrinter(self: string, names: readonly string[]): (event: SourcedEvent) => void {
  const nameById = new Map(names.map((name) => [memberIdOf(token, name), name]));
  const nameOf = (id: number): string => nameById.get(id) ?? `member ${id}`;
  const lastByKind = new Map<string, string>();
  return (event) => {
    const line = eventLine(event, nameOf);
    if (line === null || lastByKind.get(event.event.kind) === line) return;
    lastByKind.set(event.event.kind, line);
    console.log(`${self}: ${line}`);
  };
}

/** Serves HTTP and runs the background work until the member is asked to stop. */
async function serveUntilStopped<Result>(
  member: Member<Result>,
  options: MemberOptions,
  application: Application<Result>,
): Promise<void> {
  const stopping = new AbortController();
  const stop = (): void => {
    if (stopping.signal.aborted) return;
    stopping.abort();
    void member.stop().then(() => process.exit(0));
  };
  process.on("SIGTERM", stop);
  process.on("SIGINT", stop);
  // A parent with an IPC channel supervises this process; stop with it rather than run on as an orphan.
  if (process.connected) process.once("disconnect", stop);
  await serve(options.httpPort, { ...application.routes(member), ...administration(member) });
  console.log(`${options.name}: ready on http://127.0.0.1:${options.httpPort}, process ${process.pid}`);
  await application.work?.(member, stopping.signal);
}

/** The routes that every example serves. */
function administration<Result>(member: Member<Result>): Routes {
  const idOf = (name: string): number => {
    const info = member.members().find((one) => one.name === name);
    if (info === undefined) throw new RequestError(`there is no member called ${name}`);
    return info.id;
  };
  const newMember = (query: URLSearchParams) => {
    const name = required(query, "name");
    return { id: memberIdOf(token, name), name, addresses: [required(query, "address")] };
  };
  return {
    "GET /status": () => ({ ...member.status(), pid: process.pid }),
    "GET /digest": () => member.digest(),
    "GET /history": () => member.history(),
    "POST /step-down": async () => ({ lead: await member.stepDown() }),
    "POST /members/add": (query) => member.addMember(newMember(query)),
    "POST /members/remove": (query) => member.removeMember(idOf(required(query, "name"))),
    "POST /members/replace": (query) => member.replaceMember(idOf(required(query, "old")), newMember(query)),
  };
}
