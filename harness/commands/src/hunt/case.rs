//! Holds a case in a form that `tally hunt` can vary, shrink and write back as TOML.
//!
//! Repeating faults are expanded: a fault with `every` is listed once for each time that it fires. Times are in
//! milliseconds, and those of faults count from the end of the warm-up.

use std::fmt;

use tally_config::{ErrorLimit, Experiment, Plan, parse_duration};
use tally_core::Moment;
use tally_history::{FaultRecord, window_name};
use tally_output::CommandError;
use toml::{Table, Value};

use crate::experiment_file;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Case {
    /// The original experiment file, which supplies every setting that the other fields do not replace.
    file: Table,
    /// The limits on errors that the file has made looser than the default.
    relaxed_limits: Vec<ErrorLimit>,
    pub(super) seed: u64,
    pub(super) warmup: u64,
    pub(super) measure: u64,
    pub(super) loads: Vec<Value>,
    /// In the order in which they begin.
    pub(super) faults: Vec<Occurrence>,
    /// Whether the faults are timed to hit a particular disk call or a change of leader.
    pub(super) is_aimed: bool,
    /// If the case combines several aimed faults, cases that try each alone. Shrinking begins with these.
    pub(super) parts: Vec<Self>,
}

/// One occurrence of a fault.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Occurrence {
    /// Unique within the case. The name seeds the choice of victims and crash states, so shrinking must keep it.
    pub(super) name: String,
    /// Its `[[fault]]` table.
    pub(super) keys: Table,
    pub(super) at: u64,
    pub(super) length: u64,
}

/// Formats a duration for an experiment file: `2s` or `250ms`.
pub(super) fn duration_text(millis: u64) -> String {
    if millis.is_multiple_of(1000) {
        format!("{}s", millis / 1000)
    } else {
        format!("{millis}ms")
    }
}

impl Occurrence {
    pub(super) fn text_of(&self, key: &str) -> Option<&str> {
        self.keys.get(key)?.as_str()
    }

    pub(super) fn kind(&self) -> &str {
        self.text_of("kind").unwrap_or_default()
    }

    pub(super) fn is_disk_error(&self) -> bool {
        matches!(self.kind(), "disk-full" | "disk-fail")
    }

    /// The name of the `[[fault]]` in the original file that this is an occurrence of.
    pub(super) fn origin(&self) -> &str {
        self.text_of("name").unwrap_or_default()
    }

    /// Whether the fault freezes or isolates its victim without ending the process.
    pub(super) fn is_stall(&self) -> bool {
        matches!(self.kind(), "pause" | "partition" | "blackhole")
    }

    /// Whether the fault waits for a disk call or for a new leader, instead of firing at a fixed time.
    pub(super) fn has_trigger(&self) -> bool {
        self.text_of("on").is_some() || self.successor_within().is_some()
    }

    /// How long the fault waits for a new leader to hit; none if it does not wait for one.
    pub(super) fn successor_within(&self) -> Option<u64> {
        Some(parse_duration(self.text_of("successor_within")?)?.as_millis() as u64)
    }

    pub(super) fn wait_for_successor(&mut self, within: u64) {
        self.keys
            .insert("successor_within".into(), duration_text(within).into());
    }

    pub(super) fn end(&self) -> u64 {
        self.at + self.successor_within().unwrap_or(0) + self.length
    }

    /// Whether its key `during` names `moment`. False if the key is absent.
    pub(super) fn is_restricted_to(&self, moment: Moment) -> bool {
        self.text_of("during") == Some(moment.name())
    }

    /// Whether it strikes before the load, and so cannot be moved or repeated.
    pub(super) fn is_at_startup(&self) -> bool {
        self.is_restricted_to(Moment::Startup)
    }

    /// Renames the occurrence after its origin and `number`, as in `kill-3`.
    pub(super) fn set_number(&mut self, number: usize) {
        // The origin is cut to 32 characters to leave room for the number.
        self.name = format!("{:.32}-{number}", self.origin());
    }

    fn table(&self) -> Value {
        let mut keys = self.keys.clone();
        keys.retain(|key, _| !["every", "schedule"].contains(&key));
        for (key, value) in [
            ("name", self.name.clone()),
            ("at", duration_text(self.at)),
            ("for", duration_text(self.length)),
        ] {
            keys.insert(key.to_owned(), value.into());
        }
        keys.into()
    }
}

impl Case {
    /// The case that `text`, which was parsed as `experiment`, describes.
    pub(super) fn of(text: &str, experiment: &Experiment) -> Result<Self, toml::de::Error> {
        let file: Table = text.parse()?;
        let list = |key: &str| {
            file.get(key)
                .and_then(Value::as_array)
                .cloned()
                .unwrap_or_default()
        };

        let tables = list("fault");
        let plan = Plan::expand(experiment, &tally_runner::registry().format);
        let faults = plan.faults.iter().enumerate().filter_map(|(index, spec)| {
            let (fault, table) = experiment
                .faults
                .iter()
                .zip(&tables)
                .find(|(fault, _)| spec.is_occurrence_of(&fault.name))?;
            let mut occurrence = Occurrence {
                name: fault.name.clone(),
                keys: table.as_table()?.clone(),
                at: (spec.start - plan.measure_start()) / 1_000_000,
                length: fault.length.as_millis() as u64,
            };
            // The occurrences of a repeating fault would otherwise share one name.
            if experiment.faults.iter().any(|fault| fault.every.is_some()) {
                occurrence.set_number(index + 1);
            }
            Some(occurrence)
        });

        let limits = experiment.error_limits().into_iter();
        Ok(Self {
            relaxed_limits: limits.filter(ErrorLimit::is_relaxed).collect(),
            seed: experiment.seed,
            warmup: experiment.phases.warmup.as_millis() as u64,
            measure: experiment.phases.measure.as_millis() as u64,
            loads: list("load"),
            faults: faults.collect(),
            file,
            is_aimed: false,
            parts: Vec::new(),
        })
    }

    /// Whether a load varies over time, as a ramp does. A shorter run would change such a load, and not only cut it off.
    pub(super) fn has_shaped_load(&self) -> bool {
        self.loads.iter().any(|load| {
            let pattern = load.get("pattern").and_then(Value::as_str);
            load.get("stages").is_some() || !matches!(pattern, None | Some("constant" | "poisson" | "closed"))
        })
    }

    /// The longest `lease` that any load declares for its consistency model.
    pub(super) fn lease(&self) -> Option<u64> {
        let leases = self
            .loads
            .iter()
            .filter_map(|load| parse_duration(load.get("lease")?.as_str()?));
        leases.max().map(|lease| lease.as_millis() as u64)
    }

    /// Makes some clients keep sending to a former leader, unless the file sets `follow_deposed` itself. This is needed
    /// only if clients follow the leader at all.
    pub(super) fn enable_follow_deposed(&mut self) {
        if let Some(Value::Table(target)) = self.file.get_mut("target")
            && target.contains_key("follow")
        {
            target.entry("follow_deposed").or_insert(true.into());
        }
    }

    pub(super) fn follows_deposed(&self) -> bool {
        let value = self
            .file
            .get("target")
            .and_then(|target| target.get("follow_deposed"));
        value == Some(&Value::Boolean(true))
    }

    /// The case with its schedule repeated `times` times, to provoke a bug that depends on chance.
    pub(super) fn repeated(&self, times: u64) -> Self {
        let mut case = self.clone();
        case.measure *= times;
        for round in 1..times {
            for fault in self.faults.iter().filter(|fault| !fault.is_at_startup()) {
                case.faults.push(Occurrence {
                    name: format!("again-{}", case.faults.len() + 1),
                    at: fault.at + round * self.measure,
                    ..fault.clone()
                });
            }
        }
        case
    }

    /// The `[[expect]]` tables of the relaxed limits, for the loads that shrinking has left.
    fn expectations(&self) -> Vec<Value> {
        let has_load = |limit: &&ErrorLimit| {
            let mut names = self
                .loads
                .iter()
                .map(|load| load.get("name").and_then(Value::as_str));
            names.any(|name| name == limit.name.split('.').next())
        };
        let table = |limit: &ErrorLimit| {
            experiment_file::table([
                ("that", limit.condition().into()),
                ("when", window_name::STEADY.into()),
                ("load", limit.name.as_str().into()),
            ])
        };
        self.relaxed_limits.iter().filter(has_load).map(table).collect()
    }

    /// The case as an experiment file, without comparisons, and with no expectations but limits on errors.
    pub(super) fn text(&self) -> Result<String, CommandError> {
        let mut file = self.file.clone();
        file.retain(|key, _| !["expect", "compare", "trials"].contains(&key));
        file.insert("seed".into(), (self.seed as i64).into());
        if let Value::Table(phases) = file.entry("phases").or_insert(Table::new().into()) {
            phases.insert("warmup".into(), duration_text(self.warmup).into());
            phases.insert("measure".into(), duration_text(self.measure).into());
        }
        file.insert("expect".into(), self.expectations().into());
        file.insert("load".into(), self.loads.clone().into());
        file.insert(
            "fault".into(),
            Value::Array(self.faults.iter().map(Occurrence::table).collect()),
        );
        let mut keys: Vec<_> = file
            .iter()
            .map(|(key, value)| (key.as_str(), value.clone()))
            .collect();
        // In TOML, plain values must come before the first table.
        keys.sort_by_key(|(_, value)| {
            value.is_table()
                || value
                    .as_array()
                    .is_some_and(|list| list.iter().all(Value::is_table))
        });
        experiment_file::file(keys)
    }

    /// Two faults on different nodes that were scheduled apart, but overlapped because the first took longer to heal. Together they
    /// may be more than the service has to tolerate.
    pub(super) fn unplanned_overlap<'a>(&self, log: &'a [FaultRecord]) -> Option<[&'a str; 2]> {
        let episodes = self.episodes();
        let episode_index = |record: &FaultRecord| {
            episodes
                .iter()
                .position(|faults| faults.iter().any(|fault| fault.name == record.name))
        };
        log.iter().find_map(|first| {
            let healed = first.healed.as_ref()?.at;
            let second = log.iter().find(|second| {
                let mut victims = first.scope.victims.iter();
                let began_before_healing = second.effective.as_ref().is_some_and(|effect| effect.at < healed);
                let hit_another_node =
                    victims.any(|victim| second.scope.victims.iter().any(|other| other.node != victim.node));
                began_before_healing && hit_another_node && episode_index(first) < episode_index(second)
            })?;
            Some([first.name.as_str(), second.name.as_str()])
        })
    }

    /// Its faults in groups that overlap or touch. A group is moved as a whole, because its faults were meant to combine.
    pub(super) fn episodes(&self) -> Vec<&[Occurrence]> {
        let mut end = 0;
        let groups = self.faults.chunk_by(|previous, next| {
            end = previous.end().max(end);
            next.at <= end && !previous.is_at_startup() && !next.is_at_startup()
        });
        groups.collect()
    }
}

/// When the last of `faults` ends.
pub(super) fn last_end(faults: &[Occurrence]) -> u64 {
    faults.iter().map(Occurrence::end).max().unwrap_or(0)
}

/// Shifts a group of faults so that the first begins at `at`.
pub(super) fn moved(episode: &[Occurrence], at: u64) -> Vec<Occurrence> {
    let shift = |fault: &Occurrence| Occurrence {
        at: fault.at - episode[0].at + at,
        ..fault.clone()
    };
    episode.iter().map(shift).collect()
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} fault(s) in {:.1} s",
            self.faults.len(),
            (self.warmup + self.measure) as f64 / 1e3
        )?;
        for load in &self.loads {
            match (load.get("rate").and_then(Value::as_str), load.get("users")) {
                (Some(rate), _) => write!(f, ", {rate}")?,
                (_, Some(users)) => write!(f, ", {users} user(s)")?,
                _ => {}
            }
        }

        if self.follows_deposed() {
            f.write_str(", follow_deposed")?;
        }
        if let Some(fault) = self
            .faults
            .iter()
            .find(|fault| fault.successor_within().is_some())
        {
            write!(f, ", {} of the successor", fault.kind())?;
        }

        let mut site_faults = self.faults.iter().filter(|fault| fault.text_of("file").is_some());
        if self.is_aimed
            && let Some(fault) = site_faults.next()
        {
            let site_words: Vec<_> = ["on", "file", "during"]
                .iter()
                .filter_map(|key| fault.text_of(key))
                .collect();
            match site_faults.count() {
                0 => f.write_str(", ")?,
                others => write!(f, ", {} sites, first ", others + 1)?,
            }
            write!(f, "{} at {}", fault.kind(), site_words.join(" "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Occurrence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} at {} for {}",
            self.kind(),
            duration_text(self.at),
            duration_text(self.length)
        )?;
        let mut others = self
            .keys
            .iter()
            .filter(|(key, _)| !["name", "kind", "at", "for", "every", "schedule"].contains(&key.as_str()));
        others.try_for_each(|(key, value)| write!(f, ", {key} = {value}"))
    }
}
