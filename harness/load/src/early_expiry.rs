//! Points out denials that a new login has cured, although nothing says that the old one could end. Either the service forgets its
//! sessions, or the experiment lacks `session`.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::outcome::Completed;
use crate::requests::BoundLoads;

/// By load: how many such denials there were, and the age of the youngest login among them.
#[derive(Debug, Default)]
pub(crate) struct EarlyExpiries(Mutex<BTreeMap<u16, (u64, Duration)>>);

impl EarlyExpiries {
    pub(crate) fn add(&self, completed: &Completed) {
        if let Some(age) = completed.cured_login_age {
            let mut by_load = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            let (count, youngest) = by_load.entry(completed.position.load).or_insert((0, age));
            *count += 1;
            *youngest = age.min(*youngest);
        }
    }

    /// A warning and its remedy for each load.
    pub(crate) fn warnings(&self, loads: &BoundLoads) -> Vec<(String, String)> {
        let by_load = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let warnings = by_load.iter().map(|(load, (count, youngest))| {
            (
                format!(
                    "a new login cured {count} denial(s) of the load `{}`; they count as errors, because no fault or stated lifetime explains them",
                    loads.load(*load).name
                ),
                format!(
                    "the youngest of those logins was {:.1} s old; if logins are meant to end so soon, state their lifetime with `session` in the load",
                    youngest.as_secs_f64()
                ),
            )
        });
        warnings.collect()
    }
}
