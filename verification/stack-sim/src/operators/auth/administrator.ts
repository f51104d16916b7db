/**
 * The administrator of one round's users and roles, who records every change in the history.
 */

import { type Client, type Selection, toWireRange } from "@quorate/client";
import { PermissionType } from "@quorate/etcd-api";
import type { Round } from "../../run/round.ts";
import { AccessHistory, type Cells, type Fact, type Login, type Permission } from "./access-history.ts";

/** The first key of each cell, and the end of the last. Cell 2 is a single key. */
const bounds = ["a", "b", "c", "c\0", "d"];
/** The cell of a registry namespace, whose keys lie elsewhere. */
export const registryCell = 9;
/** Overlapping and adjacent ranges, so that some requests need several grants. */
const grants: readonly Cells[] = [
  { from: 0, to: 1 },
  { from: 1, to: 2 },
  { from: 2, to: 3 },
  { from: 1, to: 4 },
  { from: 0, to: 2 },
  { from: registryCell, to: registryCell + 1 },
];
const permissions = ["read", "write", "readwrite", "readwrite"] as const;
const wirePermissions = new Map<PermissionType, Permission>([
  [PermissionType.READ, "read"],
  [PermissionType.WRITE, "write"],
  [PermissionType.READWRITE, "readwrite"],
]);

/** A fact with the value that a call gives it. */
type Effect = (nowMs: number) => ReturnType<Fact<unknown>["change"]>;

const sets =
  <Value>(fact: Fact<Value>, value: Value): Effect =>
  (nowMs) =>
    fact.change(value, nowMs);

export class Administrator {
  readonly history: AccessHistory;
  readonly client: Client;
  readonly user: string;
  readonly roles: readonly [string, string];
  readonly namespace: string;
  /** The credentials that were handed out, newest first. */
  readonly logins: NonNullable<Login>[] = [];
  /** The leases to revoke at the end of the round. */
  readonly leases: bigint[] = [];
  private readonly round: Round;
  private isDeleted = false;

  constructor(round: Round, client: Client, isEnabled: boolean) {
    this.round = round;
    this.client = client;
    this.user = `user-${round.number}`;
    this.roles = [`role-${round.number}-a`, `role-${round.number}-b`];
    this.namespace = `auth-${round.number}`;
    this.history = new AccessHistory(this.roles, grants);
    // A member that lags may not know it yet.
    if (isEnabled) this.history.enabled.change(true, round.nowMs)("ok", round.nowMs);
  }

  /** The first key of a cell. */
  key(cell: number): string {
    return `${this.round.prefix}${bounds[cell]}`;
  }

  selection({ from, to }: Cells): Selection {
    if (from === registryCell) return { prefix: `${this.namespace}/` };
    return from === 2 && to === 3 ? { key: this.key(2) } : { from: this.key(from), to: this.key(to) };
  }

  /** Creates the user and the roles, with a few permissions. */
  async setUp(): Promise<void> {
    const { random } = this.round;
    await this.addUser();
    for (const role of this.roles) {
      await this.addRole(role);
      for (const cells of random.sample(grants, 2)) await this.grant(role, cells);
    }
  }

  /** Repeats the call until it is acknowledged. */
  async setEnabled(isEnabled: boolean): Promise<void> {
    const { auth } = this.client;
    const call = (): Promise<void> => (isEnabled ? auth.enable() : auth.disable());
    await this.ensure(isEnabled ? "enable" : "disable", call, [sets(this.history.enabled, isEnabled)]);
    this.round.mark(isEnabled ? "enabled" : "disabled");
  }

  /** Makes one random change. */
  async changeSomething(): Promise<void> {
    const { random } = this.round;
    const role = random.pick(this.roles);
    const cells = random.pick(grants);
    const anyRole = random.pick([role, "root"]);
    if (this.isDeleted) return this.addUser();
    await random.pick([
      () => this.grant(role, cells),
      () => this.grant(role, cells),
      () => this.revoke(role),
      () => this.revoke(role),
      () => this.toggleRole(anyRole),
      () => this.toggleRole(anyRole),
      () => this.changePassword(),
      () => (random.chance(500_000) ? this.deleteUser() : this.replaceRole(role)),
    ])();
  }

  /** Compares what the cluster lists for the user and a role with the history. */
  async checkListings(): Promise<void> {
    const { round, history, user } = this;
    const { auth } = this.client;
    const role = round.random.pick(this.roles);
    const fromMs = round.nowMs;
    const expect = <Value>(what: string, fact: Fact<Value>, value: Value): void => {
      if (!fact.during({ fromMs, toMs: round.nowMs }).includes(value))
        round.failUnlessRolledBack("XA5", `the cluster lists ${String(value)} for ${what}`);
    };
    const status = await round.attempt(auth.status());
    if (status.kind === "ok")
      expect("whether authentication is enabled", history.enabled, status.value.enabled);
    const roles = await round.attempt(auth.user(user));
    if (roles.kind === "ok") {
      for (const one of [...this.roles, "root"])
        expect(`whether ${user} has ${one}`, history.hasRole(user, one), roles.value.includes(one));
    }
    const listed = await round.attempt(auth.role(role));
    if (listed.kind !== "ok") return;
    for (const cells of grants) {
      const { key, rangeEnd } = toWireRange(this.selection(cells));
      const found = listed.value.find(
        (one) => Buffer.compare(one.key, key) === 0 && Buffer.compare(one.rangeEnd, rangeEnd) === 0,
      );
      const permission = found === undefined ? "none" : wirePermissions.get(found.permType);
      expect(
        `${role} on the cells ${cells.from} to ${cells.to}`,
        history.permission(role, cells),
        permission,
      );
    }
  }

  /** Makes sure that the user exists, without the role `root`. */
  async demote(): Promise<void> {
    if (this.isDeleted) await this.addUser();
    await this.setRole("root", false);
  }

  async changePassword(): Promise<void> {
    const { user, history } = this;
    const password = `password-${this.logins.length}`;
    this.logins.unshift({ username: user, password });
    const call = (): Promise<void> => this.client.auth.changePassword(user, password);
    await this.ensure("change the password", call, [sets(history.password(user), password)]);
  }

  async deleteUser(): Promise<void> {
    const { user, history } = this;
    this.isDeleted = true;
    await this.ensure("delete the user", () => this.client.auth.deleteUser(user), [
      sets(history.password(user), null),
      ...[...this.roles, "root"].map((role) => sets(history.hasRole(user, role), false)),
    ]);
  }

  async deleteRole(role: string): Promise<void> {
    const { user, history } = this;
    await this.ensure(`delete ${role}`, () => this.client.auth.deleteRole(role), [
      sets(history.hasRole(user, role), false),
      ...grants.map((cells) => sets(history.permission(role, cells), "none")),
    ]);
  }

  private async addUser(): Promise<void> {
    const { user, history } = this;
    const password = `password-${this.logins.length}`;
    const isAgain = this.isDeleted;
    this.isDeleted = false;
    this.logins.unshift({ username: user, password });
    await this.ensure("add the user", () => this.client.auth.addUser(user, password), [
      sets(history.password(user), password),
    ]);
    if (isAgain) await this.setRole(this.round.random.pick(this.roles), true);
  }

  private async addRole(role: string): Promise<void> {
    await this.ensure(`add ${role}`, () => this.client.auth.addRole(role), []);
    await this.setRole(role, true);
  }

  /** A new role of the same name must not inherit anything. */
  private async replaceRole(role: string): Promise<void> {
    await this.deleteRole(role);
    await this.addRole(role);
  }

  private toggleRole(role: string): Promise<void> {
    return this.setRole(role, !this.now(this.history.hasRole(this.user, role)).includes(true));
  }

  private async setRole(role: string, has: boolean): Promise<void> {
    const { user, history } = this;
    const { auth } = this.client;
    const call = (): Promise<void> => (has ? auth.grantRole(user, role) : auth.revokeRole(user, role));
    await this.ensure(`${has ? "grant" : "revoke"} ${role}`, call, [sets(history.hasRole(user, role), has)]);
  }

  private async grant(role: string, cells: Cells): Promise<void> {
    const permission = this.round.random.pick(permissions);
    await this.ensure(
      `grant ${role} ${permission} on the cells ${cells.from} to ${cells.to}`,
      () => this.client.auth.grantPermission(role, permission, this.selection(cells)),
      [sets(this.history.permission(role, cells), permission)],
    );
  }

  private async revoke(role: string): Promise<void> {
    const { history, round } = this;
    const granted = grants.filter((cells) =>
      this.now(history.permission(role, cells)).some((one) => one !== "none"),
    );
    const cells = round.random.pick(granted.length > 0 ? granted : grants);
    await this.ensure(
      `revoke the cells ${cells.from} to ${cells.to} from ${role}`,
      () => this.client.auth.revokePermission(role, this.selection(cells)),
      [sets(history.permission(role, cells), "none")],
    );
  }

  private now<Value>(fact: Fact<Value>): readonly Value[] {
    return fact.during({ fromMs: this.round.nowMs, toMs: Infinity });
  }

  /** Repeats a change until it is acknowledged, or rejected because it is already made or its subject is gone. */
  private async ensure(what: string, call: () => Promise<void>, effects: readonly Effect[]): Promise<void> {
    const { round } = this;
    for (; ; await round.sleep(200)) {
      const ends = effects.map((effect) => effect(round.nowMs));
      const outcome = await round.attempt(call());
      const { kind } = outcome;
      round.note(`${what}: ${kind === "ok" ? "done" : `${kind}: ${outcome.error.message}`}`);
      if (kind !== "unknown") for (const end of ends) end(kind, round.nowMs);
      if (kind === "ok") return;
      if (outcome.error.code === "closed") throw outcome.error;
      if (/already exists|name not found|not granted/.test(outcome.error.serverText)) return;
    }
  }
}
