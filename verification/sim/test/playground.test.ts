/** The playground without a browser: tours show what they describe, and a plan is all that a run depends on. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { dashboardPage } from "@quorate/dashboard";
import { allCheckers, runPlan } from "@quorate/sim";
import { pageOf, playgroundPage, playgroundWith } from "../src/playground/index.ts";
import { describeCuts } from "../src/playground/page/event-descriptions.ts";
import { readLink, writeLink } from "../src/playground/page/link.ts";
import { Player } from "../src/playground/page/player.ts";
import { call, named, Run } from "../src/playground/page/run.ts";
import { freePlan, tours } from "../src/playground/page/tours.ts";

const stories: Record<string, RegExp> = {
  election: /(\w) becomes the leader in term 2.*\1 is killed.*becomes the leader in term 3/,
  "split-vote": /(?:requests votes in term 3.*){2}becomes the leader in term 4/,
  "log-repair": /is acknowledged.*drops entries.*had no effect/,
  minority: /e steps down.*the write at [bcd] is acknowledged/,
  "old-leader-returns": /e is paused.*e resumes.*the read at e returns \w1500/,
  "membership-change": /learners: n3.*jointly with a b c; .*voters are \w \w n3$/,
  "bad-clock": /is acknowledged.*the read at \w returns nothing/,
};
const guide = readFileSync(new URL("../../../docs/what-happens-when.md", import.meta.url), "utf8");

for (const tour of tours) {
  const { name, title, plan, captions } = tour;
  test(`the tour ${name} runs as described, shows each caption, and has a section in the manual`, async () => {
    const player = new Player(() => undefined, assert.fail);
    await player.open(plan, captions[0]?.atUs ?? 0, tour);
    const shown = new Set([player.caption]);
    for (player.toggle(); player.isPlaying; shown.add(player.caption)) await player.pass(100);
    assert.deepEqual(
      [...shown],
      captions.map(({ text }) => text),
    );
    const { run } = player;
    assert.match(run.recording.lines.map(({ text }) => text).join("; "), stories[name] ?? assert.fail(name));
    assert.equal(run.verdict?.kind, name === "bad-clock" ? "violation" : undefined);
    assert.ok(guide.includes(`\n## ${title}\n`));
  });
}

test("the link of each tour names the tour, and replays its run", async () => {
  for (const { name, plan, captions } of tours) {
    const atUs = captions.at(-1)?.atUs ?? 0;
    const link = await writeLink({ version: "1", plan, atUs, hash: "", tour: name });
    const shared = await readLink(new URLSearchParams(link));
    const [run, replay] = [new Run(plan), new Run(shared.plan)];
    for (const one of [run, replay]) await one.reach(atUs);
    assert.deepEqual([shared.tour, replay.recording.hashAt(atUs)], [name, run.recording.hashAt(atUs)]);
  }
});

test("blocked links are described by their sides and directions", () => {
  assert.equal(describeCuts(["c>a", "a>c", "b>c", "c>b", "a>c"]), "a b | c");
  assert.equal(describeCuts(["a>c", "b>c"]), "a b → c");
  assert.equal(describeCuts(["a>b", "b>a", "c>d"]), "a | b, c → d");
});

async function meddledWith(): Promise<Run> {
  const run = new Run({ ...freePlan, safetyMs: 2000 });
  await run.reach(700_123);
  await run.act({ kind: "pod-failure", selector: named("e"), durationMs: null });
  await run.act({ kind: "x-link-cut", links: ["a>b"], selector: named("a"), durationMs: null });
  await run.reach(1_200_456);
  await run.act(call("write", named("c")));
  for (const { id } of run.plan.faults.slice(0, 2)) await run.heal(id);
  await run.reach(Number.POSITIVE_INFINITY);
  return run;
}

test("manual actions are recorded as a plan that replays the same run without the UI", async () => {
  const run = await meddledWith();
  const { hash, verdict } = await runPlan(run.plan, { checkers: allCheckers });
  assert.deepEqual([run.recording.hashAt(run.reachedUs), run.verdict], [hash.toString(16), verdict]);
  assert.deepEqual(
    run.recording.faultsAt(1_000_000).flatMap(({ cuts, victims }) => [...victims, ...cuts]),
    ["e", "a>b"],
  );
});

test("a forked run keeps earlier actions and drops later ones", async () => {
  const run = await meddledWith();
  const fork = run.forkAt(1_000_000);
  await fork.reach(1_800_000);
  assert.equal(fork.recording.hashAt(1_000_000), run.recording.hashAt(1_000_000));
  assert.deepEqual(
    [run, fork].map(({ recording }) => recording.membersAt(1_800_000)[4]?.state),
    ["follower", "down"],
  );
});

test("the playground page is one file under a megabyte, with no reference to Node's modules", async () => {
  const { html } = await playgroundPage();
  assert.ok(Buffer.byteLength(html) < 1_000_000);
  assert.doesNotMatch(html, /"node:/);
});

test("the dashboard's published functions return this page", async () => {
  assert.equal(await pageOf("playground"), await playgroundPage());
  assert.equal(await pageOf(), await dashboardPage());
  assert.ok((await playgroundWith("{}")).includes('<meta name="run" content="%7B%7D">'));
});
