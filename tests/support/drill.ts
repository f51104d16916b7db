/** Drills: slow tests that the default run skips. */

/** Whether this is `npm run test:drills`, which skips none. */
export const isDrill: boolean = process.env["QUORATE_LONG_TESTS"] !== undefined;

/** The `skip` option of a drill. `reason`: what covers the same behaviour in the default run. */
export function onlyInDrills(reason: string): string | false {
  return !isDrill && `${reason}: npm run test:drills`;
}
