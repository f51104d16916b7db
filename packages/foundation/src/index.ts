/**
 * The public interface of `@quorate/foundation`. See README.md.
 */

export { type CancelTimer, type Clock, pause, timerMsMax, type WallClock } from "./clock.ts";
