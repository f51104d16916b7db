/**
 * Creates a new cluster from the data of surviving members, after the majority of a cluster is permanently lost.
 *
 * Both clusters must never run at once. The new cluster therefore has its own directory, and its own token or incarnation, which keeps the old members
 * out, and the rescue stops if an old member still responds.
 */

import type {
  FoundSurvivor,
  NewClusterSettings,
  StoreRescueReport,
  StoreSurvey,
  SurvivorPlace,
} from "@quorate/store-member/node";
import { abortable, checkInteger, type OperationOptions } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { type HostOption, hostOf } from "../operation-host.ts";
import { messageOf } from "../text.ts";

/** What a rescue is about to do. */
export type RescuePlan = {
  /** Every directory that was given, with its contents or the reason why it is unusable. */
  readonly survivors: readonly FoundSurvivor[];
  /** The survivor with the most recent log, from which the cluster is created. */
  readonly chosen: StoreSurvey;
  /** The new cluster, with all defaults filled in. */
  readonly cluster: NewClusterSettings;
};

/** Options of {@link rescueCluster} and {@link rescueMember}. */
export type RescueOptions = Pick<OperationOptions, "signal"> &
  HostOption & {
    /** The new member's data directory, which must be empty or missing. */
    readonly newDataDir: string;
    /** The token of the new cluster. Default: a random one. */
    readonly newToken?: string;
    /** Keep the old cluster's token, so that empty members join with their usual settings. Default: false. */
    readonly keepsToken?: boolean;
    /** The new member's name and its peer addresses as `host:port`. Default: the survivor's. */
    readonly name?: string;
    readonly addresses?: readonly string[];
    /**
     * Revisions to skip, as in etcd; any number but 0 also compacts all history. By default the new cluster continues above both the
     * survivor's revision and the time in microseconds, and keeps the history.
     */
    readonly bumpRevision?: number;
    /** Stop after `onPlan`, and create nothing. */
    readonly dryRun?: boolean;
    /** Continue, with a warning, although something responds at the peer address of another old member. */
    readonly ignoreResponding?: boolean;
    readonly onPlan?: (plan: RescuePlan) => void;
    readonly onWarning?: (message: string) => void;
    /** The last step before the cluster is created. Throw to cancel the rescue. */
    readonly confirm?: (plan: RescuePlan) => Promise<void>;
  };

/** The plan, and the member that was created; `report` is null after a dry run. */
export type RescueResult = RescuePlan & { readonly report: StoreRescueReport | null };

const abortedMessage = "interrupted; nothing was created";

/**
 * Reads the identity, membership and log position of a stopped member. Changes nothing.
 * @throws OperationError `failed` if the member is running, or its data are missing or corrupt
 */
export async function inspectMember(place: SurvivorPlace): Promise<StoreSurvey> {
  return inspect(place, {});
}

async function inspect(place: SurvivorPlace, options: HostOption): Promise<StoreSurvey> {
  const { store, host } = await hostOf(options).loadStore();
  return store.surveyStoreMemberOn(host, place).catch(rethrow);
}

/**
 * Creates a one-member cluster from the data of one stopped member. The old data are kept.
 * @throws OperationError `aborted`, `member-responding`, `invalid-argument`, `failed`; whatever `confirm` throws
 */
export function rescueMember(place: SurvivorPlace, options: RescueOptions): Promise<RescueResult> {
  return abortable(options, abortedMessage, async (signal) => {
    const cluster = newCluster(options, signal);
    const chosen = await inspect(place, options);
    const plan = { survivors: [{ ...place, found: chosen, damage: null }], chosen, cluster };
    if (!(await approve(plan, options))) return { ...plan, report: null };
    const { store, host } = await hostOf(options).loadStore();
    return {
      ...plan,
      report: await store.rescueStoreMemberOn(host, { ...place, ...cluster }).catch(rethrow),
    };
  });
}

/** Unwinds a dry run, so that the temporary copies are removed. */
class DryRunFinished extends Error {}

/**
 * Creates a one-member cluster from the most recent of several stopped members. Only copies of their directories are opened.
 * @throws OperationError `aborted`, `member-responding`, `invalid-argument`, `failed`; whatever `confirm` throws
 */
export function rescueCluster(
  places: readonly SurvivorPlace[],
  options: RescueOptions,
): Promise<RescueResult> {
  return abortable(options, abortedMessage, async (signal) => {
    const cluster = newCluster(options, signal);
    const { store, host } = await hostOf(options).loadStore();
    const planned = Promise.withResolvers<RescuePlan>();
    const confirm = async (survivors: readonly FoundSurvivor[], chosen: StoreSurvey): Promise<void> => {
      const plan = { survivors, chosen, cluster };
      planned.resolve(plan);
      if (!(await approve(plan, options))) throw new DryRunFinished();
    };
    const report = await store
      .rescueSurvivorsOn(host, { ...cluster, places, confirm })
      .catch((error: unknown) => (error instanceof DryRunFinished ? null : rethrow(error)));
    return { ...(await planned.promise), report };
  });
}

function newCluster(options: RescueOptions, signal: AbortSignal): NewClusterSettings {
  const { newDataDir, name, addresses, bumpRevision } = options;
  return {
    newDataDir,
    signal,
    newToken: options.newToken ?? `rescued-${hostOf(options).randomHex(6)}`,
    ...(bumpRevision === undefined ? {} : { bumpRevision: checkInteger("bumpRevision", bumpRevision, 0) }),
    ...(options.keepsToken === true && { keepsToken: true }),
    ...(name === undefined ? {} : { name }),
    ...(addresses === undefined ? {} : { addresses }),
  };
}

/** Returns false for a dry run. An old member that responds may be part of a majority that is still alive. */
async function approve(plan: RescuePlan, options: RescueOptions): Promise<boolean> {
  options.onPlan?.(plan);
  if (options.dryRun === true) return false;
  const { store, host } = await hostOf(options).loadStore();
  const responding = await store.answeringMembersOn(host, plan.chosen);
  if (responding.length > 0) {
    const text = `a server responds at ${responding.map(({ name, address }) => `${address} (${name})`).join(", ")}`;
    const remedy =
      "if a majority is running, restart this member; otherwise stop the others and inspect their data too";
    if (options.ignoreResponding !== true)
      throw new OperationError("member-responding", `${text}: ${remedy}`);
    options.onWarning?.(`${text}; if that is an old member, two clusters will be running.`);
  }
  await options.confirm?.(plan);
  return true;
}

/** Wraps the errors of the storage layers. A locked directory means that the survivor is running. */
function rethrow(cause: unknown): never {
  if (cause instanceof OperationError || !(cause instanceof Error) || !("code" in cause)) throw cause;
  const text =
    cause.code === "locked"
      ? `the survivor is running: stop it first (${messageOf(cause)})`
      : messageOf(cause);
  throw new OperationError("failed", text, { cause });
}
