/** A released workspace name of `@quorate/store-member`. See api/README.md. */

export * from "@quorate/store-member";
