/** A released workspace name of `@quorate/quorate`. See api/README.md. */

export * from "@quorate/quorate";
