//! Tests the harness's side with fake agents that print the content of a file.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::super::outbox::Outbox;
use super::*;

/// Fake agents that print the content of their files and accept any instruction.
fn readers(files: &[PathBuf]) -> AgentHosts {
    AgentHosts {
        commands: files
            .iter()
            .map(|file| ("reader".to_owned(), reader(file)))
            .collect(),
        addresses: Vec::new(),
        remove: Box::new(|| Ok(())),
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
    let format = tally_faults::format();
    let experiment = tally_config::parse(format.templates()[0].1, format).unwrap();
    let plan = Plan::expand(&experiment, format);
    let folder = tempfile::tempdir().unwrap();
    let assignment = Assignment {
        experiment,
        index: 0,
        of: 1,
        address: ([127, 0, 0, 1], 9).into(),
        others: Vec::new(),
        details: serde_json::Value::Null,
        tag: "run".into(),
        trial: 1,
    };
    let connect = |hash: &str| {
        let file = folder.path().join("ready");
        let (ready, error) = (Status::Ready(hash.to_owned()), Status::Error("no clock".into()));
        let frames = [ready, error].map(|note| Frame::Status(note).encode());
        std::fs::write(&file, frames.concat()).unwrap();
        let mut group = AgentGroup::on(readers(&[file]));
        group.connect(assignment.clone(), &plan).unwrap_err().to_string()
    };
    let other = connect(&"0".repeat(64));
    assert!(
        other.starts_with("agent 0 (reader) derived a different plan"),
        "{other}"
    );
    assert_eq!(
        connect(&plan.hash()),
        "agent 0 (reader): no clock",
        "the plan is right"
    );
}

/// All data from agents is passed on, and an agent whose data cannot be parsed counts as lost.
#[test]
fn data_of_all_agents_is_received() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("output");
    let outbox = Outbox::new(std::fs::File::create(&file).unwrap());
    outbox.emit(&Frame::Data(Data {
        kind: 1,
        body: vec![7],
    }));
    outbox.emit_status(Status::Sent);
    outbox.close();
    let mut group = AgentGroup::on(readers(&[]));
    for index in 0..3 {
        group.add(AgentProcess::start(format!("agent {index}"), &mut reader(&file)).unwrap());
    }
    let (received, done) = (Mutex::new(Vec::<u8>::new()), AtomicBool::new(false));
    let all_but_the_last = |data: &Data| {
        let mut received = received.lock().unwrap();
        received.extend(&data.body);
        received.len() < 3
    };
    std::thread::scope(|scope| {
        scope.spawn(|| group.receive(&all_but_the_last, &done, &|| 0));
        group.wait(&tally_core::Silent(|| 0, || false), &|| None);
        done.store(true, Ordering::Release);
    });
    assert_eq!(group.describe_lost_agents().len(), 1);
    assert_eq!(*received.lock().unwrap(), [7, 7, 7]);
}
