//! Tests that both implementations pass. Each includes this file as its own module.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::process::ExitStatusExt as _;
use std::sync::mpsc::channel;

use super::*;
use crate::Ready;

const BYTES: Ready = Ready::Socket { token: 7, is_closing: false };

fn ready(poller: &Poller, blocks: bool) -> Vec<Ready> {
    poller.wait(&mut Events::default(), blocks).collect()
}

/// The near and the far side of a connection.
fn connection() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let far = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    (listener.accept().unwrap().0, far)
}

#[test]
fn each_wake_up_and_each_expiry_is_reported_once() {
    let poller = Poller::new().unwrap();
    for after in [Duration::ZERO, Duration::from_millis(2), Duration::ZERO] {
        poller.wake();
        assert_eq!([ready(&poller, true), ready(&poller, false)], [vec![Ready::Woken], vec![]]);
        poller.set_timer(Duration::from_secs(3600));
        assert_eq!(ready(&poller, false), []);
        poller.set_timer(after);
        assert_eq!([ready(&poller, true), ready(&poller, false)], [vec![Ready::Timer], vec![]]);
    }
}

#[test]
fn wake_ups_without_a_waiter_never_block() {
    let poller = Poller::new().unwrap();
    (0..10_000).for_each(|_| poller.wake());
    assert_eq!([ready(&poller, true), ready(&poller, false)], [vec![Ready::Woken], vec![]]);
}

#[test]
fn unread_bytes_are_reported_again_after_a_rearm() {
    let poller = Poller::new().unwrap();
    let (near, mut far) = connection();
    far.write_all(b"x").unwrap();
    near.peek(&mut [0]).unwrap();
    poller.add(&near, 7).unwrap();
    assert_eq!([ready(&poller, true), ready(&poller, false)], [vec![BYTES], vec![]]);
    poller.rearm(&near, 7).unwrap();
    assert_eq!(ready(&poller, true), [BYTES]);
    poller.rearm(&near, 7).unwrap();
    poller.remove(&near);
    assert_eq!(ready(&poller, false), []);
    assert!(poller.rearm(&near, 7).is_err());
}

#[test]
fn the_end_behind_the_last_bytes_is_reported() {
    let poller = Poller::new().unwrap();
    let (mut near, mut far) = connection();
    far.write_all(b"x").unwrap();
    far.shutdown(Shutdown::Write).unwrap();
    poller.add(&near, 7).unwrap();
    let first = ready(&poller, true);
    near.read_exact(&mut [0]).unwrap();
    poller.finish_read(&near, 7);
    if first != [Ready::Socket { token: 7, is_closing: true }] {
        assert!(matches!(ready(&poller, true)[..], [Ready::Socket { token: 7, .. }]));
    }
    assert_eq!(near.read(&mut [0]).unwrap(), 0);
}

/// The first thread stands for one that waits for the disk after its event.
#[test]
fn a_second_waiter_gets_the_events_while_the_first_is_busy() {
    let poller = Poller::new().unwrap();
    let (mut near, mut far) = connection();
    poller.add(&near, 7).unwrap();
    for round in 0..300 {
        let (sender, reported) = channel();
        std::thread::scope(|threads| {
            for _ in 0..2 {
                threads.spawn(|| sender.send(ready(&poller, true)).unwrap());
            }
            for event in 0..2 {
                let expected = [Ready::Woken, Ready::Timer, BYTES][(round + event) % 3];
                match expected {
                    Ready::Woken => poller.wake(),
                    Ready::Timer => poller.set_timer(Duration::from_micros(100)),
                    Ready::Socket { .. } => far.write_all(b"x").unwrap(),
                }
                assert_eq!(reported.recv().unwrap(), [expected]);
                if expected == BYTES {
                    near.read_exact(&mut [0]).unwrap();
                    poller.finish_read(&near, 7);
                }
            }
        });
    }
}

#[test]
fn the_address_of_a_listener_is_not_free() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    assert!(!is_free(listener.local_addr().unwrap()));
    assert!(is_free("127.0.0.1:0".parse().unwrap()));
}

#[test]
fn an_unnamed_file_takes_synced_writes_and_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut file = unnamed_file(folder.path()).unwrap();
    file.write_all(b"x").unwrap();
    sync_data(&file).unwrap();
    sync_folder(File::open(folder.path()).unwrap()).unwrap();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    match allocate(&file, 4096) {
        Ok(()) => assert_eq!(file.metadata().unwrap().len(), 4096),
        Err(error) => assert_eq!(error, rustix::io::Errno::OPNOTSUPP),
    }
}

#[test]
fn a_name_has_one_holder() {
    let name = format!("conclave-test-{}", std::process::id());
    let held = hold_name(&name);
    assert!(held.is_some() && hold_name(&name).is_none());
    let _ =
        std::fs::remove_file(std::env::temp_dir().join(format!("{name}.{}.lock", rustix::process::geteuid().as_raw())));
}

#[test]
fn the_limit_on_open_files_never_falls() {
    let limit = || getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let before = limit();
    raise_open_files_limit().unwrap();
    assert!(limit() >= before);
}

/// The test starts itself again below a shell, and kills the shell.
#[test]
fn a_process_ends_with_its_parent() {
    const IS_CHILD: &str = "CONCLAVE_TEST_CHILD";
    if std::env::var_os(IS_CHILD).is_some() {
        end_with_parent().unwrap();
        kill_parent_and_sleep();
    }
    let test = format!("{}::a_process_ends_with_its_parent", module_path!().split_once("::").unwrap().1);
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", "\"$0\" --exact \"$1\"; exit 1"]).arg(std::env::current_exe().unwrap()).arg(test);
    // The output ends only when the child has ended too.
    let output = shell.env(IS_CHILD, "1").output().unwrap();
    assert_eq!(output.status.signal(), Some(Signal::KILL.as_raw()));
    assert!(!String::from_utf8_lossy(&output.stdout).contains("FAILED"));
}

fn kill_parent_and_sleep() -> ! {
    rustix::process::kill_process(rustix::process::getppid().unwrap(), Signal::KILL).unwrap();
    std::thread::sleep(Duration::from_secs(120));
    panic!("the process has outlived its parent");
}
