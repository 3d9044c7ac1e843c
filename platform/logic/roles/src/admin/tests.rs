//! Tests of when the admin probes members and raises faults.

use tally_model::{Epoch, Layer, Versioned};

use super::*;
use crate::port::PortError;

const SET: SetId = SetId {
    layer: Layer::Add,
    number: 1,
};

fn at(millis: u64) -> Instant {
    Instant::ZERO + Duration::from_millis(millis)
}

fn member(node: NodeId, incarnation: u32) -> Member {
    Member {
        node,
        incarnation,
        address: format!("host/{node}"),
        public_key: String::new(),
    }
}

fn record(state: SetState, incarnation: u32) -> SetRecord {
    SetRecord {
        id: SET,
        epoch: Epoch(5),
        founded: None,
        state,
        leader: 2,
        worker: Some(member(NodeId::Worker(SET), incarnation)),
        replicas: (0..4)
            .map(|index| member(NodeId::Replica(SET, index), incarnation))
            .collect(),
        created: Instant::ZERO,
        ready: None,
    }
}

fn change(record: Option<&SetRecord>) -> Event {
    let value = record.map(|record| Versioned {
        value: serde_json::to_string(record).unwrap(),
        version: 1,
    });
    let key = format!("{SETS_PREFIX}{}", record.map_or(SET, |record| record.id));
    Event::Port(PortEvent::Changed(
        SETS_PREFIX.to_owned(),
        vec![Change { key, value }],
    ))
}

/// An admin that is woken whenever it asks to be, while some nodes do not answer.
struct Bench {
    admin: Admin,
    now: Instant,
    /// Their addresses refuse connections.
    dead: Vec<NodeId>,
    /// How long these nodes take to answer; the others answer at once.
    slow: BTreeMap<NodeId, Duration>,
    /// Events to deliver to the admin, by time and insertion order.
    scheduled: BTreeMap<(Instant, usize), Event>,
    /// Whether the fault bus takes events.
    bus_available: bool,
    probes: Vec<(Instant, NodeId)>,
    faults: Vec<FaultEvent>,
    steps: Vec<Step>,
    /// Every value written to the key of the unready member.
    unready: Vec<Option<NodeId>>,
}

impl Bench {
    fn new(record: &SetRecord) -> Self {
        let mut bench = Self {
            admin: Admin::new(&PlatformConfig::default()),
            now: at(0),
            dead: Vec::new(),
            slow: BTreeMap::new(),
            scheduled: BTreeMap::new(),
            bus_available: true,
            probes: Vec::new(),
            faults: Vec::new(),
            steps: Vec::new(),
            unready: Vec::new(),
        };
        bench.deliver(change(Some(record)));
        bench
    }

    fn deliver(&mut self, event: Event) {
        let mut out = Vec::new();
        self.admin.handle(self.now, event, &mut out);
        self.execute(out);
    }

    fn execute(&mut self, commands: Vec<Command>) {
        for command in commands {
            match command {
                Command::Probe {
                    node,
                    incarnation,
                    timeout,
                    ..
                } => {
                    self.probes.push((self.now, node));
                    let answer = Event::Probed {
                        node,
                        incarnation,
                        ok: !self.dead.contains(&node),
                    };
                    let (delay, event) = match self.slow.get(&node) {
                        None => {
                            self.deliver(answer);
                            continue;
                        }
                        Some(&delay) if delay < timeout => (delay, answer),
                        Some(_) => (timeout, Event::Silent { node, incarnation }),
                    };
                    self.scheduled
                        .insert((self.now + delay, self.probes.len()), event);
                }
                Command::Port(PortCommand::Send { token, bodies, .. }) => {
                    if self.bus_available {
                        self.faults.push(serde_json::from_str(&bodies[0]).unwrap());
                    }
                    let error = PortError {
                        transient: true,
                        message: String::new(),
                    };
                    let answer = if self.bus_available { Ok(()) } else { Err(error) };
                    self.deliver(Event::Port(PortEvent::Sent(token, answer)));
                }
                Command::Port(PortCommand::Put { token, value, .. }) => {
                    let unready: Option<Unready> = serde_json::from_str(&value).unwrap();
                    self.unready.push(unready.map(|unready| unready.node));
                    self.deliver(Event::Port(PortEvent::PutDone(
                        token,
                        Ok(tally_model::Put::Written(1)),
                    )));
                }
                Command::Port(_) => {}
                Command::Observe(observation) => self.steps.push(observation.step),
            }
        }
    }

    /// Like the driver: events first, then the deadline. Anything overdue happens now.
    fn run_until(&mut self, end: Instant) {
        loop {
            let event = self.scheduled.keys().next().map(|(at, _)| self.now.max(*at));
            let wake = self.admin.deadline().map(|deadline| self.now.max(deadline.at));
            let next = event.into_iter().chain(wake).min();
            let Some(next) = next.filter(|next| *next <= end) else {
                break;
            };
            self.now = next;
            if event == Some(next) {
                let (_, event) = self.scheduled.pop_first().unwrap();
                self.deliver(event);
            } else {
                let mut out = Vec::new();
                self.admin.wake(self.now, &mut out);
                self.execute(out);
            }
        }
        self.now = end;
    }

    fn count(&self, step: Step) -> usize {
        self.steps.iter().filter(|&&seen| seen == step).count()
    }
}

/// Every member is asked about once per interval, and not all at the same moment.
#[test]
fn probes_are_regular_and_staggered() {
    let mut bench = Bench::new(&record(SetState::Ready, 0));
    bench.run_until(at(2_000));
    let rounds = 2_000 / 200;
    assert!(
        (5 * (rounds - 1)..=5 * rounds).contains(&bench.probes.len()),
        "{}",
        bench.probes.len()
    );
    let moments: std::collections::BTreeSet<_> = bench.probes.iter().map(|(at, _)| at).collect();
    assert!(moments.len() > rounds, "not in bursts");
}

/// A fault has the type that the set record implies. It is raised after the allowed misses, once per incarnation, and again if
/// the member was not replaced within ten seconds.
#[test]
fn a_dead_member_is_raised_by_role_once_and_again_after_ten_seconds() {
    let cases = [
        (NodeId::Worker(SET), FaultType::Worker),
        (NodeId::Replica(SET, 2), FaultType::Leader),
        (NodeId::Replica(SET, 3), FaultType::Follower),
    ];
    for (node, kind) in cases {
        let mut bench = Bench::new(&record(SetState::Ready, 7));
        bench.dead = vec![node];
        bench.run_until(at(9_000));
        assert_eq!(bench.faults.len(), 1);
        let fault = &bench.faults[0];
        assert_eq!((fault.kind, fault.node, fault.incarnation), (kind, node, 7));
        assert_eq!(fault.source, "admin");
        assert_eq!(
            bench.count(Step::ProbeMissed),
            2,
            "misses are observed until the fault is raised"
        );
        bench.run_until(at(12_000));
        assert_eq!(bench.faults.len(), 2);
        bench.deliver(change(Some(&record(SetState::Ready, 8))));
        bench.run_until(at(13_000));
        assert_eq!(
            bench.faults.last().map(|fault| fault.incarnation),
            Some(8),
            "a new occupant counts anew"
        );
    }
}

/// A paused process that comes back clears its fault; one that only missed a probe never had one.
#[test]
fn an_answer_clears_a_fault() {
    let mut bench = Bench::new(&record(SetState::Fenced, 0));
    bench.dead = vec![NodeId::Worker(SET)];
    bench.run_until(at(300));
    bench.dead.clear();
    bench.run_until(at(1_000));
    assert_eq!(
        bench.count(Step::FaultRaised) + bench.count(Step::FaultCleared),
        0
    );
    bench.dead = vec![NodeId::Worker(SET)];
    bench.run_until(at(2_000));
    bench.dead.clear();
    bench.run_until(at(3_000));
    assert_eq!(
        (bench.count(Step::FaultRaised), bench.count(Step::FaultCleared)),
        (1, 1)
    );
}

/// A broken stream brings the probe forward, but a storm of them does not bring a storm of probes.
#[test]
fn a_broken_stream_triggers_one_immediate_probe() {
    let mut bench = Bench::new(&record(SetState::Ready, 0));
    let node = NodeId::Replica(SET, 1);
    bench.run_until(at(1_000));
    let before = bench.probes.len();
    bench.run_until(at(1_011));
    for _ in 0..100 {
        bench.deliver(Event::PeerLost { node });
    }
    let requested: Vec<_> = bench.probes[before..]
        .iter()
        .filter(|(_, requested)| *requested == node)
        .collect();
    assert_eq!(requested.len(), 1);
    bench.deliver(Event::PeerLost {
        node: NodeId::Control,
    });
}

/// Sets that are starting (the fleet watches those) and deleted sets are not probed.
#[test]
fn starting_and_deleted_sets_are_not_probed() {
    let mut bench = Bench::new(&record(SetState::Starting, 0));
    bench.run_until(at(1_000));
    assert_eq!(bench.probes.len(), 0);
    bench.deliver(change(Some(&record(SetState::Ready, 0))));
    bench.run_until(at(2_000));
    let probes = bench.probes.len();
    assert!(probes > 0);
    bench.deliver(change(None));
    bench.run_until(at(3_000));
    assert_eq!(bench.probes.len(), probes);
    assert_eq!(bench.admin.deadline(), None);
}

/// A fault that the bus did not take is raised again at the next miss.
#[test]
fn a_fault_is_raised_again_after_a_failed_send() {
    let mut bench = Bench::new(&record(SetState::Ready, 0));
    bench.bus_available = false;
    bench.dead = vec![NodeId::Worker(SET)];
    bench.run_until(at(2_000));
    assert_eq!(bench.count(Step::FaultRaised), 0);
    bench.bus_available = true;
    bench.run_until(at(2_300));
    assert_eq!((bench.faults.len(), bench.count(Step::FaultRaised)), (1, 1));
}

/// A timeout is weaker evidence than a refusal: it takes at least twice as many misses, so that healthy members of an overloaded
/// machine are not replaced. It does not count at all while the admin itself runs late.
#[test]
fn timeouts_weigh_less_than_refused_connections() {
    let worker = NodeId::Worker(SET);
    let silences_until_raised = |starved: bool| {
        let mut bench = Bench::new(&record(SetState::Ready, 0));
        bench.run_until(at(500));
        if starved {
            // Wake the admin a second after its deadline.
            bench.now = at(1_800);
            let mut out = Vec::new();
            bench.admin.wake(bench.now, &mut out);
        }
        (1..=12).find(|_| {
            bench.now = bench.now + Duration::from_millis(1);
            bench.deliver(Event::Silent {
                node: worker,
                incarnation: 0,
            });
            !bench.faults.is_empty()
        })
    };
    assert_eq!(silences_until_raised(false), Some(4));
    assert_eq!(silences_until_raised(true), None);
}

/// A paused or partitioned member neither refuses a connection nor answers. Its timeouts, or a slow answer, do not make the admin
/// conclude that it runs late itself, even with the default settings, where the timeout exceeds the probe interval.
#[test]
fn a_silent_member_is_reported() {
    let worker = NodeId::Worker(SET);
    for neighbour in [0, 450] {
        let mut bench = Bench::new(&record(SetState::Ready, 0));
        bench.run_until(at(1_000));
        bench.slow = [
            (worker, Duration::MAX),
            (NodeId::Replica(SET, 0), Duration::from_millis(neighbour)),
        ]
        .into();
        bench.run_until(at(6_000));
        let faults: Vec<_> = bench
            .faults
            .iter()
            .map(|fault| (fault.kind, fault.node))
            .collect();
        assert_eq!(
            faults,
            [(FaultType::Worker, worker)],
            "beside an answer after {neighbour} ms"
        );
    }
}

/// An admin that stalls repeatedly gets a probe timeout each time before it is woken. Those timeouts do not count.
#[test]
fn timeouts_are_ignored_while_the_admin_stalls() {
    let mut bench = Bench::new(&record(SetState::Ready, 0));
    bench.slow = [(NodeId::Worker(SET), Duration::MAX)].into();
    bench.run_until(at(500));
    for _ in 0..50 {
        bench.now = bench.now + Duration::from_secs(2);
        bench.run_until(bench.now + Duration::from_millis(20));
    }
    assert_eq!(bench.faults, []);
    assert!(bench.count(Step::ProbeMissed) >= 50);
}

/// An admin of two sets, and their members.
fn two_sets() -> (Bench, Vec<NodeId>) {
    let first = record(SetState::Ready, 0);
    let id = SetId { number: 2, ..SET };
    let second = SetRecord {
        id,
        worker: Some(member(NodeId::Worker(id), 0)),
        replicas: (0..4)
            .map(|index| member(NodeId::Replica(id, index), 0))
            .collect(),
        ..first.clone()
    };
    let mut bench = Bench::new(&first);
    bench.deliver(change(Some(&second)));
    let members = first.members().chain(second.members());
    let nodes = members.map(|member| member.node).collect();
    (bench, nodes)
}

/// If most members are silent, the machine is the cause, so they are replaced only after a long silence.
#[test]
fn mass_timeouts_delay_replacement() {
    let (mut bench, nodes) = two_sets();
    assert_eq!(nodes.len(), 10);
    let raised = (1..=100).find(|_| {
        for &node in &nodes {
            bench.deliver(Event::Silent { node, incarnation: 0 });
        }
        !bench.faults.is_empty()
    });
    assert!(
        raised.is_some_and(|rounds| (30..=64).contains(&rounds)),
        "{raised:?}"
    );
}

/// With the default settings too, nobody is replaced while all are silent for four times as long as a single member may be.
#[test]
fn a_short_total_outage_replaces_no_member() {
    let (mut bench, nodes) = two_sets();
    bench.slow = nodes.into_iter().map(|node| (node, Duration::MAX)).collect();
    bench.run_until(at(20_000));
    assert!(bench.count(Step::ProbeMissed) > 100);
    assert_eq!(bench.faults, []);
}

#[test]
fn only_a_lone_worker_or_leader_that_hangs_is_unready_until_it_responds() {
    let (worker, leader, follower) = (
        NodeId::Worker(SET),
        NodeId::Replica(SET, 2),
        NodeId::Replica(SET, 0),
    );
    for (hung, neighbour_delay, expected) in [
        (worker, 0, vec![None, Some(worker), None]),
        (leader, 0, vec![None, Some(leader), None]),
        (follower, 0, vec![None]),
        (worker, 300, vec![None]),
    ] {
        let mut bench = Bench::new(&record(SetState::Ready, 0));
        bench
            .slow
            .insert(NodeId::Replica(SET, 1), Duration::from_millis(neighbour_delay));
        bench.run_until(at(1_000));
        bench.slow.insert(hung, Duration::MAX);
        bench.run_until(at(1_325));
        bench.slow.remove(&hung);
        bench.run_until(at(3_000));
        assert_eq!(bench.unready, expected, "{hung}");
        assert_eq!(bench.faults, []);
    }
}

#[test]
fn a_member_that_stays_slow_is_unready_only_once() {
    let worker = NodeId::Worker(SET);
    let mut bench = Bench::new(&record(SetState::Ready, 0));
    bench.slow.insert(worker, Duration::from_millis(300));
    bench.run_until(at(10_000));
    assert_eq!(bench.unready, [None, Some(worker), None]);
}

#[test]
fn an_exit_is_confirmed_without_waiting_for_the_probe_interval() {
    let node = NodeId::Worker(SET);
    let mut bench = Bench::new(&record(SetState::Ready, 0));
    bench.run_until(at(1_000));
    bench.dead = vec![node];
    bench.deliver(Event::PeerLost { node });
    bench.run_until(at(1_020));
    assert_eq!(bench.faults.len(), 1);
}

#[test]
fn an_idle_platform_is_probed_rarely_until_tasks_arrive() {
    let mut bench = Bench::new(&record(SetState::Ready, 0));
    let mut report = crate::load::LoadReport::starting_at(at(0));
    let mut probes_in = |seconds, arrivals| {
        bench.probes.clear();
        for _ in 0..seconds {
            report.record_arrivals(Layer::Add, arrivals);
            let value = Some(Versioned {
                value: serde_json::to_string(&report).unwrap(),
                version: 1,
            });
            let change = Change {
                key: LOAD_KEY.into(),
                value,
            };
            bench.deliver(Event::Port(PortEvent::Changed(LOAD_PREFIX.into(), vec![change])));
            bench.run_until(bench.now + Duration::from_secs(1));
        }
        bench.probes.len()
    };
    probes_in(7, 0);
    assert_eq!(probes_in(10, 0), 10);
    assert_eq!(probes_in(10, 1), 250);
}

#[test]
fn members_that_a_scale_down_stops_are_no_faults() {
    for (state, faults) in [(SetState::Ready, 1), (SetState::Draining, 0)] {
        let mut bench = Bench::new(&record(SetState::Ready, 0));
        bench.deliver(change(Some(&record(state, 0))));

        bench.dead.push(NodeId::Worker(SET));
        bench.run_until(at(2_000));
        assert_eq!(bench.faults.len(), faults);
    }
}
