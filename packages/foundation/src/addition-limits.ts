/** The limits of additions to counters, which the client, the server and the store share. */

/** The most additions in one request. They must fit into one transaction. */
export const additionsMax = 100;

/** The store adds only to values up to this magnitude. With amounts whose magnitudes total no more, every partial sum is a safe integer. */
export const additionMagnitudeMax: number = 2 ** 52 - 1;
