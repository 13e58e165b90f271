//! One case: the steps of several sessions, drawn from a seed.

use conclave_e2e::zookeeper::request::{AclEntry, EXISTS, NodePath, Request, Since};
use test_kit::Random;

/// Sessions of a case.
pub(crate) const SESSIONS: usize = 4;

/// Steps that one session sends before it reads, at most.
const BURST: usize = 12;

/// What one session does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    /// Which session.
    pub(crate) session: usize,
    /// Whether it sends this without having read what it asked for before.
    pub(crate) pipelined: bool,
    /// What it does.
    pub(crate) deed: Action,
}

/// See [`Step`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// It asks.
    Ask(Request),
    /// It loses its connection and comes back with its session, to the next member of the ensemble.
    Return,
}

/// The steps of a seed.
#[must_use]
pub(crate) fn draw(seed: u64, steps: usize) -> Vec<Step> {
    let mut painter = Generator { random: Random::new(seed) };
    let mut drawn: Vec<Step> = Vec::with_capacity(steps);
    // A few nodes to begin with, so that not everything is refused.
    for name in ["", "/a", "/b", "/a/b"] {
        let access = vec![(31, "world", "anyone")];
        let place = NodePath::Below(name.to_owned());
        let request = Request::Create { opcode: 1, place, data: Some(b"x".to_vec()), access, flags: 0, ttl: 0 };
        drawn.push(Step { session: 0, pipelined: true, deed: Action::Ask(request) });
    }
    while drawn.len() < steps {
        let session = painter.random.index(SESSIONS);
        for position in 0..=painter.random.index(BURST) {
            let deed = if painter.random.one_in(150) { Action::Return } else { Action::Ask(painter.request()) };
            let is_last = matches!(&deed, Action::Return) || matches!(&deed, Action::Ask(request) if request.may_end());
            drawn.push(Step { session, pipelined: position > 0, deed });
            if is_last {
                break;
            }
        }
    }
    drawn
}

/// Draws requests.
struct Generator {
    random: Random,
}

const NAMES: [&str; 6] = ["a", "b", "c", "a0000000000", "b0000000001", "c0000000002"];
const READS: [i32; 4] = [EXISTS, 4, 8, 12];

impl Generator {
    fn request(&mut self) -> Request {
        match self.random.index(100) {
            0..=19 => self.create(),
            20..=27 => self.delete(),
            28..=37 => self.set_data(),
            38..=62 => {
                let opcode = self.random.pick(&READS);
                Request::Read { opcode, place: self.place(), watch: self.random.one_in(2) }
            }
            63..=66 => self.plain(),
            67..=70 => Request::SetAccess { place: self.place(), access: self.access(), version: self.version() },
            71..=80 => self.multi(),
            81..=83 => self.multi_read(),
            84..=91 => self.watch(),
            92..=93 => self.set_watches(),
            94 => Request::WhoAmI,
            95..=96 => self.authenticate(),
            97 => self.odd(),
            _ => self.plain(),
        }
    }

    fn place(&mut self) -> NodePath {
        if self.random.one_in(60) {
            let odd = ["relative", "/zookeeper/quota", "/zookeeper/none"];
            return NodePath::Exactly(self.random.pick(&odd).to_owned());
        }
        if self.random.one_in(60) {
            let odd = ["/", "/a/", "//a", "/a//b", "/.", "/a/..", "/a/./b", "/a\u{1}", "/\u{fffd}", "/a\u{0}b"];
            return NodePath::Below(self.random.pick(&odd).to_owned());
        }
        let mut path = String::new();
        for _ in 0..self.random.index(4) {
            path.push('/');
            let names = if self.random.one_in(4) { &NAMES[..] } else { &NAMES[..3] };
            path.push_str(names[self.random.index(names.len())]);
        }
        NodePath::Below(path)
    }

    fn data(&mut self) -> Option<Vec<u8>> {
        match self.random.index(6) {
            0 => None,
            1 => Some(Vec::new()),
            length => Some(vec![b'd'; length]),
        }
    }

    fn version(&mut self) -> i32 {
        self.random.pick(&[-1, -1, -1, 0, 0, 1, 2, -2])
    }

    fn access(&mut self) -> Vec<AclEntry> {
        const LINES: [AclEntry; 14] = [
            (31, "world", "anyone"),
            (1, "world", "anyone"),
            (3, "world", "anyone"),
            (31, "auth", ""),
            (31, "digest", "ann:XBIoQLjqSnHN6lDdIYWpuPTpOdE="),
            (17, "digest", "bob:Z5pOPwBQ7wGxBC3gl5+iV5bPjVc="),
            (31, "ip", "127.0.0.1"),
            (31, "ip", "127.0.0.0/8"),
            (31, "ip", "10.0.0.0/8"),
            (31, "ip", "nowhere"),
            (31, "world", "somebody"),
            (31, "digest", "nohash"),
            (31, "nobody", "x"),
            (0, "world", "anyone"),
        ];
        match self.random.index(12) {
            0..=6 => vec![LINES[0]],
            7 => Vec::new(),
            _ => (0..=self.random.index(2)).map(|_| self.random.pick(&LINES)).collect(),
        }
    }

    fn create(&mut self) -> Request {
        let opcode = self.random.pick(&[1, 1, 1, 15, 15, 15, 19, 21]);
        let flags = match opcode {
            19 => 4,
            21 => self.random.pick(&[5, 6]),
            _ => self.random.pick(&[0, 0, 0, 1, 2, 3]),
        };
        let flags = if self.random.one_in(40) { self.random.pick(&[4, 5, 7, -1, 0]) } else { flags };
        // So long that none runs out while a case is played.
        // Without a flag for it, a time to live below zero stops the real server.
        let ttl = if matches!(flags, 5 | 6) && self.random.one_in(10) {
            self.random.pick(&[0, -1, 1 << 41])
        } else {
            3_600_000
        };
        Request::Create { opcode, place: self.place(), data: self.data(), access: self.access(), flags, ttl }
    }

    fn delete(&mut self) -> Request {
        Request::Versioned { opcode: 2, place: self.place(), version: self.version() }
    }

    fn set_data(&mut self) -> Request {
        Request::SetData { place: self.place(), data: self.data(), version: self.version() }
    }

    fn plain(&mut self) -> Request {
        Request::Plain { opcode: self.random.pick(&[6, 6, 9, 103, 104]), place: self.place() }
    }

    fn multi(&mut self) -> Request {
        let count = self.random.index(5);
        let part = |painter: &mut Generator| match painter.random.index(10) {
            0..=4 => painter.create(),
            5..=6 => painter.delete(),
            7..=8 => painter.set_data(),
            _ => Request::Versioned { opcode: 13, place: painter.place(), version: painter.version() },
        };
        Request::Many { opcode: 14, parts: (0..count).map(|_| part(self)).collect() }
    }

    fn multi_read(&mut self) -> Request {
        let count = self.random.index(4);
        let part = |painter: &mut Generator| Request::Read {
            opcode: painter.random.pick(&[4, 8]),
            place: painter.place(),
            watch: false,
        };
        Request::Many { opcode: 22, parts: (0..count).map(|_| part(self)).collect() }
    }

    fn watch(&mut self) -> Request {
        let place = self.place();
        let opcode = self.random.pick(&[106, 106, 17, 18]);
        // Persistent or recursive; or the kinds that checkWatches and removeWatches know.
        let number = if opcode == 106 { self.random.index(2) } else { 1 + self.random.index(5) };
        Request::Watch { opcode, place, number: i32::try_from(number).expect("a small number") }
    }

    fn set_watches(&mut self) -> Request {
        let opcode = self.random.pick(&[101, 105]);
        let since = self.random.pick(&[Since::Ever, Since::Beginning, Since::Now, Since::Now]);
        let lists = std::array::from_fn(|_| (0..self.random.index(3)).map(|_| self.place()).collect());
        Request::SetWatches { opcode, since, lists }
    }

    fn authenticate(&mut self) -> Request {
        const CREDENTIALS: [&[u8]; 5] = [b"ann:secret", b"bob:word", b"ann", b"", b"super:admin"];
        let credentials = CREDENTIALS[self.random.index(CREDENTIALS.len())];
        let scheme = match self.random.index(30) {
            0 => "palm",
            1 => "ip",
            _ => "digest",
        };
        // Who may do anything hides every mistake from then on: seldom.
        let credentials =
            if credentials.starts_with(b"super") && !self.random.one_in(6) { b"ann:secret" } else { credentials };
        Request::Authenticate { scheme, credentials }
    }

    /// What no proper client sends.
    fn odd(&mut self) -> Request {
        if self.random.one_in(3) {
            return Request::Close;
        }
        let opcode = self.random.pick(&[1, 2, 3, 4, 5, 6, 7, 8, 9, 12, 14, 15, 22, 99, 103, 104, 106]);
        let body = match self.random.index(3) {
            0 => Vec::new(),
            1 => vec![0, 0, 0, 2, b'/'],
            _ => vec![0xff, 0xff, 0xff, 0xf0, 1, 2, 3],
        };
        Request::Broken { opcode, body }
    }
}
