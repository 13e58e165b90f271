//! Headless Chromium as a user of the console. All calls block, and all waits end at [`test_kit::WAIT_TIMEOUT`].
//!
//! | module | job |
//! |---|---|
//! | `driver` | the processes and their flags |
//! | [`pages`] | every page of the console, and the way to it |
//! | [`sample`] | data of all protocols for these pages |

mod driver;
pub mod pages;
pub mod sample;

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use fantoccini::Locator;
use fantoccini::elements::Element;
use fantoccini::wd::WindowHandle;
use serde_json::{Value, json};
use test_kit::Wait;
use tokio::runtime::Runtime;

use self::driver::Driver;
use crate::ensemble::Member;
use crate::{binary, process};

/// WebDriver's character for the key Tab.
pub const TAB: &str = "\u{e004}";
/// WebDriver's character for the key Enter.
pub const ENTER: &str = "\u{e007}";
/// WebDriver's character for the key Escape.
pub const ESCAPE: &str = "\u{e00c}";

/// The pause between two looks at a page.
const POLL: Duration = Duration::from_millis(20);
/// The height of the window, in CSS pixels.
const HEIGHT: u32 = 800;

/// A runtime whose tasks go on between the blocking calls.
fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()
}

/// One Chromium with a new profile. Each method fails if Chromium refuses a command, or if a wait ends.
pub struct Browser {
    driver: Driver,
    /// The URL of the console, with its last slash.
    base: String,
}

impl Browser {
    /// Starts Chromium with an empty page, 1280 pixels wide and light.
    pub fn start() -> anyhow::Result<Browser> {
        let browser = Browser { driver: Driver::start()?, base: String::new() };
        browser.go_to("about:blank")?;
        browser.emulate(1280, "light")?;
        // The entries of Chromium's own start page.
        browser.complaints()?;
        Ok(browser)
    }

    /// Opens a link of `conclave console`. `proxy` is the URL in front of `/console/`, if the member is behind one.
    pub fn log_in(&mut self, member: &Member, proxy: Option<&str>) -> anyhow::Result<()> {
        let mut command = Command::new(binary());
        command.args(["console", "--json", "--seconds", "3600", "--member", &member.name, "--config"]);
        command.arg(&member.config).args(proxy.iter().flat_map(|url| ["--url", url]));
        let printed = process::run(&mut command, "")?;
        ensure!(printed.success, "conclave console: {}", printed.errors);
        let answer: Value = serde_json::from_str(&printed.output)?;
        self.enter(answer["link"].as_str().context("the answer has no link")?)
    }

    /// Opens a one-time link. [`Browser::open`] then finds its pages beside that link.
    pub fn enter(&mut self, link: &str) -> anyhow::Result<()> {
        self.base = link.split_once("enter?").with_context(|| format!("{link} is no one-time link"))?.0.to_owned();
        self.go_to(link)?;
        ensure!(self.has("#log-out")?, "{link} opens no session: {}", self.text("body")?);
        Ok(())
    }

    /// Makes [`Browser::open`] find its pages at another URL, which ends with a slash.
    pub fn use_console(&mut self, base: &str) {
        base.clone_into(&mut self.base);
    }

    /// The URL of the console, with its last slash.
    #[must_use]
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Loads a page of the console, such as `overview?lang=zh`.
    pub fn open(&self, page: &str) -> anyhow::Result<()> {
        self.go_to(&format!("{}{page}", self.base))
    }

    /// Loads any URL.
    pub fn go_to(&self, url: &str) -> anyhow::Result<()> {
        self.driver.runtime.block_on(self.driver.client.goto(url)).with_context(|| format!("cannot open {url}"))
    }

    /// Runs the body of a JavaScript function, and returns its result. It waits for a promise.
    pub fn run(&self, script: &str, arguments: &[Value]) -> anyhow::Result<Value> {
        Ok(self.driver.runtime.block_on(self.driver.client.execute(script, arguments.to_vec()))?)
    }

    /// Runs a script until its result is not `null` or `false`, and returns that result.
    pub fn wait_until(&self, script: &str, arguments: &[Value]) -> anyhow::Result<Value> {
        let event = format!("a result of {script} with {arguments:?}");
        // A script fails while the browser changes the page.
        let result = Wait::new(&event).interval(POLL).until(|| match self.run(script, arguments) {
            Ok(value) if !value.is_null() && value != false => Ok(value),
            last => Err(format!("{last:?}")),
        });
        result.map_err(|error| anyhow::anyhow!("{error}\n{}", self.text("body").unwrap_or_default()))
    }

    /// Waits for an element that matches `selector` and contains `text`. The page is not loaded again.
    pub fn wait_for(&self, selector: &str, text: &str) -> anyhow::Result<()> {
        let script =
            "return [...document.querySelectorAll(arguments[0])].some((e) => e.textContent.includes(arguments[1]))";
        self.wait_until(script, &[selector.into(), text.into()]).map(drop)
    }

    /// Whether an element matches now.
    pub fn has(&self, selector: &str) -> anyhow::Result<bool> {
        Ok(self.run("return document.querySelector(arguments[0]) !== null", &[selector.into()])? == true)
    }

    /// The text of the first element that matches.
    pub fn text(&self, selector: &str) -> anyhow::Result<String> {
        let script = "return document.querySelector(arguments[0])?.textContent ?? [document.body.innerText]";
        match self.run(script, &[selector.into()])? {
            Value::String(text) => Ok(text),
            page => bail!("the page has no {selector}: {page}"),
        }
    }

    fn find(&self, selector: &str) -> anyhow::Result<Element> {
        let found = self.driver.runtime.block_on(self.driver.client.find(Locator::Css(selector)));
        found.with_context(|| format!("the page has no {selector}: {}", self.text("body").unwrap_or_default()))
    }

    /// Clicks an element.
    pub fn click(&self, selector: &str) -> anyhow::Result<()> {
        self.driver.runtime.block_on(self.find(selector)?.click()).with_context(|| format!("cannot click {selector}"))
    }

    /// Clicks a link or a button, and waits for the next page.
    pub fn follow(&self, selector: &str) -> anyhow::Result<()> {
        self.leave_by(|| self.click(selector))
    }

    /// Does something that leaves the page, and waits for the next page.
    pub fn leave_by(&self, action: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        self.run("window.isOld = true", &[])?;
        action()?;
        self.wait_until("return !window.isOld && document.readyState === 'complete'", &[]).map(drop)
    }

    /// Types at the end of a field, or of the editor that stands in its place.
    pub fn append(&self, selector: &str, text: &str) -> anyhow::Result<()> {
        let focus = "const view = document.querySelector(`c-editor[data-for='${document.querySelector(arguments[0])?.id}']`)?.view;
            view?.focus(); view?.dispatch({ selection: { anchor: view.state.doc.length } }); return view !== undefined";
        if self.run(focus, &[selector.into()])? == true {
            return self.devtools("Input.insertText", &json!({"text": text})).map(drop);
        }
        Ok(self.driver.runtime.block_on(self.find(selector)?.send_keys(text))?)
    }

    /// Presses one key for each character, wherever the focus is.
    pub fn press(&self, keys: &str) -> anyhow::Result<()> {
        let strokes = keys.chars().flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key})));
        let keyboard = json!({"type": "key", "id": "keyboard", "actions": strokes.collect::<Vec<_>>()});
        self.driver.command("actions", &json!({"actions": [keyboard]})).map(drop)
    }

    /// Ends the live updates of this page, by telling its script that the tab is hidden. An update under way is dropped too.
    pub fn freeze(&self) -> anyhow::Result<()> {
        let script = "Object.defineProperty(document, 'hidden', { value: true, configurable: true });
            document.dispatchEvent(new Event('visibilitychange'));
            for (const region of document.querySelectorAll('c-live')) region.update = () => true";
        self.run(script, &[]).map(drop)
    }

    /// The current tab.
    pub fn tab(&self) -> anyhow::Result<WindowHandle> {
        Ok(self.driver.runtime.block_on(self.driver.client.window())?)
    }

    /// Opens an empty tab in front of the others.
    pub fn new_tab(&self) -> anyhow::Result<()> {
        self.switch_to(self.driver.runtime.block_on(self.driver.client.new_window(true))?.handle)
    }

    /// Brings a tab to the front.
    pub fn switch_to(&self, tab: WindowHandle) -> anyhow::Result<()> {
        Ok(self.driver.runtime.block_on(self.driver.client.switch_to_window(tab))?)
    }

    /// Sends a command of the DevTools protocol.
    pub fn devtools(&self, command: &str, parameters: &Value) -> anyhow::Result<Value> {
        self.driver.command("goog/cdp/execute", &json!({"cmd": command, "params": parameters}))
    }

    /// Sets the width of the current tab in CSS pixels, and the system's theme: `light` or `dark`.
    pub fn emulate(&self, width: u32, theme: &str) -> anyhow::Result<()> {
        let screen = json!({"width": width, "height": HEIGHT, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", &screen)?;
        let media = json!({"features": [{"name": "prefers-color-scheme", "value": theme}]});
        self.devtools("Emulation.setEmulatedMedia", &media).map(drop)
    }

    /// A PNG of the page, from its top down to at most `height_max` pixels.
    pub fn picture(&self, height_max: u64) -> anyhow::Result<Vec<u8>> {
        let size =
            self.run("const page = document.documentElement; return [page.scrollWidth, page.scrollHeight]", &[])?;
        let height = size[1].as_u64().context("the page has no height")?.min(height_max);
        let clip = json!({"x": 0, "y": 0, "width": size[0], "height": height, "scale": 1});
        let options = json!({"captureBeyondViewport": true, "optimizeForSpeed": true, "clip": clip});
        let taken = self.devtools("Page.captureScreenshot", &options)?;
        Ok(base64::engine::general_purpose::STANDARD.decode(taken["data"].as_str().context("no picture")?)?)
    }

    /// The new entries of the browser's log, and the new requests that left the console's URL.
    pub fn complaints(&self) -> anyhow::Result<Vec<String>> {
        let mut complaints = self.driver.log("browser")?;
        for entry in self.driver.log("performance")?.iter().filter(|entry| entry.contains("Network.requestWillBeSent"))
        {
            let event: Value = serde_json::from_str(entry)?;
            let url = event["message"]["params"]["request"]["url"].as_str().unwrap_or_default();
            if url.starts_with("http") && !url.starts_with(&self.base) {
                complaints.push(format!("request outside of the console: {url}"));
            }
        }
        Ok(complaints)
    }
}
