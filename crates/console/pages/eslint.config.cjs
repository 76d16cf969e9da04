const { configs } = require("@eslint/js");

module.exports = [
  configs.recommended,
  // The type checker knows the browser's globals, and reports any other name.
  { rules: { "no-undef": "off", eqeqeq: "error", "no-eval": "error", "no-implied-eval": "error" } },
];
