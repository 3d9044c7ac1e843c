//! Records a generated case as a trial, and judges that as `tally run` does.

use std::time::Duration;

use tally_checkers::Registry;
use tally_config::Plan;
use tally_history::{
    Cause, Effect, ExtraRequest, FaultRecord, HostLoad, Line, Outcome, Purpose, ReadBack, RequestRecord,
    Timeline, TrialTime, TrialWriter,
};
use tally_trial::{LaneReport, TrialResult};

use super::case::{Arrivals, Case, Expects, Symptom, TIMEOUT, WARMUP};
use crate::run::assess::{Judgement, judge};
use crate::run::fixtures;
use crate::run::verdicts::census;

const MILLISECOND: u64 = 1_000_000;

const fn ms(millis: u64) -> TrialTime {
    TrialTime(millis * MILLISECOND)
}

pub(super) const fn in_ms(at: TrialTime) -> u64 {
    at.0 / MILLISECOND
}

impl Case {
    fn file(&self) -> String {
        let mut text = format!(
            "version = 1\nname = 'case'\nseed = {}\nphases = {{ warmup = '{WARMUP}ms', measure = '{}ms', drain = '3s' }}\n\
             target = {{ program = 'shop', timeout = '{TIMEOUT}ms' }}\n\
             [[program]]\nname = 'shop'\ncount = {}\ncommand = ['shop', '{{{{ port }}}}']\n\
             [[load]]\nname = 'work'\nrequest = 'GET /'\n",
            self.seed,
            self.end - WARMUP,
            self.nodes
        );
        text += &match self.arrivals {
            Arrivals::Constant => format!("pattern = 'constant'\nrate = '{}/s'\n", self.rate),
            Arrivals::Poisson => format!("pattern = 'poisson'\nrate = '{}/s'\n", self.rate),
            Arrivals::Users(users_per_node) => format!(
                "users = {}\nthink = '1s'\n",
                users_per_node * u64::from(self.nodes)
            ),
        };
        text += match self.expects {
            Expects::Default => "",
            Expects::Recovery => "[[expect]]\nthat = 'time_to_recover < 8s'\n",
            Expects::RecoveryAndLatency => {
                "[[expect]]\nthat = 'time_to_recover < 2s && max(latency) < 60s'\n"
            }
            Expects::RecoveryAndEarlierLatency => {
                "[[expect]]\nthat = 'time_to_recover < 2s'\n[[expect]]\nthat = 'max(latency) < 60s'\nwhen = 'before'\n"
            }
            Expects::Latency => {
                "[[expect]]\nthat = 'p90(latency) < 500ms && success_rate >= 95%'\nwhen = 'steady'\nload = 'work'\n"
            }
            Expects::During => "[[expect]]\nthat = 'success_rate >= 99%'\nwhen = 'during'\n",
            Expects::Check => "check = 'status == 200'\n[[expect]]\nthat = 'offered > 0'\n",
            Expects::Nothing => "[[expect]]\nthat = 'offered > 0'\n",
        };
        if self.allows_errors {
            text += "[[expect]]\nthat = 'success_rate >= 80%'\nwhen = 'steady'\nload = 'work'\n";
        }
        if self.allows_for_faults {
            text += "[[expect]]\nthat = 'success_rate >= 50%'\nload = 'work'\n";
        }
        if self.has_healthy_load {
            text += "[[load]]\nname = 'other'\nrequest = 'GET /other'\nrate = '10/s'\n";
        }
        if self.has_loose_budget {
            text += "[[expect]]\nthat = 'success_rate >= 30%'\nload = 'other'\n";
        }
        // Their lengths come from the fault log, because a file may not plan faults that overlap on one node.
        for (number, (fault, _)) in self.all_faults().enumerate() {
            let at = fault.start - WARMUP;
            text += &format!(
                "[[fault]]\nname = 'f{number}'\nkind = 'pause'\nprogram = 'shop'\nat = '{at}ms'\nfor = '10ms'\n"
            );
        }
        text
    }

    pub(super) fn request(&self, id: usize, load: u16, node: u16, due: u64) -> RequestRecord {
        let sent = if self.frozen.contains(&due) {
            self.frozen.end
        } else {
            due
        };
        let is_rare = self
            .rare_endpoint
            .map(|every| load == 0 && id % every == every - 1);
        let symptom = self.symptom(sent, node).filter(|_| is_rare.unwrap_or(load == 0));
        let mut starts = self.faults.iter().map(|fault| fault.start);
        let caught_at = starts.find(|at| match symptom {
            None => (sent..sent + self.service_time).contains(at),
            Some(symptom) => symptom == Symptom::HangUntilFault && sent < *at,
        });
        let symptom = caught_at.map_or(symptom, |at| self.symptom(at, node));
        let took = match symptom {
            Some(Symptom::Hang) => TIMEOUT.max(caught_at.map_or(0, |at| at + 1 - sent)),
            Some(Symptom::Stuck) => self.end,
            Some(Symptom::Slow) => 1_500,
            Some(Symptom::HeldUntil(until)) => until + 2 - sent,
            Some(_) if let Some(at) = caught_at => at + 1 - sent,
            Some(_) => 2 + sent % 7,
            None => self.service_time + 2 + sent % 7,
        };
        let lag = sent - due;
        let mut record = fixtures::request(
            id as u64,
            due * MILLISECOND,
            lag * MILLISECOND,
            (lag + took) * MILLISECOND,
        );
        record.op.load = load;
        if is_rare == Some(true) {
            record.op.function = "GET /rare".to_owned();
        }
        record.op.node = (self.nodes > 1 && !self.has_leader).then_some(node);

        let done = &mut record.done;
        match symptom {
            None | Some(Symptom::Slow | Symptom::HeldUntil(_)) => {
                let mut symptoms = self.troubles.iter().map(|trouble| trouble.symptom);
                done.needs_read_back = symptoms.any(|symptom| symptom == Symptom::AllowedRefusal);
            }
            Some(Symptom::AllowedRefusal) => {
                done.status = Some(429_u16.into());
                done.unconfirmed = true;
            }
            Some(Symptom::Status(status)) => {
                done.outcome = if status < 500 {
                    Outcome::Fail
                } else {
                    Outcome::Unknown
                };
                done.cause = Some(Cause::Status);
                done.status = Some(status.into());
                done.timing.first_byte = done.timing.done;
                done.failed_check = (self.expects == Expects::Check).then(|| "work".to_owned());
            }
            Some(silent) => {
                done.outcome = Outcome::Unknown;
                done.cause = Some(if matches!(silent, Symptom::Hang | Symptom::Stuck) {
                    Cause::Timeout
                } else {
                    Cause::Reset
                });
                done.status = None;
                done.timing.first_byte = None;
                done.timing.gave_up = done.timing.done.take();
            }
        }
        record
    }

    /// Among the first load's requests that are due at a time that `counts`: how many fail, and how many there are.
    pub(super) fn errors(&self, counts: impl Fn(u64) -> bool) -> (usize, usize) {
        let format = tally_faults::format();
        let plan = Plan::expand(&tally_config::parse(&self.file(), format).unwrap(), format);
        let mut records = self.requests(&plan);
        records.retain(|record| record.op.load == 0 && counts(in_ms(record.op.intended)));
        let failed = records.iter().filter(|record| record.done.outcome != Outcome::Ok);
        (failed.count(), records.len())
    }

    fn requests(&self, plan: &Plan) -> Vec<RequestRecord> {
        let mut records = Vec::new();
        let mut last_node_by_load = [0; 2];
        for shot in plan.schedule.iter() {
            let load = shot.load as u16;
            let node = &mut last_node_by_load[usize::from(load)];
            *node = (*node + 1) % self.nodes;
            records.push(self.request(records.len(), load, *node, shot.due / MILLISECOND));
        }

        if let Arrivals::Users(users_per_node) = self.arrivals {
            let users = users_per_node * u64::from(self.nodes);
            let think = users * 1_000 / self.rate;
            for user in 0..users {
                let mut due = think * user / users;
                while due < self.end {
                    let record = self.request(records.len(), 0, user as u16 % self.nodes, due);
                    let timing = record.done.timing;
                    due = in_ms(timing.done.or(timing.gave_up).unwrap()) + think;
                    records.push(record);
                }
            }
        }
        records
    }

    fn fault_log(&self) -> Vec<FaultRecord> {
        let seen = |at| {
            Some(Effect {
                at,
                evidence: "simulated".to_owned(),
            })
        };
        let faults = self.all_faults().enumerate().map(|(number, (fault, kind))| {
            let [start, end] = [fault.start, fault.end].map(ms);
            let nodes = (0..self.nodes).map(|node| format!("shop-{node}"));
            FaultRecord {
                target: match (number < self.faults.len(), self.nodes) {
                    (true, _) if self.has_leader => "shop-0".to_owned(),
                    (false, count) if self.has_leader => format!("shop-{}", count - 1),
                    (false, _) => "sidecar".to_owned(),
                    (true, 1) => "shop".to_owned(),
                    (true, _) => nodes.collect::<Vec<_>>().join(", "),
                },
                requested: Some(start),
                effective: seen(start).filter(|_| self.have_faults_struck),
                healed: seen(end).filter(|_| self.have_faults_struck),
                problem: (!self.have_faults_struck).then(|| "no request met it".to_owned()),
                ..FaultRecord::planned(&format!("f{number}"), kind, "shop", start, end.since(start))
            }
        });
        faults.collect()
    }

    pub(super) fn judge(&self) -> Judgement {
        let format = tally_faults::format();
        let experiment = tally_config::parse(&self.file(), format).unwrap();
        let plan = Plan::expand(&experiment, format);
        let mut contract = tally_load::contract(&experiment, experiment.service().unwrap(), &plan);
        contract.servers.retain(|_| self.names_servers);
        let records = self.requests(&plan);

        let mut faults = self.fault_log();
        let promises = experiment.promises(&plan);
        let deadline = promises.recovery.unwrap();
        let mut timeline = Timeline::new(contract.clone(), promises);
        for record in &records {
            timeline.add(Line::Request(record));
        }
        let overtime = self.overtime(&records, &faults, deadline, &mut timeline);
        timeline.record_recoveries(&mut faults);

        let root = tempfile::tempdir_in("/dev/shm")
            .or_else(|_| tempfile::tempdir())
            .unwrap();
        let mut writer = TrialWriter::create(root.path()).unwrap();
        let mut report = tally_clients::Report::default();
        writer.contract(&contract).unwrap();
        for record in &records {
            report
                .lag
                .saturating_record(record.done.timing.sent.unwrap().nanos_since(record.op.intended));
            writer.request(record).unwrap();
        }
        let overtime_end = overtime.iter().map(|record| record.op.intended).max();
        let end = overtime_end.unwrap_or_default().max(ms(self.end));
        let count = records.len() + overtime.len();
        for request in overtime {
            let purpose = Purpose::Recovery;
            writer.extra_request(&ExtraRequest { purpose, request }).unwrap();
        }
        for fault in &faults {
            writer.fault(fault).unwrap();
        }
        if self.is_read_back {
            let read = fixtures::request(count as u64, end.0 + TIMEOUT * MILLISECOND, 0, MILLISECOND);
            writer.document(tally_history::FINAL_READS, &[read]).unwrap();
        }
        if self.has_failing_reads {
            for n in 0..30 {
                let read = ReadBack {
                    n,
                    at: end + Duration::from_millis(TIMEOUT + n),
                    server_errors: 1,
                    ..ReadBack::default()
                };
                writer.read_back(read).unwrap();
            }
        }
        writer.finish().unwrap();

        let result = TrialResult {
            faults,
            lanes: vec![LaneReport {
                agent: None,
                open: true,
                report,
            }],
            host: Some(HostLoad {
                length: end.since(TrialTime::START),
                contended: Duration::from_millis(self.busy),
                ..HostLoad::default()
            }),
            ..TrialResult::default()
        };
        let (judgement, _) = judge(
            &Registry::default(),
            &experiment,
            &plan,
            1,
            root.path(),
            result,
            None,
            false,
        )
        .unwrap();
        census::count_judgement(&judgement);
        judgement
    }
}
