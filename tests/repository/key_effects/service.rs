//! Keys of experiments with a service of the user's own: for each, what is changed in the file.

/// A file with every key, as far as they go together.
pub(crate) const FILE: &str = r#"
version = 1
name = "orders"
phases = { warmup = "1s", measure = "10s", drain = "10s" }
[target]
command = ["./orders"]
environment = { A = "1" }
working_dir = "here"
ready = "GET /healthz"
ready_timeout = "3s"
headers = { x-a = "1" }
timeout = "3s"
attempts = 2
connections = 9
[[program]]
name = "store"
command = ["./store"]
environment = { B = "1", C = "{{ port.service }}" }
working_dir = "there"
[[load]]
name = "create"
pattern = "constant"
rate = "20/s"
data = "users.csv"
rows = "random"
request = "POST /orders"
headers = { x-b = "1" }
body = "b"
[[load]]
name = "browse"
pattern = "constant"
rate = "5/s"
[[load.requests]]
request = "GET /x"
headers = { x-d = "1" }
body = "e"
[[load]]
name = "keys"
pattern = "constant"
rate = "4/s"
request = "PUT /k"
[[load]]
name = "reader"
pattern = "closed"
users = 1
request = "GET /k3"
[[scrape]]
url = "/metrics"
metric.jobs = "waiting"
[[check]]
name = "created"
that = "status == 201"
load = "create"
[[check]]
name = "kept"
when = "after"
request = "GET /orders/{{ id }}"
headers = { x-c = "1" }
body = "c"
count = "count('$.items')"
within = "3s"
read_your_writes = true
that = "status == 200"
[[fault]]
name = "crash"
kind = "kill"
program = "store"
at = "2s"
for = "2s"
[[fault]]
name = "far"
kind = "slow"
delay = "50ms"
jitter = "5ms"
bandwidth = "64KiB"
loss = 0.01
direction = "upstream"
at = "5s"
for = "1s"
[[fault]]
name = "full"
kind = "command"
do = ["./fill"]
undo = ["./empty"]
proof = ["./look"]
at = "7s"
for = "1s"
[[fault]]
name = "small"
kind = "memory"
limit = "64MiB"
at = "9s"
for = "1s"
[[expect]]
that = "responses > 0"
[[fault]]
name = "deploy"
kind = "stop"
program = ["store", "spare"]
pick = "all"
at = "500ms"
for = "100ms"
[[fault]]
name = "blackout"
kind = "power-loss"
program = "disk"
on = "write"
at = "500ms"
for = "100ms"
names = 'ordered'
state = 'torn'
[[fault]]
name = "cramped"
kind = 'disk-full'
program = 'disk'
on = 'write'
short = true
at = '700ms'
for = '10ms'
[[program]]
name = "spare"
command = ["./spare"]
[[program]]
name = "disk"
command = ["./disk", "{{ folder }}"]
[safety]
max_rate = "100/s"
hosts = ["a.example"]
"#;

/// Each row has a key, and the text replacement in the file that changes it.
#[rustfmt::skip]
pub(crate) const KEYS: &[(&str, &str, &str)] = &[
    ("target.url", "command = [\"./orders\"]\nenvironment = { A = \"1\" }\nworking_dir = \"here\"", "url = \"http://127.0.0.1:8080\""),
    ("target.command", "./orders", "./other"),
    ("target.environment", "A = \"1\"", "A = \"2\""),
    ("target.working_dir", "\"here\"", "\"elsewhere\""),
    ("target.ready", "/healthz", "/"),
    ("target.ready_timeout", "ready_timeout = \"3s\"", "ready_timeout = \"4s\""),
    ("target.headers", "x-a = \"1\"", "x-a = \"2\""),
    ("target.error", "attempts = 2", "attempts = 2\nerror = \"json('$.errors')\""),
    ("target.http", "attempts = 2", "attempts = 2\nhttp = \"2\""),
    ("target.ca", "attempts = 2", "attempts = 2\nca = \"ca.pem\""),
    ("target.cert", "attempts = 2", "attempts = 2\ncert = \"c.pem\"\nkey = \"k.pem\""),
    ("target.key", "attempts = 2", "attempts = 2\ncert = \"c.pem\"\nkey = \"l.pem\""),
    ("target.insecure", "attempts = 2", "attempts = 2\ninsecure = true"),
    ("target.timeout", "timeout = \"3s\"", "timeout = \"4s\""),
    ("target.attempts", "attempts = 2", "attempts = 3"),
    ("target.connections", "connections = 9", "connections = 8"),
    ("target.preconnect", "connections = 9", "connections = 9\npreconnect = 2"),
    ("target.threads", "connections = 9", "connections = 9\nthreads = 2"),
    ("target.redirects", "attempts = 2", "attempts = 2\nredirects = 3"),
    ("target.connect_to", "attempts = 2", "attempts = 2\nurl = \"http://a\"\nconnect_to = \"127.0.0.1:81\""),
    ("target.max_response", "attempts = 2", "attempts = 2\nmax_response = \"2MiB\""),
    ("program", "[[program]]", "[[program]]\nname = \"more\"\ncommand = [\"./more\"]\n[[program]]"),
    ("program.name", "name = \"store\"\ncommand = [\"./store\"]", "name = \"other\"\ncommand = [\"./store\"]\n[[program]]\nname = \"store\"\ncommand = [\"./x\"]"),
    ("program.command", "./store", "./other"),
    ("program.environment", "B = \"1\"", "B = \"2\""),
    ("program.working_dir", "\"there\"", "\"elsewhere\""),
    ("load.request", "POST /orders", "PUT /orders"),
    ("load.requests", "body = \"e\"", "body = \"e\"\n[[load.requests]]\nrequest = \"GET /z\""),
    ("load.requests.request", "GET /x", "GET /y"),
    ("load.requests.headers", "x-d = \"1\"", "x-d = \"2\""),
    ("load.requests.body", "body = \"e\"", "body = \"f\""),
    ("load.requests.body_file", "body = \"e\"", "body_file = \"e\""),
    ("load.body_file", "body = \"b\"", "body_file = \"b\""),
    ("load.headers", "x-b = \"1\"", "x-b = \"2\""),
    ("load.body", "body = \"b\"", "body = \"d\""),
    ("load.data", "users.csv", "others.csv"),
    ("load.rows", "\"random\"", "\"queue\""),
    ("load.targets", "data = \"users.csv\"\nrows = \"random\"\nrequest = \"POST /orders\"\nheaders = { x-b = \"1\" }\nbody = \"b\"", "targets = \"t.txt\""),
    ("check", "[[check]]\nname = \"created\"", "[[check]]\nname = \"more\"\nthat = \"status == 201\"\n[[check]]\nname = \"created\""),
    ("scrape", "[[scrape]]", "[[scrape]]\nurl = '/more'\nmetric.more = 'more'\n[[scrape]]"),
    ("scrape.url", "/metrics", "/stats"),
    ("scrape.headers", "[[scrape]]", "[[scrape]]\nheaders.x-e = '1'"),
    ("scrape.every", "[[scrape]]", "[[scrape]]\nevery = '2s'"),
    ("scrape.metric", "\"waiting\"", "\"rate(waiting)\""),
    ("check.name", "\"created\"", "\"made\""),
    ("check.that", "status == 201", "status == 202"),
    ("check.load", "load = \"create\"\n", ""),
    ("check.when", "when = \"after\"\nrequest = \"GET /orders/{{ id }}\"\nheaders = { x-c = \"1\" }\nbody = \"c\"\ncount = \"count('$.items')\"\nwithin = \"3s\"\nread_your_writes = true\n", ""),
    ("check.request", "GET /orders/{{ id }}", "GET /order/{{ id }}"),
    ("check.headers", "x-c = \"1\"", "x-c = \"2\""),
    ("check.body", "body = \"c\"", "body = \"d\""),
    ("check.count", "$.items", "$.orders"),
    ("check.within", "within = \"3s\"", "within = \"4s\""),
    ("check.atomic", "read_your_writes = true", "read_your_writes = true\natomic = true"),
    ("check.read_your_writes", "read_your_writes = true", "read_your_writes = false"),
    ("fault.program", "program = \"store\"", "program = \"service\""),
    ("fault.every", "for = \"2s\"", "for = \"2s\"\nevery = \"7s\""),
    ("fault.from", "direction = \"upstream\"", "direction = \"upstream\"\nfrom = \"store\""),
    ("fault.direction", "direction = \"upstream\"", "direction = \"downstream\""),
    ("fault.delay", "delay = \"50ms\"", "delay = \"60ms\""),
    ("fault.jitter", "jitter = \"5ms\"", "jitter = \"6ms\""),
    ("fault.bandwidth", "\"64KiB\"", "\"65KiB\""),
    ("fault.loss", "loss = 0.01", "loss = 0.02"),
    ("fault.signal", "kind = \"stop\"", "kind = \"stop\"\nsignal = 'SIGINT'"),
    ("fault.grace", "kind = \"stop\"", "kind = \"stop\"\ngrace = '1s'"),
    ("fault.rolling", "kind = \"stop\"", "kind = \"stop\"\nrolling = '1s'"),
    ("fault.state", "state = 'torn'", "state = 'kept'"),
    ("fault.tear", "state = 'torn'", "state = 'torn'\ntear = 2"),
    ("fault.names", "names = 'ordered'", "names = 'any'"),
    ("fault.lost_names", "names = 'ordered'", "names = 'ordered'\nlost_names = 2"),
    ("fault.short", "short = true", "short = false"),
    ("fault.nth", "kind = \"power-loss\"", "kind = \"power-loss\"\nnth = 2"),
    ("fault.file", "kind = \"power-loss\"", "kind = \"power-loss\"\nfile = 'db'"),
    ("fault.during", "kind = \"power-loss\"", "kind = \"power-loss\"\nduring = 'recovery'"),
    ("fault.within", "kind = \"power-loss\"", "kind = \"power-loss\"\nwithin = '1s'"),
    ("fault.on", "on = \"write\"", "on = \"sync\""),
    ("fault.limit", "64MiB", "65MiB"),
    ("fault.do", "./fill", "./other"),
    ("fault.undo", "./empty", "./other"),
    ("fault.proof", "./look", "./other"),
    ("expect.load", "[[expect]]", "[[expect]]\nload = \"keys\""),
    ("expect.status", "[[expect]]", "[[expect]]\nstatus = \"2xx\""),
    ("safety.max_rate", "100/s", "200/s"),
    ("safety.hosts", "a.example", "b.example"),
];
