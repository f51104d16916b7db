/** The playground in a browser. If QUORATE_PICTURES is set, a screenshot of each step is saved in that folder. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { pathToFileURL } from "node:url";
import { scenarioOfFailure, swarmPlan, writeScenario } from "@quorate/sim";
import { scratch } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { Browser, noChromium } from "../support/browser.ts";
import { playgroundWithBug } from "./page-with-bug.ts";

describe("the playground", { skip: noChromium }, () => {
  let folder = "";
  let address = "";
  let browser: Browser;
  before(async () => {
    folder = scratch();
    address = execFileSync(process.execPath, [program, "sim", "--open", "leader-lost", "--out", folder], {
      encoding: "utf8",
    }).trim();
    browser = await Browser.start();
    await browser.resize({ width: 1280, height: 860 });
  });
  after(async () => {
    await browser.stop();
    rmSync(folder, { recursive: true });
  });

  async function openAnew(url: string): Promise<void> {
    await browser.open("about:blank");
    await browser.open(url);
    await browser.sees(/Quorate/, "h1");
  }
  async function picture(name: string): Promise<void> {
    const pictures = process.env["QUORATE_PICTURES"];
    if (pictures !== undefined) writeFileSync(join(pictures, `${name}.png`), await browser.picture());
  }
  /** Seeks to a time within the first 2.5 s, and returns the state hash. */
  async function scrubTo(seconds: number): Promise<string> {
    await browser.evaluate(
      `{ const range = document.querySelector("[type=range]"); range.value = ${seconds * 400}; range.dispatchEvent(new Event("input")); }`,
    );
    await browser.sees(new RegExp(seconds.toFixed(3)), ".clock");
    return browser.text("#hash");
  }
  const choose = (selector: string) =>
    browser.evaluate(`document.querySelector('${selector}').dispatchEvent(new Event("click"))`);
  const members = () =>
    browser.evaluate<string>(
      '[...document.querySelectorAll(".member")].map((one) => one.getAttribute("aria-label")).join()',
    );
  const openFile = (name: string, text: string) =>
    browser.evaluate(`{ const chosen = new DataTransfer(); chosen.items.add(new File([${JSON.stringify(text)}], "${name}"));
      Object.assign(document.querySelector("[type=file]"), { files: chosen.files }).dispatchEvent(new Event("change")); }`);

  test("runs, elects after a kill, rewinds, forks, and reopens the run from its link", async () => {
    await openAnew(`${address}#tour=none`);
    await browser.sees(/e becomes the leader in term 2/, ".story");
    const hash = await scrubTo(0.6);
    await picture("1-run");
    await scrubTo(0.8);
    await choose(".member.leader");
    await browser.sees(/Member e/, "legend");
    await browser.press(/^Kill/);
    await browser.sees(/e is killed/, ".story");
    await picture("2-kill");
    await scrubTo(1.5);
    assert.match(await members(), /leader in term 3.*e: down/);
    await picture("3-election");
    assert.equal(await scrubTo(0.6), hash);
    assert.match(await members(), /e: leader in term 2/);
    await picture("4-back");
    await browser.press(/^Fork/);
    await browser.sees(/fork at 0.600 s[^]*0.600 s/, ".time");
    for (const name of [/e → a/, /^Write/]) await browser.press(name);
    const there = await scrubTo(1.5);
    const shown = [await members(), await browser.text(".logs")];
    assert.match(await members(), /e: leader in term 2/);
    await picture("5-fork");
    await browser.press(/^Share/);
    await browser.sees(/to this moment/, ".caption");
    await openAnew(await browser.evaluate<string>("location.href"));
    await browser.sees(/1\.500 s/, ".clock");
    assert.deepEqual(
      [await browser.text("#hash"), await members(), await browser.text(".logs")],
      [there, ...shown],
    );
    await picture("6-shared");
    assert.deepEqual(browser.complaints, []);
  });

  test("opens the command's run, reports invalid files and links, and escapes HTML", async () => {
    await openAnew(address);
    await browser.sees(/The leader is killed and restarts/, ".caption");
    await openFile("wrong.json", '{"name":"x","members":99}');
    await browser.sees(/wrong\.json: members/, ".caption");
    await openFile("odd.json", '\ufeff{"name":"x","description":"<b>bold</b>"}');
    await browser.sees(/<b>bold<\/b>/, ".caption");
    await browser.open(`${address}#run=eJyr`);
    await browser.sees(/truncated or damaged/, ".caption");
  });

  test("opens a scenario shortly before its first fault, with a leader to lose", async () => {
    await openAnew(address);
    await browser.sees(/The leader is killed and restarts/, ".caption");
    assert.ok(Number.parseFloat(await browser.text(".clock")) >= 1.9, await browser.text(".clock"));
  });

  test("opens a buggy build's failing run at its violation, with the entry marked", async () => {
    const bug = JSON.parse(
      readFileSync(new URL("../mutation/mutants/21-ack-before-durable.json", import.meta.url), "utf8"),
    ) as Parameters<typeof playgroundWithBug>[0];
    const plan = swarmPlan(1, { hasFaults: false, members: 3, safetyMs: 1000 });
    const file = writeScenario(
      scenarioOfFailure(plan, { kind: "violation", invariant: "S9", node: "", atUs: 0, text: "" }),
    );
    await openAnew(address);
    await openFile("failure-seed-1.json", file);
    await browser.sees(/does not fail with the code in this page/, ".caption");
    const path = join(folder, "bug.html");
    writeFileSync(path, await playgroundWithBug(bug));
    await openAnew(pathToFileURL(path).href);
    await openFile("failure-seed-1.json", file);
    const [, index] = /acknowledged (\d+)/.exec(await browser.sees(/violation of S9/, ".violation")) ?? [];
    assert.equal(
      await browser.evaluate('document.querySelector(".offence").title'),
      `entry ${index}: unwritten`,
    );
    await picture("7-violation");
  });

  test("fits a tour on a phone screen", async () => {
    await browser.resize({ width: 390, height: 800, isDark: true });
    await openAnew(`${address}#tour=log-repair`);
    await browser.sees(/accepts three writes/, ".caption");
    await scrubTo(1.6);
    await browser.press(/Read more in the manual/);
    await browser.sees(/quorate sim --scenario diverging-follower/, "details");
    assert.equal(await browser.evaluate("document.documentElement.scrollWidth"), 390);
    await picture("8-phone");
  });
});
