/**
 * What users, roles and permissions may have been at any time, judged only by the administrator's calls and their outcomes.
 *
 * Each fact is a register. A change takes effect at some moment between its call and its response; one with an unknown outcome may
 * take effect at any later time.
 */

/** An interval of true time. */
export type Interval = { readonly fromMs: number; readonly toMs: number };

type Change<Value> = Interval & { readonly value: Value };

/** One fact that changes over time. */
export class Fact<Value> {
  private readonly changes: Change<Value>[];

  constructor(initial: Value) {
    this.changes = [{ value: initial, fromMs: -Infinity, toMs: -Infinity }];
  }

  /** Records a call. The result ends it; if it is never called, the outcome stays unknown. */
  change(value: Value, fromMs: number): (outcome: "ok" | "refused", toMs: number) => void {
    const pending = { value, fromMs, toMs: Infinity };
    this.changes.push(pending);
    return (outcome, toMs) => {
      if (outcome === "ok") pending.toMs = toMs;
      else this.changes.splice(this.changes.indexOf(pending), 1);
    };
  }

  /** The values that the fact may have had at some moment of an interval. */
  during({ fromMs, toMs }: Interval): readonly Value[] {
    const settled = this.changes.filter((change) => change.toMs < fromMs);
    const replacedAtMs = Math.max(...settled.map((change) => change.fromMs));
    return this.changes
      .filter((change) => change.fromMs <= toMs && change.toMs >= replacedAtMs)
      .map(({ value }) => value);
  }
}

export type Permission = "none" | "read" | "write" | "readwrite";

/** Keys are divided into numbered cells. A grant covers the cells `[from, to)`. */
export type Cells = { readonly from: number; readonly to: number };

/** What a request needs beyond a valid user: the role `root`, or access to cells. */
export type Need = {
  readonly isRoot?: boolean;
  readonly read?: readonly number[];
  readonly write?: readonly number[];
};

/** Who makes a request; null is an anonymous caller. */
export type Login = { readonly username: string; readonly password: string } | null;

export class AccessHistory {
  readonly enabled = new Fact(false);
  private readonly roles: readonly string[];
  private readonly grants: readonly Cells[];
  private readonly facts = new Map<string, Fact<unknown>>();

  /** `roles` are all roles except `root`, and `grants` all ranges on which they get permissions. */
  constructor(roles: readonly string[], grants: readonly Cells[]) {
    this.roles = roles;
    this.grants = grants;
  }

  /** Null while the user does not exist. */
  password(user: string): Fact<string | null> {
    return this.fact<string | null>(`password ${user}`, null);
  }

  hasRole(user: string, role: string): Fact<boolean> {
    return this.fact(`role ${user} ${role}`, false);
  }

  permission(role: string, { from, to }: Cells): Fact<Permission> {
    return this.fact<Permission>(`permission ${role} ${from} ${to}`, "none");
  }

  /** Whether a correct cluster can have allowed the request. */
  mayAllow(login: Login, need: Need, when: Interval): boolean {
    if (this.enabled.during(when).includes(false)) return true;
    if (login === null || !this.password(login.username).during(when).includes(login.password)) return false;
    return this.satisfies(login.username, need, when, "some");
  }

  /** Whether a correct cluster can have found the user to lack a permission. */
  mayDeny(login: Login, need: Need, when: Interval): boolean {
    if (!this.enabled.during(when).includes(true)) return false;
    return this.mayRejectLogin(login, when) || !this.satisfies(login?.username ?? "", need, when, "every");
  }

  /** Whether a correct cluster can have rejected the credentials. */
  mayRejectLogin(login: Login, when: Interval): boolean {
    if (!this.enabled.during(when).includes(true)) return false;
    if (login === null) return true;
    return this.password(login.username)
      .during(when)
      .some((password) => password !== login.password);
  }

  /** Whether the need is met by the most (`some`) or the least (`every`) permissive of the possible values. */
  private satisfies(user: string, need: Need, when: Interval, quantifier: "some" | "every"): boolean {
    const holds = <Value>(fact: Fact<Value>, test: (value: Value) => boolean): boolean =>
      fact.during(when)[quantifier](test);
    const hasRole = (role: string): boolean => holds(this.hasRole(user, role), (has) => has);
    if (hasRole("root")) return true;
    const roles = this.roles.filter(hasRole);
    const covers = (access: "read" | "write", cell: number): boolean =>
      this.grants.some(
        (cells) =>
          cells.from <= cell &&
          cell < cells.to &&
          roles.some((role) => holds(this.permission(role, cells), (granted) => granted.includes(access))),
      );
    const { isRoot = false, read = [], write = [] } = need;
    return (
      !isRoot && read.every((cell) => covers("read", cell)) && write.every((cell) => covers("write", cell))
    );
  }

  private fact<Value>(name: string, initial: Value): Fact<Value> {
    if (!this.facts.has(name)) this.facts.set(name, new Fact<unknown>(initial));
    return this.facts.get(name) as Fact<Value>;
  }
}
