/**
 * Who has had a vote. The autopilot asks that about every standby twice a second, so the history is read only when it has changed.
 */

import type { NodeId } from "@quorate/raft";
import type { ConfigVersion, MemberInfo } from "../replica/roster.ts";

export class PastVoters {
  private latest: ConfigVersion | undefined;
  private ids: ReadonlySet<NodeId> = new Set();
  private names: ReadonlySet<string> = new Set();

  /** A replica that was removed at its exit returns with a new ID, and keeps its name. */
  includes(history: readonly ConfigVersion[], { id, name }: MemberInfo): boolean {
    if (history.at(-1) !== this.latest) {
      const voters = history.flatMap(({ config, members }) =>
        members.filter((one) => config.voters.includes(one.id)),
      );
      this.latest = history.at(-1);
      this.ids = new Set(voters.map((one) => one.id));
      this.names = new Set(voters.map((one) => one.name));
    }
    return this.ids.has(id) || this.names.has(name);
  }
}
