// The rules by which `cargo xtask lint` checks all JavaScript of the repository.
import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  // Files for Node.js end in `.mjs`, and import what they use.
  { files: ["**/*.js"], languageOptions: { globals: globals.browser } },
  // WebDriver runs these as the body of a function.
  { files: ["**/scripts/console/*.js"], languageOptions: { sourceType: "commonjs" } },
];
