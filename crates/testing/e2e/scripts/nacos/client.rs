//! Nacos's Rust client behind the lines that `src/nacos/failover.rs` describes. Arguments: SERVERS PORT.

use std::error::Error;
use std::sync::Arc;

use nacos_sdk::api::config::{ConfigChangeListener, ConfigResponse, ConfigServiceBuilder};
use nacos_sdk::api::naming::{NamingChangeEvent, NamingEventListener, NamingServiceBuilder, ServiceInstance};
use nacos_sdk::api::props::ClientProps;

const GROUP: &str = "DEFAULT_GROUP";

struct Printer;

impl ConfigChangeListener for Printer {
    fn notify(&self, config: ConfigResponse) {
        println!("config {}", config.content());
    }
}

impl NamingEventListener for Printer {
    fn event(&self, event: Arc<NamingChangeEvent>) {
        let healthy = event.instances.iter().flatten().filter(|instance| instance.healthy);
        println!("instances {}", healthy.map(|instance| instance.port.to_string()).collect::<Vec<_>>().join(","));
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let settings = ClientProps::new().env_first(false).server_addr(&arguments[1]);
    // By default the client hides an empty list, and the test must see one.
    let settings = settings.naming_push_empty_protection(false);
    let config = ConfigServiceBuilder::new(settings.clone()).build().await?;
    let naming = NamingServiceBuilder::new(settings).build().await?;
    // The client does not report the first content of a configuration that is missing when its listener is added.
    config.publish_config("shared".into(), GROUP.into(), "initial".into(), None).await?;
    config.add_listener("shared".into(), GROUP.into(), Arc::new(Printer)).await?;
    naming.subscribe("orders".into(), Some(GROUP.into()), Vec::new(), Arc::new(Printer)).await?;
    let instance = ServiceInstance { ip: "127.0.0.1".into(), port: arguments[2].parse()?, ..Default::default() };
    naming.register_instance("orders".into(), Some(GROUP.into()), instance).await?;
    println!("ready");
    for line in std::io::stdin().lines() {
        let line = line?;
        let words: Vec<&str> = line.split(' ').collect();
        match config.publish_config(words[1].into(), GROUP.into(), words[2].into(), None).await {
            Ok(true) => println!("published"),
            other => println!("refused {other:?}"),
        }
    }
    Ok(())
}
