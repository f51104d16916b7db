/** Logging in to the dashboard and out of it, in Chromium. */

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { cheapPasswords, type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { Browser, noChromium } from "../support/browser.ts";
import { runCommand, startCommand } from "../support/run-client-command.ts";

/** Stores a key, and enables authentication. */
async function prepare(endpoints: string): Promise<void> {
  const lines = ["put flag hunter2", "user add root:secret", "auth enable"];
  for (const line of lines) assert.equal((await runCommand([...line.split(" "), endpoints])).code, 0, line);
}

/** The HTTP status of a read with a token. */
async function statusOf(url: string, token: string, headers = {}): Promise<number> {
  const request = { method: "POST", body: '{"key":"YQ=="}', headers: { ...headers, authorization: token } };
  return (await fetch(`${url}/v3/kv/range`, request)).status;
}

describe("the dashboard's login", { skip: noChromium, timeout: 400_000 }, () => {
  let browser: Browser;
  before(async () => {
    browser = await Browser.start();
  });
  after(() => browser.stop());

  const storedToken = () => browser.evaluate<string>('sessionStorage.getItem("quorate-token")');
  const logIn = async (): Promise<void> => {
    await browser.sees(/Log in/, ".login");
    await browser.type("[name=name]", "root");
    await browser.type("[name=password]", "secret");
    await browser.press(/^Log in$/);
    await browser.sees(/Log out root/, "header");
  };
  const showValue = async (): Promise<void> => {
    await browser.press(/^Keys$/);
    await browser.press(/flag/, ".entries");
    await browser.sees(/hunter2/, ".value");
  };
  const confirmsLogout = () => browser.sees(/^$/, ".logout");

  describe("at three members", () => {
    let cluster: ProcessTestbed;
    const machines = () => {
      const [first, ...others] = cluster.machines;
      return { first: first ?? assert.fail(), others };
    };
    const isRejectedByAll = async (token: string): Promise<void> => {
      for (const { clientUrl } of cluster.machines) {
        // A linearizable read makes the member apply the logout.
        assert.equal(
          (await runCommand(["get", "a", "--user=root:secret", `--endpoints=${clientUrl}`])).code,
          0,
        );
        assert.equal(await statusOf(clientUrl, token), 401, clientUrl);
      }
    };
    const isAcceptedByAll = async (token: string): Promise<void> => {
      for (const { clientUrl } of cluster.machines) assert.equal(await statusOf(clientUrl, token), 200);
    };
    before(async () => {
      cluster = await startTestbed("quorate", { args: ["--election-timeout=1000", ...cheapPasswords] });
      await prepare(`--endpoints=${machines().first.clientUrl}`);
      await browser.open(`${machines().first.clientUrl}/dashboard`);
    });
    after(() => cluster.stop());

    test("a logout ends the token on all members, also on one that was down", async () => {
      const absent = machines().others[0] ?? assert.fail();
      await logIn();
      const token = await storedToken();
      await isAcceptedByAll(token);
      await absent.stop("kill");
      await browser.press(/Log out root/);
      await confirmsLogout();
      await absent.serve();
      await isRejectedByAll(token);
    });

    test("a logout clears the page while its member is down, and ends the token when it is back", async () => {
      const { first } = machines();
      await logIn();
      await showValue();
      const token = await storedToken();
      await isAcceptedByAll(token);
      await first.stop("gracefully");
      await browser.press(/Log out root/);
      assert.doesNotMatch(await browser.text(), /hunter2|flag|Log out|m1/);
      await browser.sees(/could not be ended[^]*may still be valid/, ".logout");
      await browser.type("[name=name]", "ro");
      await first.serve();
      await confirmsLogout();
      assert.equal(await browser.evaluate("document.activeElement.name"), "name");
      await isRejectedByAll(token);
    });

    test("a login without a quorum works in all tabs after the outage", async () => {
      const { first, others } = machines();
      for (const other of others) await other.stop("kill");
      await until(async () => !(await fetch(`${first.clientUrl}/health`)).ok);
      await logIn();
      assert.equal(await storedToken(), null);
      await browser.press(/^Keys$/);
      await browser.sees(/when the cluster has a leader/, ".keys");
      await Promise.all(others.map((other) => other.serve()));
      await browser.sees(/flag/, ".entries");
      for (const [tab, loaded] of [
        [/^Coordination$/, /Singletons/],
        [/^Leases$/, /no leases/i],
        [/^Services$/, /No service is registered/],
      ] as const) {
        await browser.press(tab);
        await browser.sees(loaded, "main");
        assert.equal(await browser.text(".failure"), "");
      }
      await isAcceptedByAll(await storedToken());
    });
  });

  test("`quorate dashboard` needs its token, keeps it through a reload, and works with the cluster's login", async (context) => {
    const dataDir = scratch(context);
    const replica = await join({ dataDir, name: "app", log: { write() {} } });
    context.after(() => replica.close());
    const endpoints = `--endpoints=replica://${dataDir}`;
    const [port] = await freePorts(1);
    const origin = `http://127.0.0.1:${port}`;
    const serve = async () => {
      const command = startCommand(["dashboard", `--port=${port}`, endpoints]);
      context.after(() => command.interrupt());
      let address = "";
      await command.printed((text) => (address = text.trim()).includes("#token="));
      return { command, address };
    };
    const earlier = await serve();
    await browser.open(`${origin}/dashboard`);
    await browser.sees(/Access denied[^]*needs a token/, "main");
    await browser.open(earlier.address);
    await browser.sees(/app is the leader/, ".verdict");
    assert.deepEqual(await browser.evaluate("[location.href, document.cookie]"), [`${origin}/dashboard`, ""]);

    await prepare(endpoints);
    await logIn();
    await browser.evaluate("document.body.replaceChildren(), location.reload()");
    await browser.sees(/Log out root/, "header");
    await showValue();

    earlier.command.interrupt();
    await earlier.command.result;
    const { address } = await serve();
    assert.doesNotMatch(await browser.sees(/Access denied/, "main"), /hunter2/);
    await browser.open(address);
    await showValue();
    const token = await storedToken();
    const headers = { "quorate-dashboard-token": address.replace(/.*=/, "") };
    assert.deepEqual([await statusOf(origin, token), await statusOf(origin, token, headers)], [403, 200]);
    await browser.press(/Log out root/);
    await confirmsLogout();
    assert.equal(await statusOf(origin, token, headers), 401);
  });
});
