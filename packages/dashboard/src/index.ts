/**
 * The public interface of `@quorate/dashboard`: the page as a file, and the data that it shows.
 */

export { dashboardPage, lazyPage, type Page } from "./page-file.ts";
export type {
  ClusterHistory,
  ClusterView,
  ConfigurationView,
  EventView,
  FindingView,
  HistoryView,
  KnownMember,
  LimitView,
  LinkView,
  LockKeysView,
  LostLeaderView,
  MemberView,
  PageName,
  ReadableView,
} from "./view.ts";
export { portTokenFragment, portTokenHeader } from "./view.ts";
