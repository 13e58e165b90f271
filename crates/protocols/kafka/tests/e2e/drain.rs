//! Draining and undraining a broker from the console.

use conclave_kafka::FRONT_END;
use frontend::view::browser::BrowseErrorKind::{Conflict, NotAllowed, NotFound};
use frontend::view::browser::{Caller, Preview, TaskRequest};

use crate::client::{Member, creation};

fn says(preview: &Preview, words: &str) -> bool {
    preview.notices.iter().any(|notice| notice.sentence.english.contains(words))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_the_moves_of_a_drain_and_no_other_user_may_order_it() {
    let member = Member::start(&[("kafka.session_timeout", "10m")]).await;
    let mut first = member.connect().await;
    first.start_broker(1, member.address).await;
    assert_eq!(first.forward("ada", &creation("orders", 4), 7).await.unwrap().topics[0].error_code, 0);
    let browser = member.running.views[0].browser().unwrap();
    let operator =
        Caller { address: "127.0.0.1:4000".parse().unwrap(), is_operator: true, sees_all: false, login: None };
    let request = |task, broker: &str| TaskRequest { task, names: vec![broker.into()], ..TaskRequest::default() };
    let preview =
        |task, broker| browser.preview(&operator, "brokers", &request(task, broker)).map_err(|error| error.kind);
    let offers = |caller| {
        browser.read(caller, "brokers", b"1").unwrap().tasks.iter().map(|offer| offer.task).collect::<Vec<_>>()
    };
    let run = async |caller, task, seen: &Preview| {
        let request = TaskRequest { token: seen.token.clone(), ..request(task, "1") };
        browser.run(caller, "brokers", request).await.map(drop).map_err(|error| error.kind)
    };
    assert!(says(&preview("drain", "1").unwrap(), "does not become empty"));
    assert_eq!([preview("drain", "7"), preview("explode", "1")], [Err(NotFound), Err(NotFound)]);

    let mut second = member.connect().await;
    second.start_broker(2, member.address).await;
    assert!(says(&preview("drain", "2").unwrap(), "will move: 0."));
    let drain = preview("drain", "1").unwrap();
    assert!(says(&drain, "will move: 4.") && !says(&drain, "does not become empty"), "{drain:?}");
    let mut fields = drain.tables.iter().flat_map(|table| &table.rows).flat_map(|row| row.fields.iter());
    assert!(fields.all(|(name, _)| FRONT_END.labels.field(name).is_some()));

    let user = Caller { is_operator: false, ..operator.clone() };
    assert_eq!((offers(&user), run(&user, "drain", &drain).await), (vec![], Err(NotAllowed)));
    assert_eq!(offers(&operator), ["drain"]);
    assert_eq!([run(&operator, "drain", &drain).await, run(&operator, "drain", &drain).await], [Ok(()), Err(Conflict)]);
    assert_eq!(offers(&operator), ["undrain"]);
    assert!(preview("drain", "1").unwrap().refusal.is_some());
    assert_eq!(run(&operator, "undrain", &preview("undrain", "1").unwrap()).await, Ok(()));
    assert_eq!(offers(&operator), ["drain"]);
}
