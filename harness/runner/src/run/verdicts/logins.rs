//! The laws of denials, over generated sites with expiring logins.
//!
//! A site that ends a login only after a fault or its stated lifetime is charged with no error. One that denies other logins is
//! charged with each of those denials, so it misses the default success rate. Both hold whatever an old login leaves behind, in cookies
//! or in the token of a form. A refusal that the file does not describe may leave the run undecided, but never wrong.
//! `TALLY_TEST_SEEDS=0..100000` searches further.

use std::cell::RefCell;
use std::fmt::Write as _;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_checkers::{Options, Registry};
use tally_clients::{Exchange, Response, Sent};
use tally_config::{Plan, Url};
use tally_core::FaultSpans;
use tally_history::{
    Cause, CheckResult, Contract, Line, Outcome, TrialReader, TrialWriter, Validity, read_history,
};
use tally_load::{BoundLoads, Recorder, RequestPosition, contract, iterate_while};
use tally_output::Exit;
use tally_trial::SharedWriter;

use super::laws::score::Score;
use super::seeds;
use crate::run::verdicts::census::{self, Census};

const SECOND: u64 = 1_000_000_000;
const LIFETIME: u64 = 10 * SECOND;
const PLANNED_FAULT: u64 = 24 * SECOND;
const END: u64 = 45 * SECOND;
/// The claims of a token that lasts for [`LIFETIME`], from an issuer whose clock is far ahead.
const CLAIMS: &str = "eyJpYXQiOjQwMDAwMDAwMDAsImV4cCI6NDAwMDAwMDAxMH0";

/// Who says how long a login lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Statement {
    /// Nobody, and it lasts for ever.
    None,
    SessionKey,
    ExpiresIn,
    ExpiresInMillis,
    /// `expires_in` is one second, and yet it lasts for ever.
    Brief,
    Token,
    Cookie,
    /// Each response prolongs the cookie, so the login never expires.
    RollingCookie,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Denial {
    Status(u16),
    Redirect(&'static str),
    FollowedRedirect(&'static str),
    /// A page with this status, which the load describes with `denied`.
    Page(u16),
    /// A 200 that the target's `error` describes. Nothing says that it is about the login.
    BodyError,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// Logins end after half of their lifetime.
    EndsEarly,
    /// After a while, logins end after this many requests.
    Forgets(u64),
    /// After every ten requests, this many are denied.
    Bursts(u64),
    /// No login works.
    LosesStore,
    /// No write is taken after this many, whatever its login and its token.
    DeniesWrites(u64),
    /// Only the first login is shown a form.
    ClosesDoor,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    statement: Statement,
    denial: Denial,
    steps: &'static str,
    /// The time from one request to the next.
    interval: u64,
    /// When a kill ends all logins, which may be later than planned.
    fault: Option<u64>,
    /// Whether the login also sets a cookie for a message, which lasts a second.
    has_flash_cookie: bool,
    /// Whether the site shows no form to a user who has the cookie of an earlier login.
    remembers_users: bool,
    /// Whether the load has `denied` where it needs it.
    is_described: bool,
    defect: Option<Defect>,
}

fn pick<T: Copy>(random: &mut ChaCha8Rng, all: &[T]) -> T {
    all[random.random_range(0..all.len())]
}

impl Case {
    fn draw(seed: u64) -> Self {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let page = pick(random, &["/login", "/welcome", "/"]);
        let length = random.random_range(1..8);
        Self {
            statement: pick(
                random,
                &[
                    Statement::None,
                    Statement::SessionKey,
                    Statement::ExpiresIn,
                    Statement::ExpiresInMillis,
                    Statement::Token,
                    Statement::Cookie,
                    Statement::RollingCookie,
                ],
            ),
            denial: pick(
                random,
                &[
                    Denial::Status(401),
                    Denial::Status(403),
                    Denial::Redirect(page),
                    Denial::FollowedRedirect(page),
                    Denial::Page(200),
                    Denial::Page(419),
                    Denial::Status(404),
                    Denial::Status(419),
                    Denial::BodyError,
                ],
            ),
            steps: pick(
                random,
                &[
                    "{ request = 'GET /account' }",
                    "{ request = 'GET /account', check = \"status == 200 && body == 'yours'\" }",
                    "{ request = 'GET /account', capture.word = \"regex('yours')\" }",
                    "{ request = 'POST /orders/{{ id }}' }, { request = 'GET /account' }",
                    "{ request = 'POST /forms/{{ id }}', check = \"header('location') == '/thanks'\" }",
                    "{ repeat = 20, on_failure = 'continue', request = 'POST /orders/{{ uuid }}' }",
                    "{ request = 'GET /form', capture.nonce = \"regex('n[0-9]+')\" }, { request = 'POST /orders/{{ id }}?{{ nonce }}' }",
                ],
            ),
            interval: random.random_range(SECOND / 5..SECOND * 2 / 3),
            fault: pick(random, &[None, None, Some(0), Some(12)]).map(|delay| PLANNED_FAULT + delay * SECOND),
            has_flash_cookie: random.random_bool(0.3),
            remembers_users: random.random_bool(0.4),
            is_described: true,
            defect: Some(pick(
                random,
                &[
                    Defect::EndsEarly,
                    Defect::Forgets(length),
                    Defect::Bursts(length),
                    Defect::LosesStore,
                    Defect::DeniesWrites(length - 1),
                    Defect::ClosesDoor,
                ],
            )),
        }
    }

    fn text(self) -> String {
        let door = if self.remembers_users {
            "{ request = 'GET /door', check = \"body == 'form'\" }, "
        } else {
            ""
        };
        let mut text = format!(
            "version = 1\nname = 'case'\nphases.measure = '1m'\nprogram = [{{ name = 'app', command = ['app', '{{{{ port }}}}'] }}]\n\
             [[load]]\nname = 'user'\nusers = 1\nheaders.token = '{{{{ token }}}}'\n\
             login = [{door}{{ request = 'POST /enter', capture.token = \"json('$.token')\" }}]\nsteps = [{}]\n",
            self.steps
        );
        if self.statement == Statement::SessionKey {
            text += "session = '10s'\n";
        }
        // Only a fault shows that such a refusal is about the login. If a lifetime is stated, the file has to say so.
        let is_stated = !matches!(self.statement, Statement::None | Statement::RollingCookie);
        let denied = match self.denial {
            Denial::Status(status @ 404..) if is_stated => Some(format!("status == {status}")),
            Denial::BodyError if is_stated => Some("body == 'Sign in'".to_owned()),
            Denial::Page(_) => Some("body == 'Sign in'".to_owned()),
            _ => None,
        };
        if let Some(denied) = denied.filter(|_| self.is_described) {
            writeln!(text, "denied = \"{denied}\"").unwrap();
        }
        if matches!(self.denial, Denial::BodyError) {
            text += "[target]\nerror = \"body == 'Sign in'\"\n";
        }
        if self.fault.is_some() {
            text += "[[fault]]\nname = 'crash'\nkind = 'kill'\nat = '24s'\nfor = '10ms'\n";
        }
        text
    }
}

/// A site with one user, in virtual time.
#[derive(Debug, Default)]
struct Site {
    now: u64,
    logins: u64,
    logged_in_at: u64,
    requests_since_login: u64,
    requests: u64,
    /// The denials that a fault or the lifetime has caused, and the others.
    expiries: u64,
    wrong_denials: u64,
    /// The requests that it has refused for what an earlier login had left.
    leftovers: u64,
    /// The first requests of a login that the kill had ended.
    killed_at_once: u64,
    writes: Vec<String>,
}

impl Site {
    fn serve(&mut self, case: Case, faults: &FaultSpans, n: u32, request: &str) -> Exchange {
        if let Some(at) = case.fault.filter(|at| *at <= self.now && faults.all().is_empty()) {
            faults.begin("crash", at);
            faults.end("crash", at);
        }
        let mut sent = Sent::scheduled(n.into(), self.now);
        (sent.sent_ns, sent.attempts) = (Some(self.now), 1);
        (sent.first_byte_ns, sent.last_byte_ns) = (self.now, self.now);
        let (text, trail) = self.respond(case, request);
        self.now += case.interval;

        let response = Response::parse(format!("HTTP/1.1 {text}").as_bytes()).unwrap();
        sent.status = response.status();
        let response = Some(response.with_trail(trail));
        Exchange { sent, response }
    }

    /// The response from its status on, and the redirects that the client has followed to it.
    fn respond(&mut self, case: Case, request: &str) -> (String, Option<Vec<String>>) {
        const COOKIE: &str = "Set-Cookie: session=1; Path=/; Max-Age=10\r\n";
        let target = request.split(' ').nth(1).unwrap();
        let (path, nonce) = target.split_once('?').unwrap_or((target, ""));
        if path == "/door" {
            let page = if request.contains("known=1") {
                self.leftovers += 1;
                "welcome back"
            } else if case.defect == Some(Defect::ClosesDoor) && self.logins > 0 {
                self.wrong_denials += 1;
                "closed"
            } else {
                "form"
            };
            return (format!("200 OK\r\n\r\n{page}"), None);
        } else if path == "/enter" {
            self.logins += 1;
            (self.logged_in_at, self.requests_since_login) = (self.now, 0);
            let (header, body) = match case.statement {
                Statement::None | Statement::SessionKey => ("", r#"{"token": "opaque"}"#.to_owned()),
                Statement::ExpiresIn => ("", r#"{"token": "opaque", "expires_in": 10}"#.to_owned()),
                Statement::ExpiresInMillis => {
                    ("", r#"{"token": "opaque", "expires_in_ms": 10000}"#.to_owned())
                }
                Statement::Brief => ("", r#"{"token": "opaque", "expires_in": 1}"#.to_owned()),
                Statement::Token => ("", format!(r#"{{"token": "e30.{CLAIMS}.signature"}}"#)),
                Statement::Cookie | Statement::RollingCookie => (COOKIE, r#"{"token": "opaque"}"#.to_owned()),
            };
            // Cookies age in real time, so each response that sets one would renew the others here.
            let flash = if case.has_flash_cookie && case.statement != Statement::RollingCookie {
                "Set-Cookie: flash=welcome; Path=/; Max-Age=1\r\n"
            } else {
                ""
            };
            let known = if case.remembers_users {
                "Set-Cookie: known=1; Path=/\r\n"
            } else {
                ""
            };
            return (format!("200 OK\r\n{header}{flash}{known}\r\n{body}"), None);
        }

        self.requests += 1;
        self.requests_since_login += 1;
        let age = self.now - self.logged_in_at;
        let expires = !matches!(
            case.statement,
            Statement::None | Statement::Brief | Statement::RollingCookie
        );
        // Like many real sites, it counts from the whole second before the login.
        let has_expired = expires && self.now >= self.logged_in_at / SECOND * SECOND + LIFETIME;
        let was_killed = case
            .fault
            .is_some_and(|at| (self.logged_in_at..=self.now).contains(&at));
        self.killed_at_once += u64::from(was_killed && self.requests_since_login == 1);
        let is_write = request.starts_with("POST");
        let is_wronged = case.defect.is_some_and(|defect| match defect {
            Defect::EndsEarly => age >= LIFETIME / 2,
            Defect::Forgets(count) => self.now > LIFETIME * 3 / 2 && self.requests_since_login > count,
            Defect::Bursts(length) => self.requests % (10 + length) >= 10,
            Defect::LosesStore => true,
            Defect::DeniesWrites(count) => is_write && self.writes.len() as u64 >= count,
            Defect::ClosesDoor => false,
        });
        let current_nonce = format!("n{}", self.logins);
        if has_expired || was_killed {
            self.expiries += 1;
        } else if is_wronged {
            self.wrong_denials += 1;
        } else if !nonce.is_empty() && nonce != current_nonce {
            self.leftovers += 1;
        } else {
            let header = if case.statement == Statement::RollingCookie {
                COOKIE
            } else {
                ""
            };
            self.writes.extend(is_write.then(|| path.to_owned()));
            let status = if path.starts_with("/forms") {
                "303 See\r\nLocation: /thanks"
            } else {
                "200 OK"
            };
            let body = if path == "/form" { &current_nonce } else { "yours" };
            return (format!("{status}\r\n{header}\r\n{body}"), None);
        }

        // Only the confirmation of a write may have been turned away.
        if is_write
            && !matches!(
                case.denial,
                Denial::Status(_) | Denial::Page(_) | Denial::BodyError
            )
        {
            self.writes.push(path.to_owned());
        }
        match case.denial {
            Denial::Status(status) => (format!("{status} No\r\n\r\n"), None),
            Denial::Page(status) => (format!("{status} No\r\n\r\nSign in"), None),
            Denial::BodyError => ("200 OK\r\n\r\nSign in".to_owned(), None),
            Denial::Redirect(page) => (format!("303 See\r\nLocation: {page}\r\n\r\n"), None),
            Denial::FollowedRedirect(page) => {
                ("200 OK\r\n\r\nSign in".to_owned(), Some(vec![page.to_owned()]))
            }
        }
    }
}

/// What the history says of the requests.
#[derive(Debug, Default)]
struct Counts {
    sent: u64,
    excused: u64,
    errors: u64,
    undecided: u64,
    failed_checks: u64,
    /// Whether the checker of responses misses evidence that a step works.
    is_untested: bool,
}

impl Counts {
    /// The verdict that these counts give. Any error of a correct site is taken for an accusation.
    fn exit(&self, site: &Site) -> Exit {
        // A kill between a new login and its repetition costs an error, which lies within the fault.
        let errors = (self.errors - self.undecided).saturating_sub(site.killed_at_once);
        if errors * 100 > self.sent || (site.wrong_denials == 0 && errors > 0) {
            Exit::Fail
        } else if self.undecided > 0 || self.is_untested {
            Exit::Inconclusive
        } else {
            Exit::Pass
        }
    }
}

fn run(case: Case) -> (Counts, Site) {
    let (format, text) = (tally_faults::format(), case.text());
    let experiment = tally_config::parse(&text, format).unwrap_or_else(|error| panic!("{text}\n{error:?}"));
    let plan = Plan::expand(&experiment, format);
    let url = Url::parse("localhost").unwrap();
    let loads = BoundLoads::at(&experiment, experiment.service().unwrap(), &plan, &url, "case-1").unwrap();

    // A trial syncs its files several times.
    let directory = tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap();
    let writer = SharedWriter::from(TrialWriter::create(directory.path()).unwrap());
    // No fault is on record, so none excuses a step for the checker.
    let contract = Contract {
        planned_faults: 0,
        ..contract(&experiment, experiment.service().unwrap(), &plan)
    };
    writer.write(|writer| writer.contract(&contract));
    let site = RefCell::new(Site::default());
    iterate_while(
        &loads,
        RequestPosition {
            load: 0,
            ordinal: 0,
            n: 0,
        },
        &Recorder::new(writer.clone()),
        &mut |n, bytes| {
            site.borrow_mut()
                .serve(case, &loads.fault_spans, n, str::from_utf8(bytes).unwrap())
        },
        &|| site.borrow().now < END,
    );
    writer.finish().unwrap();

    let trial = TrialReader::at(directory.path());
    let report = Registry::default().check(&trial, &Options::default()).unwrap();
    census::count_check(&report);
    let is_untested = |result: &CheckResult| {
        result.checker == CheckResult::RESPONSES && result.validity == Validity::CannotTell
    };
    let mut counts = Counts {
        is_untested: report.checkers.iter().any(is_untested),
        ..Counts::default()
    };
    read_history(&trial.history_path(), &[], |line| {
        if let Line::Request(record) = line {
            let done = &record.done;
            counts.sent += 1;
            counts.excused += u64::from(done.session_expired);
            counts.errors += u64::from(done.outcome != Outcome::Ok && !done.session_expired);
            counts.undecided += u64::from(done.cause == Some(Cause::Undecided));
            counts.failed_checks += u64::from(done.failed_check.is_some());
        }
    })
    .unwrap();
    (counts, site.into_inner())
}

#[test]
fn generated_refusals_get_no_wrong_verdict_without_denied() {
    let mut undecided = 0;
    for seed in seeds(0..60) {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let status = Denial::Status(pick(random, &[400, 404, 409, 419, 422]));
        let broken = Case {
            denial: pick(random, &[status, status, Denial::BodyError]),
            is_described: false,
            ..Case::draw(seed)
        };
        let correct = Case {
            defect: None,
            ..broken
        };
        // Such a lifetime is nearly always over.
        let brief = Case {
            statement: Statement::Brief,
            ..broken
        };
        for case in [correct, broken, brief] {
            let (counts, site) = run(case);
            let wrong = if site.wrong_denials > 0 {
                Exit::Pass
            } else {
                Exit::Fail
            };
            assert_ne!(counts.exit(&site), wrong, "seed {seed}: {case:?}, {counts:?}");
            undecided += counts.undecided;
        }
    }
    assert!(undecided > 0);
}

#[test]
fn a_lifetime_of_a_second_excuses_no_denial_that_comes_at_once() {
    let brief = Case {
        statement: Statement::Brief,
        denial: Denial::Status(401),
        steps: "{ request = 'GET /account' }",
        interval: SECOND / 10,
        fault: None,
        defect: None,
        ..Case::draw(0)
    };
    for (defect, exit) in [(None, Exit::Pass), (Some(Defect::Forgets(3)), Exit::Inconclusive)] {
        let (counts, site) = run(Case { defect, ..brief });
        assert_eq!(counts.exit(&site), exit, "{counts:?}");
    }
}

#[test]
fn generated_logins_excuse_a_denial_only_after_a_fault_or_their_lifetime() {
    let _census = Census::begin("logins");
    let (mut score, mut all_excused, mut all_leftovers) = (Score::default(), 0, 0);
    // Rare cases: a kill follows an expiry at once; a stale form token gets a 419; a cookie of a second seems to explain every denial.
    for seed in seeds(0..150).chain([150, 153, 1549]) {
        let broken = Case::draw(seed);
        for case in [
            Case {
                defect: None,
                ..broken
            },
            broken,
        ] {
            let (counts, mut site) = run(case);
            let about = format!("seed {seed}: {case:?}, {counts:?}");
            assert_eq!(
                counts.errors + counts.excused,
                site.expiries + site.wrong_denials + site.leftovers,
                "{about}"
            );
            let exit = counts.exit(&site);
            // Some defects show only in a write, or in a second login.
            if !score.add(seed, site.wrong_denials > 0, exit) && exit != Exit::Inconclusive {
                println!("{about}");
            }
            if case.defect.is_none() {
                assert!(counts.failed_checks <= counts.errors, "{about}");
                all_excused += counts.excused;
                all_leftovers += site.leftovers;
            }

            let writes = site.writes.len();
            site.writes.sort();
            site.writes.dedup();
            assert_eq!(site.writes.len(), writes, "a write took effect twice; {about}");
        }
    }
    score.finish("expiring logins");
    assert!(all_excused > all_leftovers && all_leftovers > 0);
}
