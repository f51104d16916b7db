/**
 * The dashboard's key editor and coordination section, in Chromium, against real members and the real primitives.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, type TestContext, test } from "node:test";
import { type Client, connect, op } from "@quorate/client";
import { join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { cheapPasswords } from "@quorate/testkit/fixtures/processes";
import { Browser, noChromium } from "../support/browser.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";
import { troubledMachines } from "../support/troubled-machines.ts";

/** Starts a cluster in this process, and returns its members and the client URL of the first. */
async function serve(context: TestContext, count: number, flags: readonly string[] = []) {
  const urls = (await freePorts(2 * count)).map((port) => `http://127.0.0.1:${port}`);
  const peerUrls = urls.slice(count);
  const cluster = peerUrls.map((url, at) => `m${at}=${url}`).join();
  const servers = await Promise.all(
    peerUrls.map(async (peerUrl, at) => {
      const url = urls[at] ?? "";
      return serveHere(context, [
        ...["--name", `m${at}`, "--data-dir", scratch(context), "--initial-cluster", cluster],
        ...["--listen-client-urls", url, "--advertise-client-urls", url],
        ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
        ...flags,
      ]);
    }),
  );
  return { url: urls[0] ?? "", servers };
}

async function clientOf(context: TestContext, url: string, replica = "test"): Promise<Client> {
  const client = await connect({
    endpoints: [url],
    coordination: { replica, ttlSeconds: 120 },
    onEvent: () => undefined,
  });
  context.after(() => client.close());
  return client;
}

/** Registers an instance without a health check. */
async function register(url: string, namespace: string, service: string): Promise<void> {
  const registration = { namespace, service, id: `${service}-1`, address: "127.0.0.1", port: 80 };
  const body = JSON.stringify({ registration });
  const response = await fetch(`${url}/v3/registry/register`, { method: "POST", body });
  assert.equal(response.status, 200, await response.text());
}

describe("the dashboard's data", { skip: noChromium, timeout: 300_000 }, () => {
  let browser: Browser;
  /** Call it first: the browser must stop before the members, which would wait for its connections. */
  const startBrowser = async (context: TestContext): Promise<void> => {
    const started = await Browser.start();
    context.after(() => started.stop());
    browser = started;
  };

  const begin = async (key: string, action: "Edit" | "Delete"): Promise<void> => {
    await browser.press(new RegExp(`^${key}$`), ".entries");
    await browser.sees(new RegExp(`${key}$`), ".value .key");
    await browser.press(new RegExp(`^${action}…$`));
  };
  const submit = (verb: string): Promise<void> => browser.press(new RegExp(`^${verb}$`), "dialog");
  const submitAndClose = async (verb: string): Promise<void> => {
    await submit(verb);
    await browser.sees(/^$/, "dialog");
  };
  const typeValue = (text: string): Promise<void> => browser.type("dialog textarea", text);
  const typeNewKey = async (key: string, value: string): Promise<void> => {
    await browser.press(/^New key…$/);
    await browser.type("dialog [name=key]", key);
    await typeValue(value);
  };
  const logIn = async (name: string): Promise<void> => {
    await browser.sees(/Authentication is enabled/);
    await browser.type("[name=name]", name);
    await browser.type("[name=password]", name);
    await browser.press(/^Log in$/);
  };
  const sees = (kind: string, pattern: RegExp): Promise<string> =>
    browser.sees(pattern, `[data-kind="${kind}"]`);

  test("a replica's pages use its application's prefix", async (context) => {
    await startBrowser(context);
    const cluster = await join({ clientPort: 0, coordination: { prefix: "/shop" }, log: { write() {} } });
    context.after(() => cluster.close());
    await (await cluster.map("flags")).set("alpha", true);
    await browser.open(`${cluster.urls[0]}/dashboard#coordination`);
    await browser.sees(/flags/, "main");
    await browser.open(`${cluster.urls[0]}/dashboard?#keys`);
    await typeNewKey("/shop/map/flags/beta", "on");
    await submit("Create");
    await browser.sees(/values must be JSON/, "dialog");
  });

  test("state machines have rows and findings, and their keys are no locks", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1);
    const { finishDeploy } = await troubledMachines(context, url);
    await browser.open(`${url}/dashboard#coordination`);
    const text = await sees("Machines", /waiting/);
    assert.match(
      text,
      /<b>a\/"1"<\/b>\S*\[31m\S+\s+1\s+\d+ B of 64 MB\s+3 batches since the checkpoint\s+0 B of 64 MB/,
    );
    assert.match(text, /web-2 version 1 stopped\s+✕ web-2: .* has stopped on this replica/);
    assert.match(
      text,
      /it has the format of Quorate 0\.7\.0, so commands are rejected.*quorate machine activate/,
    );
    assert.match(text, /web-2: has version 1, so version 2 cannot become active/);
    assert.match(text, /later\s+none\s+✕ its key head is damaged/);
    assert.equal(await browser.evaluate('document.querySelector("[data-kind=Machines] b")'), null);
    await sees("Locks", /None found/);
    await finishDeploy();
    await sees("Machines", /version 2 needs a migration; .* run quorate machine activate/);
    await browser.open(`${url}/dashboard?#overview`);
    await browser.sees(/the machine stopped has stopped on the replica web-2/);
  });

  test("shards have rows with their processes, blocked drains and unheld keys", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1);
    const [old, next] = [await clientOf(context, url, "<i>old</i>"), await clientOf(context, url, "web-2")];
    const keys = ["<u>acme</u>", "globex"];
    const disposal = Promise.withResolvers<void>();
    const open = () => ({ [Symbol.asyncDispose]: () => disposal.promise });
    try {
      const pollers = old.shards("<b>pollers</b>", open, { keys });
      await until(() => keys.every((key) => pollers.holder(key)));
      const successor = next.shards("<b>pollers</b>", open, { keys });
      const rooms = next.shards("rooms", () => ({}));
      await until(() => rooms.holder("lobby"));
      const stopped = pollers.stop();
      await browser.open(`${url}/dashboard#coordination`);
      const text = await sees(
        "Shards",
        /<i>old<\/i>: <u>acme<\/u> cannot move, because its disposal has not ended/,
      );
      assert.match(
        text,
        /<b>pollers<\/b>\s+2 of 2 keys\s+<i>old<\/i> 0 planned, 2 held, the latest for .* closing/,
      );
      assert.match(text, /web-2 2 planned, 0 held new/);
      assert.match(text, /rooms\s+1024 of 1024 shards/);
      assert.equal(await browser.evaluate('document.querySelector("[data-kind=Shards] :is(b, i, u)")'), null);
      disposal.resolve();
      await stopped;
      await successor.stop();
      await browser.open(`${url}/dashboard?#coordination`);
      await sees("Shards", /0 of 2 keys[^]*gone[^]*2 unheld: .*<u>acme<\/u>/);
    } finally {
      disposal.resolve();
    }
  });

  test("the key editor", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1);
    const client = await clientOf(context, url);
    const textOf = async (key: string): Promise<string | undefined> => (await client.get(key))?.text();
    const binaries = {
      invalid: Uint8Array.of(0xff, 0, 0x80),
      crlf: Buffer.from("a\r\nb"),
      bom: Buffer.from("\ufeffa"),
      nul: Buffer.from("a\0b"),
      backslash: Buffer.from(" \\x00 é\n\n"),
    };
    for (const [key, value] of Object.entries(binaries)) await client.put(key, value);
    const lease = await client.lease({ ttlSeconds: 300 });
    await client.put("leased", "old", { lease });
    await client.put("large", "x".repeat(300_000));
    await browser.open(`${url}/dashboard#keys`);

    await context.test("creates a key, but never over an existing one", async () => {
      await typeNewKey("colour", "<b>grün</b>\n");
      await submitAndClose("Create");
      assert.equal(await textOf("colour"), "<b>grün</b>\n");
      await browser.sees(/<b>grün<\/b>/, ".value pre");
      await typeNewKey("colour", "other");
      await submit("Create");
      await browser.sees(/already exists/, "dialog");
      await submitAndClose("Cancel");
      assert.equal(await textOf("colour"), "<b>grün</b>\n");
    });

    await context.test("rejects an entry of a map that is not JSON", async () => {
      await typeNewKey("/quorate/map/flags/beta", "on");
      await submit("Create");
      await browser.sees(/values must be JSON/, "dialog");
      await submitAndClose("Cancel");
      assert.equal(await textOf("/quorate/map/flags/beta"), undefined);
    });

    await context.test("shows a concurrent change, and overwrites it only on request", async () => {
      await begin("colour", "Edit");
      await typeValue("mine");
      await client.put("colour", "<i>theirs</i>");
      await submit("Save");
      await browser.sees(/Nothing was changed[^]*<i>theirs<\/i>/, "dialog");
      assert.equal(await textOf("colour"), "<i>theirs</i>");
      await submitAndClose("Overwrite");
      assert.equal(await textOf("colour"), "mine");
      await browser.sees(/^mine$/, ".value pre");
    });

    await context.test("deletes only the version that was confirmed", async () => {
      await begin("colour", "Delete");
      await client.put("colour", "newer");
      await submit("Delete");
      await browser.sees(/Nothing was changed[^]*newer/, "dialog");
      assert.equal(await textOf("colour"), "newer");
      await submitAndClose("Delete anyway");
      assert.equal(await textOf("colour"), undefined);
    });

    await context.test("keeps every byte of a value", async () => {
      for (const [key, value] of Object.entries(binaries)) {
        await begin(key, "Edit");
        await submit("Text");
        await submitAndClose("Save");
        const saved = await client.get(key);
        assert.deepEqual([saved?.version, [...(saved?.value ?? [])]], [2, [...value]], key);
      }
      await begin("invalid", "Edit");
      await typeValue("0g");
      await submit("Save");
      await browser.sees(/must consist of pairs/, "dialog");
      await typeValue("FE 01");
      await submitAndClose("Save");
      assert.deepEqual([...((await client.get("invalid"))?.value ?? [])], [0xfe, 1]);
      await browser.press(/^large$/, ".entries");
      await browser.sees(/Use quorate put/, ".value");
    });

    await context.test("keeps a lease, and does not revive a key that has expired", async () => {
      await begin("leased", "Edit");
      await typeValue("new");
      await submitAndClose("Save");
      assert.equal(await textOf("leased"), "new");
      await browser.sees(/^new$/, ".value pre");
      await begin("leased", "Edit");
      await lease.revoke();
      await submit("Save");
      await browser.sees(/was deleted after you opened it/, "dialog");
      assert.ok(await browser.evaluate("document.querySelector('dialog [type=submit]').disabled"));
      assert.equal(await textOf("leased"), undefined);
    });
  });

  test("a user changes only permitted keys, and sees nothing of the previous login", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1, [...cheapPasswords, "--cors", "https://admin.example"]);
    const client = await clientOf(context, url);
    await client.put("secret", "for root");
    await client.auth.addUser("root", "root");
    await client.auth.addRole("root");
    await client.auth.grantRole("root", "root");
    await client.auth.addUser("app", "app");
    await client.auth.addRole("app");
    await client.auth.grantPermission("app", "readwrite", { prefix: "app/" });
    await client.auth.addRole("viewer");
    await client.auth.grantPermission("viewer", "read", { prefix: "/viewed/" });
    await client.auth.grantRole("app", "viewer");
    const viewed = await connect({ endpoints: [url], coordination: { prefix: "/viewed/" } });
    await viewed.schedule("job", "0 2 1 7 *", () => undefined).pause();
    await viewed.close();
    for (const name of ["app/lock", "secret lock"]) await client.lock(name, { ttlSeconds: 300 });
    await client.auth.grantRole("app", "app");
    await client.auth.enable();
    await browser.open(`${url}/dashboard#keys`);
    await logIn("root");
    await browser.press(/^secret$/, ".entries");
    await browser.sees(/for root/);
    await browser.press(/^Log out/);
    await logIn("app");
    assert.doesNotMatch(await browser.sees(/You may read only[^]*app\/\s+1 key/, ".keys"), /for root|secret/);
    await typeNewKey("other", "no");
    await submit("Create");
    await browser.sees(/Nothing was changed: .*permission denied/, "dialog");
    await browser.type("dialog [name=key]", "app/own");
    await submitAndClose("Create");
    await using root = await connect({
      endpoints: [url],
      credentials: { username: "root", password: "root" },
    });
    assert.equal(await root.get("other"), null);
    assert.equal((await root.get("app/own"))?.text(), "no");
    await browser.press(/^Coordination$/);
    assert.doesNotMatch(await sees("Locks", /app\/lock/), /secret/);
    assert.doesNotMatch(await sees("Schedules", /job\s+paused/), /Resume/);
  });

  test("a restricted user starts at what they may read, and is told what to grant", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1, cheapPasswords);
    const client = await clientOf(context, url);
    for (const key of ["app/colour", "apple", "secret", "shared/flag", "shared/secret"])
      await client.put(key, "1");
    for (const name of ["invoices", "secret"])
      await client.mutex(name).acquire({ owner: "job", holdMs: 600_000 });
    for (const name of ["visits", "secret"]) await client.counter(name).add(42);
    for (const service of ["web", "secret"]) await register(url, "core", service);
    const grants = {
      root: [],
      app: [{ prefix: "app/" }],
      parts: [
        "shared/flag",
        "/quorate/counter/visits",
        { prefix: "/quorate/semaphore/invoices/" },
        { prefix: "core/web/" },
      ],
    };
    for (const [name, ranges] of Object.entries(grants)) {
      await client.auth.addUser(name, name);
      await client.auth.addRole(name);
      await client.auth.grantRole(name, name);
      for (const range of ranges) await client.auth.grantPermission(name, "read", range);
    }
    await client.auth.enable();
    const shows = async (tab: string, pattern: RegExp): Promise<void> => {
      await browser.press(new RegExp(`^${tab}$`));
      assert.doesNotMatch(await browser.sees(pattern, "main"), /secret|apple|denied/);
    };
    await browser.open(`${url}/dashboard`);
    await logIn("app");
    await shows("Keys", /colour/);
    await browser.press(/^all keys$/);
    await shows("Keys", /You may read only the prefix app\/[^]*app\/\s+1 key/);
    await shows("Coordination", /grant-permission ROLE read '\/quorate\/' --prefix/);
    await shows("Services", /grant-permission ROLE read 'default\/' --prefix/);
    await browser.press(/^Log out/);
    await logIn("parts");
    await shows("Coordination", /invoices\s+owner job[^]*visits\s+42/);
    await shows("Services", /'core\/' --prefix[^]*web\s+✓ 1 of 1/);
    await browser.press(/^web$/);
    await browser.sees(/web-1/, ".instances");
    await browser.press(/^Keys$/);
    await browser.press(/^shared\/$/, ".entries");
    await shows("Keys", /\nflag/);
    await shows("Leases", /keys that you may not read/);
  });

  test("protected instances are not shown as healthy, even if they are offered", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1);
    const run = async (line: string): Promise<void> =>
      assert.equal((await runCommand([...line.split(" "), `--endpoints=${url}`])).code, 0, line);
    await run("registry namespace default --failing offer");
    await Promise.all(
      [1, 2, 3].map((id) => run(`registry register worker --id w${id} --address 127.0.0.1 --checks ttl=1s`)),
    );
    await browser.open(`${url}/dashboard#services`);
    await browser.sees(/worker\s+✕ 0 of 3, [1-3] protected/, "main");
    await browser.press(/^worker$/);
    assert.doesNotMatch(await browser.sees(/✕ critical; protected/, ".instances"), /✓/);
  });

  test("a long table follows the cluster, and can be searched", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1);
    const client = await clientOf(context, url);
    await browser.open(`${url}/dashboard#leases`);
    await browser.sees(/There are no leases/, "main");
    for (let at = 0; at < 12; at++) await client.put(`owner-${at}`, "", { ttlSeconds: 600 });
    await browser.sees(/owner-11/, "main");
    await browser.type("input.search", "OWNER-7");
    assert.doesNotMatch(await browser.sees(/owner-7[^]*1 of 12 rows match/, "main"), /owner-11/);
  });

  test("the selected value and the selected service's instances are on the screen", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1);
    const client = await clientOf(context, url);
    const puts = Array.from({ length: 80 }, (_, at) =>
      op.put(`key-${10 + at}`, `value ${10 + at}\n`.repeat(60)),
    );
    await client
      .txn()
      .do(...puts)
      .commit();
    await Promise.all(Array.from({ length: 30 }, (_, at) => register(url, "default", `service-${10 + at}`)));
    /** Whether the element's first line is on the screen, and nothing covers it. */
    const isVisible = (selector: string): Promise<boolean> =>
      browser.evaluate(`(() => {
        const element = document.querySelector("${selector}");
        const { left, top } = element.getBoundingClientRect();
        return element.contains(document.elementFromPoint(left + 12, top + 12));
      })()`);
    for (const size of [
      { width: 1280, height: 800 },
      { width: 375, height: 740 },
    ]) {
      await browser.resize(size);
      await browser.open(`${url}/dashboard?${size.width}#keys`);
      await browser.sees(/key-89/, ".entries");
      for (const at of [0, 70, 79]) {
        await browser.evaluate(
          `document.querySelectorAll(".entries li")[${at}].scrollIntoView({ block: "nearest" })`,
        );
        await browser.press(new RegExp(`^key-${10 + at}$`), ".entries");
        await browser.sees(new RegExp(`value ${10 + at}`), ".value pre");
        for (const part of [".value .key", ".value pre"])
          assert.ok(await isVisible(part), `${part} of entry ${at} at ${size.width} px`);
      }
      await browser.press(/^Services$/);
      await browser.sees(/service-39/, "main");
      await browser.evaluate("scrollTo(0, 0)");
      await browser.press(/^service-10$/);
      await browser.sees(/Instances of service-10/, ".instances");
      assert.ok(await isVisible(".instances tbody th"), `the instances at ${size.width} px`);
    }
  });

  test("the changes of schedules", async (context) => {
    await startBrowser(context);
    const { url } = await serve(context, 1);
    const client = await clientOf(context, url);
    await browser.open(`${url}/dashboard#coordination`);
    const open = (verb: string, name: string) => browser.press(new RegExp(`^${verb}: ${name}$`));
    const act = (verb: string, name: string) => open(verb, name).then(() => submitAndClose(verb));
    const typeTimes = async (name: string, when: string): Promise<void> => {
      await open("Change", name);
      await browser.sees(/new times/, "dialog");
      await browser.type("dialog [name=when]", when);
    };
    const job = ({ signal }: { readonly signal: AbortSignal }) => once(signal, "abort");
    const schedule = client.schedule("report", "0 2 1 7 *", job);

    await context.test("cancels a running job", async () => {
      await act("Run now", "report");
      await sees("Schedules", / running\s+test/);
      await act("Cancel runs", "report");
      await sees("Schedules", /Last 1: 1 canceled/);
    });

    await context.test("changes the times, which outlast a restart, and rejects bad ones", async () => {
      await typeTimes("report", "often");
      await submit("Change");
      await browser.sees(/Nothing was changed: "often" is not a cron expression/, "dialog");
      await browser.type("dialog [name=when]", "0 9 1 january *");
      await browser.type("dialog [name=timezone]", "Asia/Tokyo");
      await browser.sees(/Next run/, "dialog");
      await submitAndClose("Change");
      assert.match((await schedule.status()).next?.toJSON() ?? "", /-01-01T00:00:00/);
      await sees("Schedules", /Asia\/Tokyo/);
      const date = new Date();
      // A date in the present second counts as now, and the page goes by its estimate of the member's clock.
      await until(() => Date.now() > date.getTime() + 3000);
      await typeTimes("report", `@at ${date.toISOString()}`);
      await browser.sees(/no slot in the future/, "dialog");
      await submit("Change");
      await browser.sees(/Nothing was changed: .*cannot get that date.*Run now/, "dialog");
      assert.match((await schedule.status()).next?.toJSON() ?? "", /-01-01T00:00:00/);
      await browser.type("dialog [name=when]", "0 0 9 ? * 2");
      await browser.sees(/TUE in cron, and MON in Quartz/, "dialog");
      await browser.type("dialog [name=when]", "@manual");
      assert.doesNotMatch(await browser.sees(/runs only on request/, "dialog"), /time zone/);
      await submitAndClose("Change");
      await sees("Schedules", /on request\s+@manual\n/);
      await typeTimes("report", "@at 2999-01-01T01:00:00+01:00");
      await submitAndClose("Change");
      await sees("Schedules", /@at 2999-01-01T00:00:00.000Z\n/);
      await schedule.stop();
      await sees("Schedules", /No running replica has the job/);
      assert.equal((await client.schedule("report", "0 2 1 7 *", job).status()).next?.getUTCFullYear(), 2999);
    });

    await context.test("removes a schedule that has a run", async () => {
      await act("Run now", "report");
      await sees("Schedules", / running\s+test/);
      await open("Remove", "report");
      await browser.sees(/creates it again/, "dialog");
      await submitAndClose("Remove");
      await until(async () => (await client.count({ prefix: "/quorate/schedule/" })) === 1);
      assert.notEqual((await client.get("/quorate/schedule/report/removed"))?.lease ?? 0n, 0n);
      assert.match((await client.get("/quorate/finished-schedule/report"))?.text() ?? "", /"until"/);
      await sees("Schedules", /None under this prefix/);
    });

    await context.test(
      "shows a stored date's result, and keeps its lease only while it is finished",
      async () => {
        client.schedules.handle("mail", ({ argument }) => argument, { keepResult: true });
        await client.schedules.set("once", new Date(), { handler: "mail", argument: "<b>7</b>" });
        const leaseOf = async () => (await client.get("/quorate/stored-schedule/once/state"))?.lease ?? 0n;
        const lease = await until(async () => (await leaseOf()) || undefined);
        const text = await sees("Stored schedules", /handler mail "<b>7<\/b>"[^]*result: "<b>7<\/b>"/);
        assert.doesNotMatch(text, /damaged/);
        await act("Pause", "once");
        assert.equal(await leaseOf(), lease);
        await typeTimes("once", "@every 7d from 2999-01-07T09:00Z");
        await submitAndClose("Change");
        await sees("Stored schedules", /@every 7d from 2999-01-07T09:00:00.000Z/);
        await typeTimes("once", "@every 1h30m");
        await submitAndClose("Change");
        assert.deepEqual(
          [await leaseOf(), (await client.schedules.get("once").status()).cron],
          [0n, "@every 90m"],
        );
      },
    );

    await context.test("shows 200 stored schedules, and finds and removes a later one", async () => {
      const set = (at: number) => client.schedules.set(`user/${at}`, "0 2 1 7 *", { handler: "mail" });
      await Promise.all(Array.from({ length: 300 }, (_, at) => set(100 + at)));
      assert.doesNotMatch(await sees("Stored schedules", /Only the first 200/), /user\/399/);
      await browser.type("[name=stored]", "user/399");
      await act("Remove", "user.399");
      await sees("Stored schedules", /None/);
      assert.equal(await client.count({ prefix: "/quorate/stored-schedule/user" }), 299);
    });
  });

  test("the coordination section", async (context) => {
    await startBrowser(context);
    const { url, servers } = await serve(context, 3, ["--election-timeout=1000"]);
    const [one, two] = [await clientOf(context, url, "web-1"), await clientOf(context, url, "<b>web-2</b>")];
    await browser.open(`${url}/dashboard#coordination`);

    await context.test("follows the holders of a singleton and a semaphore", async () => {
      const token = Promise.withResolvers<number>();
      const first = one.singleton("queue/50%", ({ fencingToken }) => token.resolve(fencingToken));
      const fencingToken = await token.promise;
      two.singleton("queue/50%", () => undefined);
      const permit = await one.semaphore("exports", { limit: 3 }).acquire({ weight: 2 });
      const waiting = two.semaphore("exports", { limit: 3 }).acquire({ weight: 2 });
      await sees("Singletons", new RegExp(`queue/50%\\s+web-1\\s+${fencingToken}\\s+<b>web-2</b>`));
      await sees(
        "Semaphores",
        /exports\s+2 of 3\s+web-1 2 permits\s+since [\d:]+ or later \(at most .*\)\s+<b>web-2<\/b> 2 permits/,
      );
      await first.stop();
      await permit.release();
      const next = await waiting;
      next.signal.addEventListener("abort", () => void next.release());
      await sees("Singletons", /queue\/50%\s+<b>web-2<\/b>\s+\d+\s+none\s+[\d:]+ \(\d/);
      await sees("Semaphores", /exports\s+2 of 3\s+<b>web-2<\/b> 2 permits\s+since .*\s+none/);
    });

    await context.test("lists a mutex with its fencing token, and since when it is held", async () => {
      const owned = await one.mutex("cart").acquire({ owner: "checkout-7", holdMs: 600_000 });
      const permit = await one.mutex("invoices").acquire();
      const waiting = two.mutex("invoices").acquire();
      await sees(
        "Mutexes",
        new RegExp(`cart\\s+owner checkout-7\\s+${owned.fencingToken}\\s+none\\s+[\\d:]+ \\(\\d`),
      );
      await sees(
        "Mutexes",
        new RegExp(`invoices\\s+web-1\\s+${permit.fencingToken}\\s+<b>web-2</b>\\s+[\\d:]+ or later`),
      );
      assert.doesNotMatch(await sees("Semaphores", /exports/), /cart|invoices/);
      await permit.release();
      await (await waiting).release();
      await one.mutex("cart").forceRelease();
      await sees("Mutexes", /None under/);
    });

    await context.test("shows the next, active and last runs of schedules", async () => {
      let runs = 0;
      one.schedule("yearly", "0 2 1 7 *", () => undefined, {
        timezone: "Europe/Paris",
      });
      one.schedule(
        "report",
        "* * * * * *",
        async ({ signal }) => {
          if (++runs === 1) throw new Error("disk <full>\nat /data");
          await once(signal, "abort");
        },
        { overlap: "wait", missed: "all", stopTimeoutMs: 0 },
      );
      await sees(
        "Schedules",
        /report[^]* running\s+web-1[^]* failed\s+web-1 · .* · .*disk <full>\nat \/data/,
      );
      await sees("Schedules", /yearly\s+[^\n]*:00 in [^\n]*\s+0 2 1 7 \* Europe\/Paris[^]*none\s+none/);
    });

    await context.test("lists held locks and elections, and not the keys of other primitives", async () => {
      const lock = await one.lock("orders/<i>7</i>");
      const waiting = two.lock("orders/<i>7</i>");
      await one
        .rateLimit("visitors", { limit: 9, windowMs: 3_600_000, timeoutMs: 30_000 })
        .consume("visitor");
      await using _ = await two.campaign("primary", "<b>db-2</b>");
      const text = await sees(
        "Locks",
        new RegExp(
          `orders/<i>7</i>\\s+lease \\w+\\s+${lock.fencingToken}\\s+1 client\\s+.+\\s+primary\\s+<b>db-2</b>`,
        ),
      );
      assert.doesNotMatch(text, /singleton|semaphore|schedule|rate-limit/);
      await lock.release();
      await (await waiting).release();
      await sees("Locks", /Held since\s+primary/);
    });

    await context.test(
      "runs, pauses and resumes a schedule, and does not show a flaky one as good",
      async () => {
        let runs = 0;
        const job = (): void => assert.ok(++runs !== 2, "the second run fails");
        const schedule = two.schedule("a-flaky", "0 2 1 7 *", job);
        const act = async (verb: string): Promise<void> => {
          await browser.press(new RegExp(`^${verb}: a-flaky$`));
          await submitAndClose(verb);
        };
        const sign = (): Promise<string> =>
          browser.evaluate(`document.querySelector('[data-kind="Schedules"] tbody .sign').className`);
        await act("Pause");
        assert.equal((await schedule.status()).isPaused, true);
        await sees("Schedules", /a-flaky\s+paused/);
        for (const [summary, level] of [
          ["Last 1: succeeded", "good"],
          ["Last 2: 1 failed", "critical"],
          ["Last 3: 1 failed[^]*on request[^]*the second run fails", "warning"],
        ] as const) {
          await act("Run now");
          await sees("Schedules", new RegExp(summary));
          assert.equal(await sign(), `sign ${level}`);
        }
        await act("Resume");
        assert.deepEqual([runs, (await schedule.status()).isPaused], [3, false]);
      },
    );

    await context.test("summarizes maps, counters and rate limits, and links to a map's keys", async () => {
      await (await one.map("flags")).set("beta", true);
      await one.counter("visits").add(42);
      for (const client of [one, two])
        await client.rateLimit("api", { limit: 100, windowMs: 86_400_000, batchSize: 1 }).consume("a/b", 3);
      await browser.press(/^Refresh$/);
      await sees("Counters", /visits\s+42/);
      await one.counter("visits").add(1);
      await sees("Counters", /visits\s+43/);
      await sees("Rate limits", /api\s+24 h from .*\s+6 credits requested for 1 key/);
      await browser.press(/^1 entry$/);
      await browser.sees(/beta/, ".entries");
    });

    await context.test("finds the holder in a long queue, and shows foreign values as text", async () => {
      await one.put("x/singleton/long/z", '{"replica":"oldest"}');
      for (let batch = 0; batch < 6; batch++) {
        const puts = Array.from({ length: 100 }, (_, at) => op.put(`x/singleton/long/${batch}-${at}`, "?"));
        await one
          .txn()
          .do(...puts)
          .commit();
      }
      const element = { tag: "iframe", attributes: {}, children: [] };
      const run = {
        slot: 9e15,
        attempt: 1,
        startedAt: 0,
        replica: element,
        status: element,
        detail: element,
      };
      const state = { version: 1, cron: element, cursor: 0, next: 0, active: [run], history: [run] };
      await one.put("x/singleton/next/1", JSON.stringify({ replica: element }));
      await one.put("x/schedule/odd/state", JSON.stringify(state));
      await one.put("x/schedule/later/state", '{"version":2}');
      await browser.press(/^Coordination$/);
      await browser.sees(/coordination\.prefix/);
      await browser.type("[name=prefix]", "x/");
      await browser.press(/^Show$/);
      await sees("Singletons", /long\s+oldest[^]*and 592 more\s+an unknown time\s+next\s+\(unknown\)/);
      await sees("Schedules", /later\s+The record is damaged[^]*odd[^]*overdue[^]*lost/);
      assert.equal(await browser.evaluate("document.querySelector('iframe')"), null);
    });

    await context.test("warns when its member has no quorum", async () => {
      await Promise.all([one.close(), two.close()]);
      await Promise.all(servers.slice(1).map((server) => server.stop()));
      await browser.sees(/cannot reach a quorum[^]*oldest/);
    });
  });
});
