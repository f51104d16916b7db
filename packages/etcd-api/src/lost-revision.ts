/**
 * An operand for comparisons of `mod_revision` and of `create_revision`. Quorate replaces it with the revision
 * up to which keys may lack later writes, because the store was restored. For etcd it is an ordinary number, and every key's revision is greater.
 * @internal
 */
export const lostRevisionOperand = -0x71_75_6f_72_61_74;

/**
 * An operand for comparisons of `mod_revision`. It is above every revision if the store may lack batches of counters. Otherwise, and for
 * etcd, it is below every revision, even the 0 of a missing key.
 * @internal
 */
export const lostBatchesOperand = lostRevisionOperand - 1;
