/**
 * The fields of each JSON request body of Consul's API. Clients also send back what they have read, so the fields of the matching
 * responses are known, too.
 */

import { knownFields } from "./unknown-fields.ts";

const common = "Namespace Partition PeerName Datacenter Token WriteRequest CreateIndex ModifyIndex";

const probe = `TTL HTTP TCP UDP GRPC H2PING AliasService AliasNode Interval Timeout DeregisterCriticalServiceAfter
  Method Header Body DisableRedirects TLSServerName TLSSkipVerify TCPUseTLS GRPCUseTLS H2PingUseTLS
  SuccessBeforePassing FailuresBeforeWarning FailuresBeforeCritical Args ScriptArgs Script Shell DockerContainerID OSService`;
const checkState = "CheckID Name Notes Status Output ServiceID";
const checkExtras = `${common} ID Node ServiceName ServiceTags ServicePort Type Definition ExposedPort OutputMaxSize`;
const check = knownFields(`${checkState} ${probe}`, checkExtras);
/** A check within a service belongs to that service, and gets an ID by default. */
const serviceCheck = knownFields(`Name Notes Status Output ${probe}`, `${checkExtras} ${checkState}`);
const reportedCheck = knownFields(checkState, `${checkExtras} ${probe}`);

const service = "ID Address Port Tags Meta Kind EnableTagOverride SocketPath";
const serviceExtras = `${common} Name Service Proxy ProxyDestination Connect ContentHash`;
const serviceParts = {
  Ports: knownFields("Name Port Default"),
  Weights: knownFields("Passing Warning"),
  Locality: knownFields("Region Zone"),
  TaggedAddresses: knownFields("", "", { "*": knownFields("Address Port") }),
};

/** The known fields, by kind of request. */
export const bodyFields = {
  service: knownFields(`Name ${service}`, serviceExtras, {
    ...serviceParts,
    Check: serviceCheck,
    Checks: serviceCheck,
  }),
  check,
  checkUpdate: knownFields("Status Output"),
  catalogRegister: knownFields(
    "ID Node Address TaggedAddresses NodeMeta SkipNodeUpdate",
    `${common} Locality`,
    {
      Service: knownFields(`Service ${service}`, serviceExtras, serviceParts),
      Check: reportedCheck,
      Checks: reportedCheck,
    },
  ),
  catalogDeregister: knownFields("Node ServiceID CheckID", `${common} Address`),
  session: knownFields("Name Node Behavior TTL LockDelay Checks NodeChecks", `${common} ID`, {
    ServiceChecks: knownFields("ID", common),
  }),
  transaction: knownFields("", "Node Service Check Session", {
    KV: knownFields("Verb Key Value Flags Index Session", `${common} LockIndex`),
  }),
} as const;
