//! The tutorials that start JVMs. They are too slow for every change.

use conclave_e2e::{kafka, tool};

use super::reader::Reader;

/// The scripts of Kafka's download that the tutorial calls, each with its class and its log level.
const KAFKA_SCRIPTS: [(&str, &str, &str); 5] = [
    ("kafka-server-start.sh", "kafka.Kafka", "INFO"),
    ("kafka-storage.sh", "kafka.tools.StorageTool", "WARN"),
    ("kafka-topics.sh", "org.apache.kafka.tools.TopicCommand", "WARN"),
    ("kafka-console-producer.sh", "org.apache.kafka.tools.ConsoleProducer", "WARN"),
    ("kafka-console-consumer.sh", "org.apache.kafka.tools.consumer.ConsoleConsumer", "WARN"),
];

#[test]
fn a_spring_service_refreshes_and_stays_registered_without_the_leader() {
    let jar = tool("tutorials-spring/target/greeter.jar");
    let build = format!("mkdir spring/target\ncp '{}' spring/target", jar.display());
    Reader::new(&[]).with_stand_in(&build).with_ports(&["8081", "8082"]).follow("spring");
}

#[test]
fn kafka_keeps_its_records_without_a_broker_and_without_the_leader() {
    // A stall of a busy machine must fence no broker.
    let mut reader = Reader::new(&["kafka.session_timeout=60s"]).with_stand_in("true");
    for (script, class, level) in KAFKA_SCRIPTS {
        let options = format!("${{KAFKA_HEAP_OPTS:--Xmx256m}} -Dorg.apache.logging.log4j.level={level}");
        reader = reader.with_program(script, &format!("exec java {options} -cp '{}' {class} \"$@\"", kafka::jars()));
    }
    let output = reader.with_ports(&["19091", "19092", "19093"]).follow("kafka");
    assert!(output.contains("Broker 2 leads orders-0") && output.contains("because broker 1 was fenced"), "{output}");
}
