/**
 * Gives a moment of a run to another person: as a link if the page has an address beyond this machine, and otherwise as a
 * copy of the page.
 */

import { type Shared, writeLink } from "./link.ts";

/** Read before the first drawing replaces the body, and the script in it. */
const pageHtml = document.documentElement.outerHTML;
const localHost = /^(?:(?:.+\.)?localhost\.?|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\])$/;

/** Returns the notice for the user. */
export async function share(moment: Shared): Promise<string> {
  const fragment = await writeLink(moment);
  const isHosted = location.protocol.startsWith("http") && !localHost.test(location.hostname);
  return isHosted ? copyLink(fragment) : savePage(fragment, `quorate-moment-${moment.hash}.html`);
}

async function copyLink(fragment: string): Promise<string> {
  history.replaceState(null, "", `#${fragment}`);
  try {
    await navigator.clipboard.writeText(location.href);
    return "Copied a link to this moment.";
  } catch {
    // Browsers offer no clipboard over plain HTTP.
    return "The address of this page now links to this moment.";
  }
}

function savePage(fragment: string, name: string): string {
  const titleAt = pageHtml.indexOf("<title>");
  // The run that this page was written with may describe a failure with local paths.
  const head = pageHtml.slice(0, titleAt).replace(/<meta name="(?:run|moment)" content="[^"]*">/, "");
  const moment = `<meta name="moment" content="${encodeURIComponent(fragment)}">`;
  const page = new Blob(["<!doctype html>", head, moment, pageHtml.slice(titleAt)], { type: "text/html" });
  Object.assign(document.createElement("a"), { href: URL.createObjectURL(page), download: name }).click();
  return `Send the downloaded file ${name}: it opens at this moment, and needs only a browser. A link to this page would work only on this machine.`;
}
