//! Kafka's pages on the admin address: the cluster ID, metrics by the names of Kafka's controllers, and why a partition is as it is.

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::{Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Json, Response};
use axum::routing::get;
use frontend::{MetricsPage, Pages};
use node::Handle;

use crate::explain::explain;
use crate::records::NO_LEADER;
use crate::tables::{TOPICS, Tables};

/// Empty until brokers are served.
pub(crate) type Served = Arc<OnceLock<Reports>>;

const INDEX: &str = "\
/metrics/kafka   metrics with the names of Kafka's controllers
/kafka/cluster   cluster ID, leader and epoch of the controllers
";

/// What the pages read.
pub(crate) struct Reports {
    pub(crate) member: Handle,
    pub(crate) cluster_id: String,
    /// Whether this member is the active controller.
    pub(crate) active: tokio::sync::watch::Receiver<bool>,
}

/// The partition to explain.
#[derive(serde::Deserialize)]
struct Subject {
    of: String,
}

pub(crate) fn pages(served: &Served) -> Pages {
    let anywhere = Router::new().route("/metrics/kafka", get(metrics)).with_state(Arc::clone(served));
    let guarded = Router::new().route("/kafka/cluster", get(cluster)).with_state(Arc::clone(served));
    let private = Router::new().route("/kafka/why", get(why)).with_state(Arc::clone(served));
    Pages { anywhere, guarded, private, index: INDEX }
}

/// Asked for before brokers are served.
struct Starting;

impl IntoResponse for Starting {
    fn into_response(self) -> Response {
        (StatusCode::SERVICE_UNAVAILABLE, "starting: Kafka brokers are not served yet\n").into_response()
    }
}

async fn cluster(State(served): State<Served>) -> Result<Response, Starting> {
    let reports = served.get().ok_or(Starting)?;
    let quorum = Tables(&reports.member.view()).quorum();
    let cluster_id = quorum.as_ref().map_or(&reports.cluster_id, |quorum| &quorum.cluster_id);
    let leader = quorum.as_ref().map(|quorum| quorum.leader);
    let epoch = quorum.as_ref().map(|quorum| quorum.epoch);
    Ok(Json(serde_json::json!({ "cluster_id": cluster_id, "leader": leader, "epoch": epoch })).into_response())
}

async fn why(State(served): State<Served>, Query(subject): Query<Subject>) -> Result<Response, Starting> {
    let view = served.get().ok_or(Starting)?.member.view();
    let name = subject.of.clone();
    let explained = tokio::task::spawn_blocking(move || explain(Tables(&view), &name)).await;
    Ok(match explained {
        Ok(Some(explanation)) => Json(explanation).into_response(),
        _ => (StatusCode::NOT_FOUND, format!("unknown Kafka partition {}\n", subject.of)).into_response(),
    })
}

async fn metrics(State(served): State<Served>) -> Result<Response, Starting> {
    let reports = served.get().ok_or(Starting)?;
    let (view, is_active) = (reports.member.view(), *reports.active.borrow());
    let text = tokio::task::spawn_blocking(move || measured(Tables(&view), is_active)).await.map_err(|_| Starting)?;
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}

/// The names are those that the JMX exporter makes of `kafka.controller:type=KafkaController` in lower case.
fn measured(tables: Tables<'_>, is_active: bool) -> String {
    let brokers = tables.brokers();
    let fenced = brokers.iter().filter(|broker| broker.fenced).count();
    let (mut partitions, mut offline, mut misled) = (0, 0, 0);
    for partition in tables.partitions_under(&[]) {
        partitions += 1;
        offline += usize::from(partition.leader == NO_LEADER);
        misled += usize::from(partition.replicas.first() != Some(&partition.leader));
    }
    let quorum = tables.quorum().unwrap_or_default();
    let mut page = MetricsPage::default();
    let mut gauge = |name: &str, help: &str, value: i64| page.gauge(&format!("kafka_{name}"), help, value);
    let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
    gauge("controller_kafkacontroller_activecontrollercount", "1 on the active controller", i64::from(is_active));
    gauge("controller_kafkacontroller_activebrokercount", "Brokers that are not fenced", count(brokers.len() - fenced));
    gauge("controller_kafkacontroller_fencedbrokercount", "Fenced brokers", count(fenced));
    gauge("controller_kafkacontroller_globaltopiccount", "Topics", count(tables.0.len(TOPICS)));
    gauge("controller_kafkacontroller_globalpartitioncount", "Partitions", count(partitions));
    gauge("controller_kafkacontroller_offlinepartitionscount", "Partitions without a leader", count(offline));
    gauge(
        "controller_kafkacontroller_preferredreplicaimbalancecount",
        "Partitions that are not led by their first replica",
        count(misled),
    );
    let applied = quorum.end_offset - 1;
    gauge("controller_kafkacontroller_lastappliedrecordoffset", "Last offset of the metadata log", applied);
    gauge("server_raftmetrics_current_leader", "Controller ID of the leader", quorum.leader.into());
    gauge("server_raftmetrics_current_epoch", "Epoch of the leader", quorum.epoch.into());
    gauge("server_raftmetrics_high_watermark", "End of the metadata log", quorum.end_offset);
    page.into_text()
}
