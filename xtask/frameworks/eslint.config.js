const { configs } = require("@eslint/js");

module.exports = [
  // These are older than the check.
  { ignores: ["cluster.js", "with_bullmq.js", "with_redlock.js"] },
  configs.recommended,
  { languageOptions: { sourceType: "commonjs", globals: { console: "readonly", process: "readonly" } } },
];
