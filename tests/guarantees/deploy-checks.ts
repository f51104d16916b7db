export const deployChecks = {};
