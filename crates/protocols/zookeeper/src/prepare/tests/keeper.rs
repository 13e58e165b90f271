//! Operations of ClickHouse Keeper, alone and in transactions.

use bytes::Bytes;

use super::fixture::{Fixture, code, create, create_with, failures, multi, path_and_number};
use crate::command::SessionBinding;
use crate::error::Code;
use crate::tables::read::ReadContext;
use crate::wire::{Access, OpCode, Reader, Stat, Writer, permission};

const EPHEMERAL: i32 = 1;

fn ask(fixture: &mut Fixture, session: SessionBinding, opcode: OpCode, path: &str, number: i32) -> Result<(), i32> {
    let answer = fixture.ask(session, opcode, &path_and_number(path, number));
    fixture.check();
    answer.map(|body| assert!(body.is_empty()))
}

/// A node whose list grants everybody these permissions.
fn protect(fixture: &mut Fixture, session: SessionBinding, path: &str, permissions: i32) {
    let request = create_with(path, None, &[Access::world(permissions)], 0);
    fixture.ask(session, OpCode::Create, &request).unwrap();
}

#[test]
fn a_node_is_created_if_there_is_none() {
    let (mut fixture, session) = Fixture::new();
    protect(&mut fixture, session, "/closed", permission::ALL & !permission::CREATE);
    fixture.create(session, "/e", EPHEMERAL).unwrap();
    for (path, expected) in [
        ("/n", Ok("/n")),
        ("/n", Ok("/n")),
        ("/n/", Err(Code::BadArguments)),
        ("/m/x", Err(Code::NoNode)),
        ("/closed/x", Err(Code::NoAuth)),
        ("/e/x", Err(Code::NoChildrenForEphemerals)),
    ] {
        let before = fixture.stat("/n");
        let answer = fixture.ask(session, OpCode::CreateIfNotExists, &create(path, 0));
        let created = answer.map(|body| Reader::new(&body).string().unwrap().into_owned());
        assert_eq!(created, expected.map(str::to_owned).map_err(code), "{path}");
        assert!(before.is_none() || before == fixture.stat("/n"), "what is there stays as it is");
    }
}

#[test]
fn that_a_node_is_not_there_can_be_checked() {
    let (mut fixture, session) = Fixture::new();
    fixture.create(session, "/n", 0).unwrap();
    protect(&mut fixture, session, "/closed", permission::ALL & !permission::READ);
    for (path, version, expected) in [
        ("/n", -1, Err(Code::NodeExists)),
        ("/n", 0, Err(Code::NodeExists)),
        ("/n", 1, Ok(())),
        ("/m", -1, Ok(())),
        ("/m/x", -1, Ok(())),
        ("/", -1, Err(Code::NodeExists)),
        ("n", -1, Err(Code::BadArguments)),
        ("/closed", -1, Err(Code::NoAuth)),
        ("/closed", 1, Err(Code::NoAuth)),
        ("/closed/x", -1, Ok(())),
    ] {
        let answer = ask(&mut fixture, session, OpCode::CheckNotExists, path, version);
        assert_eq!(answer, expected.map_err(code), "{path} {version}");
    }
}

/// A request to check these numbers of a node.
fn check_stat(path: &str, version: i32, stat: &Stat) -> Writer {
    let mut body = path_and_number(path, version);
    stat.write(&mut body);
    body
}

#[test]
fn all_numbers_of_a_node_can_be_checked() {
    const ANY: Stat = Stat {
        created_zxid: -1,
        modified_zxid: -1,
        created_time: -1,
        modified_time: -1,
        version: -1,
        children_version: -1,
        access_version: -1,
        ephemeral_owner: -1,
        data_length: -1,
        children: -1,
        children_zxid: -1,
    };
    let (mut fixture, session) = Fixture::new();
    fixture.create(session, "/n", 0).unwrap();
    fixture.create(session, "/n/e", EPHEMERAL).unwrap();
    fixture.set(session, "/n", b"data", 0).unwrap();
    protect(&mut fixture, session, "/closed", permission::ALL & !permission::READ);
    let stat = fixture.stat("/n").unwrap();
    let wrong = [
        Stat { created_zxid: stat.created_zxid + 1, ..stat },
        Stat { modified_zxid: 0, ..stat },
        Stat { created_time: 1, ..stat },
        Stat { modified_time: 1, ..stat },
        Stat { version: 0, ..stat },
        Stat { children_version: 0, ..stat },
        Stat { access_version: 1, ..stat },
        Stat { ephemeral_owner: 1, ..stat },
        Stat { data_length: 3, ..stat },
        Stat { children: 0, ..stat },
        Stat { children_zxid: 0, ..stat },
    ];
    let refused = wrong.map(|wrong| ("/n", -1, wrong, Err(Code::BadVersion)));
    for (path, version, stat, expected) in [
        ("/n", -1, ANY, Ok(())),
        ("/n", 1, stat, Ok(())),
        ("/n", 0, stat, Err(Code::BadVersion)),
        ("/n", -1, Stat { children: 1, ..ANY }, Ok(())),
        ("/m", -1, ANY, Err(Code::NoNode)),
        ("/closed", -1, ANY, Err(Code::NoAuth)),
        ("n", -1, ANY, Err(Code::BadArguments)),
    ]
    .into_iter()
    .chain(refused)
    {
        let answer = fixture.ask(session, OpCode::CheckStat, &check_stat(path, version, &stat));
        assert_eq!(answer, expected.map(|()| Bytes::new()).map_err(code), "{path} {version} {stat:?}");
    }
    let operations = [
        (OpCode::CheckStat, check_stat("/n", 1, &ANY)),
        (OpCode::CheckStat, check_stat("/n", -1, &wrong[0])),
        (OpCode::TryRemove, path_and_number("/n/e", -1)),
    ];
    let reply = fixture.ask(session, OpCode::Multi, &multi(&operations)).expect("the failure is in the results");
    assert_eq!(failures(&reply), [Code::Ok, Code::BadVersion, Code::RuntimeInconsistency].map(code));
}

#[test]
fn what_need_not_be_there_can_be_removed() {
    let (mut fixture, session) = Fixture::new();
    for path in ["/n", "/p", "/p/x"] {
        fixture.create(session, path, 0).unwrap();
    }
    protect(&mut fixture, session, "/closed", permission::ALL & !permission::DELETE);
    for (path, version, expected) in [
        ("/n", 1, Err(Code::BadVersion)),
        ("/n", 0, Ok(())),
        ("/n", 0, Ok(())),
        ("/none/none", -1, Ok(())),
        ("/p", -1, Err(Code::NotEmpty)),
        ("/closed/x", -1, Err(Code::NoAuth)),
        ("/", -1, Err(Code::BadArguments)),
        ("/zookeeper/config", -1, Err(Code::BadArguments)),
    ] {
        let answer = ask(&mut fixture, session, OpCode::TryRemove, path, version);
        assert_eq!(answer, expected.map_err(code), "{path} {version}");
    }
    assert_eq!(fixture.stat("/n"), None);
}

#[test]
fn a_subtree_is_removed_whole_or_not_at_all() {
    let (mut fixture, session) = Fixture::new();
    for path in ["/t", "/t/a", "/t/a/b", "/t/a/c", "/t/d", "/tail"] {
        fixture.create(session, path, 0).unwrap();
    }
    fixture.create(session, "/t/d/e", EPHEMERAL).unwrap();
    for (path, limit, expected) in [
        ("/t", 0, Code::NotEmpty),
        ("/t", 5, Code::NotEmpty),
        ("/none", 9, Code::NoNode),
        ("/none/none", 9, Code::NoNode),
        ("/", -1, Code::BadArguments),
        ("/zookeeper", -1, Code::BadArguments),
    ] {
        assert_eq!(
            ask(&mut fixture, session, OpCode::RemoveRecursive, path, limit),
            Err(code(expected)),
            "{path} {limit}"
        );
        assert_eq!(fixture.stat("/t").unwrap().children, 2);
    }
    assert_eq!(ask(&mut fixture, session, OpCode::RemoveRecursive, "/t", 6), Ok(()));
    for path in ["/t", "/t/a", "/t/a/b", "/t/d/e"] {
        assert_eq!(fixture.stat(path), None, "{path}");
    }
    assert!(fixture.stat("/tail").is_some(), "a name that begins alike is no child");
    // The largest number there is, without a sign.
    assert_eq!(ask(&mut fixture, session, OpCode::RemoveRecursive, "/tail", -1), Ok(()));
}

#[test]
fn a_subtree_stays_if_one_node_of_it_may_not_be_deleted() {
    let (mut fixture, session) = Fixture::new();
    fixture.create(session, "/t", 0).unwrap();
    protect(&mut fixture, session, "/t/closed", permission::ALL & !permission::DELETE);
    // Without children its own list says nothing about its end.
    assert_eq!(ask(&mut fixture, session, OpCode::RemoveRecursive, "/t/closed", 9), Ok(()));
    protect(&mut fixture, session, "/t/closed", permission::ALL & !permission::DELETE);
    fixture.create(session, "/t/closed/x", 0).unwrap();
    for path in ["/t", "/t/closed", "/t/closed/x"] {
        assert_eq!(ask(&mut fixture, session, OpCode::RemoveRecursive, path, 9), Err(code(Code::NoAuth)), "{path}");
        assert!(fixture.stat("/t/closed/x").is_some());
    }
}

#[test]
fn operations_of_keeper_within_a_transaction() {
    let (mut fixture, session) = Fixture::new();
    let operations = [
        (OpCode::CheckNotExists, path_and_number("/t", -1)),
        (OpCode::CreateIfNotExists, create("/t", 0)),
        (OpCode::CreateIfNotExists, create("/t", 0)),
        (OpCode::Create, create("/t/x", 0)),
        (OpCode::TryRemove, path_and_number("/t/none", -1)),
        (OpCode::RemoveRecursive, path_and_number("/t", 2)),
    ];
    let reply = fixture.ask(session, OpCode::Multi, &multi(&operations)).unwrap();
    let mut reader = Reader::new(&reply);
    for (number, path) in
        [(501, None), (502, Some("/t")), (502, Some("/t")), (1, Some("/t/x")), (505, None), (503, None)]
    {
        assert_eq!((reader.int(), reader.boolean(), reader.int()), (Ok(number), Ok(false), Ok(0)));
        if let Some(path) = path {
            assert_eq!(reader.string().unwrap(), path);
        }
    }
    assert_eq!((reader.int(), reader.boolean(), reader.int()), (Ok(-1), Ok(true), Ok(-1)));
    assert_eq!((fixture.stat("/t"), reader.rest()), (None, &b""[..]));

    let operations = [
        (OpCode::CreateIfNotExists, create("/t", 0)),
        (OpCode::CheckNotExists, path_and_number("/t", -1)),
        (OpCode::RemoveRecursive, path_and_number("/t", 2)),
    ];
    let reply = fixture.ask(session, OpCode::Multi, &multi(&operations)).expect("the failure is in the results");
    assert_eq!(failures(&reply), [Code::Ok, Code::NodeExists, Code::RuntimeInconsistency].map(code));
    assert_eq!(fixture.stat("/t"), None);
}

#[test]
fn what_keeper_announces_can_be_read_but_is_in_no_list() {
    let (mut fixture, session) = Fixture::new();
    let data = |fixture: &Fixture, path| {
        let read = ReadContext { state: &fixture.state, identities: &[], keeper_request_bytes: 0 }.data(path)?;
        let mut reader = Reader::new(&read);
        let data = reader.buffer().unwrap().unwrap().to_vec();
        assert_eq!(Stat::read(&mut reader).unwrap().data_length as usize, data.len());
        Ok::<_, Code>(data)
    };
    assert_eq!(data(&fixture, "/keeper/feature_flags"), Ok(vec![0b1111_1110, 0b1111_0010]));
    assert_eq!(data(&fixture, "/keeper/api_version"), Ok(b"3".to_vec()));
    assert_eq!(data(&fixture, "/keeper/availability_zone"), Err(Code::NoNode));
    let read_context = ReadContext { state: &fixture.state, identities: &[], keeper_request_bytes: 0 };
    assert!(read_context.exists("/keeper/feature_flags").is_ok());
    let root = read_context.children("/", usize::MAX).unwrap();
    assert_eq!(Reader::new(&root).strings().unwrap(), ["zookeeper"]);

    // Whoever has nodes of his own there is told to create the parent first, and finds them.
    assert_eq!(fixture.create(session, "/keeper/app", 0), Err(code(Code::NoNode)));
    assert_eq!(
        ReadContext { state: &fixture.state, identities: &[], keeper_request_bytes: 0 }.exists("/keeper"),
        Err(Code::NoNode)
    );
    fixture.create(session, "/keeper", 0).unwrap();
    fixture.create(session, "/keeper/app", 0).unwrap();
    fixture.create(session, "/keeper/feature_flags", 0).unwrap();
    assert_eq!(data(&fixture, "/keeper/feature_flags"), Ok(Vec::new()));
}
