/** The dashboard in Chromium behind TLS with a client certificate, with JWT logins, and behind a proxy with a path prefix. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer, request as send } from "node:http";
import { join } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { freePort, isInstalled, scratch } from "@quorate/testkit";
import { cheapPasswords } from "@quorate/testkit/fixtures/processes";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { decodeJwt, SignJWT } from "jose";
import { Browser, noChromium } from "../support/browser.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const noCertutil =
  !(isInstalled("certutil") && isInstalled("openssl")) &&
  "certutil or openssl is not on PATH (on Debian: apt-get install libnss3-tools openssl)";

type Member = {
  readonly url: string;
  /** Runs a command as root, and returns its output. */
  readonly run: (line: string) => Promise<string>;
};

type MemberOptions = {
  readonly scheme?: string;
  readonly flags: readonly string[];
  readonly clientFlags?: readonly string[];
};

/** Starts a cluster of one member that requires a login. */
async function startMember(
  context: TestContext,
  name: string,
  { scheme = "http", flags, clientFlags = [] }: MemberOptions,
): Promise<Member> {
  const url = `${scheme}://127.0.0.1:${await freePort()}`;
  const peerUrl = `http://127.0.0.1:${await freePort()}`;
  const folder = scratch(context);
  await serveHere(context, [
    `--name=${name}`,
    `--data-dir=${join(folder, "data")}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--root-password-file=${save(folder, "password", "root-password")}`,
    `--peer-secret-file=${save(folder, "secret", "5e".repeat(32))}`,
    "--log-level=error",
    ...cheapPasswords,
    ...flags,
  ]);
  const run = async (line: string): Promise<string> => {
    const target = [`--endpoints=${url}`, "--user=root:root-password", ...clientFlags];
    const { code, stdout, stderr } = await runCommand([...line.split(" "), ...target]);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stdout;
  };
  await run("put flag first-value");
  return { url, run };
}

function save(folder: string, name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

async function logIn(browser: Browser): Promise<void> {
  await browser.sees(/Log in/, ".login");
  await browser.type("[name=name]", "root");
  await browser.type("[name=password]", "root-password");
  await browser.press(/^Log in$/);
  await browser.sees(/Log out root/, "header");
}

/** Logs in, and uses each kind of route: the dashboard's, the gateway's and the operator's. */
async function useDashboard(browser: Browser, { run }: Member): Promise<void> {
  await logIn(browser);
  await browser.sees(/is the leader/, "main");

  await browser.press(/^Leases$/);
  await browser.sees(/no leases/i, "main");
  const lease = /lease 0*(\w+)/.exec(await run("lease grant 600"))?.[1] ?? assert.fail();
  await browser.sees(new RegExp(lease), "main");
  await run(`lease revoke ${lease}`);

  await browser.press(/^Keys$/);
  await browser.press(/^flag$/, "main");
  await browser.sees(/first-value/, "main");
  await browser.press(/^Edit…$/);
  await browser.sees(/flag/, "dialog");
  await browser.type("dialog textarea", "second-value");
  await browser.press(/^Save$/, "dialog");
  await browser.sees(/second-value/, "main");
  assert.match(await run("get flag"), /second-value/);
  await run("put flag first-value");

  // Only the member's own check, on an operator's route, rejects this.
  await browser.press(/^Overview$/);
  await browser.press(/^Actions for /);
  await browser.press(/^Transfer leadership…$/, "dialog");
  await browser.sees(/Rejected/, "dialog");
  await browser.press(/^Cancel$/, "dialog");
}

/** Logs out, and waits until the cluster has confirmed it. */
async function logOut(browser: Browser): Promise<void> {
  await browser.press(/^Log out root$/);
  await browser.sees(/^$/, ".logout");
}

/** A browser that trusts a CA, and presents a client certificate, if it gets one, without asking. */
function startBrowser(caFile: string, client?: { certFile: string; keyFile: string }): Promise<Browser> {
  const home = scratch();
  const store = join(home, ".pki/nssdb");
  for (const folder of [store, join(home, "Default")]) mkdirSync(folder, { recursive: true });
  const database = ["-d", `sql:${store}`];
  execFileSync("certutil", [...database, "-N", "--empty-password"]);
  execFileSync("certutil", [...database, "-A", "-n", "ca", "-t", "C,,", "-i", caFile]);
  if (client !== undefined) {
    const bundle = join(home, "client.p12");
    const parts = ["-in", client.certFile, "-inkey", client.keyFile];
    execFileSync("openssl", ["pkcs12", "-export", ...parts, "-out", bundle, "-passout", "pass:"]);
    execFileSync("pk12util", [...database, "-i", bundle, "-W", ""]);
  }
  const exceptions = { auto_select_certificate: { "*,*": { setting: { filters: [{}] } } } };
  save(home, "Default/Preferences", JSON.stringify({ profile: { content_settings: { exceptions } } }));
  return Browser.start(home);
}

/** A proxy that removes the first segment of a path, which selects the member. It has nothing outside these prefixes. */
class PrefixProxy {
  /** The members' URLs by prefix. Null: the proxy takes the member to be down. */
  readonly members = new Map<string, string | null>();
  /** Whether the member gets the browser's `Host`, as from Traefik, or its own address, as from nginx. */
  keepsHost = false;
  /** The requested paths outside all prefixes. */
  readonly strays: string[] = [];
  /** The `Authorization` headers that each prefix has received. */
  readonly credentials: { readonly prefix: string; readonly header: string }[] = [];

  /** Resolves to the proxy's origin. */
  async listen(context: TestContext): Promise<string> {
    const server = createServer((request, response) => {
      const [, prefix = "", path = ""] = /^(\/[^/]*)(.*)/.exec(request.url ?? "") ?? [];
      const member = this.members.get(prefix);
      if (member === undefined) this.strays.push(prefix + path);
      if (member === undefined || member === null) {
        response.writeHead(member === null ? 503 : 404, { "content-type": "text/html" });
        response.end("<html><body><h1>No server is available</h1></body></html>");
        return;
      }
      const { method, headers } = request;
      if (headers.authorization !== undefined)
        this.credentials.push({ prefix, header: headers.authorization });
      const host = this.keepsHost ? headers.host : new URL(member).host;
      const forwarded = send(member + path, { method, headers: { ...headers, host } }, (reply) =>
        reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
      );
      request.pipe(forwarded.on("error", () => response.destroy()));
    });
    const port = await freePort();
    await once(server.listen(port, "127.0.0.1"), "listening");
    context.after(() => server.close().closeAllConnections());
    return `http://proxy.test:${port}`;
  }
}

describe("access to the dashboard", { skip: noChromium, timeout: 400_000 }, () => {
  let browser: Browser;
  before(async () => {
    browser = await Browser.start();
  });
  after(() => browser.stop());

  test("TLS: a browser needs a client certificate, and then a password", {
    skip: noCertutil,
  }, async (context) => {
    const folder = scratch(context);
    const authority = new TestAuthority("ca");
    const caFile = save(folder, "ca.pem", authority.cert);
    const issue = (commonName: string, addresses: readonly string[] = []) => {
      const { cert, key } = authority.issue({ commonName, addresses });
      return {
        certFile: save(folder, `${commonName}.pem`, cert),
        keyFile: save(folder, `${commonName}.key`, key),
      };
    };
    const [server, client] = [issue("member", ["127.0.0.1"]), issue("root")];
    const member = await startMember(context, "secure", {
      scheme: "https",
      flags: [
        `--cert-file=${server.certFile}`,
        `--key-file=${server.keyFile}`,
        `--trusted-ca-file=${caFile}`,
        "--client-cert-auth",
      ],
      clientFlags: [`--cacert=${caFile}`, `--cert=${client.certFile}`, `--key=${client.keyFile}`],
    });

    const stranger = await startBrowser(caFile);
    context.after(() => stranger.stop());
    await stranger.open(`${member.url}/dashboard`);
    await stranger.sees(/ERR_(?!CERT_)/);

    const holder = await startBrowser(caFile, client);
    context.after(() => holder.stop());
    await holder.open(`${member.url}/dashboard`);
    await useDashboard(holder, member);
    await logOut(holder);
  });

  test("JWT: a login works until its token expires, users change, or it is ended", async (context) => {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const pem = privateKey.export({ type: "pkcs8", format: "pem" });
    const keyFile = save(scratch(context), "jwt.pem", pem);
    const member = await startMember(context, "signed", {
      flags: [`--auth-token=jwt,sign-method=ES256,priv-key=${keyFile},ttl=1h`],
    });
    const storedToken = () => browser.evaluate<string>('sessionStorage.getItem("quorate-token")');
    await browser.open(`${member.url}/dashboard`);
    await useDashboard(browser, member);

    await member.run("role add other");
    await logIn(browser);
    await browser.sees(/^(?![^]*Ending|[^]*could not)/, ".logout");

    const expired = await new SignJWT({ ...decodeJwt(await storedToken()), exp: 1 })
      .setProtectedHeader({ alg: "ES256" })
      .sign(privateKey);
    await browser.evaluate(`sessionStorage.setItem("quorate-token", "${expired}")`);
    await browser.evaluate("document.body.replaceChildren(), location.reload()");
    await logIn(browser);

    const headers = { authorization: await storedToken() };
    const status = async () => (await fetch(`${member.url}/dashboard/cluster`, { headers })).status;
    assert.equal(await status(), 200);
    await logOut(browser);
    assert.equal(await status(), 401);
  });

  test("a proxy with a path prefix", async (context) => {
    const proxy = new PrefixProxy();
    const origin = await proxy.listen(context);
    const member = await startMember(context, "near", { flags: [`--cors=${origin}`] });
    proxy.members.set("/quorate", member.url);

    for (const [path, keepsHost] of [
      ["/quorate/dashboard", false],
      ["/quorate/dashboard/", true],
    ] as const) {
      await context.test(`${path} works, and requests nothing outside the prefix`, async () => {
        proxy.keepsHost = keepsHost;
        await browser.open(origin + path);
        await useDashboard(browser, member);
        const links = await browser.evaluate<string[]>("[...document.links].map((link) => link.href)");
        assert.ok(links.includes(`${origin}/quorate/dashboard/playground`), links.join());
        await logOut(browser);
        assert.deepEqual(proxy.strays, []);
      });
    }

    await context.test("another cluster at the same origin neither gets the token nor ends it", async () => {
      const other = await startMember(context, "far", { flags: [`--cors=${origin}`] });
      proxy.members.set("/other", other.url);
      await logIn(browser);
      await browser.open(`${origin}/other/dashboard`);
      await browser.sees(/Log in/, ".login");
      assert.deepEqual(
        proxy.credentials.filter(({ prefix }) => prefix === "/other"),
        [],
      );
      await browser.open(`${origin}/quorate/dashboard`);
      await browser.sees(/near[^]*Log out root/, "header");
    });

    await context.test("the proxy's error page means that the member does not respond", async () => {
      proxy.members.set("/quorate", null);
      assert.match(await browser.sees(/near does not|starting/, "main"), /near does not/);
      await browser.press(/^Leases$/);
      assert.doesNotMatch(await browser.sees(/503/, "main"), /<html>/);
      proxy.members.set("/quorate", member.url);
      await browser.sees(/live/, "header");
    });

    await context.test("without --cors, the page names that flag", async () => {
      proxy.members.set("/unlisted", (await startMember(context, "unlisted", { flags: [] })).url);
      proxy.keepsHost = false;
      await browser.open(`${origin}/unlisted/dashboard`);
      await browser.sees(/list that origin in --cors/, "main");
    });
  });
});
