/**
 * The life cycle of a simple token on a healed cluster. The client hides tokens, so they are presented to the JSON gateway.
 */

import { request } from "node:http";
import { AuthenticateRequest, authService } from "@quorate/etcd-api";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import type { Administrator } from "./administrator.ts";

/** A member forgets its tokens when it installs a snapshot, so one rejection of a valid token proves nothing. */
const loginsMax = 3;
/** Longer lifetimes are not waited for. */
const ttlMsMax = 3000;

/** Needs authentication to be enabled, and members that speak plain HTTP. */
export async function checkTokens(round: Round, administrator: Administrator): Promise<void> {
  const application = round.startApplication("tokens");
  const { client, user: name } = administrator;
  const machines = round.enabledMachines;
  const [issuer, other] = [round.random.pick(machines), round.random.pick(machines)];
  const rejects = async (token: string, what: string): Promise<void> => {
    if ((await present(application, other, token)) === 200)
      round.fail("XA4", `${other.name} accepts ${what}`);
  };
  await administrator.changePassword();
  const credentials = AuthenticateRequest.create({ name, password: administrator.logins[0]?.password ?? "" });
  let token: string | null = null;
  for (let logins = 0; token === null; logins++) {
    if (logins === loginsMax)
      return round.fail("XA4", `${other.name} rejects the tokens that ${issuer.name} issues`);
    const login = await round.attempt(
      client.rpc(authService.methods.authenticate, credentials, { endpoint: issuer.clientUrl }),
    );
    if (login.kind !== "ok") return;
    const status = await present(application, other, login.value.token);
    if (status === 200) token = login.value.token;
    else if (status !== 401) return;
  }
  const [letters = "", index] = token.split(".");
  await rejects(`${letters.startsWith("A") ? "B" : "A"}${token.slice(1)}`, "a token with other letters");
  await rejects(
    `${letters}.${Number(index) + round.random.pick([-1, 1, 1_000_000])}`,
    "a token with another index",
  );
  if (round.random.chance(300_000)) {
    // Without a response, nothing is promised.
    if ((await present(application, issuer, token, "/dashboard/logout")) !== 200) return;
    await round.insist(() => client.get("none", { endpoint: other.clientUrl }));
    await rejects(token, "a token that was logged out");
    round.mark("token logged out");
    return;
  }
  const ttlMs = 1000 * Number(other.flags.get("auth-token-ttl") ?? Infinity);
  if (ttlMs <= ttlMsMax) {
    await round.sleep(ttlMs + 200);
    await rejects(token, "an expired token");
    // The administrator's token has been unused for as long.
    const renewed = await round.attempt(client.get("none", { endpoint: other.clientUrl }));
    if (renewed.kind !== "ok" && renewed.error.code === "unauthenticated")
      round.fail("XA6", `the client did not renew its token: ${renewed.error.message}`);
    return round.mark("token expired");
  }
  const isDeleted = round.random.chance(500_000);
  await (isDeleted ? administrator.deleteUser() : administrator.changePassword());
  await round.insist(() => client.get("none", { endpoint: other.clientUrl }));
  await rejects(token, isDeleted ? "the token of a deleted user" : "a token from before a password change");
  round.mark("token invalidated");
}

/** Makes a request that any user may make, and returns the HTTP status; 0 if there is no response. */
function present(
  { host }: Application,
  { clientUrl }: ServerMachine,
  token: string,
  path = "/v3/maintenance/status",
): Promise<number> {
  const url = new URL(path, clientUrl);
  const createConnection = () => host.sockets.connect({ host: url.hostname, port: Number(url.port) });
  return new Promise((resolve) => {
    const options = { method: "POST", headers: { authorization: token }, createConnection };
    request(url, options, (response) => resolve(response.resume().statusCode ?? 0))
      .on("error", () => resolve(0))
      .end("{}");
  });
}
