//! Keys of loads with a model: for each, what is changed in the file.

const HTTP: &str = r#"
version = 1
name = "models"
phases = { measure = "10s" }
target = { url = "http://127.0.0.1:8080" }
[[load]]
name = "a"
rate = "5/s"
model = "register"
write = "PUT /write/{{ key }}/{{ value }}"
read = { request = "POST /read/{{ key }}" }
[[load]]
name = "b"
rate = "5/s"
model = "set"
add = "PUT /add/{{ key }}/{{ value }}"
read = "GET /{{ key }}"
[[load]]
name = "c"
rate = "5/s"
model = "queue"
enqueue = "POST /enqueue/{{ value }}"
dequeue = { request = "POST /dequeue" }
[[load]]
name = "d"
rate = "5/s"
model = "lock"
acquire = { request = "POST /acquire", applied = "status == 200" }
release = "POST /release"
[[load]]
name = "e"
rate = "5/s"
model = "append"
transaction = "POST /transaction/{{ value }}"
[[load]]
name = "f"
rate = "5/s"
model = "bank"
write = "PUT /{{ key }}/{{ account }}/{{ value }}"
transfer = "POST /transfer/{{ key }}/{{ from }}/{{ to }}/{{ value }}"
read = "GET /{{ key }}"
"#;

const RESP: &str = r#"
version = 1
name = "models"
phases = { measure = "10s" }
target = { url = "redis://127.0.0.1:6379" }
[[load]]
name = "a"
rate = "5/s"
model = "append"
begin = "MULTI"
read = "LRANGE {{ key }} 0 -1"
append = "RPUSH {{ key }} {{ value }}"
commit = "EXEC"
"#;

const READ: &str = "/read/{{ key }}\"";

/// A key, a text of the file, and what is inserted after it.
const ROWS: &[(&str, &str, &str)] = &[
    ("load.read", "/read", "2"),
    ("load.read.request", "/read", "2"),
    ("load.read.headers", READ, ", headers.a = 'b'"),
    ("load.read.body", READ, ", body = 'b'"),
    ("load.read.body_file", READ, ", body_file = 'b'"),
    ("load.read.form", READ, ", form.a = 'b'"),
    (
        "load.read.multipart",
        READ,
        ", multipart = [{ name = 'a', value = 'b' }]",
    ),
    ("load.read.value", READ, ", value = 'size'"),
    // All operations share one table, which is listed under the first.
    ("load.read.applied", "== 200", " && size > 0"),
    ("load.read.capture", "/dequeue\"", ", capture = 'body'"),
    ("load.write", "/write", "2"),
    (
        "load.cas",
        "\"register\"",
        "\ncas = { request = 'PUT /{{ key }}/{{ expected }}/{{ value }}', applied = 'body' }",
    ),
    ("load.delete", "\"register\"", "\ndelete = 'DELETE /{{ key }}'"),
    ("load.keys", "\"register\"", "\nkeys = 9"),
    ("load.values", "\"register\"", "\nvalues = 9"),
    ("load.add", "/add", "2"),
    ("load.writes_per_key", "\"set\"", "\nwrites_per_key = 9"),
    ("load.read_your_writes", "\"set\"", "\nread_your_writes = true"),
    ("load.enqueue", "/enqueue", "2"),
    ("load.dequeue", "/dequeue", "2"),
    ("load.ack", "\"queue\"", "\nack = 'POST /'"),
    ("load.delivery", "\"queue\"", "\ndelivery = 'exactly-once'"),
    ("load.fifo", "\"queue\"", "\nfifo = true"),
    ("load.acquire", "/acquire", "2"),
    ("load.release", "/release", "2"),
    ("load.prepare", "\"lock\"", "\nprepare = 'POST /'"),
    ("load.renew", "\"lock\"", "\nrenew = 'POST /'"),
    ("load.hold", "\"lock\"", "\nhold = '1s'"),
    ("load.lease", "\"lock\"", "\nlease = '1s'"),
    ("load.transaction", "/transaction", "2"),
    ("load.transfer", "/transfer", "2"),
    ("load.isolation", "\"append\"", "\nisolation = 'read-committed'"),
    ("load.append", "RPUSH", "X"),
    ("load.begin", "MULTI", "; PING"),
    ("load.commit", "EXEC", "; WAIT 1 100"),
];

pub(crate) fn pairs() -> impl Iterator<Item = (&'static str, String, String)> {
    let rows = ROWS.iter().map(|(key, text, more)| {
        let file = if HTTP.contains(text) { HTTP } else { RESP };
        (
            *key,
            file.to_owned(),
            file.replacen(text, &format!("{text}{more}"), 1),
        )
    });
    rows.chain([(
        "load.model",
        HTTP.to_owned(),
        HTTP.replace("register\"\nwrite", "set\"\nadd"),
    )])
}
