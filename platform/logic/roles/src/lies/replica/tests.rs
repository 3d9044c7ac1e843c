//! A set in memory, of which one replica lies. Time moves only when nothing else can happen.

use tally_consensus::Keys;
use tally_model::{
    Epoch, Job, Layer, Member, Operation, Outcome, PlatformConfig, RequestId, SetId, SetState, Suite, TaskId,
    TaskMessage,
};

use super::*;
use crate::member::{MemberCommand, MemberEvent};
use crate::worker::WorkerRole;

const SET: SetId = SetId {
    layer: Layer::Mul,
    number: 1,
};
const WORKER: NodeId = NodeId::Worker(SET);
const SECOND: Duration = Duration::from_secs(1);

fn keys(number: u8) -> Keys {
    Keys::generate(Suite::Modern, [number + 1; 32]).unwrap()
}

fn member(node: NodeId, number: u8) -> Member {
    Member {
        node,
        incarnation: 0,
        address: String::new(),
        public_key: keys(number).public_key().to_string(),
    }
}

struct Set {
    now: Instant,
    worker: WorkerRole,
    replicas: Vec<ByzantineReplica>,
    in_flight: VecDeque<(NodeId, NodeId, Packet)>,
    done: Vec<(u128, Outcome)>,
    report: Option<Report>,
}

impl Set {
    fn new() -> Self {
        let config = PlatformConfig {
            corruptible: true,
            ..PlatformConfig::default()
        };
        let n = config.replicas_per_set();
        let node = |index| NodeId::Replica(SET, index);
        let identity = |index| MemberIdentity {
            cluster: [3; 16],
            node: node(index),
            incarnation: 0,
            keys: keys(index),
            config: config.clone(),
        };
        let record = SetRecord {
            id: SET,
            epoch: Epoch(1),
            founded: Some(Epoch(1)),
            state: SetState::Ready,
            leader: 0,
            worker: Some(member(WORKER, 99)),
            replicas: (0..n).map(|index| member(node(index), index)).collect(),
            created: Instant::ZERO,
            ready: None,
        };
        let configure = |node| (NodeId::Control, node, Packet::Configure(record.clone()));
        let mut set = Self {
            now: Instant::ZERO,
            worker: WorkerRole::new(config.clone(), [3; 16], WORKER, 0, keys(99)).unwrap(),
            replicas: (0..n)
                .map(|index| ByzantineReplica::new(identity(index)).unwrap())
                .collect(),
            in_flight: (0..n).map(node).chain([WORKER]).map(configure).collect(),
            done: Vec::new(),
            report: None,
        };
        set.run(Duration::ZERO);
        set
    }

    /// Assigns the tasks one after the other, 20 ms apart.
    fn compute(&mut self, numbers: std::ops::Range<u128>) {
        for number in numbers {
            let job = Job {
                task: TaskId {
                    request: RequestId(number),
                    index: 0,
                },
                operation: Operation::Mul,
                expression: None,
                left: number.to_string(),
                right: "2".into(),
            };
            let task = TaskMessage {
                job,
                work_key: number as u64,
                ready: self.now,
            };
            self.in_flight
                .push_back((NodeId::Control, WORKER, Packet::Assign(task)));
            self.run(Duration::from_millis(20));
        }
    }

    fn run(&mut self, length: Duration) {
        let end = self.now + length;
        loop {
            while let Some((from, to, packet)) = self.in_flight.pop_front() {
                match to {
                    NodeId::Control => {
                        if let Packet::Done(done) = packet {
                            self.done.push((done.job.task.request.0, done.outcome));
                        }
                    }
                    NodeId::Worker(_) => self.work(Some(MemberEvent::Packet { from, packet })),
                    NodeId::Replica(_, index) => {
                        let event = MemberEvent::Packet { from, packet };
                        self.drive(usize::from(index), Some(Event::Replica(event)));
                    }
                }
            }
            let deadlines = self.replicas.iter().map(Machine::deadline);
            let all = deadlines.chain([self.worker.deadline()]).flatten();
            let Some(next) = all.map(|due| due.at).min().filter(|at| *at <= end) else {
                break;
            };
            self.now = self.now.max(next);
            self.work(None);
            (0..self.replicas.len()).for_each(|index| self.drive(index, None));
        }
        self.now = end;
    }

    fn work(&mut self, event: Option<MemberEvent>) {
        let mut out = Vec::new();
        match event {
            Some(event) => self.worker.handle(self.now, event, &mut out),
            None => self.worker.wake(self.now, &mut out),
        }
        for command in out {
            if let MemberCommand::Send { to, packet } = command {
                self.in_flight.push_back((WORKER, to, packet));
            }
        }
    }

    fn drive(&mut self, index: usize, event: Option<Event>) {
        let mut out = Vec::new();
        match event {
            Some(event) => self.replicas[index].handle(self.now, event, &mut out),
            None => self.replicas[index].wake(self.now, &mut out),
        }
        for command in out {
            match command {
                Command::Replica(MemberCommand::Send { to, packet }) => {
                    let from = NodeId::Replica(SET, index as u8);
                    self.in_flight.push_back((from, to, packet));
                }
                Command::Replica(
                    MemberCommand::Observe(_) | MemberCommand::Spin { .. } | MemberCommand::Call(_),
                ) => {}
                Command::Report(report) => self.report = Some(report),
            }
        }
    }
}

/// For every liar and every lie: all answers are right, the lies are counted, and they end by themselves.
#[test]
fn one_byzantine_replica_of_four_changes_no_answer() {
    let lies = [
        Lie::Wrong,
        Lie::Twin(0x2aaa),
        Lie::Replay,
        Lie::Forge,
        Lie::Mute,
        Lie::Slow(200),
        Lie::Withhold,
        Lie::Flood,
    ];
    for (lie, index) in lies.into_iter().flat_map(|lie| [(lie, 0), (lie, 1)]) {
        let mut set = Set::new();
        set.compute(0..10);
        let spec = LieSpec {
            name: "f".into(),
            lie,
            length: SECOND,
            seed: 7,
        };
        set.drive(index, Some(Event::Lie(spec)));
        set.compute(10..50);
        let during = set.report.clone().unwrap();
        assert!(!during.is_over && during.count.changed > 0, "{lie:?} {during:?}");
        set.run(SECOND);
        let end = set.report.clone().unwrap();
        assert!(end.is_over, "{lie:?}");
        set.compute(50..60);
        set.run(SECOND * 10);
        let after = set.report.clone().unwrap();
        assert_eq!(after.count.changed, end.count.changed, "{lie:?}");
        assert!(
            after.count.attempted > end.count.attempted,
            "{lie:?}: it takes part again"
        );
        set.done.sort_by_key(|(number, _)| *number);
        set.done.dedup();
        let right = |number: u128| (number, Outcome::Value((number * 2).to_string()));
        assert_eq!(set.done, (0..60).map(right).collect::<Vec<_>>(), "{lie:?}");
    }
}
