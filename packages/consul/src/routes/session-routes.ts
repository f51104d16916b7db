/**
 * `/v1/session`.
 */

import { parseDurationMs } from "@quorate/foundation";
import { hostOf } from "@quorate/server";
import type { Resource } from "../http/blocking.ts";
import { bodyFields } from "../http/body-fields.ts";
import { Fields } from "../http/fields.ts";
import type { ConsulRequest } from "../http/request.ts";
import { badRequest, ConsulError, type ConsulResponse, jsonResponse } from "../http/response.ts";
import type { Route } from "../http/routes.ts";
import { checkScope } from "../services/service-definition.ts";
import type { ConsulKeys } from "../store/consul-keys.ts";
import { describeSession } from "../store/layout.ts";
import { type NewSession, nodeCheck, type SessionEntry, type SessionHealth } from "../store/sessions.ts";
import { type Asking, admitToKeys } from "./kv-routes.ts";

const ttlMsMin = 10_000;
const ttlMsMax = 24 * 3_600_000;
const lockDelayMsDefault = 15_000;
const lockDelayMsMax = 60_000;
/** Numbers below this are seconds, whatever the unit should be: people write 15. */
const bareSecondsMax = 1000;

/** The routes of sessions. */
export function sessionRoutes({ sessions, kv, health }: ConsulKeys, callers: Asking): readonly Route[] {
  const read =
    (pick: (request: ConsulRequest) => { readonly id: string | null; readonly node: string | null }) =>
    async (request: ConsulRequest): Promise<Resource> => {
      const { id, node } = pick(request);
      const caller = await admitToKeys(callers, request, "consul/session");
      await kv.settle(request.consistency);
      return {
        shape: JSON.stringify(["sessions", id, node, request.isPretty, caller.user]),
        version: () => kv.version,
        look: async () => {
          const { index, newest, entries } = await sessions.entries(caller, id);
          const wanted = entries.filter(
            ({ session }) => node === null || session.node.toLowerCase() === node,
          );
          return { index, newest, answer: () => jsonResponse(wanted.map(describe), request.isPretty) };
        },
        watch: (wake) => sessions.watch(id, wake),
      };
    };
  return [
    {
      method: "PUT",
      path: "/v1/session/create",
      handle: async (request) => {
        const fields = new Fields(request.json(bodyFields.session));
        checkScope(fields);
        const wanted = readSession(fields, health, hostOf(request.head.peer));
        const id = await sessions.create(await admitToKeys(callers, request, "consul/session"), wanted);
        return jsonResponse({ ID: id }, request.isPretty);
      },
    },
    {
      method: "PUT",
      path: "/v1/session/destroy/:id",
      handle: async (request) => {
        const id = named(request, "session");
        await sessions.destroy(await admitToKeys(callers, request, "consul/session"), id);
        return jsonResponse(true, request.isPretty);
      },
    },
    {
      method: "PUT",
      path: "/v1/session/renew/:id",
      handle: async (request): Promise<ConsulResponse> => {
        const id = named(request, "session");
        const entry = await sessions.renew(await admitToKeys(callers, request, "consul/session"), id);
        if (entry === null) throw new ConsulError(404, `Session id '${id}' not found`);
        return jsonResponse([describe(entry)], request.isPretty);
      },
    },
    {
      method: "GET",
      path: "/v1/session/info/:id",
      handle: read((request) => ({ id: named(request, "session"), node: null })),
    },
    {
      method: "GET",
      path: "/v1/session/node/:node",
      handle: read((request) => ({ id: null, node: named(request, "node name").toLowerCase() })),
    },
    { method: "GET", path: "/v1/session/list", handle: read(() => ({ id: null, node: null })) },
  ];
}

function named({ name }: ConsulRequest, what: string): string {
  if (name === "") throw badRequest(`Missing ${what}`);
  return name;
}

function describe({ session, createIndex }: SessionEntry): object {
  return { ...describeSession(session), CreateIndex: createIndex, ModifyIndex: createIndex };
}

function readSession(fields: Fields, health: SessionHealth, from: string): NewSession {
  const behavior = fields.text("Behavior") || "release";
  if (behavior !== "release" && behavior !== "delete")
    throw badRequest(`Invalid Behavior setting '${behavior}': it must be release or delete`);
  const ttl = fields.text("TTL") ?? "";
  const ttlMs = readTtl(ttl);
  const checks = {
    node: health.spelling(fields.text("Node") || health.name),
    nodeChecks: fields.texts("NodeChecks") ?? fields.texts("Checks") ?? [nodeCheck],
    serviceChecks: (fields.objects("ServiceChecks") ?? []).map((check) => check.text("ID") ?? ""),
  };
  const origin = health.originOf?.(checks, from);
  const problem = health.problem({ ...checks, origin });
  if (problem !== null) throw new ConsulError(500, problem);
  return {
    ...checks,
    origin,
    name: fields.text("Name") ?? "",
    behavior,
    ttl: ttlMs === 0 ? "" : ttl,
    ttlMs,
    lockDelayMs: readLockDelay(fields),
  };
}

function readTtl(ttl: string): number {
  if (ttl === "") return 0;
  const ttlMs = parseDurationMs(ttl);
  if (ttlMs === null) throw badRequest(`Session TTL '${ttl}' invalid: it must be a duration, as in 15s`);
  if (ttlMs !== 0 && (ttlMs < ttlMsMin || ttlMs > ttlMsMax))
    throw badRequest(`Invalid Session TTL '${ttl}', must be between [10s=24h0m0s]`);
  return ttlMs;
}

function readLockDelay(fields: Fields): number {
  const lockDelayMs = fields.durationMs("LockDelay");
  if (lockDelayMs === null) return lockDelayMsDefault;
  const isBare = lockDelayMs * 1e6 < bareSecondsMax;
  return Math.min(isBare ? lockDelayMs * 1e9 : lockDelayMs, lockDelayMsMax);
}
