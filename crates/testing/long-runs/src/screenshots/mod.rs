//! `cargo xtask screenshots`: pictures of the console's pages in each state, width, theme and language. Nothing compares pixels.
//!
//! One ensemble passes through the states in their order. If `CONCLAVE_AXE` names the script of axe-core, that checks each page.

mod sheet;

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::browser::Browser;
use conclave_e2e::browser::pages::{PAGES, Page, wait_for_leader};
use conclave_e2e::browser::sample::{self, Sample};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::fill::{Fill, fill_named};

use crate::command_line::say;

const STATES: [&str; 4] = ["empty", "healthy", "quota", "failing"];
const WIDTHS: [u32; 2] = [1280, 360];
const THEMES: [&str; 2] = ["light", "dark"];
const LANGUAGES: [&str; 2] = ["en", "zh"];
/// A picture of a longer page is cut.
const HEIGHT_MAX: u64 = 4000;
/// The pages that a full quota and a lost leader change. The other states have all pages.
const QUOTA_PAGES: [&str; 8] = ["overview", "why", "data", "clients", "slow", "members", "member-preview", "backups"];

const RUN_AXE: &str = "return axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'], preload: false })
    .then((result) => result.violations.map((rule) => `${rule.id}: ${rule.nodes[0].html}`))";

/// The page with a link to the source of its style sheet, so that a change of that needs no build to be seen.
const MARKUP: &str = r"return '<!doctype html>' + document.documentElement.outerHTML
    .replace(/(console\.css|icon\.svg)\?v=\w+/g, '../../../crates/frame/console/assets/$1')
    .replace(/<script.*?<\/script>/, '')";

fn picture_name(sheet: &str, width: u32, theme: &str, language: &str) -> String {
    format!("pictures/{sheet}-{width}-{theme}-{language}.png")
}

struct Run {
    browser: Browser,
    folder: PathBuf,
    /// The chosen states and pages. Without a name of one kind, all of that kind are chosen.
    filters: Vec<String>,
    axe: Option<String>,
    findings: BTreeSet<String>,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let filters: Vec<String> = crate::arguments().collect();
    let pages: Vec<&str> = PAGES.iter().map(|page| page.name).collect();
    let usage = format!("name any states and pages.\nstates: {}\npages: {}", STATES.join(" "), pages.join(" "));
    match filters.iter().find(|name| !STATES.contains(&name.as_str()) && !pages.contains(&name.as_str())) {
        Some(name) if name == "--help" => return say(&usage),
        Some(name) => bail!("{name} is unknown: {usage}"),
        None => {}
    }
    let folder = std::env::current_dir()?.join("target/screenshots");
    std::fs::create_dir_all(folder.join("pictures"))?;
    let axe = std::env::var_os("CONCLAVE_AXE").map(std::fs::read_to_string).transpose().context("CONCLAVE_AXE")?;
    let mut run = Run { browser: Browser::start()?, folder, filters, axe, findings: BTreeSet::new() };
    run.pass_through_states()?;
    sheet::write_index(&run.folder)?;
    say(&format!("all sheets: {}", run.folder.join("index.html").display()))?;
    ensure!(run.findings.is_empty(), "findings:\n{}", Vec::from_iter(run.findings).join("\n"));
    Ok(())
}

impl Run {
    fn pass_through_states(&mut self) -> anyhow::Result<()> {
        let settings = ["etcd.quota_bytes=4MiB", "limits.slow_request=5ms"];
        let mut ensemble = Ensemble::start_with_deadlines(3, &[settings, sample::SETTINGS].concat())?;
        self.browser.log_in(ensemble.member("m1"), None)?;
        self.take("empty", |page| !page.needs_sample)?;

        // The restart gives m1 a continuous backup, and the page Why some events.
        ensemble.make_leader("m2")?;
        ensemble.kill("m1")?;
        let mut configuration = std::fs::OpenOptions::new().append(true).open(&ensemble.member("m1").config)?;
        configuration.write_all(b"\n[backup]\nfolder = \"m1-backup\"\n")?;
        ensemble.restart("m1")?;
        ensemble.leader_known_by("m1")?;
        let _sample = Sample::write(&ensemble, ensemble.member("m2"))?;
        sample::catch_up(ensemble.member("m1"), ensemble.member("m2"))?;
        self.browser.log_in(ensemble.member("m1"), None)?;
        self.overview()?.wait_for("#charts c-chart", "")?;
        self.take("healthy", |_| true)?;

        let twice_the_quota = Fill { keys: 512, value: 16 << 10 };
        let filling = fill_named(&ensemble.member("m1").etcd, twice_the_quota, 1, |number| format!("/cache/{number}"));
        ensure!(tokio::runtime::Runtime::new()?.block_on(filling).is_err(), "the quota refuses no write");
        ensemble.kill("m2")?;
        wait_for_leader(self.overview()?, &["m1", "m3"])?;
        self.browser.wait_for("#to-do", "quota")?;
        self.take("quota", |page| QUOTA_PAGES.contains(&page.name))?;

        ensemble.kill("m3")?;
        self.overview()?.wait_for("#verdict", "No quorum")?;
        self.take("failing", |_| true)
    }

    fn overview(&self) -> anyhow::Result<&Browser> {
        self.browser.open("overview?lang=en")?;
        Ok(&self.browser)
    }

    fn is_chosen(&self, state: &str, page: &str) -> bool {
        let (states, pages): (Vec<&str>, Vec<&str>) =
            self.filters.iter().map(String::as_str).partition(|name| STATES.contains(name));
        (states.is_empty() || states.contains(&state)) && (pages.is_empty() || pages.contains(&page))
    }

    /// Writes the pictures and the sheets of the chosen pages that this state has.
    fn take(&mut self, state: &str, has: impl Fn(&Page) -> bool) -> anyhow::Result<()> {
        for page in PAGES.iter().filter(|page| has(page)) {
            if !self.is_chosen(state, page.name) {
                continue;
            }
            let name = format!("{state}-{}", page.name);
            for language in LANGUAGES {
                self.browser.open(&format!("data?lang={language}"))?;
                // The entries so far come from the changes of state and from the sheets.
                self.browser.complaints()?;
                // The picture then shows the page on which the way ended.
                if let Err(error) = page.show(&self.browser) {
                    self.findings.insert(format!("{name}: {error}"));
                }
                self.findings.extend(self.browser.complaints()?.iter().map(|entry| format!("{name}: {entry}")));
                self.take_variants(&name, language)?;
            }
            sheet::write(&self.browser, &self.folder, &name)?;
            say(&format!("{name}.png"))?;
        }
        Ok(())
    }

    fn take_variants(&mut self, name: &str, language: &str) -> anyhow::Result<()> {
        let markup = self.browser.run(MARKUP, &[])?;
        let markup = markup.as_str().context("the page has no markup")?;
        std::fs::write(self.folder.join(format!("pictures/{name}-{language}.html")), markup)?;
        for width in WIDTHS {
            for theme in THEMES {
                self.browser.emulate(width, theme)?;
                let file = self.folder.join(picture_name(name, width, theme, language));
                std::fs::write(file, self.browser.picture(HEIGHT_MAX)?)?;
            }
        }
        if let Some(axe) = self.axe.as_ref().filter(|_| language == LANGUAGES[0]) {
            self.browser.run(axe, &[])?;
            let violations = self.browser.run(RUN_AXE, &[])?;
            let violations = violations.as_array().context("axe-core returns no list")?;
            self.findings.extend(violations.iter().map(|violation| format!("{name}: {violation}")));
        }
        Ok(())
    }
}
