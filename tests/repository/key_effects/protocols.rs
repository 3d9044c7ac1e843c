//! Keys of protocols outside the HTTP family, and of routing: for each, what is changed in the file.

/// A file that loads a Redis cluster.
pub(crate) const FILE: &str = r#"
version = 1
name = "kv"
phases = { measure = "10s" }
program = [{ name = "kv", count = 2, command = ["./kv", "{{ port }}"], roles.leader = "ROLE" }]
target = { program = "kv", protocol = "redis" }
load = [{ name = "set", rate = "20/s", request = "SET {{ id }} 1" }]
check = [{ name = "kept", when = "after", request = "GET {{ id }}", that = "json('$') == 1", nodes = "any" }]
"#;

/// Each row has a key, and the text replacement in the file that changes it.
pub(crate) const KEYS: &[(&str, &str, &str)] = &[
    ("target.protocol", "redis", "postgres"),
    ("target.username", "protocol", "username = 'a', protocol"),
    ("target.password", "protocol", "password = 'a', protocol"),
    ("target.database", "protocol", "database = '1', protocol"),
    ("target.follow", "protocol", "follow = 'leader', protocol"),
    ("target.driver", "protocol = \"redis\"", "driver = ['./driver']"),
    ("check.nodes", "any", "all"),
];
