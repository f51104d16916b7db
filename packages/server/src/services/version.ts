/**
 * The etcd version that this server reports. Clients choose features by it. It must be purely numeric, because Patroni
 * parses it with `int()`.
 */

/** The etcd version that the server reports. */
export const serverVersion = "3.7.4";

/** The cluster version: the lowest version of any member, with the patch level set to 0. */
export const clusterVersion = "3.7.0";

/** The storage version, as etcd reports it. */
export const storageVersion = "3.7.0";
