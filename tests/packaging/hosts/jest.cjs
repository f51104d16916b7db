const useCluster = require("./scenario.cjs");
const { exports: subpaths } = require("quorate/package.json");

jest.setTimeout(60_000);
beforeEach(() => jest.resetModules());
afterEach(() => jest.useRealTimers());

test("join() works", () => useCluster(require("quorate")));

test("every subpath loads, and they share their classes", () => {
  const needsHost = /nestjs|node-cron|express-rate-limit/;
  for (const key of Object.keys(subpaths)) if (!needsHost.test(key)) require(`quorate${key.slice(1)}`);
  expect(require("quorate/client").ClientError).toBe(require("quorate").ClientError);
  expect(require("quorate/member").MemberError).toBe(require("quorate").MemberError);
});

test("a server and a gRPC client work", async () => {
  const { connect, startServer } = require("quorate");
  const urls = ["http://127.0.0.1:0"];
  const server = await startServer({ listenClientUrls: urls, listenPeerUrls: urls });
  const client = await connect({ endpoints: server.urls });
  await client.put("greeting", "hello");
  expect((await client.get("greeting")).text()).toBe("hello");
  await client.close();
  await server.stop();
});

test("a server generates its certificate", async () => {
  const server = await require("quorate").startServer({
    listenClientUrls: ["https://127.0.0.1:0"],
    listenPeerUrls: ["http://127.0.0.1:0"],
    clientTls: {
      certFile: "tls/client.crt",
      keyFile: "tls/client.key",
      caFile: null,
      clientCertAuth: false,
      selfSigned: { hosts: ["127.0.0.1"], years: 1 },
    },
  });
  await server.stop();
  expect(require("node:fs").readFileSync("tls/client.crt", "utf8")).toMatch("BEGIN CERTIFICATE");
});

for (const legacyFakeTimers of [false, true]) {
  test(`fake timers before the import, legacy: ${legacyFakeTimers}`, () => {
    jest.useFakeTimers({ legacyFakeTimers });
    return useCluster(require("quorate"));
  });
}

test("connect() under fake timers", async () => {
  jest.useFakeTimers();
  const { connect, join } = require("quorate");
  const cluster = await join({ clientPort: 0 });
  const client = await connect({ endpoints: cluster.urls });
  await client.withLock("lock", () => client.put("greeting", "hello"));
  await client.close();
  await cluster.close();
});

test("fake timers after the first use", async () => {
  await (await require("quorate").join()).close();
  jest.useFakeTimers();
  await useCluster(require("quorate"));
});
