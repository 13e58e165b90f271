//! `conclave console`: prints a link that opens the web console as an operator. The link works once.

use admin::client::Credentials;
use admin::client::{HttpError, order};
use admin::source::Source;
use anyhow::{Context as _, bail};
use console::{LINK_PATH, LINK_SECONDS_MAX, LinkOrder, LinkReport};
use hyper::StatusCode;
use settings::translation::Address;

use crate::commands::common::cluster::Cluster;
use crate::terminal;

/// Asks a member for a link.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    cluster: Cluster,
    /// Name of the member whose console opens [default: that of --admin or --config, or else one that answers]
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Address of that member for your browser, behind a proxy or a tunnel: the part before `/console/`
    #[arg(long, value_name = "URL", value_parser = base_url)]
    url: Option<String>,
    /// Time for which the link works
    #[arg(long, value_name = "N", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=LINK_SECONDS_MAX))]
    seconds: u64,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

fn base_url(text: &str) -> Result<String, &'static str> {
    let is_web = ["http://", "https://"].iter().any(|scheme| text.starts_with(scheme));
    if !is_web || text.contains(['?', '#', ' ']) {
        return Err("use http://HOST:PORT or https://HOST/PATH, without a query");
    }
    Ok(text.trim_end_matches('/').to_owned())
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let Arguments { cluster, member, url, seconds, json } = arguments;
    let mut sources = cluster.find().await?;
    let credentials = cluster.credentials()?;

    if let Some(member) = &member {
        let names: Vec<String> = sources.iter().map(|source| source.name.clone()).collect();
        sources.retain(|source| source.name == *member);
        anyhow::ensure!(!sources.is_empty(), "unknown member {member:?}: the members are {}", names.join(", "));
    }
    sources.sort_by_key(|source| (!source.is_named, source.data.is_none()));
    if url.is_some() {
        // The link of another member would not work at that address.
        sources.truncate(1);
    }

    let mut problems = Vec::new();
    for source in &sources {
        match link(source, credentials.as_ref(), seconds, url.as_deref()).await {
            Ok(link) if json => {
                let answer = serde_json::json!({ "member": source.name, "link": link, "seconds": seconds });
                terminal::print_line(&answer.to_string());
                return Ok(());
            }
            Ok(link) => {
                let name = &source.name;
                terminal::print(&format!(
                    "Open the console of {name} within {seconds} s. The link works once:\n{link}\n"
                ));
                return Ok(());
            }
            Err(problem) => problems.push(format!("{problem:#}")),
        }
    }
    bail!("cannot get a link to the console:\n{}", problems.join("\n"))
}

/// A new link to the console of a member. It begins with `base`, or with an address of the member.
pub(crate) async fn link(
    source: &Source,
    credentials: Option<&Credentials>,
    seconds: u64,
    base: Option<&str>,
) -> anyhow::Result<String> {
    let answer = order(&source.admin, source.authentication(credentials), LINK_PATH, &LinkOrder { seconds }).await;
    let report: LinkReport = match answer {
        Err(error) if error.downcast_ref::<HttpError>().is_some_and(|error| error.status == StatusCode::NOT_FOUND) => {
            bail!("{} has no console: its console.mode is \"off\"", source.name)
        }
        answer => answer?,
    };
    let base = base.map(str::to_owned).or_else(|| base_of(&source.admin, &report));
    let base = base.with_context(|| format!("{} answers with an invalid address: use --url", source.name))?;
    Ok(terminal::printable(&format!("{base}/{}", report.path)))
}

/// The console's own address, or else the admin address.
fn base_of(admin: &str, report: &LinkReport) -> Option<String> {
    let Some(listen) = &report.listen else { return Some(format!("http://{admin}")) };
    let listen = Address::read(listen)?;
    let address = if listen.is_any() { Address::on(&Address::read(admin)?.host, listen.port) } else { listen };
    Some(format!("{}://{address}", if report.is_encrypted { "https" } else { "http" }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_leads_to_the_own_address_of_the_console_if_it_has_one() {
        let base = |listen: Option<&str>, is_encrypted| {
            let report = LinkReport { path: String::new(), listen: listen.map(str::to_owned), is_encrypted };
            base_of("m1.example.org:7281", &report).unwrap()
        };
        assert_eq!(base(None, false), "http://m1.example.org:7281");
        assert_eq!(base(Some("[::]:8443"), true), "https://m1.example.org:8443");
        assert_eq!(base(Some("10.0.0.1:8080"), false), "http://10.0.0.1:8080");
        assert_eq!(base_url("https://example.org/a/b/").unwrap(), "https://example.org/a/b");
        assert!(base_url("example.org").is_err() && base_url("http://example.org/?a").is_err());
    }
}
