//! List of the console's pages, each with the way to it, for the checks and the pictures of all pages.

use anyhow::Context as _;

use super::Browser;

/// The query of etcd's keys.
pub const KEYS: &str = "protocol=etcd&collection=keys";

/// A user's step on a page.
#[derive(Clone, Copy)]
enum Step {
    /// A click that leads to another page.
    Follow(&'static str),
    /// Text at the end of a field.
    Append(&'static str, &'static str),
    /// The editor expects a version that the item does not have.
    Outdate,
}

/// One page.
pub struct Page {
    /// Its name in filters and files.
    pub name: &'static str,
    /// It exists only with the [`super::sample`].
    pub needs_sample: bool,
    path: &'static str,
    steps: &'static [Step],
}

const fn always(name: &'static str, path: &'static str) -> Page {
    Page { name, needs_sample: false, path, steps: &[] }
}

const fn of_sample(name: &'static str, path: &'static str, steps: &'static [Step]) -> Page {
    Page { name, needs_sample: true, path, steps }
}

const KEY: &str = "item?protocol=etcd&collection=keys&name=/shop/config";
const HISTORY: &str = "history?protocol=etcd&collection=keys&name=/shop/config";
const EDITOR: &str = "edit?protocol=etcd&collection=keys&name=/shop/config";
const FOLDER: &str = "data?protocol=etcd&collection=keys&folder=/shop/";
const LEASES: &str = "data?protocol=etcd&collection=leases";
const SERVICE: &str = "item?protocol=nacos&collection=services&name=public/DEFAULT_GROUP/orders";
const FIRST_ROW: Step = Step::Follow("#rows tbody a");
const TYPING: Step = Step::Append("#editor", "retries: 3\n");

/// All pages. None of the steps changes data.
pub const PAGES: &[Page] = &[
    always("overview", "overview"),
    always("why", "why"),
    always("timeline", "timeline"),
    always("data", "data"),
    always("clients", "clients"),
    always("slow", "slow"),
    always("members", "members"),
    always("member-add", "member-add"),
    always("member-file", "member-file?member=m3"),
    always("member-preview", "member-preview?order=remove&member=m3"),
    always("backups", "backups"),
    of_sample("backups-command", "backups?member=m1&at=", &[]),
    always("accounts", "accounts"),
    always("account-add", "account-add?name=ada&role=operator"),
    always("login", "login"),
    always("etcd-keys", "data?protocol=etcd&collection=keys"),
    always("etcd-leases", LEASES),
    always("zookeeper-nodes", "data?protocol=zookeeper&collection=znodes"),
    always("kafka-topics", "data?protocol=kafka&collection=topics"),
    always("kafka-partitions", "data?protocol=kafka&collection=partitions"),
    always("placement-groups", "data?protocol=placement&collection=groups"),
    always("rocketmq-sets", "data?protocol=rocketmq&collection=broker_sets"),
    always("nacos-configurations", "data?protocol=nacos&collection=configurations"),
    always("eureka-applications", "data?protocol=eureka&collection=applications"),
    always("create", "create?protocol=etcd&collection=keys"),
    of_sample("folder", FOLDER, &[]),
    of_sample("search", "data?protocol=etcd&collection=keys&find=timeout&mode=values", &[]),
    of_sample("item", KEY, &[]),
    of_sample("item-json", "item?protocol=etcd&collection=keys&name=/shop/flags", &[]),
    of_sample("item-hex", "item?protocol=etcd&collection=keys&name=/shop/logo", &[]),
    of_sample("history", HISTORY, &[]),
    of_sample("version", HISTORY, &[Step::Follow("#versions tbody a")]),
    of_sample("restore", HISTORY, &[Step::Follow("a.restore")]),
    of_sample("edit", EDITOR, &[]),
    of_sample("preview", EDITOR, &[TYPING, Step::Follow("#preview")]),
    of_sample("conflict", EDITOR, &[TYPING, Step::Outdate, Step::Follow("#preview")]),
    of_sample("delete", KEY, &[Step::Follow("#delete")]),
    of_sample("sizes", FOLDER, &[Step::Follow("#folder-sizes")]),
    of_sample("restore-folder", FOLDER, &[Step::Follow("#restore-folder")]),
    of_sample("delete-folder", FOLDER, &[Step::Follow("#delete-folder")]),
    of_sample("etcd-lease", LEASES, &[FIRST_ROW]),
    of_sample("zookeeper-node", "item?protocol=zookeeper&collection=znodes&name=/jobs/leader", &[]),
    of_sample("kafka-topic", "item?protocol=kafka&collection=topics&name=orders", &[]),
    of_sample("kafka-placement", "data?protocol=kafka&collection=placement", &[FIRST_ROW]),
    of_sample("kafka-why", "explain?protocol=kafka&collection=partitions&name=orders-0", &[]),
    of_sample("rocketmq-set", "item?protocol=rocketmq&collection=broker_sets&name=broker-a", &[]),
    of_sample(
        "nacos-configuration",
        "item?protocol=nacos&collection=configurations&name=public/DEFAULT_GROUP/orders.yaml",
        &[],
    ),
    of_sample("nacos-service", SERVICE, &[]),
    of_sample("action", SERVICE, &[Step::Follow("a[data-action=take_offline]")]),
    of_sample("eureka-application", "item?protocol=eureka&collection=applications&name=BILLING", &[]),
];

impl Page {
    /// Goes to this page, and ends its live updates.
    ///
    /// # Errors
    /// Fails if a link or a field on the way is missing.
    pub fn show(&self, browser: &Browser) -> anyhow::Result<()> {
        browser.open(self.path)?;
        for step in self.steps {
            // A live update must not replace the link that is about to be clicked.
            browser.freeze()?;
            let taken = match *step {
                Step::Follow(selector) => browser.follow(selector),
                Step::Append(selector, text) => browser.append(selector, text),
                Step::Outdate => browser.run(OUTDATE, &[]).map(drop),
            };
            taken.with_context(|| format!("on the way to the page {}", self.name))?;
        }
        browser.freeze()
    }
}

const OUTDATE: &str = "const form = document.getElementById('editor').form;
    form.action = form.action.replace(/expected=[^&]*/, 'expected=1')";

/// Waits until the open Overview names one of these members as the leader, and gives the cause of its election. Returns the sentence
/// with the cause.
///
/// # Errors
/// Fails after [`crate::WAIT_TIMEOUT`].
pub fn wait_for_leader(browser: &Browser, names: &[&str]) -> anyhow::Result<String> {
    let script = "const text = (id) => document.getElementById(id).textContent.trim();
        const leads = (name) => text('verdict-detail').startsWith(`${name} has been the leader`) && text('last-change').startsWith(name);
        return arguments[0].some(leads) && text('last-change').includes('Cause: ') && text('last-change')";
    Ok(browser.wait_until(script, &[names.into()])?.as_str().unwrap_or_default().to_owned())
}
