//! Members on loopback, and requests to them by HTTP.

use conclave_eureka::FRONT_END;
use node::Limits;
use serde_json::{Value, json};
use test_kit::Cluster;
use tokio::net::TcpStream;

use crate::Answer;

pub(crate) const HOST: (&str, &str) = ("host", "localhost");

test_kit::protocol_member!(cluster);

fn cluster(count: usize, keys: &[(&str, &str)]) -> Cluster {
    Cluster::of(count).serving(&FRONT_END, keys)
}

impl Member {
    /// The only member of an ensemble, with these limits.
    pub(crate) async fn limited(limits: Limits) -> Member {
        Member::new(cluster(1, &[]).limits(limits).start_one().await)
    }

    /// A request without headers, so its answer is XML.
    pub(crate) async fn call(&self, method: &str, path: &str) -> Answer {
        self.send(method, path, &[], "").await
    }

    /// The JSON of a query that must succeed.
    pub(crate) async fn json(&self, path: &str) -> Value {
        let answer = self.send("GET", path, &[("accept", "application/json")], "").await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.text());
        answer.json()
    }

    /// Sends the registration of an instance.
    pub(crate) async fn post(&self, instance: &Value) -> Answer {
        let path = format!("apps/{}", instance["app"].as_str().unwrap());
        let body = json!({"instance": instance}).to_string();
        self.send("POST", &path, &[("content-type", "application/json")], body).await
    }

    /// A registration that must succeed.
    pub(crate) async fn register(&self, instance: &Value) {
        let answer = self.post(instance).await;
        assert_eq!(answer.status, 204, "{}", answer.text());
    }

    /// Sends a request on a connection of its own. `path` lies below `/eureka/`, unless it begins with a slash.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Vec<u8>>,
    ) -> Answer {
        let socket = TcpStream::connect(&self.address).await.unwrap();
        let path = if path.starts_with('/') { path.to_owned() } else { format!("/eureka/{path}") };
        Answer::over(socket, method, &path, &[&[HOST], headers].concat(), body.into()).await
    }
}
