/** The dashboard's member actions in Chromium, for replicas of `join()`, whose membership the autopilot manages. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { join } from "@quorate/quorate";
import { freePorts, scratch } from "@quorate/testkit";
import { Browser, noChromium } from "../support/browser.ts";
import { runCommand, startCommand } from "../support/run-client-command.ts";

const log = { write() {} };

test("the dashboard of replicas", { skip: noChromium, timeout: 300_000 }, async (context) => {
  const browser = await Browser.start();
  context.after(() => browser.stop());
  let visits = 0;
  const show = async (url: string, button: RegExp): Promise<string> => {
    await browser.open("about:blank");
    await browser.open(url.replace("/dashboard", `/dashboard?${++visits}`));
    await browser.press(button);
    return browser.sees(/./, "dialog");
  };
  const buttons = (): Promise<string> =>
    browser.evaluate("[...document.querySelectorAll('dialog button')].map((one) => one.textContent).join()");

  await context.test("a replica without peers offers no change of members", async (inner) => {
    const replica = await join({ clientPort: 0, log });
    inner.after(() => replica.close());
    const url = `${replica.urls[0]}/dashboard`;
    assert.match(await show(url, /^Add a member…$/), /runs without peers/);
    assert.equal(await buttons(), "Close");
    assert.match(
      await show(url, /^Actions for local$/),
      /needs another voter[^]*runs without peers[^]*only voter/,
    );
    assert.doesNotMatch(await buttons(), /Replace|Remove/);
  });

  const [relayPort, ...ports] = await freePorts(5);
  const dataDirs = ports.map(() => scratch(context));
  const start = async (at: number) => {
    const replica = await join({
      ...{
        peers: ports.slice(0, 3).map((port) => `127.0.0.1:${port}`),
        host: "127.0.0.1",
        port: ports[at] ?? 0,
      },
      ...{ expect: 3, bootstrap: "auto", secret: "a secret of some length" },
      ...{ dataDir: dataDirs[at] ?? "", name: `r${at}`, log },
      server: { electionMinMs: 1000, electionMaxMs: 2000 },
    });
    context.after(() => replica.close());
    return replica;
  };
  await Promise.all([0, 1, 2].map(start));
  await start(3);
  const endpoints = `--endpoints=replica://${dataDirs[0]}`;
  const command = startCommand(["dashboard", `--port=${relayPort}`, endpoints]);
  context.after(() => command.interrupt());
  let url = "";
  await command.printed((text) => (url = text.trim()).includes("#token="));

  await context.test("Add says to start another replica, and adds no member", async () => {
    assert.match(await show(url, /^Add a member…$/), /Start another replica/);
    assert.equal(await buttons(), "Close");
  });

  await context.test("a running replica is neither removed, replaced nor promoted", async () => {
    const text = await show(url, /^Actions for r3$/);
    assert.match(text, /autopilot voters 4[^]*Start another replica[^]*would join again[^]*Stop it/);
    assert.doesNotMatch(text, /permanent/);
    assert.equal(await buttons(), "Isolate…,Close");
  });

  await context.test("a paused autopilot allows a promotion", async () => {
    assert.equal((await runCommand(["autopilot", "pause", endpoints])).code, 0);
    assert.match(await show(url, /^Actions for r3$/), /When the autopilot is resumed/);
    assert.equal(await buttons(), "Isolate…,Promote…,Close");
  });

  await context.test(
    "an isolated replica can be removed, with a warning, and the history names the requester",
    async () => {
      await browser.press(/^Isolate…$/, "dialog");
      await browser.press(/^Isolate r3$/, "dialog");
      await browser.sees(/r3\s*learner\s*isolated/, ".members");
      await browser.press(/^Actions for r3$/);
      await browser.press(/^Remove…$/, "dialog");
      await browser.sees(/If r3 still runs or starts again, it joins as a new member/, "dialog .effect");
      await browser.type("dialog [name=typed]", "r3");
      await browser.press(/^Remove r3$/, "dialog");
      await browser.sees(/r3 was removed/, ".news");
      await browser.press(/^History$/);
      const text = await browser.sees(
        /client on a local socket[^]*paused by client on a local socket/,
        "main",
      );
      assert.doesNotMatch(text, /@|undefined/);
    },
  );
});
