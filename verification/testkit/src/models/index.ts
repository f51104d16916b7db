/**
 * The reference models of the store and of authentication. They share only types with the production code.
 */

export { differenceOf, differenceOfAll } from "./difference.ts";
export {
  type Change,
  type EventSeen,
  type GroupSeen,
  isInRange,
  isSameRow,
  type RowSeen,
} from "./key-history.ts";
export {
  type AccessRequest,
  denials,
  LeasedKeys,
  PermissionModel,
  spanOf,
  type UsersQuery,
} from "./permission-model.ts";
export { faultOf } from "./request-rules.ts";
export { type Due, type ModelLease, StoreModel } from "./store-model.ts";
