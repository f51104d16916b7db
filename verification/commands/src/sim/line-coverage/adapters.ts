/**
 * The adapters that a simulation replaces or cannot run. Line coverage shows them as excluded. Only files that do nothing but drive
 * real sockets, TLS, LMDB or the process belong here.
 */

/** Paths under `packages`, by what the files drive. */
export const adapters: Readonly<Record<string, readonly string[]>> = {
  LMDB: [
    "store/src/backend/lmdb-backend.ts",
    "store/src/backend/lmdb-codec.ts",
    "store/src/backend/lmdb-file.ts",
    "store/src/backend/lmdb-map.ts",
    "store/src/backend/lmdb-tables.ts",
  ],
  "sockets and TLS": [
    "etcd-client/src/calls/grpc-connection.ts",
    "discovery/src/grpc.ts",
    "rpc/src/listen/tls-credentials.ts",
    "registry-server/src/probes/host-addresses.ts",
    "registry-server/src/probes/http2-probes.ts",
    "registry-server/src/probes/name-resolver.ts",
    "transport/src/certificates/tls-identity.ts",
  ],
  "threads and V8's profiler": [
    "server/src/auth/password-thread.ts",
    "server/src/auth/password-worker.ts",
    "server/src/http/pprof.ts",
    "server/src/http/profiles.ts",
  ],
};
