// The rules by which `cargo xtask clients` lints the script beside this file.
import js from "@eslint/js";

export default [js.configs.recommended];
