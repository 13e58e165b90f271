//! Ending a connection that another member holds.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use conclave_e2e::ensemble::Ensemble;

use super::members::{between, operator};

fn answers(socket: &mut TcpStream) -> bool {
    socket.write_all(b"PING\r\n").is_ok() && socket.read_exact(&mut [0; 7]).is_ok()
}

#[test]
fn a_connection_ends_on_the_member_that_holds_it_and_its_id_names_no_other() {
    let ensemble = Ensemble::start(3).unwrap();
    let connect = |member: &str| {
        test_kit::wait_until("an answer of Sentinel", || {
            let mut socket = TcpStream::connect(&ensemble.member(member).sentinel).ok()?;
            answers(&mut socket).then_some(socket)
        })
    };
    let mut ended = connect("m2");
    let mut other = connect("m3");
    let visitor = operator(&ensemble, "m1");
    let address = ended.local_addr().unwrap().to_string();
    let list = visitor.wait_for("clients?protocol=sentinel", &address);
    let query = between(list.split_once(&address).unwrap().1, "href=\"connection?", "\"");
    let preview = visitor.wait_for(&format!("connection?{query}"), &address);
    let token = format!("token={}", between(&preview, "\"token\" value=\"", "\""));
    let end = |query: &str| visitor.post(&format!("connection-ended?{query}"), &token).0;

    assert_eq!([end(&query.replace("m2", "m3")), end(&query.replace("m2", "m9"))], [410, 404]);
    assert!(answers(&mut ended));
    assert_eq!([end(&query), end(&query)], [200, 410]);
    assert_eq!(ended.read(&mut [0]).unwrap_or(0), 0, "the member closes a silent connection");
    assert!(answers(&mut other));
    ensemble.stop().unwrap();
}
