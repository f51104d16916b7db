/**
 * With automatic recovery, a member that has just started serves only once it has used the archive with its own settings. The leader's
 * lease would otherwise hide a wrong setting until a rolling change has given it to every member.
 */

import { pause, toError } from "@quorate/foundation";
import { settingName } from "@quorate/member/terms";
import { ArchiveError, type ArchiveErrorCode } from "../archive-error.ts";
import { silenceMsMin } from "../buckets/bucket.ts";
import type { ArchiveContext } from "../context.ts";
import { Ownership } from "../ownership.ts";
import { describeFailure, FailureLog } from "./failure-log.ts";

/** The result of the leader's own test. It is `unknown` if the leader does not serve either, or does not respond. */
export type LeaderAccess = "works" | "unknown" | ArchiveErrorCode;

/**
 * - `failed`: the latest test has failed, which may be the bucket's fault.
 * - `doubted`: the leader has passed its test since.
 * - `rejected`: this member has then failed again. No later outage excuses that, so only a passed test ends this state.
 * - `excused`: the leader has failed in the same way, so the bucket is at fault. The member serves, and keeps testing.
 */
type State = "untested" | "failed" | "doubted" | "rejected" | "excused" | "passed";

type AccessCheckDeps = {
  readonly context: ArchiveContext;
  /** The name of the member's cluster in the head. */
  readonly cluster: () => string;
  /** Has the leader test its own access. Never rejects. */
  readonly askLeader: () => Promise<LeaderAccess>;
};

export class AccessCheck {
  readonly failureLog: FailureLog;
  private readonly deps: AccessCheckDeps;
  private state: State;
  private error: Error | null = null;
  private testing: Promise<void> | null = null;
  private testingForOthers: Promise<LeaderAccess> | null = null;

  constructor(deps: AccessCheckDeps) {
    this.deps = deps;
    this.state = deps.context.settings.leaseMs > 0 ? "untested" : "passed";
    this.failureLog = new FailureLog(deps.context, (message) =>
      this.mayServe ? describeFailure(message) : explain(message),
    );
  }

  get hasPassed(): boolean {
    return this.state === "passed";
  }

  get mayServe(): boolean {
    return this.hasPassed || this.state === "excused";
  }

  get isRejected(): boolean {
    return this.state === "rejected";
  }

  /** The error that keeps this member from serving, with its remedy; null if there is none. */
  get problem(): string | null {
    return this.mayServe || this.error === null ? null : explain(this.error.message);
  }

  /** The same for callers without a login. It names the setting, but not the archive or the provider's response. */
  get publicProblem(): string | null {
    return this.mayServe || this.error === null ? null : explain(`check ${suspectOf(codeOf(this.error))}`);
  }

  /** Call when this member has written the head. That replaces a test, unless the member is known to lack something that others have. */
  noteWrite(): void {
    if (this.state !== "doubted" && this.state !== "rejected") this.pass();
  }

  /** Call when this member has failed to write the head. */
  fail(error: Error): void {
    this.error = error;
    if (this.state === "untested") this.state = "failed";
  }

  testIfDue(): void {
    const nowMs = this.deps.context.host.clock.now();
    if (this.hasPassed || this.testing !== null || nowMs < this.failureLog.retryAtMs) return;
    this.testing = this.advance(nowMs).finally(() => (this.testing = null));
  }

  /** The leader's response to a member whose test has failed. One lost request is no outage, so it retries. Never rejects. */
  async testForOthers(): Promise<LeaderAccess> {
    if (!this.mayServe) return "unknown";
    const { objects } = this.deps.context;
    return (this.testingForOthers ??= this.briefly((signal) => objects.retrying(() => this.test(), signal))
      .then((error) => (error === null ? "works" : codeOf(error)))
      .finally(() => (this.testingForOthers = null)));
  }

  private pass(): void {
    this.state = "passed";
    this.failureLog.noteSuccess();
  }

  private async advance(startMs: number): Promise<void> {
    // A slow test counts although it ends after the limit.
    const error = await this.briefly(() => this.test().then(() => this.pass()));
    if (error === null || this.hasPassed) return;
    this.fail(error);
    if (this.state === "doubted") this.state = "rejected";
    const leader = this.state === "failed" ? await this.deps.askLeader() : "unknown";
    if (this.hasPassed) return;
    if (leader === "works") this.state = "doubted";
    else if (leader === codeOf(error)) this.state = "excused";
    this.failureLog.noteFailure(error, startMs);
  }

  /** Makes each kind of request on which the lease or a recovery depends. An empty prefix passes, because an archive may be moved. */
  private async test(): Promise<void> {
    const { objects } = this.deps.context;
    const cluster = this.deps.cluster();
    const head = await new Ownership(objects).readAsOwner(cluster, 0, false);
    if (head === null) {
      objects.checkMayBegin();
      return objects.probe();
    }
    if (head.cluster !== cluster)
      throw new ArchiveError(
        "conflict",
        `${objects.bucket.name} belongs to another cluster; give this member the prefix of its own`,
      );
    await Promise.all([objects.bucket.list("notes"), objects.writeProbe()]);
  }

  /** Resolves to the error of `requests`, or to null. They are not awaited for long, because a lease may end before they time out. */
  private async briefly(requests: (signal: AbortSignal) => Promise<void>): Promise<Error | null> {
    const { host, objects } = this.deps.context;
    const over = new AbortController();
    const text = `${objects.bucket.name} does not respond; check the network and the endpoint`;
    const result = await Promise.race([
      requests(over.signal).then(() => null, toError),
      pause(host.clock, silenceMsMin, over.signal).then(() => new ArchiveError("unreachable", text)),
    ]);
    over.abort();
    return result;
  }
}

function explain(cause: string): string {
  return `this member is not ready, because it cannot use the archive with its own settings: ${cause}. If the settings were changed, roll the change back`;
}

function codeOf(error: Error): ArchiveErrorCode {
  return error instanceof ArchiveError ? error.code : "damaged";
}

function suspectOf(code: ArchiveErrorCode): string {
  const suspects: Partial<Record<ArchiveErrorCode, string>> = {
    secret: settingName("--archive-secret-file"),
    plain: `${settingName("--archive-secret-file")} and ${settingName("--archive-encrypt=false")}`,
    denied: "the credentials, and that they may get, put and list objects",
    "no-bucket": "the name of the bucket or directory",
    conflict: "the bucket prefix",
    invalid: "the endpoint, the region and the other parameters of the URL",
    unreachable: "the endpoint and the network",
  };
  return suspects[code] ?? "the error in its log";
}
