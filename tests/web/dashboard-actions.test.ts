/** The dashboard's dialogs in Chromium: a cluster that changes under them, requests that are delayed, and their messages. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { connect } from "@quorate/client";
import { preconditionsHeader } from "@quorate/foundation";
import { freePorts, scratch, until } from "@quorate/testkit";
import { cheapPasswords } from "@quorate/testkit/fixtures/processes";
import { Browser, noChromium } from "../support/browser.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

/** Starts three members in this process. */
async function serve(context: TestContext) {
  const urls = (await freePorts(6)).map((port) => `http://127.0.0.1:${port}`);
  const peerUrls = urls.slice(3);
  const cluster = peerUrls.map((url, at) => `m${at}=${url}`).join();
  const servers = await Promise.all(
    peerUrls.map((peerUrl, at) =>
      serveHere(context, [
        ...["--name", `m${at}`, "--data-dir", scratch(context), "--initial-cluster", cluster],
        ...["--listen-client-urls", urls[at] ?? "", "--advertise-client-urls", urls[at] ?? ""],
        ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
        ...["--election-timeout=2000", ...cheapPasswords],
      ]),
    ),
  );
  return { urls: urls.slice(0, 3), members: servers.map(({ storeMember }) => storeMember.member) };
}

/** A proxy that reads from one member and sends changes to another. With `isHolding`, it keeps a change and responds with 504. */
async function startProxy(context: TestContext, readUrl: string, changeUrl: string) {
  const [port] = await freePorts(1);
  const proxy = {
    url: `http://127.0.0.1:${port}`,
    isHolding: false,
    held: [] as (() => Promise<Response>)[],
  };
  const forward = async (incoming: IncomingMessage): Promise<Response> => {
    const body = incoming.method === "POST" ? new Uint8Array(await buffer(incoming)) : null;
    const preconditions = incoming.headers[preconditionsHeader];
    const isChange = typeof preconditions === "string";
    const headers = {
      "content-type": "application/json",
      ...(isChange && { [preconditionsHeader]: preconditions }),
    };
    const send = () =>
      fetch(`${isChange ? changeUrl : readUrl}${incoming.url}`, {
        method: incoming.method ?? "GET",
        headers,
        body,
      });
    if (!isChange || !proxy.isHolding) return send();
    proxy.held.push(send);
    return new Response("", { status: 504 });
  };
  const server = createServer((incoming, response) => {
    forward(incoming)
      .then(async (reply) => {
        const headers = { "content-type": reply.headers.get("content-type") ?? "" };
        response.writeHead(reply.status, headers).end(await reply.text());
      })
      .catch(() => response.destroy());
  }).listen(port, "127.0.0.1");
  context.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return proxy;
}

test("the dashboard's actions", { skip: noChromium, timeout: 300_000 }, async (context) => {
  const browser = await Browser.start();
  context.after(() => browser.stop());
  const { urls, members } = await serve(context);
  const [url = "", otherUrl = ""] = urls;
  const proxy = await startProxy(context, url, otherUrl);
  const client = await connect({ endpoints: [url], onEvent: () => undefined });
  context.after(() => client.close());
  const member = (name: string) => members.find((one) => one.name === name) ?? assert.fail(name);
  const makeLeader = async (name: string): Promise<void> => {
    await member("m0").stepDown({ to: member(name).id, force: true });
    await until(() => members.every(({ lead }) => lead === member(name).id));
  };
  const choose = async (leader: string, name: string, action: string): Promise<void> => {
    await browser.sees(new RegExp(`${leader} is the leader[^]*tolerates the failure of one`), ".verdict");
    await browser.press(new RegExp(`^Actions for ${name}$`));
    await browser.press(new RegExp(`^${action}…$`), "dialog");
  };
  const press = (verb: string) => browser.press(new RegExp(`^${verb}$`), "dialog");
  const fails = async (verb: string, message: RegExp): Promise<void> => {
    await press(verb);
    await browser.sees(message, "dialog [role=alert]");
    await press("(Cancel|Close)");
    await browser.sees(/^$/, "dialog");
  };
  await makeLeader("m2");
  await browser.open(`${proxy.url}/dashboard`);

  await context.test("a transfer is rejected if another member has become the leader", async () => {
    await choose("m2", "m2", "Transfer leadership");
    const [, next = ""] =
      /(m\d) immediately/.exec(await browser.sees(/m\d immediately replaces m2/, "dialog")) ?? [];
    await makeLeader(next);
    const { term } = member(next);
    await fails("Transfer", new RegExp(`Nothing was changed: .*${next} \\(\\w+\\) has become the leader`));
    assert.deepEqual([member(next).isLeader, member(next).term], [true, term]);
    await makeLeader("m2");
  });

  await context.test("a new member is rejected if the leader has changed", async () => {
    await choose("m2", "m2", "Replace");
    await browser.type("dialog [name=address]", "http://127.0.0.1:1");
    await makeLeader("m0");
    await fails("Add the learner", /Nothing was changed: .*has become the leader/);
    assert.equal(member("m0").members().length, 3);
  });

  await context.test("a removal is rejected if its effect has changed", async () => {
    await choose("m0", "m2", "Remove");
    await browser.type("dialog [name=typed]", "m2");
    await member("m0").setStatus(member("m1").id, "isolated");
    await browser.sees(/m1 is isolated/, ".verdict");
    await fails("Remove m2", /Nothing was changed: the cluster has changed/);
    await member("m0").setStatus(member("m1").id, "active");
    assert.equal(member("m0").members().length, 3);
  });

  await context.test("the result of a transfer names both members, and can be dismissed", async () => {
    await choose("m0", "m0", "Transfer leadership");
    const [, next = ""] = /(m\d) immediately/.exec(await browser.sees(/m\d immediately/, "dialog")) ?? [];
    await press("Transfer");
    await browser.sees(new RegExp(`m0 transferred its leadership to ${next}`), ".news");
    await browser.press(/^Dismiss$/, ".news");
    await browser.sees(/^$/, ".news");
    await makeLeader("m0");
  });

  await context.test("a schedule is not changed if its times or its runs have changed", async () => {
    const schedule = client.schedule("report", "0 2 1 7 *", ({ signal }) => once(signal, "abort"));
    await browser.press(/^Coordination$/);
    await browser.press(/^Remove: report$/);
    await schedule.reschedule("0 3 1 7 *");
    await fails("Remove", /Nothing was changed: the times were changed to 0 3 1 7/);
    await browser.sees(/0 3 1 7/, "main");
    await schedule.runNow();
    await browser.sees(/running/, '[data-kind="Schedules"] tbody');
    await browser.press(/^Cancel runs: report$/);
    await schedule.runNow();
    await fails("Cancel runs", /Nothing was changed: another run was started or requested/);
    await schedule.remove();
  });

  await context.test("a delayed request reports an unknown outcome, and expires", async () => {
    proxy.isHolding = true;
    const unknown = /The outcome is unknown: .* expires/;
    await browser.press(/^Keys$/);
    await browser.press(/^New key…$/);
    await browser.type("dialog [name=key]", "late");
    await fails("Create", unknown);
    await browser.press(/^Overview$/);
    await choose("m0", "m2", "Isolate");
    await fails("Isolate m2", unknown);
    for (const line of ["member isolate m2", "step-down"]) {
      // The second endpoint must not get the request as well.
      const { code, stderr } = await runCommand([...line.split(" "), `--endpoints=${proxy.url},${url}`]);
      assert.notEqual(code, 0);
      assert.match(stderr, unknown);
    }
    const deadline = member("m0").newDeadline();
    await until(() =>
      member("m0")
        .admitAction({ deadline })
        .then(
          () => false,
          () => true,
        ),
    );
    assert.equal(proxy.held.length, 4);
    for (const send of proxy.held) assert.match(await (await send()).text(), /the request expired/);
    assert.deepEqual(
      [member("m2").isIsolated, member("m0").isLeader, await client.get("late")],
      [false, true, null],
    );
  });

  await context.test("a message outlives neither a login nor a logout", async () => {
    const showMessage = async (): Promise<void> => {
      await browser.sees(/is the leader/, ".verdict");
      await browser.press(/^Actions for m2$/);
      await press("Isolate…");
      await press("Isolate m2");
      await browser.sees(/m2 is isolated/, ".news");
      await member("m0").setStatus(member("m2").id, "active");
    };
    await browser.open(`${url}/dashboard`);
    await browser.sees(/tolerates the failure of one/, ".verdict");
    await showMessage();
    for (const line of ["user add root:secret", "auth enable"])
      assert.equal((await runCommand([...line.split(" "), `--endpoints=${url}`])).code, 0, line);
    await browser.sees(/Log in/, ".login");
    assert.equal(await browser.text(".news"), "");
    await browser.type("[name=name]", "root");
    await browser.type("[name=password]", "secret");
    await browser.press(/^Log in$/);
    await browser.sees(/tolerates the failure of one/, ".verdict");
    assert.equal(await browser.text(".news"), "");
    await showMessage();
    await browser.press(/Log out root/);
    await browser.sees(/Log in/, ".login");
    assert.equal(await browser.text(".news"), "");
  });
});
