//! RESP, the protocol of Redis and Valkey.

use tally_clients::CodecFactory;
use tally_config::Scheme;

use super::commands::Commands;

pub(super) const RESP: Commands = Commands {
    scheme: Scheme {
        secure_names: &["rediss", "valkeys"],
        unsupported: &[
            (
                &[
                    "SUBSCRIBE",
                    "PSUBSCRIBE",
                    "SSUBSCRIBE",
                    "UNSUBSCRIBE",
                    "PUNSUBSCRIBE",
                    "SUNSUBSCRIBE",
                    "MONITOR",
                    "SYNC",
                    "PSYNC",
                    "CLIENT REPLY",
                ],
                "each command must get exactly one reply; use a `driver` for this",
            ),
            (
                &["AUTH", "HELLO", "SELECT", "RESET"],
                "requests share connections: set `username`, `password` and `database` in [target]",
            ),
        ],
        ..Scheme::new(&["redis", "valkey"], 6379)
    },
    codec: |login, _| CodecFactory::resp(login),
    probe: "PING",
    wrong_login: &["WRONGPASS", "NOAUTH"],
};
