//! `kill`, `stop`, `pause`, `pod-delete` and `evict` of containers.
//!
//! Each fault has four steps: disrupt the victims, wait until they are down, release them, and wait until they are
//! ready. A step may return evidence, a phrase for the report that says what was observed.
//!
//! The engine acts where it can; otherwise the node agent does.

use std::time::{Duration, Instant};

use tally_cluster::{Nodes as _, in_parallel};
use tally_core::{Fault, FaultError, HoldKind, Injection, Stop, sleep_until};
use tally_history::{Effect, FaultScope, Victim};
use tally_supervisor::poll_until;

use super::EXPIRY_MARGIN;
use crate::agent::Call;
use crate::engine::Instance;
use crate::fleet::Fleet;

/// How long the engine may take to report that a killed container has exited.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it may take to start one again: the kubelet backs off for up to five minutes.
const START_TIMEOUT: Duration = Duration::from_mins(6);
/// How long a deleted or evicted pod may take to go away.
const POD_REMOVAL_TIMEOUT: Duration = Duration::from_mins(6);
/// A fault without a victim waits for a release that is due this soon, as when it begins just as another one ends.
const IMMINENT_RELEASE: Duration = Duration::from_secs(1);
/// How long the engine may take to carry out that release.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// What a fault does to its victims.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Disruption {
    Kill,
    Stop(Stop),
    Pause,
    Delete,
    Evict,
}

impl Disruption {
    const fn kind(self) -> HoldKind {
        match self {
            Self::Kill => HoldKind::Kill,
            Self::Stop(_) | Self::Delete | Self::Evict => HoldKind::Stop,
            Self::Pause => HoldKind::Pause,
        }
    }

    /// Whether it can act on `instance` while another fault holds that with `other`. Only a node agent can share a pause.
    fn can_join(self, other: HoldKind, instance: &Instance) -> bool {
        other == HoldKind::Claim
            || (self == Self::Pause && other == HoldKind::Pause && instance.machine.is_some())
    }
}

/// What these faults need of a deployment.
pub(crate) trait FaultSubject: Sync {
    fn fleet(&self) -> &Fleet;
    /// The error says why the node does not serve.
    fn serves(&self, node: usize) -> Result<(), String>;
    /// How long a restarted node may take to become ready.
    fn restart_limit(&self) -> Duration;
    /// Whether the load is still being sent.
    fn is_load_running(&self) -> bool;
    fn save_log(&self, node: usize);
}

/// One victim, while the fault acts on it.
struct ActiveVictim {
    node: usize,
    /// The victim's container as it was before the fault.
    before: Instance,
    /// The id under which the node agent knows a pause of this victim.
    pause_id: u64,
    /// Whether it stays down until Tally ends the fault.
    is_held_down: bool,
    /// Whether something else had resumed it by the end of its pause.
    was_woken: bool,
}

impl ActiveVictim {
    fn stop_signal(&self, stop: Stop) -> String {
        match self.before.stop_signal.as_deref() {
            Some(declared) if stop.prefers_own_signal => declared.to_owned(),
            _ => stop.signal.name().to_owned(),
        }
    }
}

pub(crate) struct ContainerFault<'a> {
    subject: &'a dyn FaultSubject,
    disruption: Disruption,
    injection: Injection<'a>,
    victims: Vec<usize>,
    /// The victims that are being hit now: all of them, or in a rolling stop one at a time.
    active: Vec<ActiveVictim>,
    evidence: Vec<String>,
}

impl<'a> ContainerFault<'a> {
    pub(crate) const fn new(
        subject: &'a dyn FaultSubject,
        disruption: Disruption,
        injection: Injection<'a>,
    ) -> Self {
        Self {
            subject,
            disruption,
            injection,
            victims: Vec::new(),
            active: Vec::new(),
            evidence: Vec::new(),
        }
    }

    /// The pause between two victims, if this is a rolling stop.
    const fn rolling_pause(&self) -> Option<Duration> {
        match self.disruption {
            Disruption::Stop(stop) => stop.rolling,
            _ => None,
        }
    }

    /// The candidates that can be hit now: those that the seed has chosen, then their stand-ins, and paused ones last.
    fn available_victims(&self) -> Vec<usize> {
        let fleet = self.subject.fleet();
        let candidates = self.injection.selector.among.iter().map(String::as_str);
        let mut nodes = Vec::new();
        for node in self
            .injection
            .victims()
            .into_iter()
            .chain(candidates)
            .filter_map(|name| fleet.index(name))
        {
            let instance = fleet.engine.instance(node);
            if !nodes.contains(&node)
                && instance.is_running()
                && fleet
                    .holds()
                    .on(&node)
                    .all(|hold| self.disruption.can_join(hold.kind, &instance))
            {
                nodes.push(node);
            }
        }
        nodes.sort_by_cached_key(|node| !fleet.is_running(*node));
        nodes
    }

    /// Waits until the candidates whose fault is about to end run again.
    fn await_imminent_releases(&self) {
        let fleet = self.subject.fleet();
        let soon = self.injection.trial_time() + IMMINENT_RELEASE;
        let candidates = self
            .injection
            .selector
            .among
            .iter()
            .filter_map(|name| fleet.index(name));
        let due: Vec<usize> = candidates
            .filter(|node| fleet.holds().on(node).any(|hold| hold.until <= soon))
            .collect();
        let _reported_as_down = self.wait_for(RELEASE_TIMEOUT, || {
            if due.iter().any(|node| fleet.notes()[*node].awaits_start) {
                return Err("it is still down".to_owned());
            }
            Ok(())
        });
    }

    /// Runs a step for all victims at once, and collects its evidence.
    fn for_each_victim(
        &mut self,
        step: fn(&Self, &mut ActiveVictim) -> Result<Option<String>, String>,
    ) -> Result<(), FaultError> {
        let mut active = std::mem::take(&mut self.active);
        let results = in_parallel(&mut active, |victim| (victim.node, step(self, victim)));
        self.active = active;
        for (node, result) in results {
            let name = &self.subject.fleet().names[node];
            if let Some(seen) = result.map_err(|why| format!("`{name}`: {why}"))? {
                self.evidence.push(format!("`{name}` {seen}"));
            }
        }
        Ok(())
    }

    fn disrupt_all(&mut self, nodes: Vec<usize>) -> Result<(), FaultError> {
        let fleet = self.subject.fleet();
        self.active.clear();
        for node in nodes {
            let before = fleet.engine.instance(node);
            let mut holds = fleet.holds();
            if !before.is_running()
                || !holds
                    .on(&node)
                    .all(|hold| self.disruption.can_join(hold.kind, &before))
            {
                return Err(already_down(&fleet.names[node]));
            }
            let Injection { name, duration, .. } = self.injection;
            holds
                .take(
                    name,
                    node,
                    self.disruption.kind(),
                    self.injection.trial_time(),
                    duration,
                )
                .map_err(FaultError::of)?;
            drop(holds);
            fleet.notes()[node].awaits_start = true;
            self.active.push(ActiveVictim {
                node,
                before,
                pause_id: fleet.next_id(),
                is_held_down: false,
                was_woken: false,
            });
        }
        self.for_each_victim(Self::disrupt)
    }

    fn disrupt(&self, victim: &mut ActiveVictim) -> Result<Option<String>, String> {
        let fleet = self.subject.fleet();
        match self.disruption {
            Disruption::Kill => fleet.end_instance(victim.node, &victim.before.clone(), || {
                self.signal(victim, "SIGKILL")
            })?,
            Disruption::Stop(stop) => {
                fleet.notes()[victim.node].stopping_incarnation = Some(victim.before.incarnation.clone());
                let signal = victim.stop_signal(stop);
                self.signal(victim, &signal)?;
            }
            Disruption::Delete | Disruption::Evict => {
                fleet.end_instance(victim.node, &victim.before, || {
                    fleet
                        .engine
                        .delete(&victim.before, self.disruption == Disruption::Evict)
                        .map_err(|error| error.to_string())
                })?;
                self.subject.save_log(victim.node);
            }
            Disruption::Pause => {
                victim.is_held_down = true;
                if fleet
                    .engine
                    .pause(&victim.before)
                    .map_err(|error| error.to_string())?
                {
                    return Ok(Some("has the status `paused` in Docker".to_owned()));
                }
                let call = Call::Pause {
                    id: victim.pause_id,
                    container: victim.before.container.clone(),
                    limit: self.injection.duration + EXPIRY_MARGIN,
                };
                let count: usize = fleet.agent(&victim.before, &|| false)?.call(&call)?;
                return Ok(Some(format!("has {count} process(es), all stopped")));
            }
        }
        Ok(None)
    }

    /// Sends `signal` through the engine, which then holds the victim down, or else through the node agent.
    fn signal(&self, victim: &mut ActiveVictim, signal: &str) -> Result<(), String> {
        let fleet = self.subject.fleet();
        victim.is_held_down = fleet
            .engine
            .signal(&victim.before, signal)
            .map_err(|error| error.to_string())?;
        if victim.is_held_down {
            return Ok(());
        }
        fleet.agent(&victim.before, &|| false)?.call(&Call::Signal {
            container: victim.before.container.clone(),
            signal: signal.to_owned(),
        })
    }

    fn wait_for<T>(&self, limit: Duration, probe: impl Fn() -> Result<T, String>) -> Result<T, String> {
        let begun = Instant::now();
        let give_up = || {
            begun.elapsed() >= limit
                || self.injection.cx.is_cancelled()
                || self.subject.fleet().access_error.get().is_some()
        };

        poll_until(POLL_INTERVAL, give_up, probe)
            .map_err(|why| format!("after {:.1?}, {why}", begun.elapsed()))
    }

    fn wait_until_down(&self, victim: &mut ActiveVictim) -> Result<Option<String>, String> {
        let (node, old_incarnation) = (victim.node, victim.before.incarnation.clone());
        let exit_status = || {
            let now = self.subject.fleet().engine.instance(node);
            if now.is_running() && now.incarnation == old_incarnation {
                Err("it still runs".to_owned())
            } else {
                Ok(now.status)
            }
        };

        let outcome = match self.disruption {
            Disruption::Pause => return Ok(None),
            Disruption::Kill => "was killed".to_owned(),
            Disruption::Delete | Disruption::Evict => {
                // It may go on serving for its grace period.
                self.wait_for(POD_REMOVAL_TIMEOUT, || {
                    match self.subject.fleet().engine.instance(node) {
                        now if now.sandbox == victim.before.sandbox => {
                            Err("its pod is still there".to_owned())
                        }
                        _ => Ok(()),
                    }
                })?;
                format!("lost its pod {}", victim.before.name)
            }
            Disruption::Stop(stop) => {
                let has_outlasted_grace =
                    self.wait_for(stop.grace, exit_status).is_err() && !self.injection.cx.is_cancelled();
                // SIGKILL fails if the victim has exited just now, which counts as an exit of its own.
                if has_outlasted_grace && self.signal(victim, "SIGKILL").is_ok() {
                    let outcome = format!(
                        "still ran {:?} after {}, and was killed",
                        stop.grace,
                        victim.stop_signal(stop)
                    );
                    self.subject.fleet().notes()[node].forced_stop = Some(outcome.clone());
                    outcome
                } else {
                    format!("exited after {}", victim.stop_signal(stop))
                }
            }
        };

        Ok(Some(format!(
            "{outcome} ({})",
            self.wait_for(EXIT_TIMEOUT, exit_status)?
        )))
    }

    /// Resumes or starts a victim that Tally holds down. The engine restarts any other victim by itself.
    fn release(&self, victim: &mut ActiveVictim) -> Result<Option<String>, String> {
        let fleet = self.subject.fleet();
        if std::mem::take(&mut victim.is_held_down) {
            if self.disruption == Disruption::Pause {
                self.resume(victim)?;
            } else {
                fleet
                    .engine
                    .start(&victim.before)
                    .map_err(|error| error.to_string())?;
            }
        }
        fleet
            .holds()
            .release(self.injection.name, &victim.node, self.disruption.kind());
        Ok(None)
    }

    fn resume(&self, victim: &mut ActiveVictim) -> Result<(), String> {
        let fleet = self.subject.fleet();
        victim.was_woken = fleet.engine.is_woken(&victim.before);
        if fleet
            .engine
            .resume(&victim.before)
            .map_err(|error| error.to_string())?
        {
            return Ok(());
        }
        let end = Call::End(victim.pause_id);
        let agent_error = match fleet.agent(&victim.before, &|| false)?.call::<Option<bool>>(&end) {
            // The agent no longer knows a pause that has expired.
            Ok(was_woken) => {
                victim.was_woken = was_woken == Some(true);
                return Ok(());
            }
            Err(error) => error,
        };

        // Stopped processes outlive an agent that is killed, so another one takes the pause over and ends it.
        let resumed = fleet.spare_agent(&victim.before).and_then(|agent| {
            let pause = Call::Pause {
                id: victim.pause_id,
                container: victim.before.container.clone(),
                limit: EXPIRY_MARGIN,
            };
            let ended = agent
                .call::<usize>(&pause)
                .and_then(|_| agent.call::<Option<bool>>(&end));
            agent.stop();
            ended.map(drop)
        });
        resumed.map_err(|why| {
            let what = format!(
                "{agent_error}, and {} may stay frozen until you restart it: {why}",
                victim.before.name
            );
            self.injection.cx.event(&what);
            what
        })
    }

    fn wait_until_ready(&self, victim: &mut ActiveVictim) -> Result<Option<String>, String> {
        let (fleet, begun) = (self.subject.fleet(), Instant::now());
        let mut outcome = "was resumed".to_owned();
        if self.disruption != Disruption::Pause {
            let now = self.wait_for(START_TIMEOUT, || match fleet.engine.instance(victim.node) {
                now if now.incarnation.is_empty() || now.incarnation == victim.before.incarnation => {
                    Err(format!("it has not been started again: {}", now.status))
                }
                now => Ok(now),
            })?;
            outcome = format!("waited {:.1?} for its start as {}", begun.elapsed(), now.name);
            let notes = &mut fleet.notes()[victim.node];
            notes.incarnation = Some(now.incarnation);
            notes.start_delay = notes.start_delay.max(begun.elapsed());
        }
        fleet.notes()[victim.node].awaits_start = false;
        // It cannot become ready while another fault keeps it paused.
        let paused_for = fleet
            .holds()
            .remaining(&victim.node, HoldKind::Pause, self.injection.trial_time());
        self.wait_for(paused_for + self.subject.restart_limit(), || {
            self.subject.serves(victim.node)
        })?;
        Ok(Some(format!("{outcome}, and is ready")))
    }

    fn release_when_due(&mut self) -> Result<(), FaultError> {
        // The time that the victims took to shut down does not count towards the fault's duration.
        if matches!(self.disruption, Disruption::Stop(_)) {
            self.injection.restart_duration();
        }
        if self.active.iter().any(|victim| victim.is_held_down) {
            self.injection.wait();
        }
        self.for_each_victim(Self::release)
    }

    /// Lets the victims run again. Fails if they took so long to shut down that no request could notice their exit.
    fn release_victims(&mut self) -> Result<(), FaultError> {
        let has_outlasted_load = matches!(
            self.disruption,
            Disruption::Stop(_) | Disruption::Delete | Disruption::Evict
        ) && !self.subject.is_load_running();
        self.release_when_due()?;
        if has_outlasted_load {
            self.for_each_victim(Self::wait_until_ready)?;
            return Err("the load ended before the victim had exited; lengthen `measure`".into());
        }
        Ok(())
    }

    fn take_evidence(&mut self) -> String {
        std::mem::take(&mut self.evidence).join("; ")
    }
}

fn already_down(name: &str) -> FaultError {
    FaultError(format!(
        "`{name}` was already down; move the fault to a time at which it runs"
    ))
}

impl Fault for ContainerFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let (fleet, selector) = (self.subject.fleet(), self.injection.selector);
        self.victims = self.available_victims();
        if self.victims.is_empty() {
            self.await_imminent_releases();
            self.victims = self.available_victims();
        }
        self.victims
            .truncate(selector.pick.victim_count(selector.among.len()));
        if self.victims.is_empty() {
            return Err(already_down(selector.name()));
        }
        Ok(self
            .victims
            .iter()
            .map(|node| fleet.names[*node].as_str())
            .collect::<Vec<_>>()
            .join(", "))
    }

    fn scope(&self) -> FaultScope {
        let victim = |node: &usize| Victim {
            node: self.subject.fleet().names[*node].clone(),
            roles: Vec::new(),
        };
        FaultScope {
            victims: self.victims.iter().map(victim).collect(),
            ..FaultScope::default()
        }
    }

    fn inject(&mut self) -> Result<(), FaultError> {
        self.injection.begin();
        let at_once = if self.rolling_pause().is_some() {
            1
        } else {
            self.victims.len()
        };
        self.disrupt_all(self.victims[..at_once].to_vec())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        self.for_each_victim(Self::wait_until_down)?;
        let evidence = self.take_evidence();
        Ok(self.injection.effect(evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.release_victims()?;
        // Only a rolling stop has victims left. Each is hit once the previous one is ready again.
        for turn in self.active.len()..self.victims.len() {
            self.for_each_victim(Self::wait_until_ready)?;
            sleep_until(Instant::now() + self.rolling_pause().unwrap_or_default(), &|| {
                self.injection.cx.is_cancelled()
            });
            if !self.subject.is_load_running() {
                return Err("the load ended before every victim had its turn; lengthen `measure`".into());
            }
            self.disrupt_all(vec![self.victims[turn]])?;
            self.for_each_victim(Self::wait_until_down)?;
            self.release_victims()?;
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        self.for_each_victim(Self::wait_until_ready)?;
        if let Some(victim) = self.active.iter().find(|victim| victim.was_woken) {
            return Err(FaultError::woken(&self.subject.fleet().names[victim.node]));
        }
        self.active.clear();
        let evidence = self.take_evidence();
        Ok(self.injection.recovery(evidence))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.for_each_victim(Self::release)
    }
}
