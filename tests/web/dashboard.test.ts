/** The dashboard in Chromium, against member processes. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { renameSync, symlinkSync } from "node:fs";
import { createServer as createHttpServer, request } from "node:http";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { freePorts, scratch, until } from "@quorate/testkit";
import {
  cheapPasswords,
  type ProcessTestbed,
  quorate,
  startTestbed,
} from "@quorate/testkit/fixtures/processes";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { Browser, noChromium } from "../support/browser.ts";
import { serveHere } from "../support/serve-here.ts";

const timeout = 400_000;

/** Sends JSON to a member. */
async function post(url: string, path: string, body: object, token = ""): Promise<unknown> {
  const headers = { "content-type": "application/json", ...(token === "" ? {} : { authorization: token }) };
  const response = await fetch(`${url}${path}`, { method: "POST", headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${path}: ${text}`);
  return JSON.parse(text);
}

function base64(text: string): string {
  return Buffer.from(text).toString("base64");
}

/** A proxy at the advertised peer address, which forwards connections until it is closed. */
async function openWay(context: TestContext, port: number, target: number): Promise<() => void> {
  const open = new Set<Socket>();
  let isClosed = false;
  const server = createServer((near) => {
    if (isClosed) {
      near.destroy();
      return;
    }
    const far = connect(target, "127.0.0.1");
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ] as const) {
      open.add(socket);
      socket.on("error", () => other.destroy());
      socket.on("close", () => {
        open.delete(socket);
        other.destroy();
      });
      socket.pipe(other);
    }
  }).listen(port, "127.0.0.1");
  await once(server, "listening");
  const close = (): void => {
    isClosed = true;
    for (const socket of open) socket.destroy();
  };
  context.after(() => {
    close();
    server.close();
  });
  return close;
}

describe("the dashboard", { skip: noChromium, timeout }, () => {
  let browser: Browser;
  before(async () => {
    browser = await Browser.start();
  });
  after(() => browser.stop());

  describe("of three members", () => {
    let cluster: ProcessTestbed;
    before(async () => {
      // Prevents spurious elections on a busy machine.
      cluster = await startTestbed("quorate", { args: ["--election-timeout=1000"] });
    });
    after(() => cluster.stop());

    test("shows a value with HTML in it as text", async () => {
      const [member] = cluster.machines;
      const value = `<img src=x onerror="document.title='run'"><b>bold</b>`;
      const key = "<img src=x onerror=document.title='run'>";
      await post(member?.clientUrl ?? "", "/v3/kv/put", { key: base64(key), value: base64(value) });
      await browser.open(`${member?.clientUrl}/dashboard#keys`);
      await browser.press(/onerror/, ".entries");
      await browser.sees(/<img src=x/, ".value pre");
      assert.equal(await browser.text(".value pre"), value);
      assert.equal(await browser.text(".value .key"), key);
      assert.equal(
        await browser.evaluate("document.querySelectorAll('main img, main script, main pre b').length"),
        0,
      );
      // The sign shows the cluster's health, which a busy machine affects.
      assert.match(await browser.evaluate<string>("document.title"), /^(?:[!?✕] )?m1 · Quorate$/);
    });

    test("serves a playground that runs under the member's Content Security Policy", async () => {
      await browser.open(`${cluster.machines[0]?.clientUrl}/dashboard/playground`);
      await browser.sees(/becomes the leader in term/, ".story");
    });

    test("shows a killed leader, its successor and the reason for the election", async () => {
      await browser.open(`${cluster.machines[0]?.clientUrl}/dashboard`);
      const [, first = ""] =
        /(m\d) is the leader/.exec(
          await browser.sees(/m\d is the leader[^]*tolerates the failure of one/, ".verdict"),
        ) ?? [];
      const leader = cluster.machines.find(({ name }) => name === first);
      const witness = cluster.machines.find(({ name }) => name !== first);
      assert.ok(leader !== undefined && witness !== undefined);
      await browser.open(`${witness.clientUrl}/dashboard`);
      await browser.sees(/tolerates the failure of one/, ".verdict");
      await browser.evaluate(`void new MutationObserver(() => {
        window.badgesMax = Math.max(window.badgesMax ?? 0, document.querySelectorAll(".badge.leader").length);
      }).observe(document.body, { subtree: true, childList: true, characterData: true })`);
      await leader.stop("kill");
      const verdict = await browser.sees(
        new RegExp(`^${first} does not respond[^]*m\\d is the leader[^]*was lost`, "m"),
        ".verdict",
      );
      assert.match(verdict, /One more failure and writes stop\./);
      assert.match(verdict, new RegExp(`${first} sent no heartbeat within the election timeout`));
      assert.match(await browser.text(".members"), /no response for/);
      assert.equal(await browser.evaluate("badgesMax"), 1);
      await leader.serve();
      await browser.sees(/tolerates the failure of one/, ".verdict");
    });

    test("says that an edit can still take effect when a majority returns, as it then does", async (context) => {
      await browser.open(`${cluster.machines[0]?.clientUrl}/dashboard`);
      const [, name = ""] =
        /(m\d) is the leader/.exec(
          await browser.sees(/m\d is the leader[^]*tolerates the failure of one/, ".verdict"),
        ) ?? [];
      const leader = cluster.machines.find((one) => one.name === name) ?? assert.fail();
      await browser.open(`${leader.clientUrl}/dashboard?leader#keys`);
      await browser.press(/^New key…$/);
      await browser.type("dialog [name=key]", "late");
      // Holds the write, so that it reaches the leader just after the others have stopped.
      await browser.evaluate(`(() => {
        const realFetch = fetch;
        fetch = (address, request) => !request.body?.includes("request_put") ? realFetch(address, request) :
          new Promise((resolve) => { window.release = () => resolve(realFetch(address, request)); });
      })()`);
      await browser.press(/^Create$/, "dialog");
      await until(() => browser.evaluate<boolean>('"release" in window'));
      const paused = cluster.machines
        .filter((one) => one !== leader)
        .map((one) => one.process?.pause() ?? assert.fail());
      const resumeAll = (): void => {
        for (const resume of paused.splice(0)) resume();
      };
      context.after(resumeAll);
      await browser.evaluate("release()");
      await browser.sees(/outcome is unknown[^]*can still take effect[^]*when a majority returns/, "dialog");
      await browser.sees(/cannot reach a quorum/, "main");
      // A majority that includes the leader has its entry.
      paused.pop()?.();
      await browser.sees(/^(?![^]*cannot reach a quorum)/, "main");
      const read = await post(leader.clientUrl, "/v3/kv/range", { key: base64("late") });
      assert.match(JSON.stringify(read), /"count":"1"/);
      resumeAll();
    });

    test("transfers leadership, unless a follower is unresponsive", async () => {
      await browser.open(`${cluster.machines[0]?.clientUrl}/dashboard`);
      const [, first = ""] =
        /(m\d) is the leader/.exec(
          await browser.sees(/m\d is the leader[^]*tolerates the failure of one/, ".verdict"),
        ) ?? [];
      const silent = cluster.machines.find(({ name }) => name !== first);
      const witness = cluster.machines.find((member) => member.name !== first && member !== silent);
      assert.ok(silent !== undefined && witness !== undefined);
      await silent.stop("kill");
      await browser.open(`${witness.clientUrl}/dashboard`);
      await browser.sees(new RegExp(`${silent.name} does not respond`), ".verdict");
      const ask = async (): Promise<void> => {
        await browser.press(new RegExp(`^Actions for ${first}$`));
        await browser.press(/^Transfer leadership…$/, "dialog");
      };
      await ask();
      const refusal = await browser.sees(/Rejected[^]*heartbeats/, "dialog");
      assert.match(refusal, new RegExp(silent.name));
      assert.ok(await browser.evaluate("document.querySelector('dialog [type=submit]').disabled"));
      await browser.press(/^Cancel$/, "dialog");
      await silent.serve();
      await browser.sees(/tolerates the failure of one/, ".verdict");
      await ask();
      await browser.press(/^Transfer$/, "dialog");
      const news = await browser.sees(/transferred its leadership to m\d/, ".news");
      const [, next = ""] = /to (m\d)/.exec(news) ?? [];
      assert.notEqual(next, first);
      await browser.sees(
        new RegExp(`${next} is the leader[^]*${first} transferred its leadership`),
        ".verdict",
      );
    });

    test("isolates and reinstates a member", async () => {
      await browser.open(`${cluster.machines[0]?.clientUrl}/dashboard`);
      const [, leader = ""] =
        /(m\d) is the leader/.exec(
          await browser.sees(/m\d is the leader[^]*tolerates the failure of one/, ".verdict"),
        ) ?? [];
      const name = ["m2", "m3"].find((one) => one !== leader) ?? "";
      await browser.press(new RegExp(`^Actions for ${name}$`));
      await browser.press(/^Isolate…$/, "dialog");
      await browser.sees(/One more failure and writes stop/, "dialog .effect");
      await browser.press(new RegExp(`^Isolate ${name}$`), "dialog");
      await browser.sees(new RegExp(`${name} is isolated by an operator[^]*One more failure`), ".verdict");
      await browser.press(new RegExp(`^Actions for ${name}$`));
      await browser.press(/^Reinstate…$/, "dialog");
      await browser.press(new RegExp(`^Reinstate ${name}$`), "dialog");
      await browser.sees(/tolerates the failure of one/, ".verdict");
    });

    test("shows no verdict in the title of a background tab, which does not poll", async () => {
      await browser.open(`${cluster.machines[0]?.clientUrl}/dashboard`);
      // On a busy machine, the verdict is a warning.
      await browser.sees(/^(?:! )?m1 · Quorate$/, "title");
      await browser.evaluate('void Object.defineProperty(document, "hidden", { value: true })');
      await browser.sees(/^\? m1 · Quorate$/, "title");
      await browser.open("about:blank");
    });

    test("reports that its own member is down, and lists the others' addresses", async () => {
      const [first, second] = cluster.machines;
      assert.ok(first !== undefined && second !== undefined);
      await browser.open(`${first.clientUrl}/dashboard`);
      await browser.sees(/tolerates the failure of one/, ".verdict");
      await first.stop("kill");
      await browser.sees(/m1 does not respond\s+No response for/, ".lost");
      assert.doesNotMatch(await browser.text("main"), /All is well|tolerates|finds nothing/);
      await browser.press(/^m2$/, ".lost");
      await browser.sees(/as m2 sees it/, "header");
      await browser.sees(/m1 does not respond/, ".verdict");
      await first.serve();
    });
  });

  test("shows a link that works in one direction", async (context) => {
    const dir = scratch(context);
    const names = ["a", "b", "c"];
    const ports = await freePorts(9);
    const [clients, real, known] = [ports.slice(0, 3), ports.slice(3, 6), ports.slice(6)];
    const urlOf = (port: number | undefined): string => `http://127.0.0.1:${port}`;
    const ways = await Promise.all(known.map((port, at) => openWay(context, port, real[at] ?? 0)));
    const cluster = names.map((name, at) => `${name}=${urlOf(known[at])}`).join(",");
    const members = names.map((name, at) =>
      quorate(context, [
        ...["serve", "--name", name, "--data-dir", join(dir, name), "--initial-cluster", cluster],
        ...["--listen-client-urls", urlOf(clients[at]), "--advertise-client-urls", urlOf(clients[at])],
        ...["--listen-peer-urls", urlOf(real[at]), "--initial-advertise-peer-urls", urlOf(known[at])],
      ]),
    );
    await Promise.all(members.map((member) => member.line(/ready to serve client requests/)));
    await browser.open(`${urlOf(clients[0])}/dashboard`);
    const [, leader = ""] =
      /(\w) is the leader/.exec(
        await browser.sees(/\w is the leader[^]*tolerates the failure of one/, ".verdict"),
      ) ?? [];
    const at = names.findIndex((name) => name !== leader);
    const deaf = names[at] ?? "";
    await browser.open(`${urlOf(clients[at])}/dashboard`);
    await browser.sees(/tolerates the failure of one/, ".verdict");
    // Its inbound connections fail, and its outbound ones work.
    ways[at]?.();
    const pattern = new RegExp(
      `${deaf} receives nothing from ${leader}, but ${leader} receives from ${deaf}: the link works in one direction`,
    );
    await browser.sees(pattern, ".verdict");
    const label = `${leader} to ${deaf}: no message for`;
    assert.equal(
      await browser.evaluate(`document.querySelector(\`.links td[aria-label^="${label}"]\`)?.textContent`),
      "✕",
    );
  });

  test("works behind a proxy that requires its login cookie", async (context) => {
    const server = await startTestServer(await singleSettings());
    context.after(() => server.stop());
    const [port] = await freePorts(1);
    const proxy = createHttpServer((incoming, response) => {
      const { url, method, headers } = incoming;
      if (url === "/login")
        response.writeHead(302, { "set-cookie": "login=1", location: "/dashboard" }).end();
      else if (headers.cookie !== "login=1") response.writeHead(403).end();
      else
        incoming
          .pipe(request(`${server.urls[0]}${url}`, { method, headers, agent: false }))
          .on("response", (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)))
          .on("error", () => response.destroy());
    }).listen(port, "127.0.0.1");
    context.after(() => proxy.close().closeAllConnections());
    await once(proxy, "listening");
    await browser.open(`http://127.0.0.1:${port}/login`);
    await browser.sees(/is the leader/, ".verdict");
  });

  test("reports a backup that fails after a successful one", async (context) => {
    const dir = join(scratch(context), "backups");
    // One link replaces the other atomically, so the member cannot create the directory in between.
    symlinkSync(scratch(context), dir);
    symlinkSync(import.meta.filename, `${dir}-broken`);
    const backups = { dir, intervalMs: 200, keptCount: 1, keptMs: 0 };
    const server = await startTestServer(await singleSettings({ backups }));
    context.after(() => server.stop());
    const metric = (pattern: RegExp) =>
      until(async () => pattern.test(await (await fetch(`${server.urls[0]}/metrics`)).text()));
    await metric(/^quorate_backups_total\{result="made"\} [1-9]/m);
    renameSync(`${dir}-broken`, dir);
    await metric(/^quorate_backup_last_failed 1/m);
    await browser.open(`${server.urls[0]}/dashboard`);
    await browser.sees(/The last backup of \S+ has failed/, ".verdict");
  });

  test("shows nothing before login, and then only what the user may see", async (context) => {
    const dir = scratch(context);
    const [client = 0, peer = 0] = await freePorts(2);
    const [url, peerUrl] = [`http://127.0.0.1:${client}`, `http://127.0.0.1:${peer}`];
    await serveHere(context, [
      ...["--name", "alone", "--data-dir", join(dir, "alone")],
      ...["--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
      ...cheapPasswords,
    ]);
    await post(url, "/v3/auth/user/add", { name: "root", password: "secret" });
    await post(url, "/v3/auth/role/add", { name: "root" });
    await post(url, "/v3/auth/user/grant", { user: "root", role: "root" });
    await post(url, "/v3/auth/user/add", { name: "guest", password: "guest" });
    await post(url, "/v3/auth/enable", {});
    await browser.open(`${url}/dashboard`);
    assert.doesNotMatch(await browser.sees(/Log in/), /alone/);
    const logIn = async (name: string, password: string): Promise<void> => {
      await browser.type("[name=name]", name);
      await browser.type("[name=password]", password);
      await browser.press(/^Log in$/);
    };
    await logIn("root", "wrong");
    await browser.sees(/authentication failed/, ".login");
    await logIn("root", "secret");
    await browser.sees(/alone[^]*Actions…/, ".members");
    await browser.press(/Log out root/);
    await browser.sees(/Log in/, "main");
    await logIn("guest", "guest");
    assert.doesNotMatch(await browser.sees(/alone/, ".members"), /Actions…/);
    await browser.press(/^Keys$/);
    await browser.sees(/You may not read any key[^]*quorate role grant-permission/, ".keys");
  });
});
