/**
 * Examines a running cluster: finds its members, collects a reading from each, and compares their hashes at one revision.
 */

import { type Examination, examine, isSameAddress, type Reading } from "@quorate/doctor";
import { HashKVRequest, maintenanceService } from "@quorate/etcd-api";
import type { CommandContext } from "../command-context.ts";
import { replicaScheme } from "../connection-flags.ts";
import { queryEach } from "../members/endpoint-selection.ts";
import { type Collected, collectReadings, type MemberReading } from "./collect-readings.ts";

/** An examination whose readings have the facts for the table. */
export type ClusterExamination = Omit<Examination, "readings"> & {
  readonly readings: readonly MemberReading[];
};

/** Examines the endpoints, and every member that they list if asked to, or if a replica of `join()` serves the command. */
export async function examineCluster(
  context: CommandContext,
  asksForAll: boolean,
): Promise<ClusterExamination> {
  const endpoints = await context.endpoints();
  const isCluster = asksForAll || endpoints.some((endpoint) => endpoint.startsWith(replicaScheme));
  const given = await collectReadings(context, endpoints);
  const collected = isCluster ? await withOtherMembers(context, given) : given;
  const hashes = await confirmedHashes(context, collected);
  const readings = collected.map(
    ({ reading }): MemberReading => ({
      ...reading,
      name: nameOf(reading, collected),
      hash: hashes.get(reading.endpoint) ?? null,
    }),
  );
  if (isCluster) readings.sort((one, other) => (one.name < other.name ? -1 : 1));
  const size = Math.max(...readings.map(({ members = [] }) => members.length), readings.length);
  if (!isCluster && size > readings.length) {
    const examined = `only ${readings.length} of ${size} members were examined`;
    context.io.stderr.write(`Warning: ${examined}; add --cluster to examine all\n`);
  }
  const examination = examine(readings, size, Date.now());
  const findings = examination.findings.map((finding) => ({
    ...finding,
    remedy: finding.remedy.map((step) => withoutImpliedEndpoint(step, context.io.env["QUORATE_ENDPOINTS"])),
  }));
  return { ...examination, findings, readings };
}

/** An advised command needs no `--endpoints` if the shell's variable names exactly that member. */
function withoutImpliedEndpoint(step: string, implied: string | undefined): string {
  return step.replaceAll(/ --endpoints ([^\s;]+)/g, (flag, endpoint: string) =>
    endpoint === implied ? "" : flag,
  );
}

async function withOtherMembers(
  context: CommandContext,
  given: readonly Collected[],
): Promise<readonly Collected[]> {
  const listed = given.flatMap(({ reading }) => reading.members ?? []);
  if (listed.length === 0) return given;
  const responds = (id: string, among: readonly Collected[]): boolean =>
    among.some(({ reading }) => reading.status?.id === id);
  const urls = listed
    .filter(({ id }) => !responds(id, given))
    .flatMap(({ clientUrls }) => clientUrls)
    .filter((url) => !given.some(({ reading }) => isSameAddress(reading.endpoint, url)));
  const all = [...given, ...(await collectReadings(context, [...new Set(urls)]))];
  // An address that fails matters only if it is a member's, and that member responds at no other.
  return all.filter(
    ({ reading: { error, endpoint } }) =>
      error === "" ||
      listed.some(
        ({ id, clientUrls }) => !responds(id, all) && clientUrls.some((url) => isSameAddress(url, endpoint)),
      ),
  );
}

/** By ID, or for an endpoint without a status by the URLs that members publish. */
function nameOf({ status, endpoint }: Reading, all: readonly Collected[]): string {
  const entry = all
    .flatMap(({ reading }) => reading.members ?? [])
    .find(({ id, name, clientUrls }) => {
      if (status !== null) return id === status.id && name !== "";
      const isElsewhere = all.some(({ reading }) => reading.status?.id === id);
      return !isElsewhere && clientUrls.some((url) => isSameAddress(url, endpoint));
    });
  return entry?.name || endpoint;
}

type Hashes = ReadonlyMap<string, NonNullable<Reading["hash"]>>;

/**
 * Hashes by endpoint, at the latest revision that every current member has. Re-encryption changes a hash at an unchanged
 * revision, so hashes that differ are requested again, and count only if none has changed.
 */
async function confirmedHashes(context: CommandContext, collected: readonly Collected[]): Promise<Hashes> {
  const able = collected.filter(({ isLoggedIn }) => isLoggedIn);
  const current = able.filter(({ reading }) => reading.readMs !== null);
  const revision = Math.min(...(current.length > 0 ? current : able).map((each) => each.revision));
  const request = async (): Promise<Hashes> => {
    const results = await queryEach(
      context,
      able.map(({ reading }) => reading.endpoint),
      (connection) => connection.call(maintenanceService.methods.hashKV, HashKVRequest.create({ revision })),
    );
    return new Map(
      results.flatMap(({ endpoint, value }) =>
        value === null
          ? []
          : [[endpoint, { hash: value.hash, revision: `${revision}, compacted ${value.compactRevision}` }]],
      ),
    );
  };
  const agree = (hashes: Hashes): boolean =>
    new Set(Array.from(hashes.values(), ({ hash }) => hash)).size <= 1;
  const first = await request();
  if (agree(first)) return first;
  const second = await request();
  const isStable = [...second].every(([endpoint, { hash }]) => first.get(endpoint)?.hash === hash);
  return isStable || agree(second) ? second : new Map();
}
