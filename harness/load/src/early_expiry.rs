//! Points out logins that seem to have ended, although nothing says that they could. Either the service forgets its sessions, or the
//! experiment lacks `session`, and perhaps `denied`.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::requests::BoundLoads;

/// What suggests that a login has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum ExpirySign {
    /// A new login has cured a denial that counts as an error.
    CuredDenial,
    /// It had worked, and now gets only refusals that are no denials.
    Refusals,
}

/// By load and sign: how many such logins there were, and the age of the youngest.
#[derive(Debug, Default)]
pub(crate) struct EarlyExpiries(Mutex<BTreeMap<(u16, ExpirySign), (u64, Duration)>>);

impl EarlyExpiries {
    pub(crate) fn add(&self, load: u16, (sign, age): (ExpirySign, Duration)) {
        let mut by_load = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (count, youngest) = by_load.entry((load, sign)).or_insert((0, age));
        *count += 1;
        *youngest = age.min(*youngest);
    }

    /// The warnings, each with its remedy.
    pub(crate) fn warnings(&self, loads: &BoundLoads) -> Vec<(String, String)> {
        let by_load = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let warnings = by_load.iter().map(|((load, sign), (count, youngest))| {
            let name = &loads.load(*load).name;
            let (warning, further_key) = match sign {
                ExpirySign::CuredDenial => (
                    format!(
                        "a new login cured {count} denial(s) of the load `{name}`; they count as errors, because no fault or stated lifetime explains them"
                    ),
                    "",
                ),
                ExpirySign::Refusals => (
                    format!("{count} login(s) of the load `{name}` worked at first, and then got one refusal after another"),
                    ", and describe that refusal with `denied`",
                ),
            };
            let remedy = format!(
                "the youngest of those logins was {:.1} s old; if logins are meant to end so soon, state their lifetime with `session` in the load{further_key}",
                youngest.as_secs_f64()
            );
            (warning, remedy)
        });
        warnings.collect()
    }
}
