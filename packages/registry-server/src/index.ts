/**
 * The public interface of `@quorate/registry-server`. See README.md.
 */

export type { IdMode } from "./id-mode.ts";
export { type JournalSettings, type JournalTiming, type OpenJournal, openJournal } from "./journal.ts";
export type { RegistryMeters } from "./meters.ts";
export {
  type DeregisterOptions,
  defaultNamespace,
  type NamedBeat,
  type QueryMetadata,
  type RegistrationOptions,
  RegistryApi,
  type RegistryCaller,
  registeredFrom,
} from "./registry-api.ts";
export {
  type RegistryCall,
  type RegistryHandlerDeps,
  type RegistryRouter,
  type RegistryStream,
  routeRegistry,
} from "./registry-handlers.ts";
export {
  assembleRegistry,
  type JournaledHost,
  type JournaledHostDeps,
  openRegistryHost,
  type RegistryHost,
  type RegistryHostDeps,
} from "./registry-host.ts";
