/**
 * An operand for comparisons of `mod_revision`. Quorate replaces it with the revision up to which keys may lack later writes, because the
 * store was restored. For etcd it is an ordinary number, and every key's revision is greater.
 * @internal
 */
export const lostRevisionOperand = -0x71_75_6f_72_61_74;
