/**
 * The public interface of `@quorate/registry-server`. See README.md.
 */

export { asServer } from "./consistent/consistent-namespaces.ts";
export type { IdMode } from "./namespace-settings.ts";
export { type QueryMetadata, RegistryApi, type RegistryCaller, registeredFrom } from "./registry-api.ts";
export {
  type JournaledHost,
  type JournaledHostDeps,
  openRegistryHost,
  type RegistryHost,
  type RegistryHostDeps,
} from "./registry-host.ts";
