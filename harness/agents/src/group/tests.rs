//! Tests the harness's side with fake agents that print the content of a file.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::super::outbox::Outbox;
use super::*;

/// Fake agents that print the content of their files and accept any order.
struct Readers(Vec<PathBuf>);

impl AgentHosts for Readers {
    fn commands(&self) -> Result<Vec<(String, Command)>, String> {
        Ok(self
            .0
            .iter()
            .map(|file| ("reader".to_owned(), reader(file)))
            .collect())
    }

    fn leave(self: Box<Self>) -> Result<(), String> {
        Ok(())
    }
}

fn reader(file: &Path) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", "cat \"$0\"; exec cat > /dev/null"]).arg(file);
    command
}

/// An agent with another plan, because it runs another version of the program, is refused by name before anything is sent.
#[test]
fn an_agent_with_another_plan_is_refused() {
    let burst = tally_config::templates()
        .iter()
        .find(|(name, _)| *name == "burst");
    let experiment = tally_config::parse(burst.unwrap().1).unwrap();
    let plan = Plan::expand(&experiment);
    let folder = tempfile::tempdir().unwrap();
    let brief = Brief {
        experiment: &experiment,
        plan: &plan,
        address: ([127, 0, 0, 1], 9).into(),
        details: serde_json::Value::Null,
        tag: "run",
        trial: 1,
    };
    let gathered = |hash: &str| {
        let file = folder.path().join("ready");
        let (ready, trouble) = (Note::Ready(hash.to_owned()), Note::Trouble("no clock".into()));
        let frames = [ready, trouble].map(|note| Frame::Note(note).bytes());
        std::fs::write(&file, frames.concat()).unwrap();
        AgentGroup::gather(Box::new(Readers(vec![file])), &brief)
            .err()
            .unwrap()
    };
    let other = gathered(&"0".repeat(64));
    assert!(other.starts_with("agent 0 (reader) drew another plan"), "{other}");
    assert_eq!(
        gathered(&plan.hash()),
        "agent 0 (reader): no clock",
        "the plan is right"
    );
}

/// All data from agents is passed on, and an agent whose data cannot be parsed counts as lost.
#[test]
fn what_agents_tell_is_heard() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("said");
    let outbox = Outbox::new(std::fs::File::create(&file).unwrap());
    outbox.tell(&Frame::Data(Data {
        kind: 1,
        body: vec![7],
    }));
    outbox.note(Note::Sent);
    outbox.close();
    let members = (0..3).map(|index| Member::start(format!("agent {index}"), &mut reader(&file)).unwrap());
    let group = AgentGroup {
        clock_uncertainty: 0,
        members: members.collect(),
        hosts: Box::new(Readers(Vec::new())),
    };
    let playing = Playing {
        group: &group,
        zero: TrialStart::after(Duration::ZERO),
        states: Mutex::new((0..3).map(|_| State::default()).collect()),
        changed: Condvar::new(),
    };
    let (heard, over) = (Mutex::new(Vec::<u8>::new()), AtomicBool::new(false));
    let all_but_the_last = |data: &Data| {
        let mut heard = heard.lock().unwrap();
        heard.extend(&data.body);
        heard.len() < 3
    };
    std::thread::scope(|scope| {
        scope.spawn(|| playing.hear(&all_but_the_last, &over));
        playing.reports();
        over.store(true, Ordering::Release);
    });
    assert_eq!(playing.lost().len(), 1);
    assert_eq!(*heard.lock().unwrap(), [7, 7, 7]);
}
