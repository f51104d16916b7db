/**
 * The names that 0.2.0 exported from `@quorate/cli`. New programs import them from `quorate`.
 */

export {
  type Client,
  type ClientOptions,
  type Command,
  connect,
  type Member,
  type Server,
  type ServerOptions,
  type ServerSettings,
  type SnapshotReader,
  type SnapshotWriter,
  type StartSettings,
  type StartStoreSettings,
  type StateMachine,
  type StoreMember,
  startMember,
  startServer,
  startStoreMember,
} from "@quorate/quorate";
