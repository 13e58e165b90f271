//! User of the data pages, who follows their links and sends their forms as a browser does.

use std::sync::Arc;

use admin::{Connection, Mount, ProtocolOptions, Registration, Role};
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request, request};
use frontend::Pages;
use frontend::isolation::scoped_runtime::ScopedRuntime;
use node::ProtocolId;
use tokio::runtime::Handle;
use tower_service::Service as _;

use super::store::{Store, View, named};
use crate::console::scope;
use crate::query::{Link, Query};
use crate::{Console, LINK_PATH, LinkReport, Settings, router};

pub(super) struct Visitor {
    pub(super) store: Arc<Store>,
    /// The role of the connection.
    pub(super) role: Role,
    pub(super) cookie: String,
    pub(super) address: [u8; 4],
    /// The user that a proxy names at the console's own address.
    pub(super) proxy_user: Option<&'static str>,
    mount: Arc<dyn Mount>,
    _registration: Registration,
}

pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

impl Visitor {
    /// An operator of a console with the protocols `store` and `closed` (no server).
    pub(super) async fn new(settings: Settings) -> Visitor {
        let protocols = ["store", "closed"].map(named).map(|front_end| ProtocolOptions {
            front_end,
            id: ProtocolId(1),
            scope: scope(),
            is_served: true,
            awaits_import: false,
        });
        let console = Console::with_protocols(settings, protocols.into());
        let store = Arc::new(Store::default());
        let view = Arc::new(View(Arc::clone(&store)));
        let registration = console.admin.register("store", view, Pages::default(), &Handle::current());
        let mount = router::mount(console, &router::table(), ScopedRuntime::start(&scope(), Some(1)).unwrap());
        let mut visitor = Visitor {
            store,
            role: Role::Reader,
            cookie: String::new(),
            address: [127, 0, 0, 1],
            proxy_user: None,
            mount,
            _registration: registration,
        };

        let order = Request::post(LINK_PATH).header("content-type", "application/json");
        let link = visitor.send(visitor.mount.operator_routes(), order, r#"{"seconds":3600}"#.to_owned()).await;
        let path = serde_json::from_slice::<LinkReport>(&link.body).unwrap().path;
        let entered = visitor.send(visitor.mount.pages(), Request::get(format!("/{path}")), String::new()).await;
        visitor.cookie = entered.header("set-cookie").split(';').next().unwrap().to_owned();
        visitor
    }

    async fn send(&self, mut router: axum::Router, head: request::Builder, body: String) -> Reply {
        let connection = Connection { address: (self.address, 5).into(), role: self.role, is_encrypted: false };
        let mut head = head.extension(connection).header("host", "127.0.0.1:7281").header("cookie", &self.cookie);
        if let Some(user) = self.proxy_user {
            head = head.extension(admin::OwnAddress).header("x-user", user);
        }
        let Ok(response) = router.call(head.body(Body::from(body)).unwrap()).await;
        let (head, body) = response.into_parts();
        let body = to_bytes(body, usize::MAX).await.unwrap().to_vec();
        Reply { status: head.status.as_u16(), headers: head.headers, body }
    }

    pub(super) async fn get(&self, link: impl std::fmt::Display) -> Reply {
        self.send(self.mount.pages(), Request::get(format!("/console/{link}")), String::new()).await
    }

    pub(super) async fn post(&self, link: &str, form: &str) -> Reply {
        self.send(self.mount.pages(), Request::post(format!("/console/{link}")), form.to_owned()).await
    }

    /// Sends the page's form whose action starts with `action`. `typed` replaces the values of its fields.
    pub(super) async fn submit(&self, page: &Reply, action: &str, typed: &[(&str, &str)]) -> Reply {
        let form = page.text().split("<form ").find(|form| attribute(form, "action").starts_with(action));
        let form = form.unwrap_or_else(|| panic!("no form for {action}: {}", page.text()));
        let form = form.split("</form>").next().unwrap();
        let inputs = form.split("<input ").skip(1).map(|input| (attribute(input, "name"), attribute(input, "value")));
        let mut fields: Vec<(String, String)> = inputs.collect();
        if let Some((_, area)) = form.split_once("<textarea ") {
            let text = area.split_once('>').unwrap().1.split("</textarea>").next().unwrap();
            fields.push(("value".to_owned(), unescape(text.strip_prefix('\n').unwrap_or(text))));
            let selected = form.split("<option ").skip(1).find(|option| tag(option).ends_with(" selected"));
            fields.push(("format".to_owned(), attribute(selected.unwrap(), "value")));
        }
        fields.extend(typed.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        let add = |link: Link, (name, value): &(String, String)| link.with(name, value.replace('\n', "\r\n"));
        let body = fields.iter().fold(Link::of("", Query::default()), add).to_string().split_off(1);
        self.send(self.mount.pages(), Request::post(format!("/console/{}", attribute(form, "action"))), body).await
    }
}

impl Reply {
    pub(super) fn text(&self) -> &str {
        str::from_utf8(&self.body).unwrap()
    }

    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.text().contains(&format!(" id=\"{id}\""))
    }

    /// The targets of the links in its main part.
    pub(super) fn links(&self) -> Vec<String> {
        let main = self.text().split_once("<main").unwrap().1.split("</main>").next().unwrap();
        main.split("<a ").skip(1).map(|link| attribute(link, "href")).collect()
    }

    /// The first such link that starts with `start`.
    pub(super) fn link(&self, start: &str) -> String {
        let found = self.links().into_iter().find(|link| link.starts_with(start));
        found.unwrap_or_else(|| panic!("no link to {start}: {}", self.text()))
    }
}

/// The rest of the tag with which the text starts.
fn tag(text: &str) -> &str {
    text.split('>').next().unwrap()
}

/// An attribute of that tag, or the empty text.
fn attribute(text: &str, name: &str) -> String {
    let tag = format!(" {}", tag(text));
    tag.split_once(&format!(" {name}=\""))
        .map(|(_, rest)| unescape(rest.split('"').next().unwrap()))
        .unwrap_or_default()
}

fn unescape(text: &str) -> String {
    text.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"").replace("&amp;", "&")
}
