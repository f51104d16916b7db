export const majorityChecks = {};
