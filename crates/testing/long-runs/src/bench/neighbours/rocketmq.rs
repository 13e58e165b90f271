//! Requests of RocketMQ on plain sockets, and a stand-in for a broker.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};

use anyhow::{Context as _, ensure};
use flate2::Compression;
use flate2::write::ZlibEncoder;
use serde_json::{Value, json};

use super::cluster::{Cluster, connect, exchange, with_length};
use super::quiet::{Renew, SESSION_SECONDS, Write, reconnecting};

pub(crate) const PUT_KV_CONFIG: i32 = 100;
const REGISTER_BROKER: i32 = 103;
const WIPE_WRITE_PERM_OF_BROKER: i32 = 205;
const QUERY_DATA_VERSION: i32 = 322;

/// The version of a broker's topics.
pub(crate) const VERSION: &str = r#"{"counter":1,"stateVersion":0,"timestamp":1}"#;

pub(crate) fn frame(code: i32, fields: &Value, body: &[u8]) -> Vec<u8> {
    let header = json!({"code": code, "opaque": 1, "version": 513, "extFields": fields});
    with_length(&[&with_length(header.to_string().as_bytes()), body].concat())
}

/// Sends a frame, and returns the header of the answer.
pub(crate) fn ask(socket: &mut TcpStream, frame: &[u8]) -> anyhow::Result<Value> {
    let answer = exchange(socket, frame)?;
    let (length, rest) = answer.split_first_chunk().context("the answer has no header")?;
    Ok(serde_json::from_slice(rest.get(..u32::from_be_bytes(*length) as usize).context("the header is cut off")?)?)
}

pub(crate) fn succeed(socket: &mut TcpStream, frame: &[u8]) -> anyhow::Result<Value> {
    let answer = ask(socket, frame)?;
    ensure!(answer["code"] == 0, "RocketMQ's code {}: {}", answer["code"], answer["remark"]);
    Ok(answer)
}

/// A broker's name, and its open port: members look whether it lives.
pub(crate) struct Broker {
    fields: Value,
    _port: TcpListener,
}

impl Broker {
    pub(crate) fn new(name: &str) -> anyhow::Result<Broker> {
        let port = TcpListener::bind(test_kit::free_address())?;
        let address = port.local_addr()?.to_string();
        let fields = json!({"clusterName": "bench", "brokerName": name, "brokerId": "0", "brokerAddr": address});
        Ok(Broker { fields, _port: port })
    }

    pub(crate) fn version_query(&self) -> Vec<u8> {
        frame(QUERY_DATA_VERSION, &self.fields, VERSION.as_bytes())
    }

    /// A compressed registration with this text as its version, this number of topics, and these mappings of static topics.
    pub(crate) fn registration(&self, version: &str, topics: usize, mappings: &[&str]) -> anyhow::Result<Vec<u8>> {
        let mut text = with_length(version.as_bytes());
        text.extend(u32::try_from(topics)?.to_be_bytes());
        (0..topics).for_each(|topic| text.extend(with_length(format!("topic-{topic} 8 8 6 SINGLE_TAG").as_bytes())));
        text.extend(with_length(b"[]"));
        text.extend(u32::try_from(mappings.len())?.to_be_bytes());
        mappings.iter().for_each(|mapping| text.extend(with_length(mapping.as_bytes())));
        let mut body = ZlibEncoder::new(Vec::new(), Compression::default());
        body.write_all(&text)?;
        let mut fields = self.fields.clone();
        fields["compressed"] = "true".into();
        Ok(frame(REGISTER_BROKER, &fields, &body.finish()?))
    }

    /// A registration without compression, of topics whose names have this size.
    pub(crate) fn plain_registration(&self, topics: usize, name_bytes: usize) -> Vec<u8> {
        let topic =
            |number| (format!("{number:0name_bytes$}"), json!({"readQueueNums": 8, "writeQueueNums": 8, "perm": 6}));
        let table: serde_json::Map<_, _> = (0..topics).map(topic).collect();
        let body = json!({"topicConfigSerializeWrapper": {"topicConfigTable": table}});
        frame(REGISTER_BROKER, &self.fields, body.to_string().as_bytes())
    }

    /// Takes the permission to write from all its topics.
    pub(crate) fn wipe(&self) -> Vec<u8> {
        frame(WIPE_WRITE_PERM_OF_BROKER, &self.fields, b"")
    }

    /// A registration with `json` as its version, and one with it as a mapping.
    pub(crate) fn inflating(&self, json: &str) -> anyhow::Result<[Vec<u8>; 2]> {
        Ok([self.registration(json, 0, &[])?, self.registration(VERSION, 0, &[json])?])
    }
}

/// JSON with a list of tiny objects under a name that no server knows.
pub(crate) fn unknown_list(item: &str, count: usize) -> String {
    format!(r#"{{"x":[{}{item}]}}"#, format!("{item},").repeat(count.saturating_sub(1)))
}

/// Sends registrations that the member may refuse, and says what became of them.
pub(crate) fn offer(cluster: &Cluster, registrations: &[Vec<u8>]) -> anyhow::Result<String> {
    let offer = |registration: &Vec<u8>| {
        let answer = ask(&mut connect(&cluster.leader.rocketmq)?, registration);
        let outcome = answer.map_or_else(|error| error.to_string(), |answer| format!("code {}", answer["code"]));
        Ok(format!("{} KB: {outcome}", registration.len() / 1000))
    };
    Ok(format!(
        "registrations of {}",
        registrations.iter().map(offer).collect::<anyhow::Result<Vec<_>>>()?.join(", of ")
    ))
}

/// A client that writes settings, and a broker that keeps its route.
pub(crate) fn quiet(cluster: &Cluster) -> anyhow::Result<(Write, Renew)> {
    let [address, again] = [(); 2].map(|()| cluster.leader.rocketmq.clone());
    let write = reconnecting(
        move || connect(&address),
        |socket, number| {
            let fields = json!({"namespace": format!("quiet-{number}"), "key": "key", "value": "value"});
            succeed(socket, &frame(PUT_KV_CONFIG, &fields, b"")).map(drop)
        },
    );
    let mut broker = Broker::new("quiet")?;
    broker.fields["heartbeatTimeoutMillis"] = (SESSION_SECONDS * 1000).to_string().into();
    let mut socket = connect(&again)?;
    succeed(&mut socket, &broker.registration(VERSION, 2, &[])?)?;
    let mut first = Some(socket);
    // This request is a sign of life too. The version of a broker without a route counts as changed.
    let mut renew = reconnecting(
        move || first.take().map_or_else(|| connect(&again), Ok),
        move |socket, ()| Ok(succeed(socket, &broker.version_query())?["extFields"]["changed"] == "false"),
    );
    Ok((Box::new(write), Box::new(move || renew(()))))
}
