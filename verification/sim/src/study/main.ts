/**
 * `npm run -s link-cuts -w verification/sim` prints the report on link failures. It takes about a minute.
 */

import { linkFailureReport } from "./link-failure-study.ts";

process.stdout.write(await linkFailureReport({ seeds: [1, 2, 3], drawn: 100, hubs: 60 }));
