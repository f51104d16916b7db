/** SeaweedFS on loopback, as the S3 server of tests and benchmarks. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, isInstalled, Subprocess, scratch, until } from "@quorate/testkit";
import { AwsClient } from "aws4fetch";

/** The program that QUORATE_WEED names, or the one on PATH. */
const program = process.env["QUORATE_WEED"] ?? "weed";

/** The `skip` option of tests that need SeaweedFS. */
export const noSeaweedFs: string | false =
  !isInstalled(program) && "SeaweedFS's weed is not on PATH, and QUORATE_WEED does not name it";

/** The server's only account. */
export const s3Credentials = {
  accessKeyId: "dummy-access-key",
  secretAccessKey: "dummy-secret-key",
} as const;

/** The same as environment variables. */
export const s3Environment = {
  AWS_ACCESS_KEY_ID: s3Credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: s3Credentials.secretAccessKey,
} as const;

/** A server with the bucket `backups`. Disposing of it kills the server. */
export class SeaweedFs {
  readonly endpoint: string;
  private readonly process: Subprocess;
  private readonly client = new AwsClient({
    ...s3Credentials,
    service: "s3",
    region: "us-east-1",
    retries: 0,
  });

  private constructor(ports: readonly number[]) {
    const directory = scratch();
    const config = join(directory, "s3.json");
    const credentials = [{ accessKey: s3Credentials.accessKeyId, secretKey: s3Credentials.secretAccessKey }];
    writeFileSync(
      config,
      JSON.stringify({ identities: [{ name: "test", credentials, actions: ["Admin"] }] }),
    );
    const portFlags = ["s3", "master", "volume", "filer"].flatMap((part, at) => [
      `-${part}.port=${ports[2 * at]}`,
      `-${part}.port.grpc=${ports[2 * at + 1]}`,
    ]);
    this.endpoint = `http://127.0.0.1:${ports[0]}`;
    this.process = new Subprocess(
      [
        ...[
          program,
          "-logtostderr",
          "server",
          "-ip=127.0.0.1",
          "-master.telemetry=false",
          `-dir=${directory}`,
        ],
        ...["-s3", `-s3.config=${config}`, "-s3.port.iceberg=0", ...portFlags],
        ...["s3", "filer"].map((part) => `-${part}.localSocket=${join(directory, `${part}.sock`)}`),
        // Without peers, the master needs no election.
        ...["-master.peers=none", "-volume.max=32"],
      ],
      { cwd: directory, env: { PATH: process.env["PATH"], HOME: directory } },
    );
  }

  /** Resolves when the bucket accepts objects. */
  static async start(): Promise<SeaweedFs> {
    const server = new SeaweedFs(await freePorts(8));
    const { process } = server;
    const put = async (key: string): Promise<boolean> => {
      if (process.pid === null) throw new Error(`SeaweedFS has exited:\n${process.output}`);
      const response = await server.request("PUT", key, key === "" ? {} : { body: "yes" }).catch(() => null);
      return response !== null && (response.ok || response.status === 409);
    };
    try {
      // The first object succeeds at once, but later ones stall or fail until the server has run for 15 s.
      for (const keys of [[""], ["ready"], ["ready-1", "ready-2", "ready-3", "ready-4"]])
        await until(
          async () => (await Promise.all(keys.map(put))).every(Boolean),
          () => `SeaweedFS to start:\n${process.output}`,
        );
    } catch (error) {
      await process.stop();
      throw error;
    }
    return server;
  }

  /** The URL of an archive. `endpoint` may be that of a proxy. */
  urlOf(prefix: string, endpoint = this.endpoint): string {
    return `s3://backups/${prefix}?endpoint=${endpoint}`;
  }

  /** Sends a signed request for a key of the bucket, without any code of Quorate. */
  request(method: string, key: string, init: Pick<RequestInit, "body" | "headers"> = {}): Promise<Response> {
    return this.client.fetch(`${this.endpoint}/backups/${key}`, { ...init, method });
  }

  /** The tags of the first 1,000 objects under a prefix, by key. */
  async list(prefix: string): Promise<ReadonlyMap<string, string>> {
    const xml = await (await this.request("GET", `?list-type=2&prefix=${prefix}`)).text();
    const objects = xml.matchAll(/<Key>([^<]*)<\/Key>.*?<ETag>([^<]*)<\/ETag>/gs);
    return new Map([...objects].map(([, key = "", etag = ""]) => [key, etag]));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.process.stop();
  }
}
