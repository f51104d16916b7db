/** Real processes with `--rest-when-idle`. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "@quorate/testkit";
import { makeMembers, restingLeader } from "../support/resting-members.ts";

for (const signal of ["SIGKILL", "SIGSTOP"] as const)
  test(`a resting leader is replaced after ${signal} without any request, and the cluster rests again when it is back`, async (context) => {
    const members = await makeMembers(context);
    await Promise.all(members.map((member) => member.start()));
    await members[0]?.client.put("key", "before");
    const leader = await restingLeader(members);
    const others = members.filter((member) => member !== leader);
    leader.process().signal(signal);
    await until(async () =>
      (await Promise.all(others.map((member) => member.metric("etcd_server_is_leader")))).includes(1),
    );
    for (const { client } of others) assert.equal((await client.get("key"))?.text(), "before");
    if (signal === "SIGSTOP") leader.process().signal("SIGCONT");
    else await leader.process().ended.then(() => leader.start());
    await until(() => members.every((member) => member.isResting()));
  });
