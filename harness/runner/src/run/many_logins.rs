//! Points out that a load at a rate logged in to one account after another. Those logins come on top of its rate, and a service
//! may limit them.

use tally_config::{Experiment, Plan};
use tally_history::Summary;

/// The warning and its remedy, for the first such load that does not say how many users it wants.
pub(super) fn warning(experiment: &Experiment, plan: &Plan, summary: &Summary) -> Option<(String, String)> {
    let carriers = &summary.breakdown.as_ref()?.carriers;
    let mut loads = plan.loads.iter().zip(&experiment.requested_service()?.loads);
    loads.find_map(|(load, spec)| {
let scenario = spec.scenario.as_ref()?;
let accounts = carriers.iter().find(|carriers| carriers.load == load.name)?.rows_used;
let is_at_rate = load.pattern.max_users().is_none();
let is_by_default = scenario.uses_every_account() && scenario.reuse_users.is_none();
(is_at_rate && is_by_default && accounts > 1).then(|| (
format!("the load `{}` logged in to {accounts} accounts, because each arrival takes an unused row", load.name),
"`reuse_users = true` logs in only as many users as are busy at once; `false` keeps this load".to_owned(),
))
})
}
