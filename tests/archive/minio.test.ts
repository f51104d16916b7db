/** The contract of the `Bucket` seam, on MinIO. */

import { after, before, describe } from "node:test";
import { freePorts, isInstalled, Subprocess, scratch, until } from "@quorate/testkit";
import { bucketContract } from "@quorate/testkit/fixtures/bucket-contract";
import { AwsClient } from "aws4fetch";
import { S3Bucket } from "../../packages/archive/src/buckets/s3-bucket.ts";
import { s3Credentials } from "../support/seaweedfs.ts";

/** The program that QUORATE_MINIO names, or the one on PATH. */
const program = process.env["QUORATE_MINIO"] ?? "minio";

describe("archive on MinIO", {
  skip: !isInstalled(program) && "minio is not on PATH, and QUORATE_MINIO does not name it",
  timeout: 120_000,
}, () => {
  let server: Subprocess | undefined;
  let endpoint = "";
  before(async () => {
    const [port, consolePort] = await freePorts(2);
    const directory = scratch();
    endpoint = `http://127.0.0.1:${port}`;
    const env = {
      ...{ PATH: process.env["PATH"], HOME: directory, MINIO_UPDATE: "off", MINIO_BROWSER: "off" },
      ...{ MINIO_ROOT_USER: s3Credentials.accessKeyId, MINIO_ROOT_PASSWORD: s3Credentials.secretAccessKey },
    };
    const addresses = ["--address", `127.0.0.1:${port}`, "--console-address", `127.0.0.1:${consolePort}`];
    server = new Subprocess([program, "server", `${directory}/data`, ...addresses], { cwd: directory, env });
    const client = new AwsClient({ ...s3Credentials, service: "s3", region: "us-east-1", retries: 0 });
    await until(
      () =>
        client.fetch(`${endpoint}/backups`, { method: "PUT" }).then(
          ({ ok }) => ok,
          () => false,
        ),
      () => `MinIO to start:\n${server?.output}`,
    );
  });
  after(() => server?.stop());

  let prefixes = 0;
  bucketContract("MinIO", async () => {
    const url = `s3://backups/contract-${++prefixes}?endpoint=${endpoint}`;
    return () => new S3Bucket(url, async () => s3Credentials, {});
  });
});
