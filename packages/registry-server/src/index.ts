/**
 * The public interface of `@quorate/registry-server`. See README.md.
 */

export { type JournalSettings, type JournalTiming, type OpenJournal, openJournal } from "./journal.ts";
export type { RegistryMeters } from "./meters.ts";
export {
  type AnswerStanding,
  type DeregisterOptions,
  defaultNamespace,
  type NamedBeat,
  type RegistrationOptions,
  type RegistryCaller,
  RegistryDesk,
  registeredFrom,
} from "./registry-desk.ts";
export {
  type RegistryCall,
  type RegistryHandlerDeps,
  type RegistryRouter,
  type RegistryStream,
  routeRegistry,
} from "./registry-handlers.ts";
export { assembleRegistry, type RegistryHost, type RegistryHostParts } from "./registry-host.ts";
