/** A process that increments the head of a directory 30 times. It waits for another one after the first. */

import { systemClock } from "@quorate/foundation/system-clock";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { until } from "@quorate/testkit";
import { increment } from "@quorate/testkit/fixtures/bucket-contract";
import { textOf } from "@quorate/testkit/text";
import { DirectoryBucket } from "../src/buckets/directory-bucket.ts";

const bucket = new DirectoryBucket({ ...makeNodeStoreHost(), clock: systemClock }, process.argv[2] as string);
await increment(bucket);
await until(async () => textOf((await bucket.get("head"))?.bytes ?? new Uint8Array()) !== "1");
for (let count = 1; count < 30; count++) await increment(bucket);
