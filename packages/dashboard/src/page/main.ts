/**
 * The entry point of the dashboard page: the header, the login form and the navigation between sections.
 */

import { errorMessage, spanText } from "@quorate/foundation";
import { judge, lacksQuorum, nameOf } from "../assessment.ts";
import { Actions } from "./actions.ts";
import { addressOf, takePortToken } from "./api.ts";
import { Coordination } from "./coordination.ts";
import { type Child, draw, h, type View, valueOf } from "./dom.ts";
import { Feed, staleAfterMs } from "./feed.ts";
import { dismissButton, levelSign, quorumNotice } from "./formatting.ts";
import type { KeyEditor } from "./key-editor.ts";
import { Keys } from "./keys.ts";
import { Overview } from "./overview.ts";
import type { ScheduleDialog } from "./schedule-dialog.ts";
import { Session } from "./session.ts";
import { Configurations, Leases, Services, searchEvent } from "./tables.ts";
import { Timelines } from "./timelines.ts";

const feedPollMs = 1000;
const pollMs = 2000;
const themeName = "quorate-theme";
const themes = ["auto", "light", "dark"] as const;
type Theme = (typeof themes)[number];

/** The dialogs that were open when a login ended. */
type Drafts = { readonly key: KeyEditor["draft"]; readonly schedule: ScheduleDialog["draft"] };

/** The whole page. */
class Page {
  private readonly session = new Session(
    () => this.redraw(),
    () => this.startOver(),
  );
  private parts = this.createParts();
  private readonly names = {
    overview: "Overview",
    coordination: "Coordination",
    keys: "Keys",
    leases: "Leases",
    services: "Services",
    configurations: "History",
  } as const;
  private place: keyof Page["names"] = "overview";
  private theme: Theme = themes.find((theme) => theme === localStorage.getItem(themeName)) ?? "auto";
  private login = { name: "", password: "", failure: "", isWaiting: false };
  /** The user whose data the page has last shown; null without authentication. */
  private user: string | null = null;
  private drafts: Drafts | null = null;
  /** Whether the member has rejected the last login. */
  private hasLoginEnded = false;
  private isDrawing = false;

  start(): void {
    this.applyTheme();
    addEventListener("hashchange", () => {
      // The address of a restarted `quorate dashboard` differs only in its fragment, so the browser does not reload.
      if (takePortToken()) this.startOver();
      this.goTo(location.hash.slice(1));
    });
    takePortToken();
    this.goTo(location.hash.slice(1));
    const poll = (): void => {
      this.session.poll();
      this.parts.feed.poll();
    };
    setInterval(poll, feedPollMs);
    document.addEventListener("visibilitychange", poll);
    poll();
    setInterval(() => {
      const { place, parts } = this;
      if (
        document.hidden ||
        this.parts.feed.contact.kind !== "live" ||
        place === "overview" ||
        place === "keys"
      )
        return;
      if (place === "coordination") parts.coordination.poll();
      else parts[place].open("reload");
    }, pollMs);
    addEventListener(searchEvent, () => this.redraw());
  }

  /** Everything that holds data. Each login and logout replaces it, so late responses reach only parts that are no longer shown. */
  private createParts() {
    const { api } = this.session;
    const redraw = (): void => this.redraw();
    const onNews = (): void => {
      this.noteUser();
      this.redraw();
    };
    const feed = new Feed(api, onNews, () => {
      if (api !== this.session.api) return;
      this.hasLoginEnded = api.authorization !== null;
      this.session.logOut();
    });
    if (this.session.isLoggedOut) feed.contact = { kind: "login" };
    const actions = new Actions(api, redraw, () => feed.refresh());
    const keys = new Keys(api, redraw);
    const browse = (prefix: Uint8Array): void => {
      keys.go(prefix);
      location.hash = "keys";
    };
    const nowMs = (): number => Date.now() + feed.aheadMs(feed.cluster?.self ?? "");
    return {
      feed,
      actions,
      overview: new Overview(feed, new Timelines(feed, redraw), actions, redraw),
      coordination: new Coordination({ api, redraw, nowMs, browse }),
      keys,
      leases: new Leases(api, redraw),
      services: new Services(api, redraw),
      configurations: new Configurations(api, redraw),
    };
  }

  /** Drops all data, and loads what the current user may see. An open dialog is hidden until the user is known. */
  private startOver(): void {
    const { keys, coordination } = this.parts;
    const drafts = { key: keys.editor.draft, schedule: coordination.dialog.draft };
    if (drafts.key !== null || drafts.schedule !== null) this.drafts = drafts;
    this.parts = this.createParts();
    this.parts.feed.poll();
    this.goTo(this.place);
  }

  /** Opens the hidden dialog again for the user who had it, and drops it for anyone else. */
  private noteUser(): void {
    const { feed, keys, coordination } = this.parts;
    if (feed.cluster === null) return;
    if (this.drafts !== null && (this.user === null || this.user === feed.cluster.user)) {
      keys.editor.draft = this.drafts.key;
      coordination.dialog.draft = this.drafts.schedule;
    }
    this.drafts = null;
    this.hasLoginEnded = false;
    this.user = feed.cluster.user;
  }

  /** Schedules one redraw for all changes in this event-loop iteration. */
  private redraw(): void {
    if (this.isDrawing) return;
    this.isDrawing = true;
    queueMicrotask(() => {
      this.isDrawing = false;
      draw(document.body, [
        this.header(),
        // The wrapper stays, so that the login form is not moved, which would take the focus from its field.
        h("main", { key: "main" }, h("div", { key: "notice" }, this.logoutNotice()), this.content()),
        this.parts.actions.view(),
        this.parts.keys.editor.view(),
        this.parts.coordination.dialog.view(),
      ]);
    });
  }

  private goTo(name: string): void {
    const known = Object.keys(this.names).find((one) => one === name) as keyof Page["names"] | undefined;
    this.place = known ?? "overview";
    if (this.place !== "overview" && this.parts.feed.contact.kind !== "login") this.parts[this.place].open();
    this.redraw();
  }

  private header(): View {
    const { cluster, contact } = this.parts.feed;
    const self = cluster?.members.find(({ id }) => id === cluster.self);
    const isIn = contact.kind !== "login" && cluster !== null;
    const sign =
      cluster === null || this.parts.feed.isStale
        ? "? "
        : { good: "", warning: "! ", critical: "✕ " }[judge(cluster, this.parts.feed.findings ?? []).level];
    document.title = isIn ? `${sign}${self?.name || "?"} · Quorate` : "Quorate";
    return h(
      "header",
      { key: "header" },
      h("a", { class: "brand", href: "#overview" }, "Quorate"),
      h(
        "span",
        { class: "served", title: `Cluster ${cluster?.clusterId ?? ""}` },
        isIn && `as ${nameOf(cluster, cluster.self)} sees it`,
      ),
      isIn &&
        h(
          "nav",
          { "aria-label": "Sections" },
          Object.entries(this.names).map(([name, text]) =>
            h("a", { key: name, href: `#${name}`, "aria-current": name === this.place && "page" }, text),
          ),
          h(
            "a",
            {
              key: "playground",
              href: addressOf("/dashboard/playground"),
              title: "A simulated cluster to try faults on",
            },
            "Playground",
          ),
        ),
      h(
        "div",
        { class: "tools" },
        this.contact(),
        cluster?.user !== null &&
          cluster?.user !== undefined &&
          h(
            "button",
            { key: "logout", type: "button", onclick: () => this.session.logOut() },
            `Log out ${cluster.user}`,
          ),
        h(
          "select",
          {
            key: "theme",
            "aria-label": "Colours",
            onchange: (event) => {
              this.theme = valueOf(event) as Theme;
              localStorage.setItem(themeName, this.theme);
              this.applyTheme();
            },
          },
          themes.map((theme) =>
            h("option", { key: theme, value: theme, selected: theme === this.theme }, theme),
          ),
        ),
      ),
    );
  }

  /** The indicator that shows whether the data are current. The key browser shows one revision, so it has none. */
  private contact(): Child {
    return !this.parts.feed.isStale && this.place !== "keys" && h("span", { class: "contact live" }, "live");
  }

  private logoutNotice(): Child {
    const { notice, isNoticeDismissed } = this.session;
    return (
      notice !== "" &&
      !isNoticeDismissed &&
      h(
        "section",
        { key: "logout", class: "verdict warning logout", role: "status" },
        levelSign("warning"),
        h("div", {}, notice),
        dismissButton(() => {
          this.session.isNoticeDismissed = true;
          this.redraw();
        }),
      )
    );
  }

  private content(): Child {
    const { contact, cluster, answeredAtMs } = this.parts.feed;
    if (contact.kind === "login") return this.loginView();
    if (contact.kind === "denied")
      return h(
        "section",
        { key: "denied", class: "lost", role: "alert" },
        levelSign("critical"),
        h("div", {}, h("h2", {}, "Access denied"), h("p", {}, contact.message)),
      );
    if (contact.kind === "starting")
      return h(
        "section",
        { key: "starting", class: "verdict warning" },
        levelSign("warning"),
        h("div", {}, h("h1", { role: "status" }, "This member is starting"), h("p", {}, contact.message)),
      );
    const silentMs = Date.now() - answeredAtMs;
    const isLost = contact.kind === "first-look" ? silentMs > staleAfterMs : this.parts.feed.isStale;
    if (cluster === null)
      return isLost
        ? this.lost(silentMs)
        : h("p", { key: "wait", class: "quiet wait" }, "Querying the members…");
    return [
      isLost && this.lost(silentMs),
      !isLost &&
        (this.place === "keys" || this.place === "leases") &&
        lacksQuorum(cluster) &&
        quorumNotice(this.place),
      h(
        "div",
        { key: "part", class: isLost ? "stale" : "" },
        this.place === "overview" ? this.parts.overview.view(cluster) : this.parts[this.place].view(),
      ),
    ];
  }

  private lost(silentMs: number): View {
    const { cluster } = this.parts.feed;
    const others = (cluster?.members ?? []).filter(({ id }) => id !== cluster?.self);
    const addresses = others.flatMap(({ id, clientUrls }) =>
      clientUrls
        .filter((url) => /^https?:/.test(url))
        .map((url) => ({ name: nameOf(cluster, id), url: `${url.replace(/\/$/, "")}/dashboard` })),
    );
    return h(
      "section",
      { key: "lost", class: "lost", role: "alert" },
      levelSign("critical"),
      h(
        "div",
        {},
        h("h2", {}, `${cluster === null ? location.host : nameOf(cluster, cluster.self)} does not respond`),
        h("p", { "aria-live": "off" }, `No response for ${spanText(silentMs)}. The data below are stale.`),
        addresses.length > 0 &&
          h(
            "p",
            {},
            "Open another member: ",
            addresses.map(({ name, url }) => [h("a", { key: url, href: url }, name), " "]),
          ),
      ),
    );
  }

  private loginView(): View {
    const { login } = this;
    const field = (name: "name" | "password", label: string, type: string): View =>
      h(
        "label",
        { key: name },
        label,
        h("input", {
          type,
          name,
          required: true,
          autocomplete: name === "name" ? "username" : "current-password",
          value: login[name],
          oninput: (event) => {
            login[name] = valueOf(event);
          },
        }),
      );
    return h(
      "section",
      { key: "login", class: "login", "aria-labelledby": "login-title" },
      h("h1", { id: "login-title" }, "Log in"),
      h(
        "p",
        {},
        this.hasLoginEnded
          ? "Your login has ended: it has expired, or users or roles have changed."
          : "Authentication is enabled. What you can see depends on your permissions.",
        this.drafts !== null && " Your unsaved change is kept in this tab until you log in again.",
      ),
      h("p", { class: "quiet" }, this.parts.feed.health),
      h(
        "form",
        {
          onsubmit: (event) => {
            event.preventDefault();
            void this.logIn();
          },
        },
        field("name", "User", "text"),
        field("password", "Password", "password"),
        login.failure !== "" &&
          h("p", { class: "failure", role: "alert" }, levelSign("warning"), ` ${login.failure}`),
        h(
          "button",
          { type: "submit", class: "main", disabled: login.isWaiting },
          login.isWaiting ? "Loading…" : "Log in",
        ),
      ),
    );
  }

  private async logIn(): Promise<void> {
    const { login } = this;
    login.isWaiting = true;
    login.failure = "";
    this.redraw();
    try {
      await this.session.logIn(login.name, login.password);
      login.password = "";
    } catch (error) {
      login.failure = errorMessage(error);
    }
    login.isWaiting = false;
    this.redraw();
  }

  private applyTheme(): void {
    const { dataset } = document.documentElement;
    if (this.theme === "auto") delete dataset["theme"];
    else dataset["theme"] = this.theme;
  }
}

new Page().start();
