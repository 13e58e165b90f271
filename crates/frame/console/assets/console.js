// Script of the console: live regions, ages, the values of charts, copy buttons, keyboard shortcuts and the guards of forms.
// Every page works without it. It has no texts: the server puts them into attributes, in the page's language.

const POLL_MILLISECONDS = 5000;
/** An update may be this late before the page counts as outdated. */
const GRACE_MILLISECONDS = 4000;
/** The time for the second key of a shortcut. */
const SHORTCUT_MILLISECONDS = 1500;
const FIELDS = "input, select, textarea, c-editor";

/** Tells whether a new node is a later state of an old one. */
const isSame = (/** @type {Node} */ old, /** @type {Node} */ fresh) =>
  old.nodeName === fresh.nodeName && (!(old instanceof Element && fresh instanceof Element) || old.id === fresh.id);

/** Changes `old` to look like `fresh`. Nodes stay where they can, so focus, scroll position and open details survive. */
function merge(/** @type {Node} */ old, /** @type {Node} */ fresh) {
  if (!(old instanceof Element && fresh instanceof Element)) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  // The reader opens details, and a chart sets its own attributes.
  const kept = old instanceof Chart ? ["tabindex", "class", "style"] : ["open"];
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (kept.includes(name) || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  const rest = [...old.childNodes];
  for (const child of [...fresh.childNodes]) {
    const index = rest.findIndex((other) => isSame(other, child));
    if (index < 0) {
      old.insertBefore(child, rest[0] ?? null);
      continue;
    }
    for (const skipped of rest.splice(0, index)) skipped.remove();
    merge(rest.splice(0, 1)[0], child);
  }
  for (const surplus of rest) surplus.remove();
  if (old instanceof Chart) old.show();
}

/** A part of the page that the server replaces. */
class Region extends HTMLElement {
  /** The newest state, until it is shown. @type {HTMLElement | null} */
  pending = null;

  connectedCallback() {
    this.querySelector(".offer")?.addEventListener("click", () => {
      this.replace();
      this.focus({ preventScroll: true });
    });
  }

  /** Tells whether a change would disturb the reader. */
  isHeld() {
    const selection = getSelection();
    if (selection && !selection.isCollapsed && selection.containsNode(this, true)) return true;
    if (this.querySelector(`:is(${FIELDS}):focus`)) return true;
    // On a touch screen, `:hover` stays after a tap.
    const isPointedAt = this.matches(":hover") && matchMedia("(hover: hover)").matches;
    return "hold" in this.dataset && (isPointedAt || this.querySelector(":focus-visible") !== null);
  }

  /** Shows or offers the newest state. Returns false if it has to wait for the reader. */
  update() {
    if (!this.pending) return true;
    if ("version" in this.dataset) {
      this.querySelector(".offer")?.toggleAttribute("hidden", this.pending.dataset.version === this.dataset.version);
      return true;
    }
    if (this.isHeld()) return false;
    this.replace();
    return true;
  }

  replace() {
    const focused = document.activeElement;
    if (this.pending) merge(this, this.pending);
    this.pending = null;
    if (!focused || focused.isConnected) return;
    const key = (/** @type {Element} */ element) => element.id || element.getAttribute("href") || element.textContent;
    const successor = [...this.querySelectorAll(focused.localName)].find((other) => key(other) === key(focused));
    if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
  }
}

/** An age that counts on from the server's figure. */
class Age extends HTMLElement {
  static observedAttributes = ["data-seconds"];
  received = 0;

  attributeChangedCallback() {
    this.received = Date.now();
  }

  tick() {
    const seconds = Number(this.dataset.seconds) + Math.max(0, Date.now() - this.received) / 1000;
    // The same steps as on the server: seconds, minutes, hours, days.
    const unit = [60, 7200, 172800].filter((limit) => seconds >= limit).length;
    const number = Math.floor(seconds / [1, 60, 3600, 86400][unit]);
    const text = (document.body.dataset.ages ?? "").split("|")[unit].replace("#", String(number));
    if (this.textContent !== text && !getSelection()?.containsNode(this, true)) this.textContent = text;
  }
}

/** A chart that shows the point under the pointer. The arrow keys move through its points. */
class Chart extends HTMLElement {
  /** The place of the shown point, from 0 to 1. @type {number | null} */
  place = null;

  connectedCallback() {
    this.tabIndex = 0;
    this.onpointermove = this.onpointerdown = (event) => {
      const box = this.getBoundingClientRect();
      this.show((event.clientX - box.left) / box.width);
    };
    this.onpointerleave = this.onblur = () => this.show(null);
    this.onkeydown = (event) => {
      const [place, step] = [this.place ?? 1, 1 / this.points().length];
      const next = { ArrowLeft: place - step, ArrowRight: place + step, Home: 0, End: 1 }[event.key];
      if (next === undefined || event.altKey || event.metaKey) return;
      event.preventDefault();
      this.show(next);
    };
  }

  points() {
    return (this.dataset.points ?? "").split("|");
  }

  show(place = this.place) {
    const points = this.points();
    const index = Math.max(0, Math.min(points.length - 1, Math.floor((place ?? 0) * points.length)));
    this.place = place === null ? null : (index + 0.5) / points.length;
    this.classList.toggle("reading", place !== null);
    this.style.setProperty("--at", `${100 * (this.place ?? 0)}%`);
    const output = this.querySelector("output") ?? this.appendChild(document.createElement("output"));
    setText(output, place === null ? "" : points[index]);
  }
}

/** The connection of a live page. It takes a stream if one comes through, and polls otherwise. */
class Connection {
  /** @type {EventSource | null} */
  stream = null;
  /** The time of the last update. */
  updated = Date.now();
  /** The time of the last event, or of the last attempt to get one. */
  heard = 0;
  /** The page counts as outdated from this time on. */
  deadline = 0;
  /** The last poll has got a page of the console, but none with figures. */
  isRefused = false;

  /** Follows the page while its tab is visible: a browser allows only six connections to one host. */
  constructor(/** @type {HTMLElement} */ badge, /** @type {HTMLElement} */ warning) {
    this.badge = badge;
    this.warning = warning;
    this.patience = Number(badge.dataset.every) + GRACE_MILLISECONDS;
    const restart = () => {
      this.close();
      this.deadline = Date.now() + this.patience + POLL_MILLISECONDS;
      if (!document.hidden) this.open();
    };
    document.addEventListener("visibilitychange", restart);
    addEventListener("pagehide", () => this.close());
    setInterval(() => this.check(), 250);
    restart();
  }

  open() {
    this.heard = Date.now();
    this.stream = new EventSource(`${location.search || "?"}&live=1`);
    this.stream.onmessage = (event) => {
      this.heard = Date.now();
      this.receive(JSON.parse(event.data).join(""), this.patience);
    };
    this.stream.onerror = () => {
      this.close();
      this.poll();
    };
  }

  close() {
    this.stream?.close();
    this.stream = null;
  }

  async poll() {
    const started = Date.now();
    let page = "";
    try {
      const response = await fetch(location.href, { signal: AbortSignal.timeout(GRACE_MILLISECONDS) });
      page = await response.text();
    } catch {
      // The member does not answer. The page stays empty, which counts as a failure below.
    }
    // An event that arrived meanwhile is newer.
    if (this.updated > started) return;
    this.isRefused = page.includes('<main id="content"');
    if (page.includes("<c-live ")) this.receive(page, this.patience + POLL_MILLISECONDS + GRACE_MILLISECONDS);
    else this.deadline = 0;
  }

  /** Takes the regions in `html`. They count as current for `milliseconds`. */
  receive(/** @type {string} */ html, /** @type {number} */ milliseconds) {
    this.updated = Date.now();
    this.isRefused = false;
    this.deadline = this.updated + milliseconds;
    for (const fresh of new DOMParser().parseFromString(html, "text/html").querySelectorAll("c-live")) {
      const region = document.getElementById(fresh.id);
      if (region instanceof Region && fresh instanceof HTMLElement) region.pending = fresh;
    }
    this.show();
  }

  check() {
    if (document.hidden) return;
    if (Date.now() - this.heard > (this.stream ? this.patience : POLL_MILLISECONDS)) {
      // A proxy that buffers responses lets no event through, and reports no error.
      if (this.stream) this.poll();
      this.close();
      this.open();
    }
    this.show();
  }

  show() {
    const regions = [...document.querySelectorAll("c-live")];
    const isPaused = regions.filter((region) => region instanceof Region && !region.update()).length > 0;
    const isStale = Date.now() > this.deadline;
    const time = new Date(this.updated + 60000 * Number(document.getElementById("zones")?.dataset.zone)).toISOString().slice(11, 19);
    document.body.classList.toggle("stale", isStale);
    this.badge.dataset.tone = isPaused ? "unknown" : "well";
    setText(this.badge, isStale ? "" : this.badge.dataset[isPaused ? "paused" : "live"]);
    const { silent, text = "" } = this.warning.dataset;
    setText(this.warning, isStale ? `${this.isRefused ? "" : silent} ${text.replace("#", time)}` : "");
    document.getElementById("other-consoles")?.toggleAttribute("hidden", !isStale || this.isRefused);
  }
}

/** Shows an element with this text, or hides it. A screen reader announces each write, so an equal text is not written. */
function setText(/** @type {HTMLElement} */ element, text = "") {
  element.hidden = text === "";
  if (element.textContent !== text) element.textContent = text;
}

/** Copies the text of the element that a button names, or of the element before it. */
async function copy(/** @type {HTMLElement} */ button) {
  const source = button.dataset.copy ? document.getElementById(button.dataset.copy) : button.previousElementSibling;
  const text = source?.textContent ?? "";
  try {
    await navigator.clipboard.writeText(text);
  } catch {
    // A page without TLS has no `navigator.clipboard`.
    const field = document.createElement("textarea");
    field.className = "hidden-label";
    field.value = text;
    button.after(field);
    field.select();
    const isCopied = document.execCommand("copy");
    field.remove();
    button.focus();
    if (!isCopied) return;
  }
  const [label, copied] = [button.textContent, document.body.dataset.copied ?? ""];
  if (label === copied) return;
  button.textContent = copied;
  setTimeout(() => (button.textContent = label), 1500);
}

function showShortcuts() {
  const dialog = document.getElementById("shortcuts");
  if (dialog instanceof HTMLDialogElement && !dialog.open) dialog.showModal();
}

/** The time at which `g` was the last key. */
let prefixed = -Infinity;

function runShortcut(/** @type {KeyboardEvent} */ event) {
  const isTyping = event.target instanceof Element && event.target.matches(FIELDS);
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const isSecondKey = event.timeStamp - prefixed < SHORTCUT_MILLISECONDS;
  prefixed = event.key === "g" ? event.timeStamp : -Infinity;
  const entry = isSecondKey && document.querySelector(`#menu [data-key="${CSS.escape(event.key)}"]`);
  const search = event.key === "/" && document.querySelector("[role=search] input:not([type=hidden])");
  if (entry instanceof HTMLElement) entry.click();
  else if (search instanceof HTMLElement) search.focus();
  else if (event.key === "?") showShortcuts();
  else return;
  event.preventDefault();
}

/** Removes the drafts of `editor.js`: all at a logout, and otherwise the one that the page before has saved. */
function dropDrafts(/** @type {boolean} */ isLogout) {
  try {
    const saved = document.querySelector("#done, #result [role=status]") && sessionStorage.getItem("conclave-saving");
    sessionStorage.removeItem("conclave-saving");
    for (const key of Object.keys(localStorage)) {
      if (isLogout ? key.startsWith("conclave-draft ") : key === saved) localStorage.removeItem(key);
    }
    if (isLogout) localStorage.setItem("conclave-logout", String(Date.now()));
  } catch {
    // A browser without storage has no drafts.
  }
}

/** Asks before a logout that would discard a draft. */
function mayLogOut(/** @type {HTMLElement} */ button) {
  try {
    return !Object.keys(localStorage).some((key) => key.startsWith("conclave-draft ")) || confirm(button.dataset.ask);
  } catch {
    // A browser without storage has no drafts.
    return true;
  }
}

/** The form of the page's content that is being sent. @type {Element | null} */
let sending = null;

/** Tells whether leaving would lose the text of a field that the server has marked. `editor.js` guards a page with a draft. */
function hasTypedText() {
  if (document.getElementById("draft")) return false;
  return [...document.querySelectorAll("input[name=typed]")].some((mark) => {
    if (!(mark instanceof HTMLInputElement) || (sending && mark.form === sending)) return false;
    const field = mark.form?.elements.namedItem(mark.value);
    const isText = field instanceof HTMLInputElement || field instanceof HTMLTextAreaElement;
    // A form of a preview carries the sent text on.
    return (isText && field.value !== field.defaultValue) || ("sent" in mark.dataset && !(sending && mark.form));
  });
}

customElements.define("c-live", Region);
customElements.define("c-ago", Age);
customElements.define("c-chart", Chart);
document.documentElement.classList.add("scripted");
document.addEventListener("keydown", runShortcut);
document.addEventListener("click", (event) => {
  const button = event.target instanceof Element && event.target.closest("button");
  // The second click of a double click would send the form again, or press a button of the next page.
  if (button && button.type === "submit" && event.detail > 1) return event.preventDefault();
  if (button && button.id === "log-out" && !mayLogOut(button)) return event.preventDefault();
  if (button && "copy" in button.dataset) copy(button);
  if (button && button.id === "show-shortcuts") showShortcuts();
  if (button && button.id === "log-out") dropDrafts(true);
});
document.addEventListener("submit", ({ target }) => {
  sending = target instanceof Element && target.closest("main") ? target : null;
});
addEventListener("beforeunload", (event) => {
  if (hasTypedText()) event.preventDefault();
  sending = null;
});
// A page that the browser brings back from its memory has new forms. The server would repeat its answer to the old ones.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  for (const field of document.querySelectorAll("input[name=once]")) field.setAttribute("value", `${crypto.getRandomValues(new Uint32Array(6))}`);
});
dropDrafts(false);
setInterval(() => {
  for (const age of document.querySelectorAll("c-ago")) if (age instanceof Age) age.tick();
}, 1000);

// On a phone, the current entry of a menu may lie beyond its edge.
for (const entry of document.querySelectorAll(":is(#menu, .sources) [aria-current]")) {
  entry.parentElement?.scrollBy(entry.getBoundingClientRect().right - innerWidth + 48, 0);
}

const offset = `${-new Date().getTimezoneOffset()}`;
document.getElementById("login-zone")?.setAttribute("value", offset);
const local = document.getElementById("local-time");
local?.setAttribute("href", local.getAttribute("href") + offset);
local?.removeAttribute("hidden");

const [badge, warning] = [document.getElementById("live"), document.getElementById("stale")];
if (badge && warning) new Connection(badge, warning);
