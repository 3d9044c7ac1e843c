//! Tests when listening ends, and how missed answers are reported.

use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::mpsc::sync_channel;

use super::*;

#[derive(Default)]
struct Counter {
    answers: AtomicU64,
    missed: Mutex<Vec<u64>>,
}

impl Counter {
    fn count(&self, event: Event) {
        match event {
            Event::Sent(_) => {}
            Event::Answer(_) => drop(self.answers.fetch_add(1, Ordering::Relaxed)),
            Event::Missed(dropped) => self.missed.lock().unwrap().push(dropped),
        }
    }
}

fn driver(loads: &str) -> LoadDriver {
    let text = format!(
        "version = 1\nname = \"desk\"\nphases = {{ warmup = \"0s\", measure = \"1s\", drain = \"1s\" }}\n{loads}\
         [[expect]]\nthat = \"lost == 0\"\n"
    );
    let plan = Arc::new(Plan::expand(
        &tally_config::parse(&text, tally_platform_config::format()).unwrap(),
        tally_platform_config::format(),
    ));
    let address = Address {
        target: "127.0.0.1:1".parse().unwrap(),
        tag: "desk".into(),
        trial: 1,
        agent_count: 0,
    };
    LoadDriver::new(&plan, address, Share::ALL).unwrap()
}

const OPEN_LOAD: &str = "[[load]]\nname = \"all\"\npattern = \"constant\"\nrate = \"9/s\"\nexpr = { kind = \"tree\", depth = 2 }\n";

fn answer(id: u128) -> StreamEvent {
    StreamEvent::Answer(Answer {
        id: RequestId(id),
        at_ns: 0,
        json: Vec::new(),
    })
}

/// Listening ends soon after it should, also if answers keep coming without a pause.
#[test]
fn listening_ends_although_answers_keep_coming() {
    let driver = driver(OPEN_LOAD);
    let (events, answers) = sync_channel(16);
    let (counter, done) = (Counter::default(), AtomicBool::new(false));
    let ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut id = 0;
            // Faster than any pause that a listener could wait for.
            while !ended.load(Ordering::Acquire) && events.send(answer(id)).is_ok() {
                id += 1;
                if id == 1_000 {
                    done.store(true, Ordering::Release);
                }
            }
        });
        driver.listen(&answers, &done, &|event| counter.count(event));
        ended.store(true, Ordering::Release);
        while answers.try_recv().is_ok() {}
    });
    let received = counter.answers.load(Ordering::Relaxed);
    assert!(
        (1_000 - 16..=1_000 + 2 * STREAM_CAPACITY as u64).contains(&received),
        "{received}"
    );
}

/// Answers that were already waiting are read at the end; a broken stream and dropped answers are reported at once.
#[test]
fn waiting_and_missed_answers_are_reported() {
    let driver = driver(OPEN_LOAD);
    let (events, answers) = sync_channel(16);
    let lost = StreamEvent::Lost { from_ns: 1, to_ns: 2 };
    for event in [answer(1), lost, answer(2), StreamEvent::Dropped(7), answer(3)] {
        events.send(event).unwrap();
    }
    let (counter, done) = (Counter::default(), AtomicBool::new(true));
    driver.listen(&answers, &done, &|event| counter.count(event));
    assert_eq!(counter.answers.load(Ordering::Relaxed), 3);
    assert_eq!(*counter.missed.lock().unwrap(), [0, 7]);
}

/// The answer for a single user is not lost among those of a fast open load, even if thousands come before the generator
/// reads them.
#[test]
fn open_load_does_not_fill_a_closed_loads_answer_queue() {
    let closed =
        "[[load]]\nname = \"one\"\npattern = \"closed\"\nusers = 1\nexpr = { kind = \"tree\", depth = 1 }\n";
    let driver = driver(&format!("{OPEN_LOAD}{closed}"));
    let lane = driver.lanes.iter().find(|lane| !lane.is_open()).unwrap();
    let (events, answers) = sync_channel(16);
    let (counter, done) = (Counter::default(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let (driver, counter, done) = (&driver, &counter, &done);
        scope.spawn(move || driver.listen(&answers, done, &|event| counter.count(event)));
        for id in 0..2_000 {
            events.send(answer(id)).unwrap();
        }
        drop(events);
    });
    assert!(lane.control.on_result(2_000), "there is room for its own");
}
