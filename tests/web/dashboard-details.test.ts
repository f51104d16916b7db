/** What the dashboard's tables and dialogs say in less common states, in Chromium, against one member. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { connect, op } from "@quorate/client";
import { freePorts, scratch, until } from "@quorate/testkit";
import { cheapPasswords } from "@quorate/testkit/fixtures/processes";
import { Browser, noChromium } from "../support/browser.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

test("the dashboard's details", { skip: noChromium, timeout: 300_000 }, async (context) => {
  const browser = await Browser.start();
  context.after(() => browser.stop());
  const [url = "", peerUrl = ""] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  await serveHere(context, [
    ...["--name", "m0", "--data-dir", scratch(context), ...cheapPasswords],
    ...["--listen-client-urls", url, "--advertise-client-urls", url],
    ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
  ]);
  const client = await connect({ endpoints: [url], coordination: { ttlSeconds: 120 }, onEvent() {} });
  context.after(() => client.close());
  const open = async (tab: string): Promise<void> => {
    await browser.open("about:blank");
    await browser.open(`${url}/dashboard#${tab}`);
    await browser.sees(/Refresh|Members|Log in/, "main");
  };
  const sees = (kind: string, pattern: RegExp) => browser.sees(pattern, `[data-kind="${kind}"]`);
  const confirm = async (verb: string): Promise<void> => {
    await browser.press(new RegExp(`^${verb}$`), "dialog");
    await browser.sees(/^$/, "dialog");
  };
  const run = async (line: string): Promise<void> =>
    assert.equal((await runCommand([...line.split(" "), `--endpoints=${url}`])).code, 0, line);
  const registry = async (method: string, body: object): Promise<void> => {
    const response = await fetch(`${url}/v3/registry/${method}`, {
      method: "POST",
      body: JSON.stringify(body),
    });
    assert.equal(response.status, 200, await response.text());
  };
  const register = (service: string, id: string, more: object = {}, role = "") =>
    registry("register", { registration: { service, id, address: "127.0.0.1", port: 80, ...more }, role });
  const range = (length: number) => Array.from({ length }, (_, at) => at);

  await context.test("a canceled job that has not stopped is not shown as running", async (inner) => {
    const stopped = Promise.withResolvers<void>();
    inner.after(() => stopped.resolve());
    const schedule = client.schedule("slow", "0 2 1 7 *", async ({ signal }) => {
      await once(signal, "abort");
      await stopped.promise;
    });
    await schedule.runNow();
    await until(async () => (await client.count({ prefix: "/quorate/schedule/slow/run/" })) === 1);
    await open("coordination");
    await browser.press(/^Cancel runs: slow$/);
    await confirm("Cancel runs");
    assert.doesNotMatch(await sees("Schedules", /canceled, waiting for the job/), /Cancel runs/);
    stopped.resolve();
    await browser.press(/^Refresh$/);
    await sees("Schedules", /Last 1: 1 canceled/);
  });

  await context.test("Enter submits the form of a schedule", async () => {
    await open("coordination");
    await browser.press(/^Change: slow$/);
    await browser.type("dialog [name=when]", "0 3 1 7 *");
    await browser.key("Enter");
    await sees("Schedules", /0 3 1 7/);
  });

  await context.test("a stored schedule says that no replica has its handler", async () => {
    await client.schedules.set("orphan", "0 2 1 7 *", { handler: "mail/1" });
    await open("coordination");
    await sees("Stored schedules", /No running replica has the handler/);
    await browser.press(/^Run now: orphan$/);
    await browser.sees(/runs only when one does/, "dialog");
    await confirm("Cancel");
    client.schedules.handle("mail/1", () => undefined);
    await sees("Stored schedules", /^(?![^]*No running)[^]*handler mail/);
  });

  await context.test("an empty prefix is the usual one, and the last slash is optional", async (inner) => {
    inner.after(() => browser.evaluate("localStorage.clear()"));
    const enter = async (prefix: string): Promise<void> => {
      await browser.type("[name=prefix]", prefix);
      await browser.press(/^Show$/);
    };
    await open("coordination");
    for (const prefix of ["/quorate", ""]) {
      await enter("/other/");
      await sees("Schedules", /None/);
      await enter(prefix);
      await sees("Schedules", /slow/);
      assert.equal(await browser.evaluate("document.querySelector('[name=prefix]').value"), "/quorate/");
      await open("coordination");
      await sees("Schedules", /slow/);
    }
  });

  await context.test("a search filters only its own table", async () => {
    client.singleton("consumer", () => undefined);
    for (const at of range(11)) await client.mutex(`cart-${at}`).acquire({ owner: "a", holdMs: 600_000 });
    await Promise.all([...range(11).map((at) => register("many", `many-${at}`)), register("few", "few-0")]);
    await open("coordination");
    await sees("Mutexes", /cart-10/);
    await sees("Singletons", /consumer/);
    await browser.type("[data-kind=Mutexes] input", "cart-7");
    await sees("Mutexes", /1 of 11 rows match/);
    await sees("Singletons", /consumer/);
    await browser.press(/^Services$/);
    await browser.press(/^many$/);
    await browser.sees(/many-10/, ".instances");
    await browser.type(".instances input", "many-7");
    await browser.sees(/1 of 11 rows match/, ".instances");
    await browser.press(/^few$/);
    await browser.sees(/few-0/, ".instances");
  });

  await context.test("an instance is shown as flapping or draining", async () => {
    const checks = [{ id: "alive", kind: "ttl", ttl_ms: 600_000, status: "passing" }];
    for (const id of ["web-1", "web-2", "web-3"]) await register("web", id, { checks });
    for (const _ of range(6)) {
      await registry("report", { id: "web-1", check: "alive", status: "critical", output: "refused" });
      await registry("report", { id: "web-1", check: "alive", status: "passing", output: "200 OK" });
    }
    await registry("drain", { id: "web-2", limit_ms: 1 });
    await open("services");
    await browser.press(/^web$/);
    const text = await browser.sees(/web-1\s+✕ critical, flapping\s[^]*web-2\s+! draining\s/, ".instances");
    assert.doesNotMatch(text, /200 OK/);
  });

  await context.test("an instance is shown with its role", async () => {
    await run("registry namespace core --mode cp");
    await register("db", "db-1", { namespace: "core" }, "primary");
    await register("db", "db-2", { namespace: "core" });
    await open("services");
    await browser.sees(/Namespace/, "main");
    await browser.evaluate(`(() => {
      const select = document.querySelector("main select");
      select.value = "core";
      select.dispatchEvent(new Event("change"));
    })()`);
    await browser.press(/^db$/);
    await browser.sees(/db-1\s*primary\s+✓[^]*db-2\s+✓/, ".instances");
  });

  await context.test("a long list of keys keeps its length after an edit", async () => {
    for (const first of [100, 200])
      await client
        .txn()
        .do(...range(60).map((at) => op.put(`list/${first + at}`, "old")))
        .commit();
    await open("keys");
    await browser.press(/^list\//, ".entries");
    await browser.press(/^More…$/);
    await browser.press(/^259$/, ".entries");
    await browser.press(/^Edit…$/);
    await client.put("list/000", "");
    await confirm("Save");
    await browser.sees(/^000[^]*259/, ".entries");
  });

  await context.test("a key that equals the prefix is listed by its name", async () => {
    await open("keys");
    await browser.type(".keys [type=search]", "list/259");
    await browser.press(/^Show$/);
    await browser.sees(/^list\/259\s*$/, ".entries");
  });

  await context.test("a value that is one byte too large is measured in bytes", async () => {
    await open("keys");
    await browser.press(/^New key…$/);
    await browser.type("dialog [name=key]", "large");
    await browser.type("dialog textarea", "x".repeat(256 * 1024 + 1));
    await browser.press(/^Create$/, "dialog");
    await browser.sees(/has 262,145 bytes, and the dashboard saves up to 262,144/, "dialog [role=alert]");
  });

  await context.test("a download that stalls has a time limit", async () => {
    await open("overview");
    // The response starts and never ends, and the page's long timers run a hundred times as fast.
    await browser.evaluate(`(() => {
      const [realFetch, realTimeout] = [fetch, setTimeout];
      setTimeout = (call, ms) => realTimeout(call, ms > 10000 ? ms / 100 : ms);
      fetch = async (address, request) => !address.endsWith("/snapshot") ? realFetch(address, request) :
        new Response(new ReadableStream({
          start: (stream) => request.signal?.addEventListener("abort", () => stream.error(request.signal.reason)),
        }));
    })()`);
    await browser.press(/^Download a snapshot…$/);
    await browser.press(/^Download$/, "dialog");
    await browser.sees(/no response from .* within 30 s/, "dialog [role=alert]");
  });

  for (const name of ["root", "viewer", "editor"]) {
    await client.auth.addUser(name, name);
    await client.auth.addRole(name);
    await client.auth.grantRole(name, name);
  }
  await client.auth.grantPermission("viewer", "read", { prefix: "list/" });
  await client.auth.grantPermission("viewer", "read", { prefix: "/quorate/" });
  await client.auth.grantPermission("editor", "readwrite", { prefix: "/quorate/" });
  await client.auth.enable();
  const root = await connect({ endpoints: [url], credentials: { username: "root", password: "root" } });
  context.after(() => root.close());
  const logIn = async (name: string): Promise<void> => {
    await browser.sees(/Log in/, ".login");
    await browser.type("[name=name]", name);
    await browser.type("[name=password]", name);
    await browser.press(/^Log in$/);
    await browser.sees(new RegExp(`Log out ${name}`), "header");
  };
  const openAs = async (name: string, tab: string): Promise<void> => {
    await browser.evaluate("sessionStorage.clear()");
    await open(tab);
    await logIn(name);
  };

  await context.test("a read-only user has no buttons that change keys or schedules", async () => {
    await openAs("viewer", "coordination");
    assert.doesNotMatch(await sees("Stored schedules", /orphan/), /…/);
    assert.doesNotMatch(await sees("Schedules", /slow/), /…/);
    await browser.press(/^Keys$/);
    await browser.press(/^list\//, ".entries");
    await browser.press(/^100$/, ".entries");
    await browser.sees(/old/, ".value");
    assert.doesNotMatch(await browser.text(".keys"), /New key|Edit|Delete/);
  });

  await context.test("a denied removal of a schedule leaves no lease", async () => {
    const leases = async () =>
      (await runCommand(["lease", "list", "--user=root:root", `--endpoints=${url}`])).stdout;
    await openAs("editor", "coordination");
    await browser.press(/^Remove: slow$/);
    await root.auth.grantPermission("editor", "read", { prefix: "/quorate/" });
    const before = await leases();
    await browser.press(/^Remove$/, "dialog");
    await browser.sees(/Nothing was changed: .*permission denied/, "dialog");
    assert.equal(await leases(), before);
  });

  await context.test("a draft outlasts the end of a login, but only for its user", async () => {
    const typeAndEndLogin = async (): Promise<void> => {
      await browser.press(/^New key…$/);
      await browser.type("dialog [name=key]", "draft");
      await browser.type("dialog textarea", "half a thought");
      const authorization = await browser.evaluate<string>('sessionStorage.getItem("quorate-token")');
      await fetch(`${url}/dashboard/logout`, { method: "POST", headers: { authorization } });
      await browser.sees(/Your login has ended[^]*unsaved change/, ".login");
      assert.equal(await browser.evaluate("document.querySelector('dialog')"), null);
    };
    await openAs("root", "keys");
    await typeAndEndLogin();
    await logIn("root");
    await confirm("Create");
    assert.equal((await root.get("draft"))?.text(), "half a thought");
    await typeAndEndLogin();
    await logIn("viewer");
    assert.equal(await browser.evaluate("document.querySelector('dialog')"), null);
  });
});
