/**
 * The playground in a browser. If QUORATE_PICTURES is set, a screenshot of each step is saved in that folder, and so is the
 * manual's playground.webp.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { pathToFileURL } from "node:url";
import { scenarioOfFailure, swarmPlan, writeScenario } from "@quorate/sim";
import { scratch, until } from "@quorate/testkit";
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
    await browser.downloadTo(folder);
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
  async function picture(name: string, format: "png" | "webp" = "png"): Promise<void> {
    const pictures = process.env["QUORATE_PICTURES"];
    if (pictures !== undefined)
      writeFileSync(join(pictures, `${name}.${format}`), await browser.picture(true, format));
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

  /** Returns the address of the downloaded file, which must not tell where the page was. */
  async function shareAsFile(): Promise<string> {
    await browser.press(/^Share/);
    const [name = ""] = /\S+\.html/.exec(await browser.sees(/Send the downloaded file/, ".caption")) ?? [];
    const path = join(folder, name);
    await until(() => existsSync(path) && readFileSync(path, "utf8").endsWith("</html>"));
    assert.ok(!decodeURIComponent(readFileSync(path, "utf8").split("<title>")[0] ?? "").includes(folder));
    return pathToFileURL(path).href;
  }
  const focus = (selector: string) => browser.evaluate(`document.querySelector('${selector}').focus()`);
  async function openPaused(): Promise<void> {
    await openAnew(`${address}#tour=none`);
    await browser.sees(/Pause/, ".main");
    await scrubTo(0.8);
  }

  test("runs, elects after a kill, rewinds, forks, and reopens the run from its shared file", async () => {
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
    await picture("playground", "webp");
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
    await openAnew(await shareAsFile());
    await browser.sees(/1\.500 s/, ".clock");
    assert.deepEqual(
      [await browser.text("#hash"), await members(), await browser.text(".logs")],
      [there, ...shown],
    );
    await picture("6-shared");
    assert.deepEqual(browser.complaints, []);
  });

  test("shares a link from a host, and a file from a loopback address and from a shared file", async (context) => {
    const server = createServer((_request, response) => response.end(readFileSync(new URL(address))));
    await once(server.listen(0, "127.0.0.1"), "listening");
    context.after(() => server.close().closeAllConnections());
    const { port } = server.address() as AddressInfo;
    await openAnew(`http://playground.test:${port}/#tour=election`);
    await browser.sees(/Pause/, ".main");
    const hash = await scrubTo(1.2);
    await browser.press(/^Share/);
    await browser.sees(/links? to this moment/, ".caption");
    const link = await browser.evaluate<string>("location.href");
    assert.ok(link.startsWith(`http://playground.test:${port}/#v=`), link);
    await openAnew(link.replace("playground.test", "127.0.0.1"));
    await browser.sees(new RegExp(`1.200 s ${hash}`), ".clock");
    await openAnew(await shareAsFile());
    await browser.sees(new RegExp(`1.200 s ${hash}`), ".clock");
    const later = await scrubTo(1.3);
    await openAnew(await shareAsFile());
    await browser.sees(new RegExp(`1.300 s ${later}`), ".clock");
  });

  test("keeps a tour's captions in a shared file", async () => {
    await openAnew(`${address}#tour=election`);
    await browser.sees(/Pause/, ".main");
    await scrubTo(1.2);
    await openAnew(await shareAsFile());
    await browser.sees(/1\.200 s/, ".clock");
    assert.match(await browser.text(".caption"), /the timers run down[^]*Read more in the manual/);
    await browser.press(/^Fork/);
    await browser.sees(/^Based on the tour Election\. Send a write/, ".caption");
  });

  test("begins a fault once on a double click, so that one click ends it", async () => {
    const click = (name: string, ...details: number[]) =>
      browser.evaluate(`{ const found = [...document.querySelectorAll("fieldset button")].find((one) => one.textContent === "${name}");
        for (const detail of [${details.join()}]) found.dispatchEvent(new MouseEvent("click", { detail })); }`);
    const faultsAfter = async (seconds: number): Promise<number> => {
      await scrubTo(seconds);
      return browser.evaluate('document.querySelectorAll(".chip.on").length');
    };
    await openPaused();
    for (const name of [/^b$/, /^c$/]) await browser.press(name, ".group");
    await browser.sees(/^c$/, '.group [aria-pressed="true"] ~ [aria-pressed="true"]');
    for (const [place, [begin, end]] of (
      [
        ["Freeze", "Thaw"],
        ["Isolate", "Reconnect"],
        ["Slow disk", "Fast disk"],
        ["a → b", "a ✕ b"],
        ["Partition", "Heal"],
        ["Kill", "Restart"],
      ] as const
    ).entries()) {
      // Two presses before the page is drawn again, and the second half of a double click after that.
      await click(begin, 1, 1);
      await browser.sees(/✕/, ".chip.on");
      assert.equal(await faultsAfter(0.9 + 0.1 * place), 1, begin);
      await click(end, 2);
      assert.equal(await faultsAfter(0.95 + 0.1 * place), 1, end);
      await click(end, 1);
      await browser.sees(/^$/, ".chip.on");
    }
    await scrubTo(2);
    assert.match(await members(), /a: follower/);
  });

  test("asks before a fork, a tour or a file discards branches, and keeps them if the user declines", async () => {
    const answer = (isYes: boolean) =>
      browser.evaluate(
        `confirm = (text) => { document.title = text; return ${isYes}; }; document.title = ""`,
      );
    const branches = async () => (await browser.text(".time")).match(/original|fork at \S+/g);
    await openPaused();
    await answer(false);
    for (const seconds of [0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7]) {
      await scrubTo(seconds);
      await browser.press(/^Fork/);
      await browser.sees(new RegExp(`fork at ${seconds}00 s[^]*${seconds}00 s`), ".time");
    }
    const all = await branches();
    await scrubTo(0.65);
    for (const [ask, warning] of [
      [() => browser.press(/^Fork/), /8 branches.*fork at 0.100 s/],
      [() => browser.press(/^Kill/), /8 branches.*fork at 0.100 s/],
      [() => browser.press(/^Election/), /discards your actions and forks/],
      [() => browser.press(/^Free play/), /discards your actions and forks/],
      [() => openFile("x.json", '{"name":"x"}'), /discards your actions and forks/],
    ] as const) {
      await answer(false);
      await ask();
      await browser.sees(warning, "title");
      await scrubTo(0.6);
      assert.deepEqual([await branches(), await browser.evaluate("location.hash")], [all, "#tour=none"]);
      await scrubTo(0.65);
    }
    await answer(true);
    await browser.press(/^Fork/);
    await browser.sees(/original\s*fork at 0.200 s[^]*fork at 0.650 s/, ".time");
    await browser.press(/^Election/);
    await browser.sees(/heartbeats reset/, ".caption");
    await answer(false);
    await browser.press(/^Minority/);
    await browser.sees(/one follower are partitioned/, ".caption");
  });

  test("lists each of many equal events, back to the first", async () => {
    await openPaused();
    for (let count = 0; count < 45; count++) await browser.press(/^Write/);
    await scrubTo(1.5);
    const story = await browser.text(".story");
    assert.equal(story.match(/the write at a is acknowledged/g)?.length, 45);
    assert.match(story, /e becomes the leader in term 2/);
  });

  test("partitions a group with one button, and heals all links with another", async () => {
    await openPaused();
    for (const name of [/^a$/, /^e$/]) await browser.press(name, ".group");
    await browser.sees(/^e$/, '.group [aria-pressed="true"] ~ [aria-pressed="true"]');
    await browser.press(/^Partition/);
    await scrubTo(1.5);
    assert.match(await browser.text(".story"), /the network is partitioned: a e \| b c d/);
    assert.match(await members(), /[bcd]: leader in term 3.*e: \S+ in term 2/);
    assert.match(await browser.text("fieldset"), /Isolate[^]*partition a e \| b c d/);
    await browser.press(/a → e/);
    await browser.sees(/blocked link a → e/, "fieldset");
    await picture("9-partition");
    await browser.press(/^Heal/);
    await scrubTo(2.2);
    assert.match(await browser.text(".story"), /heals: a → e[^]*heals: a e \| b c d/);
    assert.equal((await members()).match(/in term 3/g)?.length, 5);
  });

  test("pauses on the space bar wherever the focus is, and presses a button on Enter", async () => {
    await openPaused();
    await focus("fieldset button:nth-child(2)");
    await browser.key("Tab");
    await browser.key("Enter");
    await browser.sees(/a is killed/, ".story");
    for (const selector of ["fieldset button:nth-child(3)", "[type=range]", "select", ".main"]) {
      await focus(selector);
      for (const label of [/Pause/, /Run/]) {
        await browser.key(" ");
        await browser.sees(label, ".main");
      }
    }
    assert.match(await browser.text("fieldset"), /Restart/);
  });

  test("shows the last caption of a tour that ends with a violation, and replays it", async () => {
    await openAnew(`${address}#tour=bad-clock`);
    await browser.sees(/Pause/, ".main");
    await scrubTo(1.45);
    await browser.press(/^Run/);
    await browser.sees(/only as reliable as the clocks[^]*Violated/, ".caption");
    await picture("10-last-caption");
    await browser.press(/^Run/);
    await browser.sees(/^0\./, ".clock");
  });

  test("opens the command's run, reports invalid files and links, and escapes HTML", async () => {
    await openAnew(address);
    await browser.sees(/The leader is killed and restarts/, ".caption");
    await openFile("wrong.json", '{"name":"x","members":99}');
    await browser.sees(/wrong\.json: members/, ".caption");
    await openFile("odd.json", '\ufeff{"name":"x","description":"<b>bold</b>"}');
    await browser.sees(/<b>bold<\/b>/, ".caption");
    for (const kind of ["registry", "stack"]) {
      await openFile(`${kind}.json`, JSON.stringify({ name: "x", workload: { kind } }));
      await browser.sees(new RegExp(`${kind}.json: .*quorate sim --scenario FILE`), ".caption");
    }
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
    await browser.resize({ width: 375, height: 740, isDark: true });
    await openAnew(`${address}#tour=log-repair`);
    await browser.sees(/accepts three writes/, ".caption");
    await scrubTo(1.6);
    await browser.press(/Read more in the manual/);
    await browser.sees(/quorate sim --scenario diverging-follower/, "details");
    assert.equal(await browser.evaluate("document.documentElement.scrollWidth"), 375);
    await picture("8-phone");
  });
});
