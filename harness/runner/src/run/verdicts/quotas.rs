//! The law of limits on logins, over generated sites that allow only so many.
//!
//! A site with room for the load's users never fails, even if the rehearsal's login takes the place of one. A site without that room
//! does, and so does one that turns a user away after a fault without naming a limit. `TALLY_TEST_SEEDS=0..100000` searches further.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_checkers::Registry;
use tally_clients::{Exchange, Response, Sent};
use tally_load::{Pace, RequestPosition, Transport, WriteRequest, iterate_while};
use tally_output::Exit;
use tally_trial::TrialError;

use super::{seeds, serve_in_turn, trial};
use crate::run::verdicts::census::Census;

const LATENCY: u64 = 10_000_000;
const ITERATIONS_PER_USER: u32 = 4;

#[derive(Clone, Copy, Debug)]
struct Case {
    users: u32,
    /// How many logins the site allows.
    quota: u32,
    /// Its response to any further one, from the status on.
    refusal: &'static str,
    /// What the login checks. Without a check, only the next step shows that a page has refused it.
    check: &'static str,
    /// Whether a fault comes before the last user.
    has_fault: bool,
}

impl Case {
    fn draw(seed: u64) -> Self {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let refusals = [
            "429 Too Many\r\n\r\n",
            "403 No\r\n\r\n",
            "409 Taken\r\n\r\n",
            "200 OK\r\n\r\nTry later",
        ];
        let checks = ["", ", check = \"body == 'Welcome'\"", ", check = 'status == 200'"];
        Self {
            users: random.random_range(1..6),
            quota: random.random_range(1..8),
            refusal: refusals.choose(random).unwrap(),
            check: checks.choose(random).unwrap(),
            has_fault: random.random_bool(0.4),
        }
    }

    fn text(self) -> String {
        let Self { users, check, .. } = self;
        format!(
            "version = 1\nname = 'case'\nphases = {{ warmup = '0s', measure = '1m' }}\ntarget.url = 'http://localhost'\n\
             [[load]]\nname = 'user'\nusers = {users}\nlogin = {{ request = 'POST /enter'{check} }}\n\
             steps = [{{ effect = 'write', request = 'PUT /items/{{{{ id }}}}' }}]\n\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET /items/{{{{ id }}}}'\nthat = 'status == 200'\n"
        )
    }
}

#[derive(Debug, Default)]
struct State {
    now: u64,
    logins: u32,
    items: BTreeSet<String>,
}

struct Site {
    case: Case,
    state: RefCell<State>,
}

impl Site {
    fn serve(&self, n: u64, request: &[u8]) -> Exchange {
        let state = &mut *self.state.borrow_mut();
        let request = str::from_utf8(request).unwrap();
        let path = request.split(' ').nth(1).unwrap();
        let text = if path == "/enter" {
            state.logins += 1;
            if state.logins > self.case.quota {
                self.case.refusal
            } else {
                "200 OK\r\nSet-Cookie: session=1; Path=/\r\n\r\nWelcome"
            }
        } else if !request.contains("session=1") {
            "401 Who\r\n\r\n"
        } else if request.starts_with("PUT") {
            state.items.insert(path.to_owned());
            "201 Created\r\n\r\n"
        } else if state.items.contains(path) {
            "200 OK\r\n\r\nan item"
        } else {
            "404 None\r\n\r\n"
        };

        let response = Response::parse(format!("HTTP/1.1 {text}").as_bytes()).unwrap();
        let mut sent = Sent::scheduled(n, state.now);
        (sent.sent_ns, sent.attempts, sent.status) = (Some(state.now), 1, response.status());
        state.now += LATENCY;
        (sent.first_byte_ns, sent.last_byte_ns) = (state.now, state.now);
        let response = Some(response);
        Exchange { sent, response }
    }
}

impl Transport for Site {
    fn now(&self) -> u64 {
        self.state.borrow().now
    }

    fn sleep(&self, duration: Duration, _stop: &dyn Fn() -> bool) {
        self.state.borrow_mut().now += tally_base::nanos(duration);
    }

    fn send(
        &self,
        count: usize,
        write: &WriteRequest<'_>,
        _pace: Pace,
        on_response: &mut dyn FnMut(&Exchange),
        stop: &dyn Fn() -> bool,
    ) -> Result<(), TrialError> {
        serve_in_turn((count, write), on_response, stop, |n, bytes| self.serve(n, bytes));
        Ok(())
    }
}

#[test]
fn generated_limits_on_logins_fail_only_if_the_loads_own_users_exceed_them() {
    let _census = Census::begin("quotas");
    let (checkers, mut seen) = (Registry::default(), Vec::new());
    for seed in seeds(0..150) {
        let case = Case::draw(seed);
        let site = Site {
            case,
            state: RefCell::default(),
        };
        let format = tally_faults::format();
        let judgement = trial(&checkers, format, &case.text(), &site, |_, plan, reader| {
            assert!(reader.rehearse(plan.phases.drain).unwrap().is_none(), "{case:?}");
            let mut n = 0;
            for user in 0..case.users {
                if case.has_fault && user + 1 == case.users {
                    // It is not on record, so that it excuses no error.
                    reader.loads.fault_spans.begin("crash", site.now() - LATENCY);
                    reader.loads.fault_spans.end("crash", site.now() - LATENCY);
                }
                let (ordinal, done) = (user * ITERATIONS_PER_USER, RefCell::new(1..ITERATIONS_PER_USER));
                n = iterate_while(
                    reader.loads,
                    RequestPosition { load: 0, ordinal, n },
                    reader.recorder,
                    &mut |n, bytes| site.serve(n.into(), bytes),
                    &|| done.borrow_mut().next().is_some(),
                );
            }
            Vec::new()
        });

        let expected = match case.quota.cmp(&case.users) {
            std::cmp::Ordering::Less => Exit::Fail,
            std::cmp::Ordering::Equal if case.has_fault && !case.refusal.starts_with("429") => Exit::Fail,
            std::cmp::Ordering::Equal => Exit::Inconclusive,
            std::cmp::Ordering::Greater => Exit::Pass,
        };
        let about = (&judgement.warnings, &judgement.check);
        assert_eq!(judgement.exit(), expected, "seed {seed}: {case:?}\n{about:?}");
        seen.push(expected);
    }
    println!("limits on logins: {} runs, 0 wrong", seen.len());
    for exit in [Exit::Pass, Exit::Inconclusive, Exit::Fail] {
        assert!(seen.contains(&exit), "no case ended as {exit:?}");
    }
}
