/** A released workspace name of `@quorate/store-member/node`. See api/README.md. */

export * from "@quorate/store-member/node";
