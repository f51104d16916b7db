/**
 * One member's sessions, by client name.
 *
 * A session is part of the replicated state, but its handle is local. A client that switches to another member gets a
 * new session there, and must not resend a command that had no response. Within a session, the member retries for the
 * client.
 */

import { type Member, MemberError, type Session } from "quorate/member";

/** The maximum number of clients; the least recently active one is evicted first. */
const clientsMax = 1000;

/** Opens one session per client, on first use. */
export class Sessions<Result> {
  private readonly member: Member<Result>;
  /** Promises, so that two requests of one client share the session that the first of them opens. */
  private readonly opened = new Map<string, Promise<Session<Result>>>();

  constructor(member: Member<Result>) {
    this.member = member;
  }

  /** Proposes in the client's session: the command takes effect once, however often the member retries it. */
  async propose(client: string, command: Uint8Array): Promise<Result> {
    const opening = this.opened.get(client) ?? this.member.openSession();
    this.opened.delete(client);
    this.opened.set(client, opening);
    try {
      this.forgetOldest();
      const session = await opening;
      return await session.propose(command);
    } catch (error) {
      // The session could not be opened, or was evicted: the next request opens a new one.
      const isUseless = error instanceof MemberError && error.code === "session-expired";
      const isUnopened = await opening.then(
        () => false,
        () => true,
      );
      if ((isUseless || isUnopened) && this.opened.get(client) === opening) this.opened.delete(client);
      throw isUnopened ? openFailed(error) : error;
    }
  }

  private forgetOldest(): void {
    for (const client of this.opened.keys()) {
      if (this.opened.size <= clientsMax) return;
      this.opened.delete(client);
    }
  }
}

/** Whether a session was opened may be unknown; the command, however, was certainly not proposed. */
function openFailed(error: unknown): unknown {
  if (!(error instanceof MemberError)) return error;
  return new MemberError(error.code, true, `no session could be opened: ${error.message}`, { cause: error });
}
