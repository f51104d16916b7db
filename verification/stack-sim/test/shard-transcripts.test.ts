/**
 * What the holders of shards do with their objects, as transcripts: commands, `----`, and what happens during them. `shard-commands.ts` has
 * the commands. `npm test -- --update` with this file records what happens as the new expectation.
 */

import { testTranscripts } from "./scripted-transcripts.ts";
import { ShardCommands } from "./shard-commands.ts";

testTranscripts("shard", (scene) => new ShardCommands(scene));
