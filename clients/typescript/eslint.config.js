import dashboard from "../../web/eslint.config.js";

export default [
  { ignores: ["dist"] },
  ...dashboard,
  // The runner of node:test awaits its tests.
  {
    files: ["tests/*.ts"],
    rules: { "@typescript-eslint/no-floating-promises": ["error", { allowForKnownSafeCalls: ["test"] }] },
  },
];
