//! Tasks of a gray release, which is the beta variant of a configuration: start, change, promote and stop. Changes no tagged variant.

use std::net::IpAddr;

use frontend::view::Text;
use frontend::view::browser::{
    BrowseError, BrowseResult, Difference, Input, InputKind, Notice, Preview, Scope, Sentence, Task, TaskKind,
    TaskRequest, TaskResult,
};

use super::details::text_kind;
use super::{Step, confirmed, conflict, invalid, leading_to};
use crate::browser::configs::{AUTHOR, is_encrypted};
use crate::serve::config::{self, Config, ConfigKey, Details, Publication, Variant};
use crate::serve::{Caller, Shared};
use crate::tables::configs::{self as rows, Checksums};

pub(super) const START: Task = Task {
    name: "start_gray",
    title: Text::new("Start a gray release", "灰度发布"),
    effect: Text::new(
        "Publishes a content for the clients at some addresses (beta). All others keep the formal content.",
        "仅向指定 IP 的客户端发布内容（Beta），其他客户端仍使用正式内容。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Change,
};
pub(super) const CHANGE: Task =
    Task { name: "change_gray", title: Text::new("Change the gray release", "修改灰度"), ..START };
pub(super) const PROMOTE: Task = Task {
    name: "promote_gray",
    title: Text::new("Promote the gray release", "灰度转正式"),
    effect: Text::new(
        "Publishes the gray content as the formal one, and ends the gray release.",
        "将灰度内容发布为正式内容，并结束灰度。",
    ),
    ..START
};
pub(super) const STOP: Task = Task {
    name: "stop_gray",
    title: Text::new("Stop the gray release", "停止灰度"),
    effect: Text::new(
        "Deletes the gray content. Its clients return to the formal content.",
        "删除灰度内容，相关客户端将恢复使用正式内容。",
    ),
    scope: Scope::Item,
    kind: TaskKind::Danger,
};

/// The addresses or tags that a sentence names.
const NAMED_MAX: usize = 10;

/// The changes of a run, in this order. So the gray clients never fall back to the old formal content.
pub(super) struct Plan {
    key: ConfigKey,
    publication: Option<Publication>,
    /// The MD5 of the beta variant to delete.
    ended: Option<String>,
}

/// The first names of a list, and the number of the others.
fn listed<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let mut names = names.map(str::trim).filter(|name| !name.is_empty());
    let first: Vec<String> = names.by_ref().take(NAMED_MAX).map(|name| name.chars().take(64).collect()).collect();
    match names.count() {
        0 => first.join(", "),
        others => format!("{} (+{others})", first.join(", ")),
    }
}

/// The sentences about the clients that get another content than this variant.
pub(in crate::browser) fn notices(variant: &Variant, checksums: &Checksums) -> Vec<Notice> {
    let beta = checksums.named(&Variant::Beta.name()).map(|beta| listed(beta.beta_addresses.split(',')));
    let tags = listed(checksums.variants.iter().filter_map(|checksum| checksum.variant.strip_prefix("tag_")));
    let of_beta = beta.map(|addresses| match variant {
        Variant::Beta => Notice::plain(Sentence::new(
            format!("This is the gray content. Only the clients at {addresses} get it."),
            format!("这是灰度内容，只有 {addresses} 上的客户端会收到。"),
        )),
        _ => Notice::warning(Sentence::new(
            format!("A gray release (beta) is running. The clients at {addresses} see no change of this content until it ends."),
            format!("正在灰度发布（Beta）。灰度结束前，{addresses} 上的客户端不会收到此内容的修改。"),
        )),
    });
    let of_tags = (*variant == Variant::Formal && !tags.is_empty()).then(|| {
        Notice::warning(Sentence::new(
            format!("Clients with these tags have a variant of their own, and see no change of this content: {tags}."),
            format!("带有以下标签的客户端使用各自的灰度版本，不会收到此内容的修改：{tags}。"),
        ))
    });
    of_beta.into_iter().chain(of_tags).collect()
}

/// The configuration with its formal and its beta variant. The beta one exists, unless the task starts it.
fn variants(step: Step<'_>) -> BrowseResult<(ConfigKey, Option<Config>, Option<Config>)> {
    let key = step.item()?;
    let [formal, beta] = [Variant::Formal, Variant::Beta].map(|variant| rows::config(step.state, &key, &variant));
    match (step.request.task == START.name, &formal, &beta) {
        (_, None, None) => Err(BrowseError::not_found("configuration")),
        (true, _, Some(_)) => Err(conflict("a gray release is running already: change, promote or stop it")),
        (false, _, None) => Err(conflict("no gray release is running: it was promoted or stopped")),
        _ => Ok((key, formal, beta)),
    }
}

fn has_form(request: &TaskRequest) -> bool {
    [START.name, CHANGE.name].contains(&request.task)
}

pub(super) fn inputs(step: Step<'_>) -> BrowseResult<Vec<Input>> {
    if !has_form(step.request) {
        return step.item().map(|_| Vec::new());
    }
    // Another user may start or end the release meanwhile. The preview then refuses, and the form keeps the draft.
    let key = step.item()?;
    let [formal, beta] = [Variant::Formal, Variant::Beta].map(|variant| rows::config(step.state, &key, &variant));
    let kind = formal.as_ref().or(beta.as_ref()).map(|config| config.details.kind.clone());
    let model = beta.or(formal).ok_or_else(|| BrowseError::not_found("configuration"))?;
    let addresses =
        Input::new("addresses", Text::new("Addresses of the clients", "Beta IP"), text_kind(&model.beta_addresses));
    let hint = Text::new("IP addresses, separated by commas.", "客户端的 IP 地址，以逗号分隔。");
    let content = Input::new("content", Text::new("Gray content", "灰度内容"), InputKind::Value(kind));
    Ok(vec![
        addresses.initial(model.beta_addresses).hint(hint).required().logged(),
        content.initial(model.content).required(),
    ])
}

/// The addresses as the ports compare them. A name or a network would match no client.
fn addresses(typed: &str) -> BrowseResult<String> {
    let mut seen = std::collections::BTreeSet::new();
    let mut addresses = Vec::new();
    for word in typed.split(|sign: char| sign.is_whitespace() || ",，;".contains(sign)).filter(|word| !word.is_empty())
    {
        let address: IpAddr = word.parse().map_err(|_| {
            let shown: String = word.chars().take(64).collect();
            invalid(&format!("invalid IP address {shown:?}: give single addresses, without a port or a mask"))
        })?;
        if seen.insert(address.to_canonical()) {
            addresses.push(address.to_canonical().to_string());
        }
    }
    // Without addresses, the publication would reach all clients.
    if addresses.is_empty() {
        Err(invalid("a gray release needs at least one IP address"))
    } else {
        Ok(addresses.join(","))
    }
}

fn difference(english: &str, chinese: &str, old: Option<&Config>, new: &str) -> Difference {
    let old = old.map(|config| config.content.as_str()).unwrap_or_default();
    Difference { title: Sentence::new(english, chinese), old: old.into(), new: new.into() }
}

pub(super) fn plan(step: Step<'_>) -> BrowseResult<(Preview, Plan)> {
    let (key, formal, beta) = variants(step)?;
    let mut preview = Preview::default();
    let formal = formal.as_ref();
    for variant in [Variant::Formal, Variant::Beta] {
        step.note(&mut preview.token, &key, &variant);
    }
    let blank = Publication { key: key.clone(), source_user: AUTHOR.to_owned(), ..Publication::default() };
    let (publication, ended) = match beta {
        Some(beta) if step.request.task == PROMOTE.name => {
            (Some(promotion(&mut preview, blank, formal, &beta)), Some(beta.md5))
        }
        Some(beta) if step.request.task == STOP.name => {
            describe_stop(&mut preview, formal, &beta);
            (None, Some(beta.md5))
        }
        beta => (Some(release(step.request, &mut preview, blank, formal, beta.as_ref())?), None),
    };
    if let Some(publication) = &publication {
        config::check_publication(&step.shared.settings.config, publication)?;
    }
    Ok((preview, Plan { key, publication, ended }))
}

fn release(
    request: &TaskRequest,
    preview: &mut Preview,
    blank: Publication,
    formal: Option<&Config>,
    beta: Option<&Config>,
) -> BrowseResult<Publication> {
    if formal.into_iter().chain(beta).any(is_encrypted) {
        return Err(invalid("a client has encrypted this configuration: publish its gray release with that client"));
    }
    let beta_addresses = addresses(request.text("addresses"))?;
    let content = request.text("content").to_owned();

    let shown = listed(beta_addresses.split(','));
    preview.notices.push(Notice::plain(Sentence::new(
        format!("The clients at {shown} get the gray content."),
        format!("{shown} 上的客户端将收到灰度内容。"),
    )));

    if let Some(beta) = beta {
        let lines =
            |addresses: &str| addresses.split(',').flat_map(|one| format!("{}\n", one.trim()).into_bytes()).collect();
        let title = Sentence::new("Addresses", "Beta IP");
        preview.differences.push(Difference { title, old: lines(&beta.beta_addresses), new: lines(&beta_addresses) });
        preview.differences.push(difference(
            "From the present to the new gray content",
            "当前灰度内容 → 新灰度内容",
            Some(beta),
            &content,
        ));
    }
    preview.differences.push(difference(
        "From the formal to the gray content",
        "正式内容 → 灰度内容",
        formal,
        &content,
    ));

    let details = beta.or(formal).map(|model| model.details.clone()).unwrap_or_default();
    let cas_md5 = beta.map(|beta| beta.md5.clone()).unwrap_or_default();
    Ok(Publication { content, details, beta_addresses, cas_md5, ..blank })
}

/// The formal variant keeps its details. Each encrypted content has a key of its own.
fn promotion(preview: &mut Preview, blank: Publication, formal: Option<&Config>, beta: &Config) -> Publication {
    preview.differences.push(difference(
        "From the formal to the gray content",
        "正式内容 → 灰度内容",
        formal,
        &beta.content,
    ));
    if formal.is_some_and(|formal| formal.modified_milliseconds > beta.modified_milliseconds) {
        preview.notices.push(Notice::warning(Text::new(
            "The formal content was published after the gray one. Check that the promotion undoes no change.",
            "正式内容的发布时间晚于灰度内容。请确认转正式不会撤销其中的修改。",
        )));
    }
    let encrypted_data_key = beta.details.encrypted_data_key.clone();
    Publication {
        content: beta.content.clone(),
        details: Details { encrypted_data_key, ..formal.unwrap_or(beta).details.clone() },
        cas_md5: formal.map(|formal| formal.md5.clone()).unwrap_or_default(),
        ..blank
    }
}

fn describe_stop(preview: &mut Preview, formal: Option<&Config>, beta: &Config) {
    let shown = listed(beta.beta_addresses.split(','));
    preview.notices.push(match formal {
        Some(_) => Notice::plain(Sentence::new(
            format!("The clients at {shown} return to the formal content."),
            format!("{shown} 上的客户端将恢复使用正式内容。"),
        )),
        None => Notice::warning(Sentence::new(
            format!("There is no formal content. The clients at {shown} lose this configuration."),
            format!("该配置没有正式内容，{shown} 上的客户端将失去此配置。"),
        )),
    });
    let content = formal.map(|formal| formal.content.as_str()).unwrap_or_default();
    preview.differences.push(difference(
        "From the gray to the formal content",
        "灰度内容 → 正式内容",
        Some(beta),
        content,
    ));
}

pub(super) async fn run(shared: &Shared, caller: &Caller, request: TaskRequest) -> BrowseResult<TaskResult> {
    let Plan { key, publication, ended } = confirmed(shared, caller, request, plan).await?;
    let mut result = leading_to(&key);
    let publishes = publication.is_some();
    if let Some(publication) = publication {
        config::publish_if_unchanged(shared, caller, publication).await?;
    }
    let Some(md5) = ended else { return Ok(result) };
    match config::remove_if_unchanged(shared, caller, &key, &Variant::Beta, &md5).await {
        Ok(()) if rows::checksums(&caller.member.view(), &key).variants.is_empty() => result.next = None,
        Ok(()) => {}
        Err(error) if publishes => {
            result.notices.push(Notice::warning(Text::new(
                "The formal content is published, but the gray release may still be running. Check it, and stop it.",
                "正式内容已发布，但灰度可能仍在进行。请检查并停止灰度。",
            )));
            result.changed = vec![crate::browser::configs::name_of(&key).into()];
            result.failure = Some(error.into());
        }
        Err(error) => return Err(error.into()),
    }
    Ok(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_get_the_spelling_that_the_ports_compare() {
        let typed = " 10.0.0.1，::FFFF:10.0.0.2\n2001:DB8:0::1, 10.0.0.1,";
        assert_eq!(addresses(typed).unwrap(), "10.0.0.1,10.0.0.2,2001:db8::1");
        for typed in ["", " , ", "10.0.0.0/8", "10.0.0.1:80", "host", "10.0.0.1,<b>"] {
            assert!(addresses(typed).is_err(), "{typed}");
        }
    }

    #[test]
    fn a_sentence_names_ten_addresses_and_counts_the_others() {
        assert_eq!(listed("a,".repeat(12).split(',')), format!("{} (+2)", ["a"; 10].join(", ")));
    }
}
