/** Tests that everyday runs do without. */

/** Whether this is a run of `npm run test:drills`, which takes all. */
export const isDrill: boolean = process.env["QUORATE_LONG_TESTS"] !== undefined;

/** For the `skip` of a test that only drills have. `reason`: who else proves the same every day. */
export function onlyInDrills(reason: string): string | false {
  return !isDrill && `${reason}: npm run test:drills`;
}
