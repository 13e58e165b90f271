// Script of the pages that edit: CodeMirror in place of a text area, drafts, and a question before changes are left.
// It also colours a shown value.
// The text area stays the field of the form, so each page works without this script. The server puts all texts into attributes.

/** The exports of `codemirror.js`. Without that file, the text area stays. */
const library = Reflect.get(window, "CodeMirror");
/** The start of the keys of all drafts. `console.js` removes them at a logout, and one after it is saved. */
const DRAFT = "conclave-draft ";
const DRAFTS_MAX = 20;
const DRAFT_MILLISECONDS = 7 * 24 * 3600 * 1000;
const SYNTAXES = ["yaml", "yml", "json", "xml", "toml", "properties"];
/** The pause in typing after which the server checks the syntax. */
const CHECK_MILLISECONDS = 500;
/** The button that saves the text of a preview. */
const SAVE = "#save, #confirm button";

// The colours are those of `console.css`, whose test checks their contrast in both themes.
const THEME = {
  "&": { border: "1px solid var(--line)", borderRadius: "4px", height: "100%", boxSizing: "border-box", overflow: "hidden" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { fontFamily: "var(--mono)", fontSize: ".9em", lineHeight: "1.6", overflow: "auto" },
  ".cm-content": { caretColor: "var(--text) !important" },
  ".cm-gutters": { background: "var(--panel)", color: "var(--quiet)", borderColor: "var(--rule)" },
  ".cm-lineNumbers .cm-gutterElement": { minWidth: "40px", padding: "0 8px" },
  ".cm-activeLineGutter": { background: "var(--rule)", color: "var(--text)" },
  ".cm-activeLine": { background: "var(--panel)" },
  ".cm-specialChar": { color: "var(--failure)" },
  "&.cm-focused .cm-matchingBracket": { background: "none", outline: "1px solid var(--line)" },
  "&.cm-focused .cm-nonmatchingBracket": { background: "var(--removed)" },
};

function colours() {
  const { tags, HighlightStyle, syntaxHighlighting } = library;
  return syntaxHighlighting(
    HighlightStyle.define([
      { tag: [tags.propertyName, tags.tagName, tags.definition(tags.variableName)], color: "var(--member-0)" },
      { tag: [tags.number, tags.bool, tags.null, tags.atom, tags.attributeName], color: "var(--member-1)" },
      { tag: [tags.string, tags.attributeValue, tags.quote], color: "var(--member-2)" },
      { tag: [tags.keyword, tags.labelName, tags.typeName, tags.meta, tags.heading, tags.character], color: "var(--member-3)" },
      { tag: tags.comment, color: "var(--quiet)" },
      { tag: tags.invalid, color: "var(--failure)" },
    ]),
  );
}

/** The extension for a syntax. An unknown one has no colours. */
function language(/** @type {string} */ name) {
  const { yamlLanguage, jsonLanguage, xmlLanguage, StreamLanguage, toml, properties } = library;
  if (name === "toml" || name === "properties") return StreamLanguage.define(name === "toml" ? toml : properties);
  return new Map([["yaml", yamlLanguage], ["yml", yamlLanguage], ["json", jsonLanguage], ["xml", xmlLanguage]]).get(name) ?? [];
}

/** The fields of a form that a draft holds. A password is none of them. */
function fields(/** @type {HTMLFormElement | null} */ form) {
  const all = [...(form?.elements ?? [])];
  return all.flatMap((field) => {
    const isLine = field instanceof HTMLInputElement && field.type === "text";
    return isLine || field instanceof HTMLSelectElement || field instanceof HTMLTextAreaElement ? [field] : [];
  });
}

/** The syntax that the user has chosen, or that the server names, or that the ending of a typed name suggests. */
function syntaxOf(/** @type {HTMLElement} */ host, /** @type {HTMLFormElement | null} */ form) {
  const values = (/** @type {string} */ kind) => fields(form).flatMap((field) => (field.localName === kind ? [field.value] : []));
  const endings = values("input").map((name) => /\.([^.]*)$/.exec(name)?.[1].toLowerCase());
  if (values("select").includes("text")) return "";
  return [...values("select"), host.dataset.syntax, ...endings].find((name) => SYNTAXES.includes(name ?? "")) ?? "";
}

/** A shown value with colours and line numbers. Its `pre` stays the source, because a live update changes that. */
class Code extends HTMLElement {
  root = this.attachShadow({ mode: "open", slotAssignment: "manual" });
  observer = new MutationObserver(() => this.show());
  /** @type {any} */
  view = null;

  connectedCallback() {
    this.observer.observe(this, { attributes: true, characterData: true, childList: true, subtree: true });
    this.show();
  }

  disconnectedCallback() {
    this.observer.disconnect();
    this.view?.destroy();
  }

  show() {
    const { EditorView } = library;
    // Only the server's markup tells an escape from the same characters in the text.
    const source = this.querySelector("pre:not(:has(u))");
    const rest = document.createElement("slot");
    this.view?.destroy();
    this.view = null;
    this.root.replaceChildren(rest);
    rest.assign(...[...this.children].filter((child) => child !== source));
    if (!source) return;
    const extensions = [
      [library.lineNumbers(), colours(), language(this.dataset.syntax ?? ""), EditorView.theme(THEME), EditorView.lineWrapping],
      [EditorView.editable.of(false), library.EditorState.readOnly.of(true)],
      EditorView.contentAttributes.of({ "aria-label": this.dataset.label }),
    ];
    this.view = new EditorView({ doc: source.textContent, extensions, root: this.root, parent: this.root });
    this.root.append(rest);
    // CodeMirror then renders all lines, so the browser's search finds them.
    this.view.viewState.printing = true;
  }
}

/** Asks the server for the first fault after each pause in typing. `mark` gets its line, or 0. */
function checkSyntax(/** @type {HTMLElement} */ host, /** @type {HTMLTextAreaElement} */ area, /** @type {(line: number) => void} */ mark) {
  const note = host.nextElementSibling;
  if (!(note instanceof HTMLElement)) return;
  // The note keeps its room, so that no button moves away under the pointer.
  Object.assign(note.style, { color: "var(--failure)", minHeight: "1lh", margin: "4px 0 0" });
  let timer = 0;
  const check = async () => {
    const asked = timer;
    const syntax = syntaxOf(host, area.form);
    const request = { method: "POST", body: new URLSearchParams({ syntax, value: area.value }) };
    // The preview checks again, so a failed request needs no notice.
    const fault = syntax ? await fetch(host.dataset.check ?? "", request).then((answer) => answer.json()).catch(() => null) : null;
    if (asked !== timer) return;
    note.textContent = fault?.sentence ?? "";
    mark(fault?.line ?? 0);
  };
  area.form?.addEventListener("input", () => {
    clearTimeout(timer);
    timer = window.setTimeout(check, CHECK_MILLISECONDS);
  });
}

/** Shows CodeMirror in `host`, and keeps it equal to `area`. */
function mount(/** @type {HTMLElement} */ host, /** @type {HTMLTextAreaElement} */ area) {
  const { EditorView, EditorState, Compartment, keymap, indentMore, indentLess } = library;
  const chosen = () => syntaxOf(host, area.form);
  const slot = new Compartment();
  const numbers = new Compartment();
  let [syntax, text] = [chosen(), area.value];
  // Tab passes through the editor until the user works in it, and again after Escape.
  let indents = false;
  const tab = (/** @type {Function} */ command) => () => indents && command(view);
  const changed = (/** @type {{docChanged: boolean}} */ update) => {
    if (!update.docChanged) return;
    area.value = text = view.state.doc.toString();
    area.dispatchEvent(new Event("input", { bubbles: true }));
  };
  const extensions = [
    [numbers.of(library.lineNumbers()), library.highlightActiveLineGutter(), library.highlightActiveLine(), library.highlightSpecialChars()],
    [library.history(), library.indentOnInput(), library.bracketMatching(), colours(), slot.of(language(syntax))],
    keymap.of([{ key: "Tab", run: tab(indentMore), shift: tab(indentLess) }, ...library.defaultKeymap, ...library.historyKeymap]),
    EditorView.theme(THEME),
    EditorView.contentAttributes.of({ "aria-label": host.dataset.label, tabindex: "0" }),
    EditorState.phrases.of({ "Control character": host.dataset.control }),
    EditorView.updateListener.of(changed),
  ];
  // The Content-Security-Policy forbids `<style>`. In a shadow root, CodeMirror adopts a style sheet instead.
  const root = host.attachShadow({ mode: "open" });
  const view = new EditorView({ doc: text, extensions, root, parent: root });
  Object.assign(host, { view });
  host.style.height = `${Math.min(36, Math.max(area.rows, view.state.doc.lines + 2)) * 21.6 + 10}px`;
  area.hidden = true;
  host.parentElement?.removeAttribute("hidden");

  host.addEventListener("pointerdown", () => (indents = true));
  host.addEventListener("compositionstart", () => (indents = true));
  host.addEventListener("focusout", () => (indents = false));
  host.addEventListener("keydown", ({ key }) => {
    if (key !== "Tab" && key !== "Shift") indents = key !== "Escape";
  });
  area.labels[0]?.addEventListener("click", () => view.focus());
  area.form?.addEventListener("input", () => {
    if (area.value !== text) view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: area.value } });
    if (chosen() !== syntax) view.dispatch({ effects: slot.reconfigure(language((syntax = chosen()))) });
  });
  checkSyntax(host, area, (marked) => {
    const formatNumber = (/** @type {number} */ line) => (line === marked ? `✗ ${line}` : `${line}`);
    view.dispatch({ effects: numbers.reconfigure(library.lineNumbers({ formatNumber })) });
  });
  const faulty = Number(document.getElementById("syntax-error")?.dataset.line);
  if (faulty >= 1 && faulty <= view.state.doc.lines) {
    const anchor = view.state.doc.line(faulty).from;
    view.dispatch({ selection: { anchor }, effects: EditorView.scrollIntoView(anchor, { y: "center" }) });
  }
}

/** @typedef {{time: number, action: string, fields: Record<string, string>}} Draft */

/** The stored drafts, the newest first. It removes the old ones. @returns {Map<string, Draft>} */
function storedDrafts() {
  try {
    const keys = Object.keys(localStorage).filter((key) => key.startsWith(DRAFT));
    const drafts = keys.map((key) => ({ key, draft: JSON.parse(localStorage[key]) })).sort((one, other) => other.draft.time - one.draft.time);
    const kept = drafts.filter(({ draft }) => Date.now() - draft.time < DRAFT_MILLISECONDS).slice(0, DRAFTS_MAX);
    for (const { key } of drafts.slice(kept.length)) localStorage.removeItem(key);
    return new Map(kept.map(({ key, draft }) => [key, draft]));
  } catch {
    // The browser allows no storage.
    return new Map();
  }
}

/**
 * The earlier drafts of an editor with their keys, the newest first. The draft at `key` gets a key of its own, so new text cannot replace it.
 * @returns {[string, Draft][]}
 */
function setAside(/** @type {string} */ key) {
  const last = storedDrafts().get(key);
  if (last) {
    try {
      localStorage.setItem(`${key} ${last.time}`, JSON.stringify(last));
      localStorage.removeItem(key);
    } catch {
      // The storage is full, so the draft stays where it is.
    }
  }
  return [...storedDrafts()].filter(([other]) => other === key || other.startsWith(`${key} `));
}

/** The forms with changes that the server does not have. @type {Set<HTMLFormElement>} */
const unsaved = new Set();

/** Stores each change of a form, and offers the stored draft. `box` has the key and the notices. */
function keepDraft(/** @type {HTMLElement} */ box, /** @type {HTMLFormElement} */ form) {
  const start = DRAFT + new URL(".", location.href).pathname;
  const key = start + box.dataset.key;
  const keys = box.dataset.earlier ? [key, start + box.dataset.earlier] : [key];
  const show = (/** @type {string} */ id) => {
    for (const notice of box.children) notice.toggleAttribute("hidden", notice.id !== id);
  };
  const read = () => Object.fromEntries(fields(form).map(({ name, value }) => [name, value]));
  /** The action names the version that the draft replaces. So an older draft leads to the page of a conflict. */
  const write = (/** @type {Draft} */ draft) => {
    form.setAttribute("action", draft.action);
    for (const field of fields(form)) field.value = draft.fields[field.name] ?? field.value;
    form.dispatchEvent(new Event("input"));
  };
  const current = () => ({ time: Date.now(), action: form.getAttribute("action") ?? "", fields: read() });
  const store = (/** @type {boolean} */ isChanged) => {
    unsaved[isChanged ? "add" : "delete"](form);
    try {
      if (isChanged) localStorage.setItem(key, JSON.stringify(current()));
      else localStorage.removeItem(key);
    } catch {
      show("draft-not-kept");
    }
  };
  // After a preview or a refusal, the form itself holds a draft.
  const first = current();
  const isFresh = "fresh" in box.dataset;
  const differs = (/** @type {Draft} */ draft) => JSON.stringify(draft.fields) !== JSON.stringify(first.fields);
  const isNew = (/** @type {Draft} */ draft) => !isFresh || differs(draft);
  form.addEventListener("input", () => {
    store(isNew(current()));
    // The button of a preview would save the text without this change.
    document.querySelector(SAVE)?.toggleAttribute("disabled", differs(current()));
  });

  const offered = isFresh ? keys.flatMap(setAside).filter(([, draft]) => differs(draft)) : [];
  const offer = () => show(offered.length > 0 ? "draft-found" : "");
  /** Ends the offer of the newest draft. */
  const take = () => {
    const [taken, draft] = offered.shift() ?? ["", first];
    localStorage.removeItem(taken);
    return draft;
  };
  let restored = "";
  const restore = () => {
    show("draft-restored");
    write(take());
    restored = JSON.stringify(read());
  };
  if (!isFresh) store(true);
  else if (offered.length > 0 && new URLSearchParams(location.search).has("draft")) restore();
  else offer();

  document.addEventListener("click", (event) => {
    const pressed = event.target instanceof Element ? event.target : box;
    if (pressed.id === "restore-draft" && (!unsaved.has(form) || confirm(box.dataset.ask))) restore();
    // The second click of a double click would discard the next draft.
    if (pressed.matches(".discard-draft") && event.detail <= 1) {
      if (!pressed.closest("#draft-restored")) take();
      else if (restored === JSON.stringify(read()) || confirm(box.dataset.ask)) write(first);
      else return;
      offer();
    }
    if (pressed.matches("#cancel, #cancel-preview") && unsaved.has(form)) {
      if (confirm(box.dataset.ask)) store(false);
      else event.preventDefault();
    }
    if (pressed.matches(SAVE)) sessionStorage.setItem("conclave-saving", key);
  });
}

// A page with several editors names this script several times, but the browser runs a module once.
for (const host of document.querySelectorAll("c-editor")) {
  const area = host instanceof HTMLElement && document.getElementById(host.dataset.for ?? "");
  if (library && host instanceof HTMLElement && area instanceof HTMLTextAreaElement) mount(host, area);
}
if (library) customElements.define("c-code", Code);
const box = document.getElementById("draft");
const form = box?.closest("form");
if (box && form) keepDraft(box, form);

document.addEventListener("submit", ({ target }) => {
  if (target instanceof Element && target.closest("main")) unsaved.clear();
});
addEventListener("beforeunload", (event) => {
  if (unsaved.size > 0) event.preventDefault();
});
// A logout in another tab also takes the text off this one.
addEventListener("storage", ({ key }) => {
  if (key !== "conclave-logout") return;
  unsaved.clear();
  location.replace("login");
});
