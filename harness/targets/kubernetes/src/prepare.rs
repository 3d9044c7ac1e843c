//! Brings a workload into the state in which every trial begins.

use std::time::{Duration, Instant};

use tally_core::Context;
use tally_service::TrialError;

use crate::autoscaler::{Kind, least};
use crate::change::Change;
use crate::deployed::Deployed;
use crate::keda;
use crate::view::WorkloadState;

/// An autoscaler reconciles every 15 s; after two reconciles it has seen the current state.
const CALM: Duration = Duration::from_secs(35);
/// How long a workload may take to rest: an autoscaler remembers load for five minutes unless told otherwise, and then scales down in steps.
const REST: Duration = Duration::from_mins(15);
/// Interval for rechecking conditions that depend on time.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval for rechecking that KEDA accepts a changed ScaledObject.
const KEDA_INTERVAL: Duration = Duration::from_secs(3);
/// The controller forgets a deleted autoscaler at its next reconcile, and samples of the last load are gone two periods later.
const FORGET: Duration = Duration::from_secs(45);
/// How long KEDA may take to make the autoscaler of a ScaledObject.
const MADE: Duration = Duration::from_mins(1);

impl Deployed {
    /// Changes the autoscaler if the experiment asks for it, and waits until the workload is stable, so that every trial begins
    /// alike.
    ///
    /// # Errors
    /// If the change is not taken, or the workload does not rest.
    pub(crate) fn prepare(&self, cx: &dyn Context) -> Result<(), TrialError> {
        if let Some(change) = &self.change {
            self.note(change)?;
            self.apply(change, cx)
                .map_err(|error| TrialError::Setup(error.to_string()))?;
            if change.note.kind == Kind::ScaledObject {
                cx.step("waiting until KEDA's HPA has the new settings");
            }
            self.await_keda(change, cx)?;
            self.view.with(|now| now.since = Some(Instant::now()));
        }
        let began = Instant::now();
        let (mut told, mut next_check) = (String::new(), KEDA_INTERVAL);
        loop {
            // Right after the change, KEDA's conditions may still have been those of the old ScaledObject.
            if let Some(change) = self.change.as_ref().filter(|_| began.elapsed() > next_check) {
                self.await_keda(change, cx)?;
                next_check = began.elapsed() + KEDA_INTERVAL;
            }
            // No event marks the passing of time, so the condition is also polled once a second.
            let unrest = |now: &WorkloadState| now.unrest(Instant::now(), CALM);
            let rests = self
                .view
                .wait(POLL_INTERVAL, |now| unrest(now).is_none().then_some(()));
            if cx.is_cancelled() {
                return Ok(());
            }
            if rests.is_some() {
                return self.must_be_in_place(cx);
            }
            let why = self.view.with(|now| unrest(now)).unwrap_or_default();
            if began.elapsed() > MADE && self.view.with(|now| now.lacks_autoscaler()) {
                return Err(TrialError::Setup(format!(
                    "{} has no HorizontalPodAutoscaler after {MADE:?}: if KEDA is to make it, look at the log of its operator",
                    self.workload.object
                )));
            }
            if began.elapsed() > REST {
                return Err(TrialError::Setup(format!(
                    "{} does not come to rest within {REST:?}: {why}",
                    self.workload.object
                )));
            }
            if why != told {
                cx.step(&format!("waiting until {} rests: {why}", self.workload.object));
                told = why;
            }
        }
    }

    /// The record of a trial shows only changes after its start, so an autoscaler that was put back before would be measured unnoticed.
    fn must_be_in_place(&self, cx: &dyn Context) -> Result<(), TrialError> {
        let Some(change) = &self.change else { return Ok(()) };
        match change.is_in_place(&self.server) {
            Ok(true) => self.await_keda(change, cx),
            Ok(false) => Err(TrialError::Setup(format!(
                "the autoscaler of {} was changed again before the load began: pause whatever manages it",
                self.workload.object
            ))),
            Err(error) => Err(TrialError::Setup(error.to_string())),
        }
    }

    /// Fails unless a changed ScaledObject has reached its HPA; the trial would otherwise measure the old settings.
    fn await_keda(&self, change: &Change, cx: &dyn Context) -> Result<(), TrialError> {
        if change.note.kind != Kind::ScaledObject {
            return Ok(());
        }
        let namespace = &self.workload.object.namespace;
        match keda::await_hpa(&self.server, namespace, &change.note.name, cx) {
            Ok(None) => Ok(()),
            Ok(Some(why)) => Err(TrialError::Setup(why)),
            Err(error) => Err(TrialError::Setup(error.to_string())),
        }
    }

    fn apply(&self, change: &Change, cx: &dyn Context) -> Result<(), tally_kubernetes::Error> {
        let (server, workload) = (&self.server, &self.workload);
        let least = least(&change.wanted);
        let shrink = || server.scale(&workload.object, least);
        if workload.recreate_autoscaler {
            change.remove_found(server)?;
            shrink()?;
            cx.step(&format!(
                "the autoscaler is deleted for {FORGET:?}, so that its controller forgets it"
            ));
            tally_core::sleep_until(Instant::now() + FORGET, &|| cx.is_cancelled());
        }
        change.apply(server)?;
        if workload.scaler.is_some() {
            // Starts from the minimum, as an idle autoscaler would.
            shrink()?;
            self.view.with(|now| now.expect_size(least as u32));
        }
        let is_new = workload.recreate_autoscaler || change.note.found.is_none();
        self.view
            .with(|now| now.fresh_with = is_new.then_some(least as u32));
        Ok(())
    }
}
