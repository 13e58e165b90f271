// Body of a function that WebDriver runs on a page. It returns texts with too little contrast, and content that is wider than the window.

const CONTRAST_MIN = 4.5;
const brush = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });

/** The luminance of WCAG 2 after these colours are painted over each other. The canvas reads every notation of CSS. */
function luminance(colours) {
  for (const colour of ["white", ...colours]) {
    brush.fillStyle = colour;
    brush.fillRect(0, 0, 1, 1);
  }
  const linear = (part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4);
  const [red, green, blue] = [...brush.getImageData(0, 0, 1, 1).data].map((byte) => linear(byte / 255));
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}

const grounds = (element) => (element ? [...grounds(element.parentElement), getComputedStyle(element).backgroundColor] : []);
const hasText = (element) => [...element.childNodes].some((node) => node instanceof Text && node.data.trim());

const findings = new Set();
for (const element of document.body.querySelectorAll("*")) {
  if (!hasText(element) || !element.checkVisibility() || element.matches(":disabled")) continue;
  const ground = grounds(element);
  const both = [ground, [...ground, getComputedStyle(element).color]].map((colours) => luminance(colours) + 0.05);
  const contrast = Math.max(...both) / Math.min(...both);
  if (contrast < CONTRAST_MIN) findings.add(`contrast ${contrast.toFixed(1)}: ${element.cloneNode().outerHTML}`);
}
const { scrollWidth, clientWidth } = document.documentElement;
if (scrollWidth > clientWidth) findings.add(`the page is ${scrollWidth} px wide`);
return [...findings];
