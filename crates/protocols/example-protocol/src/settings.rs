//! The keys of the section `[counter]`. Reads no file and opens no port.

use std::time::Duration;

use frontend::ListenerSettings;
use settings::{KIB, Keys, SettingKey, seconds};

settings::section! {
    #[derive(Clone)]
    pub(crate) struct Settings {
        listener: ListenerSettings = ListenerSettings { connections: 10_000, ..ListenerSettings::new(1024) };
    }
    const OWN_KEYS: "counter" in Settings[] {
        /// Time for a client to send the rest of a line, or to read an answer.
        receive_timeout: Duration = seconds(30) => Time(seconds(1), seconds(3600));
        /// File with the password of the user `default`.
        password_file: Option<String> = None => OptionalText [Passwords];
        /// Maximum number of watches of one connection.
        watches: usize = 1000 => Count(1, 1_000_000);
    }
}

const LISTENER_KEYS: &[SettingKey<Settings>] = frontend::listener_keys!("counter", listener, {
    max_request_bytes(64, 64 * KIB): "A request is one line.",
});

pub(crate) const KEYS: Keys<Settings> = &[LISTENER_KEYS, OWN_KEYS];
