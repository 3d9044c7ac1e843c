//! `kill`, `stop`, `pause`, `pod-delete` and `evict` of containers.

use std::time::{Duration, Instant};

use tally_cluster::in_parallel;
use tally_core::{Fault, FaultError, Injection, Stop, sleep_until};
use tally_history::{Effect, FaultScope, Victim};
use tally_supervisor::poll_until;

use super::OVERTIME;
use crate::agent::Call;
use crate::engine::Instance;
use crate::fleet::Fleet;

/// How long the engine may take to report that a killed container has exited.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it may take to start one again: the kubelet backs off for up to five minutes.
const START_TIMEOUT: Duration = Duration::from_mins(6);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// What a fault does to its victims.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Blow {
    Kill,
    Stop(Stop),
    Pause,
    Delete,
    Evict,
}

/// What these faults need of a deployment.
pub(crate) trait Subject: Sync {
    fn fleet(&self) -> &Fleet;
    /// The error says why the node does not serve.
    fn serves(&self, node: usize) -> Result<(), String>;
    fn restart_limit(&self) -> Duration;
    /// Whether the load is still being sent.
    fn is_loaded(&self) -> bool;
    fn save_log(&self, node: usize);
}

/// One victim, while the fault acts on it.
struct Hit {
    node: usize,
    /// The victim's container as it was before the fault.
    before: Instance,
    /// The id under which the node agent knows a pause of this victim.
    id: u64,
    /// Whether it stays down until Tally ends the fault.
    is_held: bool,
}

impl Hit {
    fn stop_signal(&self, stop: Stop) -> String {
        match self.before.stop_signal.as_deref() {
            Some(own) if stop.prefers_own_signal => own.to_owned(),
            _ => stop.signal.name().to_owned(),
        }
    }
}

pub(crate) struct ContainerFault<'a> {
    subject: &'a dyn Subject,
    blow: Blow,
    injection: Injection<'a>,
    victims: Vec<usize>,
    /// The victims that are being hit now: all of them, or in a rolling stop one at a time.
    hit: Vec<Hit>,
    evidence: Vec<String>,
}

impl<'a> ContainerFault<'a> {
    pub(crate) const fn new(subject: &'a dyn Subject, blow: Blow, injection: Injection<'a>) -> Self {
        Self {
            subject,
            blow,
            injection,
            victims: Vec::new(),
            hit: Vec::new(),
            evidence: Vec::new(),
        }
    }

    const fn rolling(&self) -> Option<Duration> {
        match self.blow {
            Blow::Stop(stop) => stop.rolling,
            _ => None,
        }
    }

    /// Runs a step for all victims at once, and collects its evidence.
    fn for_each_victim(
        &mut self,
        step: fn(&Self, &mut Hit) -> Result<Option<String>, String>,
    ) -> Result<(), FaultError> {
        let mut hit = std::mem::take(&mut self.hit);
        let results = in_parallel(&mut hit, |hit| (hit.node, step(self, hit)));
        self.hit = hit;
        for (node, result) in results {
            let name = &self.subject.fleet().names[node];
            self.evidence.extend(
                result
                    .map_err(|why| format!("`{name}`: {why}"))?
                    .map(|seen| format!("`{name}` {seen}")),
            );
        }
        Ok(())
    }

    fn strike_all(&mut self, nodes: Vec<usize>) -> Result<(), FaultError> {
        let fleet = self.subject.fleet();
        self.hit.clear();
        for node in nodes {
            let (before, notes) = (fleet.engine.instance(node), &mut fleet.notes()[node]);
            if !before.is_running() || notes.is_down {
                return Err(FaultError(format!("`{}` was already down", fleet.names[node])));
            }
            (notes.is_down, notes.awaits_start) = (true, true);
            self.hit.push(Hit {
                node,
                before,
                id: fleet.next_id(),
                is_held: false,
            });
        }
        self.for_each_victim(Self::strike)
    }

    fn strike(&self, hit: &mut Hit) -> Result<Option<String>, String> {
        let fleet = self.subject.fleet();
        match self.blow {
            Blow::Kill => fleet.end(hit.node, &hit.before.clone(), || self.signal(hit, "SIGKILL"))?,
            Blow::Stop(stop) => {
                fleet.notes()[hit.node].stopping = Some(hit.before.incarnation.clone());
                let signal = hit.stop_signal(stop);
                self.signal(hit, &signal)?;
            }
            Blow::Delete | Blow::Evict => {
                fleet.end(hit.node, &hit.before, || {
                    fleet.engine.delete(&hit.before, self.blow == Blow::Evict)
                })?;
                self.subject.save_log(hit.node);
            }
            Blow::Pause => {
                hit.is_held = true;
                if fleet.engine.pause(&hit.before)? {
                    return Ok(Some("has the status `paused` in Docker".to_owned()));
                }
                let call = Call::Pause {
                    id: hit.id,
                    container: hit.before.container.clone(),
                    limit: self.injection.duration + OVERTIME,
                };
                let count: usize = fleet.agent(&hit.before, &|| false)?.call(&call)?;
                return Ok(Some(format!("has {count} process(es), all stopped")));
            }
        }
        Ok(None)
    }

    fn signal(&self, hit: &mut Hit, signal: &str) -> Result<(), String> {
        let fleet = self.subject.fleet();
        hit.is_held = fleet.engine.signal(&hit.before, signal)?;
        if hit.is_held {
            return Ok(());
        }
        fleet.agent(&hit.before, &|| false)?.call(&Call::Signal {
            container: hit.before.container.clone(),
            signal: signal.to_owned(),
        })
    }

    fn wait_for<T>(&self, limit: Duration, probe: impl Fn() -> Result<T, String>) -> Result<T, String> {
        let begun = Instant::now();
        let give_up = || {
            begun.elapsed() >= limit
                || self.injection.cx.is_cancelled()
                || self.subject.fleet().broken.get().is_some()
        };

        poll_until(POLL_INTERVAL, give_up, probe)
            .map_err(|why| format!("after {:.1?}, {why}", begun.elapsed()))
    }

    fn until_gone(&self, hit: &mut Hit) -> Result<Option<String>, String> {
        let (node, old_incarnation) = (hit.node, hit.before.incarnation.clone());
        let exit_status = || {
            let now = self.subject.fleet().engine.instance(node);
            if now.is_running() && now.incarnation == old_incarnation {
                Err("it still runs".to_owned())
            } else {
                Ok(now.status)
            }
        };

        let how = match self.blow {
            Blow::Pause => return Ok(None),
            Blow::Kill => "was killed".to_owned(),
            Blow::Delete | Blow::Evict => {
                // It may go on serving for its grace period.
                self.wait_for(START_TIMEOUT, || {
                    match self.subject.fleet().engine.instance(node) {
                        now if now.sandbox == hit.before.sandbox => Err("its pod is still there".to_owned()),
                        _ => Ok(()),
                    }
                })?;
                format!("lost its pod {}", hit.before.name)
            }
            // After the grace period, the victim is killed. SIGKILL fails if it has exited just now; the next arm covers that.
            Blow::Stop(stop)
                if self.wait_for(stop.grace, exit_status).is_err()
                    && !self.injection.cx.is_cancelled()
                    && self.signal(hit, "SIGKILL").is_ok() =>
            {
                let how = format!(
                    "still ran {:?} after {}, and was killed",
                    stop.grace,
                    hit.stop_signal(stop)
                );
                self.subject.fleet().notes()[node].forced_stop = Some(how.clone());
                how
            }
            Blow::Stop(stop) => format!("exited after {}", hit.stop_signal(stop)),
        };

        Ok(Some(format!(
            "{how} ({})",
            self.wait_for(EXIT_TIMEOUT, exit_status)?
        )))
    }

    fn release(&self, hit: &mut Hit) -> Result<Option<String>, String> {
        let fleet = self.subject.fleet();
        match (std::mem::take(&mut hit.is_held), self.blow) {
            (true, Blow::Pause) => self.resume(hit)?,
            (true, _) => fleet.engine.start(&hit.before)?,
            (false, _) => {}
        }
        fleet.notes()[hit.node].is_down = false;
        Ok(None)
    }

    fn resume(&self, hit: &Hit) -> Result<(), String> {
        let fleet = self.subject.fleet();
        if fleet.engine.resume(&hit.before)? {
            return Ok(());
        }
        let end = Call::End(hit.id);
        let Err(lost) = fleet.agent(&hit.before, &|| false)?.call::<()>(&end) else {
            return Ok(());
        };

        // Stopped processes outlive an agent that is killed, so another one takes the pause over and ends it.
        let resumed = fleet.spare_agent(&hit.before).and_then(|agent| {
            let pause = Call::Pause {
                id: hit.id,
                container: hit.before.container.clone(),
                limit: OVERTIME,
            };
            let ended = agent.call::<usize>(&pause).and_then(|_| agent.call::<()>(&end));
            agent.stop();
            ended
        });
        resumed.map_err(|why| {
            let what = format!(
                "{lost}, and {} may stay frozen until you restart it: {why}",
                hit.before.name
            );
            self.injection.cx.event(&what);
            what
        })
    }

    fn until_back(&self, hit: &mut Hit) -> Result<Option<String>, String> {
        let (fleet, begun) = (self.subject.fleet(), Instant::now());
        let mut how = "was resumed".to_owned();
        if self.blow != Blow::Pause {
            let now = self.wait_for(START_TIMEOUT, || match fleet.engine.instance(hit.node) {
                now if now.incarnation.is_empty() || now.incarnation == hit.before.incarnation => {
                    Err(format!("it has not been started again: {}", now.status))
                }
                now => Ok(now),
            })?;
            how = format!("waited {:.1?} for its start as {}", begun.elapsed(), now.name);
            let notes = &mut fleet.notes()[hit.node];
            notes.incarnation = Some(now.incarnation);
            notes.start_delay = notes.start_delay.max(begun.elapsed());
        }
        fleet.notes()[hit.node].awaits_start = false;
        self.wait_for(self.subject.restart_limit(), || self.subject.serves(hit.node))?;
        Ok(Some(format!("{how}, and is ready")))
    }

    fn release_when_due(&mut self) -> Result<(), FaultError> {
        if matches!(self.blow, Blow::Stop(_)) {
            self.injection.extend();
        }
        if self.hit.iter().any(|hit| hit.is_held) {
            self.injection.wait();
        }
        self.for_each_victim(Self::release)
    }

    /// Lets the victims run again. Fails if they took so long to shut down that no request could notice their exit.
    fn release_victims(&mut self) -> Result<(), FaultError> {
        let is_late =
            matches!(self.blow, Blow::Stop(_) | Blow::Delete | Blow::Evict) && !self.subject.is_loaded();
        self.release_when_due()?;
        if is_late {
            self.for_each_victim(Self::until_back)?;
            return Err("the load ended before the victim had exited; lengthen `measure`".into());
        }
        Ok(())
    }

    fn take_evidence(&mut self) -> String {
        std::mem::take(&mut self.evidence).join("; ")
    }
}

impl Fault for ContainerFault<'_> {
    fn set_up(&mut self) -> Result<String, FaultError> {
        let (fleet, selector) = (self.subject.fleet(), self.injection.selector);
        let chosen = self
            .injection
            .victims()
            .into_iter()
            .chain(selector.among.iter().map(String::as_str));
        // Another candidate stands in for one that is down.
        for node in chosen.filter_map(|name| fleet.index(name)) {
            if !self.victims.contains(&node)
                && !fleet.notes()[node].is_down
                && fleet.engine.instance(node).is_running()
            {
                self.victims.push(node);
            }
        }
        self.victims.truncate(selector.pick.of(selector.among.len()));
        if self.victims.is_empty() {
            return Err(FaultError(format!("`{}` was already down", selector.name())));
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
        let at_once = self.rolling().map_or(self.victims.len(), |_| 1);
        self.strike_all(self.victims[..at_once].to_vec())
    }

    fn confirm_effect(&mut self) -> Result<Effect, FaultError> {
        self.for_each_victim(Self::until_gone)?;
        let evidence = self.take_evidence();
        Ok(self.injection.effect(evidence))
    }

    fn recover(&mut self) -> Result<(), FaultError> {
        self.release_victims()?;
        // Only a rolling stop has victims left. Each is hit once the previous one is ready again.
        for turn in self.hit.len()..self.victims.len() {
            self.for_each_victim(Self::until_back)?;
            sleep_until(Instant::now() + self.rolling().unwrap_or_default(), &|| {
                self.injection.cx.is_cancelled()
            });
            if !self.subject.is_loaded() {
                return Err("the load ended before every victim had its turn; lengthen `measure`".into());
            }
            self.strike_all(vec![self.victims[turn]])?;
            self.for_each_victim(Self::until_gone)?;
            self.release_victims()?;
        }
        Ok(())
    }

    fn confirm_recovery(&mut self) -> Result<Effect, FaultError> {
        self.for_each_victim(Self::until_back)?;
        self.hit.clear();
        let evidence = self.take_evidence();
        Ok(self.injection.recovery(evidence))
    }

    fn clean_up(&mut self) -> Result<(), FaultError> {
        self.for_each_victim(Self::release)
    }
}
