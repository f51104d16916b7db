/** Types for the private modules that prometheus.ts imports. */

declare module "@prometheus-io/client/lib/counter.js" {
  export { Counter as default } from "@prometheus-io/client";
}

declare module "@prometheus-io/client/lib/registry.js" {
  export { Registry as default } from "@prometheus-io/client";
}

declare module "@prometheus-io/client/lib/metrics/*" {
  import type { Registry } from "@prometheus-io/client";

  function collect(register: Registry, options: { readonly eventLoopMonitoringPrecision: number }): void;
  export = collect;
}
