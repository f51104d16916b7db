/**
 * A client's identity: the principal that a server would derive from its token or certificate, or from having neither.
 *
 * A token carries the auth revision at which it was issued; when that is outdated, the client authenticates again at its
 * current member. Each server evaluates a certificate against the state that it has applied, so the client need not renew
 * anything. Passwords are not checked, because that happens in the server, outside the simulation.
 */

import type { Outcome, Principal, Result } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { UsersQuery } from "@quorate/testkit/models";
import type { RandomStream } from "@quorate/testkit/random";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { ReadKind } from "../observe/observation.ts";
import type { World } from "../world/world.ts";
import type { Client } from "./client.ts";

/** Names of users and roles besides root; few, so that changes meet. */
export const userNames: readonly string[] = ["u1", "u2", "u3", "u4"];
export const roleNames: readonly string[] = ["r1", "r2", "r3", "r4"];

/** The shares, per million, of root and of anonymous callers. */
const rootPerMillion = 120_000;
const nobodyPerMillion = 80_000;
const tokensPerMillion = 550_000;
/** How often a denied client authenticates again, since another client may have caused the denial. */
const retriesPerMillion = 200_000;

export class AuthUser {
  /** Null: nobody in particular. */
  readonly name: string | null;
  private readonly random: RandomStream;
  private readonly hasToken: boolean;
  private authRevision = 0;
  private signsIn: boolean;
  private logins = 0;

  /**
   * Who a client is, which never changes; `what` and `number` are the client's. One that is told `withTokens` false never has
   * a token, and need not sign in.
   */
  constructor(world: World, what: string, number: number, withTokens = true) {
    this.random = world.streams.stream(`user of ${what} ${number}`);
    const { random } = this;
    const isRoot = random.chance(rootPerMillion);
    const isNobody = random.chance(nobodyPerMillion);
    const name = random.pick(userNames);
    this.name = isNobody ? null : isRoot ? "root" : name;
    this.hasToken = withTokens && this.name !== null && random.chance(tokensPerMillion);
    this.signsIn = this.hasToken;
  }

  /** Whether it should {@link signIn} before it calls again. */
  get needsToken(): boolean {
    return this.signsIn;
  }

  /** The caller, as a server at this member would identify it. It is anonymous until it has authenticated. */
  principalAt({ auth }: StoreMember): Principal | null {
    if (this.name === null || (this.hasToken && this.authRevision === 0)) return null;
    const authRevision = this.hasToken ? this.authRevision : auth.view.revision;
    return { kind: "user", name: this.name, authRevision };
  }

  /** Takes note of what a call of its was told. */
  note(code: string): void {
    if (!this.hasToken) return;
    const isOld = code === "auth-revision-old" || code === "user-empty";
    const doubts = code === "permission-denied" && this.random.chance(retriesPerMillion);
    this.signsIn = isOld || doubts;
  }

  /** Gets a token at the client's place, if it can; never rejects. */
  async signIn(client: Client, timeoutMs: number): Promise<void> {
    const { name } = this;
    this.signsIn = false;
    if (name === null) return;
    const tokenDigest = bytesOf(`${client.number}.${++this.logins}`);
    const login = async (storeMember: StoreMember): Promise<Outcome> => {
      const { view } = storeMember.auth;
      if (view.passwordHash(name) === null) return { ok: false, code: "auth-failed" };
      const authRevision = view.revision;
      return storeMember.execute(
        { kind: "auth-authenticate", name, authRevision, tokenDigest },
        { timeoutMs },
      );
    };
    try {
      const outcome = await client.call(login);
      if (outcome.ok && outcome.response.kind === "auth-token")
        this.authRevision = outcome.response.authRevision;
    } catch {
      client.leave();
    }
  }
}

// --- what A1 goes by
//
// What was asked for a read, and what the member made of it, in its own turns: between the two it decided, behind some entry of
// the log. The same of questions about users.

/** An authenticated read. */
type ReadRequest = {
  /** Of the call; see the observations. */
  readonly call: number;
  readonly principal: Principal | null;
  readonly read: ReadKind;
  readonly ranges: readonly { readonly key: string; readonly rangeEnd: string }[];
};

/** Carries a read out at a member, with a record of it. @throws what `run` throws */
export async function recordRead<Response extends { readonly revision: number }>(
  client: Client,
  storeMember: StoreMember,
  { call, principal, read, ranges }: ReadRequest,
  run: () => Promise<Result<Response>>,
): Promise<Result<Response>> {
  const { witness } = client.world;
  const node = storeMember.member.id;
  witness.see(node, { kind: "permission-asked", call, ...whoOf(principal), read, ranges });
  const result = await run();
  const told = result.ok
    ? { code: "", revision: result.response.revision }
    : { code: result.code, revision: 0 };
  witness.see(node, { kind: "permission-told", call, ...told });
  return result;
}

/** A question about users. */
type UsersRequest = {
  readonly call: number;
  readonly principal: Principal | null;
  readonly read: ReadKind;
  readonly query: UsersQuery;
  /** Which user or role. */
  readonly name: string;
};

/** Asks a member about users, with a record of it; gives why not, or nothing. @throws MemberError */
export async function recordUsers(
  client: Client,
  storeMember: StoreMember,
  { principal, ...asked }: UsersRequest,
  timeoutMs: number,
): Promise<string> {
  const { witness } = client.world;
  const node = storeMember.member.id;
  witness.see(node, { kind: "users-asked", ...whoOf(principal), ...asked });
  const told = await askAboutUsers(storeMember, asked, { timeoutMs, principal });
  witness.see(node, { kind: "users-told", call: asked.call, ...told });
  return told.code;
}

async function askAboutUsers(
  { auth }: StoreMember,
  { query, name }: Pick<UsersRequest, "query" | "name">,
  options: { readonly timeoutMs: number; readonly principal: Principal | null },
): Promise<{ readonly code: string; readonly shown: string }> {
  switch (query) {
    case "status": {
      const { enabled, authRevision } = await auth.status(options);
      return { code: "", shown: `${enabled ? "on" : "off"} ${authRevision}` };
    }
    case "user": {
      const result = await auth.user(name, options);
      if (!result.ok) return { code: result.code, shown: "" };
      return { code: "", shown: result.response.user.roles.toSorted().join(" ") };
    }
    case "role": {
      const result = await auth.role(name, options);
      if (!result.ok) return { code: result.code, shown: "" };
      const permissions = result.response.role.permissions.map(
        ({ type, key, rangeEnd }) => `${type} ${textOf(key)}..${textOf(rangeEnd)}`,
      );
      return { code: "", shown: permissions.toSorted().join(", ") };
    }
  }
}

/** A client in an observation. */
function whoOf(principal: Principal | null): { readonly user: string | null; readonly authRevision: number } {
  return principal?.kind === "user"
    ? { user: principal.name, authRevision: principal.authRevision }
    : { user: null, authRevision: 0 };
}
