/**
 * Fuzz test of what lies behind the decoders: well-formed requests with odd values, for every service, to two members on an in-memory
 * disk and network. Each request must get a response or a status from the error table, and the members must keep running and agree.
 */

import assert from "node:assert/strict";
import { fromJson, JsonError, type Method } from "@quorate/etcd-api";
import type { Route } from "@quorate/rpc";
import { RpcError } from "@quorate/rpc";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import { randomJson } from "@quorate/testkit/fixtures/rpc/fuzz-messages";
import { ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";

/** These would end the run for all later cases. */
const leftOut = /\/(?:AuthEnable|Member(?:Add|Remove|Update)|Alarm|Isolate|Drain\w+)$/;
/** Virtual time for a call; a lock or a watch may wait longer, and is then cancelled. */
const slowMemberMs = 50;

function checkStatus(method: Method, status: unknown): void {
  if (status === null) return;
  assert.ok(status instanceof RpcError);
  for (let cause = status.cause; cause instanceof Error; cause = cause.cause) {
    const isBug =
      cause.constructor.name === cause.name && /^(?:Type|Range|Syntax|URI|Assertion)?Error$/.test(cause.name);
    if (isBug || ("code" in cause && cause.code === "invariant"))
      throw new Error(`${method.path}: ${cause.message}`, { cause });
  }
}

fuzz("services", { cases: 250, rejections: [JsonError], isStateful: true }, async (t) => {
  const kit = await ServerKit.started({ names: ["a", "b"] });
  const servers = [...kit.servers.values()];
  let failure: Error | null = null;
  for (const { storeMember } of servers) {
    void storeMember.member.failed.then((error) => {
      failure = error;
    });
    t.after(() => kit.time.run(storeMember.stop()));
  }
  const routes = [...kit.leader.router.all()].filter(({ method }) => !leftOut.test(method.path));
  const keyRoutes = routes.filter(({ method }) => /\.(?:KV|Lease|Watch)\//.test(method.path));

  const begin = (
    server: TestServer,
    { kind, method }: Route,
    requests: readonly object[],
  ): { ended: Promise<unknown>; cancel(): void } => {
    if (kind === "unary") {
      const call = server.begin(method, requests[0] ?? {});
      return {
        ended: call.response.then(
          () => null,
          (error: unknown) => error,
        ),
        cancel: () => call.cancel(),
      };
    }
    const call = server.stream(method);
    for (const request of requests) call.send(request);
    return call;
  };

  return async (mutator) => {
    const route = mutator.pick(mutator.oneIn(2) ? keyRoutes : routes);
    const { method } = route;
    // Without health checks, which would make the member open connections.
    const makeRequest = (): object =>
      fromJson(
        method.request,
        JSON.parse(
          JSON.stringify(randomJson(mutator, method.request), (name, value: unknown) =>
            name === "checks" ? undefined : value,
          ),
        ),
      );
    const call = begin(mutator.pick(servers), route, [
      makeRequest(),
      ...(method.clientStreams ? mutator.some(3, makeRequest) : []),
    ]);
    let status: unknown;
    void call.ended.then((ended) => {
      status = ended;
    });
    await kit.time.until(() => status !== undefined, slowMemberMs);
    call.cancel();
    await kit.until(() => status !== undefined || failure !== null, 60_000);
    assert.ifError(failure);
    checkStatus(method, status);
    const [one, other] = servers.map(({ storeMember }) => storeMember.store);
    if (one?.appliedIndex === other?.appliedIndex) assert.equal(one?.applyDigest, other?.applyDigest);
  };
});
