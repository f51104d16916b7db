/** The reports of the simulator and the lab, and the verdict in the page of `sim --open`, in Chromium. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";
import { findScenarios, makeExperiment, type RunRecord, recordOf, reportPage, runSeed } from "@quorate/sim";
import { scratch } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { Browser, noChromium } from "../support/browser.ts";

let started: Promise<Browser> | undefined;
const sharedBrowser = () => (started ??= Browser.start());
after(async () => (await started)?.stop());

/** The elements that cross the edge of their card or of the screen, unless they scroll inside a box that does not. */
const overflowing = `(() => {
  for (const details of document.querySelectorAll("details")) details.open = true;
  return [...document.querySelectorAll("main *:not(.scroll *)")].filter((element) => {
    const card = element.parentElement.closest("section, .tile");
    const edge = card === null ? screen.width : card.getBoundingClientRect().right;
    return element.getBoundingClientRect().right > edge;
  }).map((element) => element.outerHTML.slice(0, 80));
})()`;

test("reports of one run, of a failed campaign and of the lab fit a phone", {
  skip: noChromium,
}, async () => {
  const { plan } = findScenarios("leader-lost")?.[0] ?? assert.fail();
  const { run: options, titles } = makeExperiment();
  const run = await runSeed(plan.seed, { ...options, makePlan: () => plan, repeatsEvery: 0, measures: true });
  const word = "a_long_name_without_a_space".repeat(4);
  const passed = recordOf(run, { replay: `quorate sim --scenario ${word}.yaml` });
  const failed: RunRecord = { ...passed, name: word, problem: word, verdict: { kind: "unmet", text: word } };
  const checks = [
    { id: "linearizability", title: "one order explains all responses", result: "inconclusive" },
  ] as const;
  const about = {
    title: word,
    command: word,
    commit: "",
    startedAt: "",
    wallMs: 1,
    jobs: 1,
    isInterrupted: false,
  };
  const browser = await sharedBrowser();
  for (const [name, records] of Object.entries({
    single: [passed],
    campaign: [passed, failed],
    lab: [
      { ...passed, checks },
      { ...failed, checks },
    ],
  })) {
    const path = join(scratch(), "report.html");
    const input = {
      ...about,
      commit: name,
      records,
      titles,
      coverage: run.report.coverage,
      isLive: name === "lab",
    };
    writeFileSync(path, reportPage(input));
    await browser.open(pathToFileURL(path).href);
    await browser.sees(new RegExp(`commit ${name}[^]*Messages between members`));
    for (const width of [320, 375]) {
      await browser.resize({ width, height: 740 });
      assert.deepEqual(await browser.evaluate(overflowing), [], `${name} at ${width} px`);
      assert.equal(await browser.evaluate("document.documentElement.scrollWidth"), width, name);
    }
  }
});

test("sim --open shows the scenario's verdict, until the user changes the run", {
  skip: noChromium,
}, async () => {
  const folder = scratch();
  const path = join(folder, "slow.json");
  const faults = [
    { kind: "pod-kill", atMs: 500, selector: { mode: "x-role", value: "follower" } },
    { kind: "pod-failure", atMs: 800, selector: { mode: "all" } },
  ];
  const scenario = { name: "slow", members: 1, safetyMs: 1000, faults, thresholds: { writeP99Ms: 0 } };
  writeFileSync(path, JSON.stringify(scenario));
  const address = execFileSync(process.execPath, [program, "sim", "--open", path, "--out", folder]);
  const browser = await sharedBrowser();
  const seek = (perMille: number) =>
    browser.evaluate(
      `{ const range = document.querySelector("[type=range]"); range.value = ${perMille}; range.dispatchEvent(new Event("input")); }`,
    );
  await browser.resize({ width: 1280, height: 860 });
  await browser.open(address.toString().trim());
  await browser.sees(/Pause/, ".time");
  await seek(1000);
  await browser.sees(/scenario failed.*\(pod-kill\).*above its threshold.*did not recover/, ".violation");
  assert.doesNotMatch(await browser.text(".caption"), /The run has finished/);

  await browser.open("about:blank");
  await browser.open(address.toString().trim());
  await browser.sees(/Pause/, ".time");
  await seek(200);
  await browser.sees(/0\.500 s/, ".clock");
  await browser.press(/^Write/);
  await seek(1000);
  await browser.sees(/The run has finished, and every invariant held/, ".caption");
});
