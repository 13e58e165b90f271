// Script of the manual's site: draws each `mermaid` block as a diagram, in the colours of the reader's theme.
// Without this script, the block shows the diagram's text. Mermaid is large, so only a page with a diagram loads it.

const DARK_THEMES = ["ayu", "coal", "navy"];
/** Narrower than Mermaid's defaults, so that the text stays readable on a phone. */
const LAYOUT = {
  flowchart: { nodeSpacing: 20 },
  sequence: { width: 100, height: 40, actorMargin: 15, diagramMarginX: 5, mirrorActors: false },
};

/** @type {{ source: string, figure: HTMLElement }[]} */
const diagrams = [];
let drawings = 0;

/** Draws all diagrams of the page again. */
async function drawDiagrams() {
  const mermaid = Reflect.get(window, "mermaid");
  const isDark = DARK_THEMES.some((theme) => document.documentElement.classList.contains(theme));
  mermaid.initialize({ ...LAYOUT, startOnLoad: false, securityLevel: "strict", theme: isDark ? "dark" : "neutral" });
  for (const { source, figure } of diagrams) {
    drawings += 1;
    const { svg } = await mermaid.render(`diagram-${drawings}`, source);
    figure.innerHTML = svg;
  }
}

for (const code of document.querySelectorAll("pre > code.language-mermaid")) {
  const figure = document.createElement("figure");
  const block = code.parentElement;
  if (block) {
    diagrams.push({ source: code.textContent ?? "", figure });
    figure.className = "diagram";
    block.replaceWith(figure);
    figure.append(block);
  }
}

if (diagrams.length > 0 && document.currentScript instanceof HTMLScriptElement) {
  const library = document.createElement("script");
  library.src = new URL("mermaid/mermaid.js", document.currentScript.src).href;
  library.addEventListener("load", () => {
    new MutationObserver(drawDiagrams).observe(document.documentElement, { attributeFilter: ["class"] });
    drawDiagrams();
  });
  document.head.append(library);
}
