//! RESP and PostgreSQL against the real servers: logins, values, outcomes and mistakes in the file.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tally_history::{Line, Outcome, RequestRecord, RunReader, read_history};

use super::overtime::passes_by_rehearsal_and_overtime;
use super::program::{Done, Sandbox, installed, service_turn};

/// Runs the tables of an experiment with a second of load.
pub(crate) fn run(sandbox: &Sandbox, tables: &str) -> Done {
    let _turn = service_turn();
    let head = "version = 1\nname = 'x'\nphases = { warmup = '0s', measure = '1s', drain = '10s' }";
    sandbox.tally(&[
        "run",
        "-v",
        &sandbox.write("x.toml", &format!("{head}\n{tables}")),
    ])
}

/// The requests of one load in the latest run, by their number.
pub(crate) fn requests(sandbox: &Sandbox, load: u16) -> Vec<RequestRecord> {
    let trials = RunReader::open(&sandbox.path("runs"), "latest")
        .unwrap()
        .trials()
        .unwrap();
    let mut records = Vec::new();
    read_history(&trials[0].history_path(), &[], |line| match line {
        Line::Request(record) if record.op.load == load => records.push(record.clone()),
        _ => {}
    })
    .unwrap();
    records.sort_by_key(|record| record.op.id);
    assert!(!records.is_empty());
    records
}

/// Fails unless the output has `text`, however its lines are wrapped.
#[track_caller]
pub(crate) fn says(done: &Done, text: &str) {
    let words: Vec<&str> = done
        .out
        .split_whitespace()
        .chain(done.err.split_whitespace())
        .collect();
    assert!(
        words.join(" ").contains(text),
        "no `{text}` in:\n{}\n{}",
        done.out,
        done.err
    );
}

/// Sends each request as a load with a check, and compares the outcome and the error code.
pub(crate) fn expect_outcomes(sandbox: &Sandbox, target: &str, cases: &[(&str, &str, Outcome, &str)]) {
    sandbox.write(
        "rows.jsonl",
        r#"{"text": "it's \"\u00e4\"; {x},\\ \r\nFLUSHALL --", "none": null}"#,
    );
    let mut tables = target.to_owned();
    for (index, (request, that, ..)) in cases.iter().enumerate() {
        tables += &format!(
            "\n[[load]]\nname = 'l{index}'\nrate = '4/s'\ndata = 'rows.jsonl'\nrequest = {request:?}"
        );
        tables += &format!("\n[[check]]\nname = 'c{index}'\nload = 'l{index}'\nthat = {that:?}");
    }
    run(sandbox, &tables);
    for (load, (request, _, outcome, code)) in (0..).zip(cases) {
        for RequestRecord { done, .. } in requests(sandbox, load) {
            assert_eq!(
                (
                    done.outcome,
                    done.status
                        .map_or_else(|| "OK".to_owned(), |status| status.to_string())
                ),
                (*outcome, (*code).to_owned()),
                "{request}: {done:?}"
            );
        }
    }
}

pub(crate) const OK: &str = "status == 'OK'";
const REDIS: &str = "[target]\nprotocol = 'redis'\ndatabase = '3'\npassword = 'sesame-1234'\n\
    command = ['redis-server', '--bind', '127.0.0.1', '--port', '{{ port }}', '--save', '', '--requirepass', 'sesame-1234']\n";

#[test]
fn redis_replies_decide_the_outcome() {
    if !installed(&["redis-server"]) {
        return;
    }
    let sandbox = Sandbox::new();
    let cases = [
        ("ECHO {{ row.text }}", "body == row.text", Outcome::Ok, "OK"),
        (
            "SET {{ id }} 1\nGET {{ id }}",
            "json('$[1]') == 1",
            Outcome::Ok,
            "OK",
        ),
        ("GET none", "body == null", Outcome::Ok, "OK"),
        ("CLIENT INFO", "body contains 'db=3'", Outcome::Ok, "OK"),
        (
            "MULTI; SET {{ id }} {{ n }}; GET {{ id }}; EXEC",
            "json('$[3][1]') == n",
            Outcome::Ok,
            "OK",
        ),
        ("SET k v; WAIT 1 1", OK, Outcome::Unknown, "UNCONFIRMED"),
        ("MULTI; SET k v; NONSENSE; EXEC", OK, Outcome::Fail, "ERR"),
        ("SET k v; LPOP k", OK, Outcome::Unknown, "WRONGTYPE"),
        (
            "SET k v; LPOP k",
            "status == 'WRONGTYPE'",
            Outcome::Ok,
            "WRONGTYPE",
        ),
    ];
    expect_outcomes(&sandbox, REDIS, &cases);
    assert!(!stored(&sandbox).contains("sesame-1234"));
}

#[test]
fn a_wrong_password_ends_the_wait() {
    if !installed(&["redis-server"]) {
        return;
    }
    let target = REDIS.replacen("sesame", "barley", 1);
    let done = run(
        &Sandbox::new(),
        &format!("{target}ready_timeout = '1h'\n[[load]]\nname = 'a'\nrate = '9/s'\nrequest = 'PING'"),
    )
    .expect(6);
    for text in ["WRONGPASS", "`password`", "Ready to accept connections"] {
        says(&done, text);
    }
}

#[test]
fn a_redis_user_needs_no_commands_but_those_of_the_load() {
    if !installed(&["redis-server"]) {
        return;
    }
    let port = tally_programs::reserve_port().unwrap();
    let target = format!(
        "[target]\nurl = 'redis://ann:se%40same@127.0.0.1:{port}/0'\ncommand = ['redis-server', '--bind', '127.0.0.1', \
        '--port', '{port}', '--save', '', '--user', 'ann', 'on', '>se@same', '~*', '+get']"
    );
    expect_outcomes(
        &Sandbox::new(),
        &target,
        &[("GET k", "body == null", Outcome::Ok, "OK")],
    );
}

/// All that the runs have stored as text, with the logs of their programs.
fn stored(sandbox: &Sandbox) -> String {
    let files = sandbox.files("runs").into_iter();
    files
        .filter_map(|file| std::fs::read_to_string(file).ok())
        .collect()
}

/// The target for a PostgreSQL server with this authentication method; none if it is not installed.
pub(crate) fn postgres(sandbox: &Sandbox, method: &str) -> Option<String> {
    let debian = std::fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    let bin: PathBuf = debian
        .map(|version| version.path().join("bin/"))
        .max()
        .unwrap_or_default();
    let bin = bin.display();
    std::fs::set_permissions(sandbox.path(""), std::fs::Permissions::from_mode(0o755)).unwrap();
    let target = r"
[[program]]
name = 'db'
user = 'nobody'
files.pw = 'sesame 1234'
init = [['BINinitdb', '-D', '{{ folder }}/d', '-U', 'ann', '-E', 'UTF8', '--no-locale', '-N', '-A', 'METHOD', '--pwfile', '{{ folder }}/pw']]
command = ['BINpostgres', '-D', '{{ folder }}/d', '-h', '127.0.0.1', '-p', '{{ port }}', '-k', '', '-F']
setup = ['CREATE TABLE t (id text UNIQUE DEFERRABLE INITIALLY DEFERRED)']
[target]
program = 'db'
protocol = 'postgres'
username = 'ann'
password = 'sesame 1234'
database = 'postgres'
ready_timeout = '60s'
";
    installed(&[&format!("{bin}initdb")])
        .then(|| target.replace("BIN", &bin.to_string()).replace("METHOD", method))
}

#[test]
fn postgres_sqlstates_decide_the_outcome() {
    let sandbox = Sandbox::new();
    let Some(target) = postgres(&sandbox, "scram-sha-256") else {
        return;
    };
    let cases = [
        (
            "SELECT {{ row.text }}, {{ row.none }}::int AS b",
            "json('$.value') == row.text && json('$.rows[0].b') == null",
            Outcome::Ok,
            "OK",
        ),
        (
            "SELECT ARRAY[{{ row.text }}, NULL, '']",
            "json('$.value[0]') == row.text && json('$.value[1]') == null && count('$.value') == 3",
            Outcome::Ok,
            "OK",
        ),
        (
            "SELECT true, 'NaN'::float AS f, ARRAY[[1], [2]] AS a FROM generate_series(1, 3)",
            "json('$.value') == true && json('$.rows[2].a[1][0]') == 2",
            Outcome::Ok,
            "OK",
        ),
        (
            "BEGIN; INSERT INTO t VALUES ('k{{ n }}'); DELETE FROM t WHERE id = 'k' || {{ n }}; COMMIT",
            "json('$[2].count') == 1",
            Outcome::Ok,
            "OK",
        ),
        (
            "BEGIN; INSERT INTO t VALUES ('a'); SELECT 1 / 0; COMMIT",
            OK,
            Outcome::Fail,
            "22012",
        ),
        ("INSERT INTO t VALUES ('b'); SELEC", OK, Outcome::Fail, "42601"),
        (
            "INSERT INTO t VALUES ({{ id }}), ({{ id }})",
            OK,
            Outcome::Fail,
            "23505",
        ),
        (
            "SELECT extract(day FROM interval '{{ n }} days')::int",
            "json('$.value') == n",
            Outcome::Ok,
            "OK",
        ),
        (
            r#"SELECT jsonb '{"a": "{{ row.text }}", "b": {{ row.none }}}'"#,
            "json('$.value.a') == row.text && json('$.value.b') == null",
            Outcome::Ok,
            "OK",
        ),
        // None of the failed requests has left a row.
        ("TABLE t", "json('$.count') == 0", Outcome::Ok, "OK"),
        ("BEGIN; COMMIT; SELECT 1 / 0", OK, Outcome::Unknown, "22012"),
        (
            "SELECT pg_terminate_backend(pg_backend_pid())",
            OK,
            Outcome::Unknown,
            "57P01",
        ),
    ];
    expect_outcomes(&sandbox, &target, &cases);
}

/// With OpenSSL before 3.2, this certificate is X.509 version 1.
#[test]
fn postgres_logs_in_with_md5_over_tls_by_a_url_from_the_environment() {
    let sandbox = Sandbox::new();
    let Some(target) = postgres(&sandbox, "md5").filter(|_| installed(&["openssl"])) else {
        return;
    };
    let port = tally_programs::reserve_port().unwrap();
    let certificate = "/pw'], ['sh', '-c', 'cd {{ folder }}/d && openssl req -x509 -newkey ed25519 -nodes -subj /CN=db \
        -keyout server.key -out server.crt']]";
    let (program, _) = target.split_once("[target]").unwrap();
    let program = program
        .replace("/pw']]", certificate)
        .replace("'-F']", &format!("'-F', '-l']\nports.sql = {port}"));
    let file = format!(
        "version = 1\nname = 'x'\nphases = {{ warmup = '0s', measure = '1s', drain = '10s' }}\n{program}\n\
        [target]\nurl = '{{{{ env.DATABASE_URL }}}}'\nready_timeout = '60s'\n\
        [[load]]\nname = 'a'\nrate = '4/s'\n\
        request = \"SELECT ssl AND current_setting('work_mem') = '5MB' FROM pg_stat_ssl WHERE pid = pg_backend_pid()\"\n\
        [[check]]\nname = 'c'\nthat = \"json('$.value') == true\""
    );
    let url = format!(
        "postgresql://ann:sesame%201234@127.0.0.1:{port}/postgres?sslmode=prefer&options=-cwork_mem%3D5MB"
    );
    let _turn = service_turn();
    let arguments = ["run", "-v", &sandbox.write("x.toml", &file)];
    let done = sandbox
        .start_with(&arguments, &[("DATABASE_URL", Path::new(&url))])
        .wait();
    says(&done, " 0 failed a check");
    assert!(
        requests(&sandbox, 0)
            .iter()
            .all(|record| record.done.outcome == Outcome::Ok)
    );
    assert!(!stored(&sandbox).contains("sesame%201234"));
}

/// Each load has more connections than the pool has sessions. The pooler has no TLS, so `prefer` falls back.
#[test]
fn behind_pgbouncer_each_request_runs_its_own_statement() {
    let sandbox = Sandbox::new();
    let Some(target) = postgres(&sandbox, "trust").filter(|_| installed(&["/usr/sbin/pgbouncer"])) else {
        return;
    };
    let port = tally_programs::reserve_port().unwrap();
    let pooler = format!(
        "[[program]]\nname = 'pool'\nuser = 'nobody'\nports.sql = {port}\ncommand = ['/usr/sbin/pgbouncer', '{{{{ folder }}}}/ini']\n\
        files.ini = \"\"\"\n[databases]\npostgres = host=127.0.0.1 port={{{{ port.db }}}} user=ann\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
        listen_port = {port}\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\ndefault_pool_size = 3\n\"\"\"\n\
        [target]\nurl = 'postgres://127.0.0.1:{port}?sslmode=prefer'"
    );
    let mut tables = target
        .replace("setup =", "# ")
        .replace("[target]\nprogram = 'db'", &pooler);
    for name in ["a", "b"] {
        tables += &format!(
            "[[load]]\nname = '{name}'\nusers = 4\nthink = '0s..10ms'\n\
            request = \"BEGIN; SELECT '{name}' FROM pg_sleep(0.005); COMMIT\"\n\
            [[check]]\nname = '{name}'\nload = '{name}'\nthat = \"json('$[1].value') == '{name}'\"\n"
        );
    }
    says(&run(&sandbox, &tables), " 0 failed a check");
    for record in (0..2).flat_map(|load| requests(&sandbox, load)) {
        assert_eq!(record.done.outcome, Outcome::Ok, "{record:?}");
    }
}

/// The standby never comes, so every commit waits. Only those of the second load are cancelled, by the third.
#[test]
#[ignore = "long: run with --ignored"]
fn a_timeout_cancels_a_statement_but_not_the_wait_for_a_standby() {
    let sandbox = Sandbox::new();
    let Some(target) = postgres(&sandbox, "trust") else {
        return;
    };
    let target = target
        .replace("'-F']", "'-F', '-c', 'synchronous_standby_names=absent']")
        .replace("setup =", "# ");
    let cancel = "SELECT pg_sleep(1); SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query ~ 'hurried'";
    let mut tables = format!("{target}timeout = '4s'\n");
    for (name, request) in [
        ("patient", "CREATE TABLE patient_{{ n | raw }} ()"),
        ("hurried", "CREATE TABLE hurried_{{ n | raw }} ()"),
        ("cancel", cancel),
        ("slow", "SELECT pg_sleep(600); SELECT 1"),
    ] {
        tables += &format!("[[load]]\nname = '{name}'\nrate = '4/s'\nrequest = {request:?}\n");
    }
    run(&sandbox, &tables);
    let hurried = requests(&sandbox, 1);
    assert!(hurried.iter().all(|record| record.done.outcome != Outcome::Ok));
    assert!(
        hurried
            .iter()
            .any(|record| record.done.code.as_deref() == Some("UNCONFIRMED"))
    );
    // The journal and the report repeat lines of the log.
    let files = sandbox.files("runs").into_iter();
    let log: String = files
        .filter(|file| file.extension().is_some_and(|extension| extension == "log"))
        .map(|file| std::fs::read_to_string(file).unwrap())
        .collect();
    assert!(log.contains("ERROR:  canceling statement due to user request"));
    assert!(log.matches("WARNING:  canceling wait").count() <= hurried.len());
}

#[test]
fn keys_of_another_protocol_are_refused_with_their_place() {
    let valid = format!(
        "{REDIS}[[load]]\nname = 'a'\nrate = '9/s'\nrequest = 'PING'\n[[check]]\nname = 'c'\nthat = 'body == 1'"
    );
    for (from, to, message) in [
        ("body == 1", "status == 200", "a status is a name"),
        ("'redis'", "'postgres'", "json('$.value')"),
        ("'PING'", "'PING'\nbody = 'x'", "only applies to HTTP"),
        ("'PING'", "'SUBSCRIBE x'", "`SUBSCRIBE` is not supported"),
        (
            "'PING'",
            "'MULTI; SET k v; WAIT 1 9; EXEC'",
            "put it after `EXEC`",
        ),
        (
            "'3'",
            "'3'\nurl = '{{ env.TALLY_UNSET }}'",
            "has no `TALLY_UNSET`",
        ),
        ("'3'", "'{{ n }}'", "the same for all requests"),
        ("'3'", "'3'\nfollow = 'leader'", "without a cluster"),
        ("'3'", "'3'\nurl = 'http://127.0.0.1:1'", "another protocol"),
    ] {
        let done = run(&Sandbox::new(), &valid.replacen(from, to, 1)).expect(2);
        says(&done, message);
        says(&done, "x.toml:");
    }
}

#[test]
fn redis_has_a_rehearsal_and_an_overtime_also_with_agents() {
    if !installed(&["redis-server"]) {
        return;
    }
    let target = REDIS.replace(
        "'--save', ''",
        "'--dir', '{{ folder }}', '--appendonly', 'yes', '--appendfsync', 'always'",
    );
    for flags in [&[][..], &["--agents", "2"]] {
        let read = "request = 'GET {{ id }}'\nthat = 'body == n'";
        passes_by_rehearsal_and_overtime(
            &Sandbox::new(),
            &target,
            "request = 'SET {{ id }} {{ n }}'",
            read,
            flags,
        );
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn postgres_has_a_rehearsal_and_an_overtime() {
    let sandbox = Sandbox::new();
    let Some(target) = postgres(&sandbox, "trust") else {
        return;
    };
    let read = "request = 'SELECT id FROM t WHERE id = {{ id }}'\nthat = \"json('$.value') == id\"";
    passes_by_rehearsal_and_overtime(
        &sandbox,
        &target,
        "request = 'INSERT INTO t VALUES ({{ id }})'",
        read,
        &[],
    );
}
