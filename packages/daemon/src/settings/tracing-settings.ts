/**
 * Tracing settings, from etcd's flags and OpenTelemetry's variables. A flag overrides a variable.
 */

import type { FlagValues } from "../config/flag-values.ts";
import type { TracingSettings } from "../tracing/tracing.ts";

const million = 1_000_000;
/** OpenTelemetry's samplers: the share of requests that they trace, and whether the caller's decision overrides it. */
const samplers: Readonly<Record<string, { readonly share: number | null; readonly obeysCallers: boolean }>> =
  {
    always_on: { share: 1, obeysCallers: false },
    always_off: { share: 0, obeysCallers: false },
    traceidratio: { share: null, obeysCallers: false },
    parentbased_always_on: { share: 1, obeysCallers: true },
    parentbased_always_off: { share: 0, obeysCallers: true },
    parentbased_traceidratio: { share: null, obeysCallers: true },
  };

/** Values of `OTEL_EXPORTER_OTLP_PROTOCOL` besides its default, `http/protobuf`. */
const protocols: ReadonlyMap<string | undefined, TracingSettings["protocol"]> = new Map([
  ["grpc", "grpc"],
  ["http/json", "http"],
]);

/** Null: nothing is traced. @throws DaemonError */
export function readTracing(
  values: FlagValues,
  env: Readonly<Record<string, string | undefined>>,
): TracingSettings | null {
  if (!values.isOn("enable-distributed-tracing") || env["OTEL_SDK_DISABLED"]?.toLowerCase() === "true")
    return null;
  const attributes = readResourceAttributes(env);
  const serviceName = env["OTEL_SERVICE_NAME"] || attributes.get("service.name");
  return {
    ...readTarget(values, env),
    ...readShare(values, env),
    serviceName:
      (!values.has("distributed-tracing-service-name") && serviceName) ||
      values.text("distributed-tracing-service-name"),
    instanceId:
      values.text("distributed-tracing-instance-id") ||
      attributes.get("service.instance.id") ||
      values.text("name"),
  };
}

/** `key=value,…` with percent-encoded values. A malformed list is ignored as a whole, as OpenTelemetry specifies. */
function readResourceAttributes(
  env: Readonly<Record<string, string | undefined>>,
): ReadonlyMap<string, string> {
  const pairs = (env["OTEL_RESOURCE_ATTRIBUTES"] ?? "").split(",").map((pair) => pair.split("="));
  try {
    return new Map(pairs.map(([key = "", value = ""]) => [key.trim(), decodeURIComponent(value.trim())]));
  } catch {
    return new Map();
  }
}

function readTarget(
  values: FlagValues,
  env: Readonly<Record<string, string | undefined>>,
): Pick<TracingSettings, "protocol" | "url"> {
  const endpoint = env["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"] || env["OTEL_EXPORTER_OTLP_ENDPOINT"];
  const protocol = env["OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"] || env["OTEL_EXPORTER_OTLP_PROTOCOL"];
  if (
    (endpoint || protocol?.toLowerCase().startsWith("http/")) &&
    !values.has("distributed-tracing-address")
  ) {
    // The exporter reads the variables itself, certificates and headers included.
    return { protocol: protocols.get(protocol?.toLowerCase()) ?? "http/protobuf", url: null };
  }
  const address = values.text("distributed-tracing-address");
  return { protocol: "grpc", url: /^https?:\/\//.test(address) ? address : `http://${address}` };
}

function readShare(
  values: FlagValues,
  env: Readonly<Record<string, string | undefined>>,
): Pick<TracingSettings, "share" | "obeysCallers"> {
  const sampler = samplers[env["OTEL_TRACES_SAMPLER"]?.toLowerCase() ?? ""];
  if (sampler === undefined || values.has("distributed-tracing-sampling-rate"))
    return { share: values.number("distributed-tracing-sampling-rate") / million, obeysCallers: true };
  const ratio = Number(env["OTEL_TRACES_SAMPLER_ARG"] || 1);
  const share = sampler.share ?? (ratio >= 0 && ratio <= 1 ? ratio : 1);
  return { share, obeysCallers: sampler.obeysCallers };
}
