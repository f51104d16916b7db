export const primitiveChecks = {};
