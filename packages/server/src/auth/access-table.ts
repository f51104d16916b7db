/**
 * The access rule of every method of the server's own services, and the table that adds those of plug-ins. A method
 * without a row requires root, so an omission fails closed.
 *
 * The rules follow newer etcd (3.5.32, 3.6.13) where older versions admitted any client: compaction, alarms,
 * leadership transfer, leases, the member list and member status.
 */

import type * as etcd from "@quorate/etcd-api";
import {
  AlarmAction,
  archiveService,
  authService,
  clusterService,
  countersService,
  electionService,
  encryptionService,
  healthService,
  holdsService,
  importsService,
  kvService,
  leaseService,
  lockService,
  maintenanceService,
  watchService,
} from "@quorate/etcd-api";
import type { CallContext } from "@quorate/rpc";
import type { AuthRejectionCode, AuthView, Principal } from "@quorate/store";
import { toStoreDelete, toStorePut, toStoreRange, toStoreTxn } from "../protocol/kv-messages.ts";
import { type AccessRule, closedRow, row } from "./access-rule.ts";
import {
  type AuditFields,
  describeAdditions,
  describeRange,
  describeTxn,
  shownKey,
  shownText,
} from "./audit.ts";

const kv = kvService.methods;
const lease = leaseService.methods;
const cluster = clusterService.methods;
const maintenance = maintenanceService.methods;
const auth = authService.methods;

const idText = (id: bigint): string => id.toString(16);
const userName = ({ name }: { readonly name: string }): AuditFields => ({ user: shownText(name) });
const memberId = ({ id }: { readonly id: bigint }): AuditFields => ({ member: idText(id) });
const queueName = ({ name }: { readonly name: Uint8Array }): AuditFields => ({ name: shownKey(name) });
const leaderKey = ({ leader }: { readonly leader: etcd.LeaderKey | null }): AuditFields =>
  leader === null ? {} : { key: shownKey(leader.key) };

const keyRows = [
  row(kv.range, "keys", {
    judge: (view, principal, request) => view.authorize(principal, toStoreRange(request)),
    describe: describeRange,
  }),
  row(kv.rangeStream, "keys", {
    judge: (view, principal, { key, rangeEnd }) => view.authorizeRange(principal, key, rangeEnd, "read"),
    describe: describeRange,
  }),
  row(kv.put, "keys", {
    judge: (view, principal, request) => view.authorize(principal, toStorePut(request)),
    describe: ({ key }) => ({ key: shownKey(key) }),
  }),
  row(kv.deleteRange, "keys", {
    judge: (view, principal, request) => view.authorize(principal, toStoreDelete(request)),
    describe: describeRange,
  }),
  row(kv.txn, "keys", {
    judge: (view, principal, request) => view.authorize(principal, toStoreTxn(request)),
    describe: describeTxn,
  }),
  row(countersService.methods.add, "keys", {
    judge: (view, principal, { additions }) => view.authorize(principal, { kind: "add", additions }),
    describe: describeAdditions,
  }),
  row(kv.compact, "root", { describe: ({ revision }) => ({ revision }) }),
  row(importsService.methods.succeed, "root", {
    describe: ({ sourceRevision }) => ({ revision: sourceRevision }),
  }),
  row(watchService.methods.watch, "watch", {
    judge: judgeWatch,
    describe: ({ requestUnion }) =>
      requestUnion?.case === "createRequest" ? describeRange(requestUnion.value) : {},
  }),
];

/** Only creations need a check: other messages concern watches that were already admitted. */
function judgeWatch(
  view: AuthView,
  principal: Principal | null,
  { requestUnion }: etcd.WatchRequest,
): AuthRejectionCode | null {
  if (requestUnion?.case !== "createRequest") return null;
  const { key, rangeEnd } = requestUnion.value;
  return view.authorizeRange(principal, key, rangeEnd, "read");
}

const leaseRows = [
  row(lease.leaseGrant, "user"),
  row(lease.leaseRevoke, "keys", {
    judge: (view, principal, { id }) => view.authorize(principal, { kind: "lease-revoke", id }),
    describe: ({ id }) => ({ lease: idText(id) }),
  }),
  row(lease.leaseKeepAlive, "keys", {
    judge: (view, principal, { id }) => view.authorizeLease(principal, id, "write"),
    describe: ({ id }) => ({ lease: idText(id) }),
  }),
  row(lease.leaseTimeToLive, "keys", {
    judge: (view, principal, { id, keys }) =>
      keys ? view.authorizeLease(principal, id, "read") : view.authorizeUser(principal),
    describe: ({ id }) => ({ lease: idText(id) }),
  }),
  // The handler checks each lease: the caller must be able to read the keys of all of them.
  row(lease.leaseLeases, "user"),
  // The handler checks each lease.
  row(holdsService.methods.renew, "user"),
  row(holdsService.methods.release, "keys", {
    judge: (view, principal, { id, key }) =>
      view.authorize(principal, { kind: "lease-revoke", id }) ?? view.authorizeKeys(principal, [key], "read"),
    describe: ({ id }) => ({ lease: idText(id) }),
  }),
];

const queueRows = [
  row(lockService.methods.lock, "contest", { describe: queueName }),
  row(lockService.methods.unlock, "contest", { describe: ({ key }) => ({ key: shownKey(key) }) }),
  row(electionService.methods.campaign, "contest", { describe: queueName }),
  row(electionService.methods.proclaim, "contest", { describe: leaderKey }),
  row(electionService.methods.leader, "contest", { describe: queueName }),
  row(electionService.methods.observe, "contest", { describe: queueName }),
  row(electionService.methods.resign, "contest", { describe: leaderKey }),
];

const clusterRows = [
  row(cluster.memberAdd, "root", {
    isLocal: true,
    describe: ({ peerURLs, isLearner }) => ({ peerUrls: shownText(peerURLs.join(",")), isLearner }),
  }),
  row(cluster.memberRemove, "root", { isLocal: true, describe: ({ id }) => ({ member: idText(id) }) }),
  row(cluster.memberUpdate, "root", {
    isLocal: true,
    describe: ({ id, peerURLs }) => ({ member: idText(id), peerUrls: shownText(peerURLs.join(",")) }),
  }),
  row(cluster.memberPromote, "root", { isLocal: true, describe: memberId }),
  row(cluster.memberList, "user"),
];

const maintenanceRows = [
  row(maintenance.alarm, "root", {
    judge: (view, principal, { action }) =>
      action === AlarmAction.GET ? view.authorizeUser(principal) : view.authorizeAdmin(principal),
    admin: ({ action }) => action !== AlarmAction.GET,
    describe: ({ action, alarm }) => ({ action, alarm }),
  }),
  row(maintenance.status, "user"),
  row(maintenance.defragment, "root", { isLocal: true }),
  row(maintenance.hash, "root", { isLocal: true }),
  row(maintenance.hashKV, "root", { isLocal: true }),
  row(maintenance.snapshot, "root", { isLocal: true }),
  row(maintenance.moveLeader, "root", {
    isLocal: true,
    describe: ({ targetID }) => ({ member: idText(targetID) }),
  }),
  row(maintenance.downgrade, "root", {
    describe: ({ action, version }) => ({ action, version: shownText(version) }),
  }),
];

const authRows = [
  row(auth.authenticate, "public", { describe: userName }),
  // A client must be able to find out whether it needs to log in.
  row(auth.authStatus, "public"),
  row(auth.authEnable, "root"),
  row(auth.authDisable, "root"),
  row(auth.userAdd, "root", { describe: userName }),
  row(auth.userGet, "own", {
    judge: (view, principal, { name }) => view.authorizeUserGet(principal, name),
    describe: userName,
  }),
  row(auth.userList, "root", { admin: false }),
  row(auth.userDelete, "root", { describe: userName }),
  row(auth.userChangePassword, "root", { describe: userName }),
  row(auth.userGrantRole, "root", {
    describe: ({ user, role }) => ({ user: shownText(user), role: shownText(role) }),
  }),
  row(auth.userRevokeRole, "root", {
    describe: ({ name, role }) => ({ user: shownText(name), role: shownText(role) }),
  }),
  row(auth.roleAdd, "root", { describe: ({ name }) => ({ role: shownText(name) }) }),
  row(auth.roleGet, "own", {
    judge: (view, principal, { role }) => view.authorizeRoleGet(principal, role),
    describe: ({ role }) => ({ role: shownText(role) }),
  }),
  row(auth.roleList, "root", { admin: false }),
  row(auth.roleDelete, "root", { describe: ({ role }) => ({ role: shownText(role) }) }),
  row(auth.roleGrantPermission, "root", {
    describe: ({ name, perm }) => ({
      role: shownText(name),
      ...(perm === null ? {} : { permission: perm.permType, ...describeRange(perm) }),
    }),
  }),
  row(auth.roleRevokePermission, "root", {
    describe: ({ role, key, rangeEnd }) => ({ role: shownText(role), ...describeRange({ key, rangeEnd }) }),
  }),
];

/** The method path under which requests of other APIs are authorized; see `Callers`. */
export const outsidePath = "/quorate.Outside/Request";

const outsideRow: AccessRule = {
  path: outsidePath,
  need: "contest",
  judge: (view, principal) => view.authorizeUser(principal),
  isLocal: false,
  isQuorumFree: false,
  isAdministrative: () => false,
  describe: (request) => ({ request: shownText((request as { readonly what: string }).what) }),
};

const encryption = encryptionService.methods;

const encryptionRows = [
  row(encryption.status, "user"),
  row(encryption.seal, "user"),
  row(encryption.open, "keys", {
    isLocal: true,
    judge: (view, principal, { values }) =>
      view.authorizeKeys(
        principal,
        values.map(({ key }) => key),
        "read",
      ),
    describe: ({ values }) => (values[0] === undefined ? {} : { key: shownKey(values[0].key) }),
  }),
];

const healthRows = [row(healthService.methods.check, "public"), row(healthService.methods.watch, "public")];

const ownRows = [
  ...keyRows,
  ...leaseRows,
  ...queueRows,
  ...clusterRows,
  ...maintenanceRows,
  ...authRows,
  ...encryptionRows,
  row(archiveService.methods.wait, "user"),
  ...healthRows,
  outsideRow,
];

const clusterChanges: ReadonlySet<string> = new Set(
  [...clusterRows.filter(({ isLocal }) => isLocal), maintenance.moveLeader].map(({ path }) => path),
);

/** Whether a method changes the membership or the leadership. */
export function changesCluster(path: string): boolean {
  return clusterChanges.has(path);
}

/** The metadata by which `Callers` marks a request of another API as one that is served without a quorum. */
export const quorumFreeMark = "quorum-free";

/** The access rules of one server. */
export class AccessTable {
  private readonly rules: ReadonlyMap<string, AccessRule>;

  constructor(plugInRules: readonly AccessRule[]) {
    this.rules = new Map([...plugInRules, ...ownRows].map((rule) => [rule.path, rule]));
  }

  /** Whether a method has a row. */
  has(path: string): boolean {
    return this.rules.has(path);
  }

  /** Returns a method's row, or a rule that requires root if it has none. */
  rule(path: string): AccessRule {
    return this.rules.get(path) ?? closedRow(path);
  }

  /** Whether a request is checked against this member's copy of the users if there is no quorum. */
  usesLocalUsers(context: CallContext): boolean {
    const { path } = context;
    return path === outsidePath ? context.metadata(quorumFreeMark) !== null : this.rule(path).isQuorumFree;
  }
}
