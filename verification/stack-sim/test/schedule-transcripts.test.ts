/**
 * What replicas do with a schedule, as transcripts: a command, `----`, and what happens during it. `schedule-commands.ts` has the
 * commands. `npm test -- --update` with this file records what happens as the new expectation.
 */

import { ScheduleCommands } from "./schedule-commands.ts";
import { testTranscripts } from "./scripted-transcripts.ts";

testTranscripts("schedule", (scene) => new ScheduleCommands(scene));
