/**
 * grpc.health.v1.Health. As in etcd, the service "" reports whether this member serves clients.
 */

import type { HealthCheckRequest, HealthCheckResponse } from "@quorate/etcd-api";
import { aborted, healthService, ServingStatus } from "@quorate/etcd-api";
import type { CallContext, ResponseSink, Router } from "@quorate/rpc";
import { RpcCode, RpcError } from "@quorate/rpc";
import type { ServerCore } from "./core.ts";

/** Registers the service. */
export function registerHealth(router: Router, core: ServerCore): void {
  const { methods } = healthService;
  router.unary(methods.check, (request) => {
    if (request.service !== "") throw new RpcError(RpcCode.notFound, "unknown service");
    return { status: servingStatus(core) };
  });
  router.serverStream(methods.watch, (request, context, sink) => watch(core, request, context, sink));
}

/** A member that is isolated, removed or has closed its client ports reports NOT_SERVING. One without a leader still serves what it can. */
function servingStatus(core: ServerCore): ServingStatus {
  const { isIsolated, isRemoved } = core.storeMember.member.health();
  return isIsolated || isRemoved || core.access.ports.error !== null
    ? ServingStatus.NOT_SERVING
    : ServingStatus.SERVING;
}

/** Sends the current status, and then each change. */
async function watch(
  core: ServerCore,
  request: HealthCheckRequest,
  context: CallContext,
  sink: ResponseSink<HealthCheckResponse>,
): Promise<void> {
  const { signal } = context;
  let sent: ServingStatus | null = null;
  const tell = (): void => {
    const status = request.service === "" ? servingStatus(core) : ServingStatus.SERVICE_UNKNOWN;
    if (status === sent) return;
    sent = status;
    sink.write({ status });
  };
  tell();
  const unsubscribe = core.storeMember.member.subscribe(({ source }) => {
    // Deferred, because the member must not be called from inside its event.
    if (source === "member") core.clock.defer(tell);
  });
  const stopFollowing = core.access.onChange(tell);
  try {
    await aborted(signal);
  } finally {
    unsubscribe();
    stopFollowing();
  }
  throw signal.reason;
}
