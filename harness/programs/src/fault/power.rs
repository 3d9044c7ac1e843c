//! Confirms that a simulated power loss happened, and records what each file lost.
//!
//! If the call that the trigger names does not come in time, the supervisor reports `Event::Missed`.

use std::time::Duration;

use tally_core::{DataState, FaultError, Moment, PowerLoss};
use tally_disk::{Loss, OnExt4};
use tally_history::{Aftermath, CrashTrace, Effect, FileLoss};

use super::{EFFECT_TIMEOUT, ProgramFault, Victim};
use crate::crash::sanitize;
use crate::programs::View;

/// How long a disk may take to build its crash state.
const ROLL_BACK_TIMEOUT: Duration = Duration::from_secs(30);

impl ProgramFault<'_> {
    /// Takes all candidates as victims, as they were at their first start.
    pub(super) fn set_up_startup(&mut self) -> String {
        let states = self.programs.states().into_iter().enumerate();
        let victims = states.filter(|(_, state)| self.injection.selector.among.contains(&state.program));
        let victims = victims.map(|(index, state)| Victim {
            index,
            label: state.label,
            before: View {
                starts: 1,
                ..View::default()
            },
            tree: Vec::new(),
        });
        self.victims = victims.collect();
        self.injection.selector.among.join(", ")
    }

    pub(super) fn confirm_power_loss(&mut self, power: &PowerLoss) -> Result<Effect, FaultError> {
        // A trigger during recovery belongs to a second power loss, which `recover` awaits. The first loss is
        // immediate.
        if power.trigger.is_some() && !power.strikes_during(Moment::Recovery) {
            return self.await_trigger(power);
        }
        let evidence = self.await_crash_state(power)?;
        Ok(self.injection.effect(evidence))
    }

    /// Waits for the call at which the power fails, and for the loss.
    pub(super) fn await_trigger(&mut self, power: &PowerLoss) -> Result<Effect, FaultError> {
        let trigger = power.trigger.as_ref().ok_or("it waits for no call")?;
        let limit = self.injection.duration + trigger.within + EFFECT_TIMEOUT;
        let views = self.await_victims("struck", limit, |before, now| {
            now.power.strikes > before.power.strikes || now.power.misses > before.power.misses
        })?;
        // Of several victims, the first may have been struck much earlier, so the effect dates from the instruction.
        let at = if self.victims.len() == 1 {
            self.injection.now()
        } else {
            self.instructed_at
        };
        for (Victim { label, before, .. }, now) in self.victims.iter().zip(views) {
            if now.power.strikes == before.power.strikes {
                return Err(FaultError(format!(
                    "`{label}` did not reach {trigger} within {:?}: it made {} such call(s)",
                    trigger.within, now.power.calls_at_last_miss
                )));
            }
        }
        Ok(Effect {
            at,
            evidence: format!("at {trigger}: {}", self.await_crash_state(power)?),
        })
    }

    /// Waits until every victim is gone and its disk is in its crash state. Losing nothing is valid evidence too: the program
    /// synced all its writes.
    fn await_crash_state(&mut self, power: &PowerLoss) -> Result<String, FaultError> {
        let views = self.await_victims("killed", ROLL_BACK_TIMEOUT, |before, now| {
            now.kills > before.kills
        })?;
        // In this crash state all cached writes survive, as after a plain kill.
        let is_only_kill = power.state.data == DataState::Cached;
        let mut evidence = Vec::new();
        let mut doubt = None;
        for (victim, now) in self.victims.iter_mut().zip(views) {
            let gone = Self::prove_gone(victim, &now)?;
            let Victim {
                label, before, tree, ..
            } = victim;
            let own_loss_index = before.power.losses.len();
            let reported = now
                .power
                .losses
                .get(own_loss_index)
                .ok_or("it was killed, but its disk did not lose power")?;
            let loss = (**reported)
                .as_ref()
                .map_err(|error| format!("the disk of `{label}` was not rolled back: {error}"))?;
            doubt = reason_to_doubt(label, loss).filter(|_| !is_only_kill);
            if doubt.is_some() {
                break;
            }

            // No processes are on record for a loss during startup or recovery.
            evidence.push(if tree.is_empty() {
                format!("`{label}` was killed")
            } else {
                gone
            });
            if !is_only_kill {
                evidence.push(describe_loss(loss));
            }

            record_loss(&mut self.aftermath, label, loss);

            // A second loss, during recovery, is counted from here.
            before.kills += 1;
            before.power.losses.push(reported.clone());
            tree.clear();
        }
        let Some(doubt) = doubt else {
            return Ok(evidence.join("; "));
        };
        // The kill did happen, so it lasts as planned. Returning now would restart the victims at once.
        Err(FaultError(match self.await_running_again() {
            Ok(()) => doubt,
            Err(FaultError(why)) => format!("{doubt}; {why}"),
        }))
    }
}

/// Why this loss may have spared data of the instance `label` that a real one would take.
fn reason_to_doubt(label: &str, loss: &Loss) -> Option<String> {
    if let Some(path) = &loss.written_link {
        return Some(format!(
            "./{} links out of the folder of `{label}`, to files that it may have written and that cannot lose power: \
             keep its data in the folder, and name other places without a link",
            sanitize(path)
        ));
    }
    if loss.written + loss.names == 0 && loss.struck.is_none() {
        return Some(format!(
            "`{label}` had written nothing to its folder, so this was only a kill; keep its data in `{{{{ folder }}}}`"
        ));
    }
    let path = loss.doubtful_sync.as_ref()?;
    Some(format!(
        "`{label}` may have synced only a part of ./{}, and Tally cannot see the range of an msync here: \
         it needs seccomp notifications, and CAP_SYS_PTRACE for a program of another user",
        sanitize(path)
    ))
}

/// Records the disk calls before the power loss of the instance `label`, and the damage to its files.
fn record_loss(aftermath: &mut Aftermath, label: &str, loss: &Loss) {
    aftermath.traces.push(CrashTrace {
        node: label.to_owned(),
        calls: loss
            .calls
            .iter()
            .map(|(call, fate)| (sanitize(call), fate.clone()))
            .collect(),
        beyond_ext4: Vec::from_iter(loss.on_ext4.reason_to_avoid().map(str::to_owned)),
        seen_on_ext4: Some(loss.on_ext4 == OnExt4::Observed),
        may_have_missed_syncs: loss.may_have_missed_syncs,
    });
    aftermath.files.extend(loss.damage.iter().map(|damage| FileLoss {
        node: label.to_owned(),
        path: sanitize(&damage.path),
        bytes: damage.bytes,
        detail: sanitize(&damage.detail),
    }));
}

fn describe_loss(
    Loss {
        written,
        bytes,
        files,
        names,
        struck,
        outward_link,
        ..
    }: &Loss,
) -> String {
    let mut text =
        format!("of {written} bytes written, {bytes} in {files} file(s) were not synced and are lost");
    if *names > 0 {
        text += &format!("; {names} directory operation(s) were undone");
    }
    if let Some(path) = struck {
        text += &format!("; the call was for ./{}", sanitize(path));
    }
    if let Some(path) = outward_link {
        text += &format!(
            "; ./{} links out of its folder, and what is there was not tested",
            sanitize(path)
        );
    }
    text
}
