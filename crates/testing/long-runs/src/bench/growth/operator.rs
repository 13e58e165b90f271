//! Rows of the interfaces for people: the commands and the console. The scenes say what they show.

use std::process::Command;

use anyhow::{Context as _, ensure};
use conclave_e2e::process::output_of;
use conclave_e2e::{WAIT_TIMEOUT, admin, binary};
use serde_json::Value;

use super::trial::{Growth, Trial};

impl Trial {
    /// Runs a command as the operator, and returns its output. Blanks separate its words.
    pub(super) fn conclave(&self, words: &str) -> anyhow::Result<String> {
        output_of(Command::new(binary()).args(words.split(' ')).arg("--config").arg(&self.member.config), "")
    }

    /// Measures a command that changes nothing, and prints at least so many lines.
    pub(super) fn command(&self, row: &str, growth: Growth, words: &str, lines: usize) {
        self.repeat(row, growth, |_| {
            let printed = self.conclave(words)?.lines().count();
            ensure!(printed >= lines, "conclave {words} prints {printed} of {lines} lines");
            Ok(())
        });
    }

    /// Measures `data rm -r` of a folder with all items of the scene.
    pub(super) fn remove_all(&self, path: &str) {
        self.once("data-rm", Growth::Work, || {
            let printed = self.conclave(&format!("data rm -r --yes {path}"))?;
            ensure!(printed.contains(&format!("deleted: {}", self.size)), "{printed}");
            Ok(())
        });
    }

    /// Measures pages of the console: the row, and the path. None of them shows more for more data.
    pub(super) fn pages(&self, pages: &[(&str, &str)]) -> anyhow::Result<()> {
        let answer: Value = serde_json::from_str(&self.conclave("console --json --seconds 3600")?)?;
        let link = answer["link"].as_str().context("the answer has no link")?;
        let (base, _) = link.split_once("enter?").with_context(|| format!("{link} is no one-time link"))?;
        let agent = admin::agent(WAIT_TIMEOUT);
        let entered = agent.get(link).config().max_redirects(0).build().call()?;
        let cookies = entered.headers().get_all("set-cookie").iter();
        let cookies: Vec<&str> = cookies.filter_map(|cookie| cookie.to_str().ok()?.split(';').next()).collect();
        let cookies = cookies.join("; ");

        for (row, path) in pages {
            self.repeat(row, Growth::OtherData, |_| {
                let mut response = agent.get(format!("{base}{path}")).header("Cookie", &cookies).call()?;
                let page = response.body_mut().read_to_string()?;
                ensure!(response.status() == 200 && !page.contains("id=\"refusal\""), "{path}: {}", response.status());
                Ok(())
            });
        }
        Ok(())
    }
}
