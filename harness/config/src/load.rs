//! `[[load]]`: when requests are sent. Each pattern has its own keys and refuses those of the others.

mod stages;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_workloads::{Pattern, Rate};

use crate::diagnose::{Diagnostics, quoted};
use crate::iterations::Iterations;
use crate::keys::{DAY, Flat, Kind, Table};
use crate::service::RequestKeys;
use crate::think::Think;
use crate::{Extension, choices, keys};
use stages::StageKeys;

/// The most virtual users of a load.
pub const MAX_USERS: u32 = 100_000;

/// A stream of requests. For a service, [`crate::Service::loads`] says what they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// Unique in the file; it also names the load's random streams.
    pub name: String,
    /// The arrival pattern of its requests.
    pub pattern: Pattern,
    /// What the plug-in read.
    #[serde(flatten)]
    pub extension: Extension,
}

const USE_REQUEST_HINT: &str = "put the method and path in `request`: `request = \"POST /orders\"`";

keys! {
    pub(crate) struct LoadKeys in "[[load]]" {
        /// The name of the load. Its random numbers depend on it.
        name: Option<String> = Kind::Label, required;
        /// The arrival pattern of the requests, or of a scenario's iterations. Default: `constant` with `rate`, `closed` with `users`.
        pattern: Option<PatternKind>;
        /// The parameters of the pattern.
        parameters: Flat<PatternKeys>;
        /// Instead of `pattern`: linear ramps of users or of the rate, from the start of the warm-up. The last value holds until the end.
        stages: Vec<Table<StageKeys>>;
        /// The pause between a response and the same user's next request: `1s`, or `1s..3s` for a random one. Default: none.
        think: Option<Think>;
        /// The requests to a service.
        requests: Flat<RequestKeys>;
    }
    @instead {
        "vus" => "use `users`",
        "arrivalRate" | "arrival_rate" => "use `rate`: `rate = \"50/s\"`",
        "sleep" | "wait_time" | "pause" => "use `think`",
        "flow" | "tasks" => "use `steps`",
        "thresholds" | "expect" => "use `[[expect]]` tables for the run, and `check` for each response",
        "if" | "repeat" | "each" | "while" | "until" | "one_of" | "parallel" => "it is a key of a step: `steps = [{ ... }]`",
        "rps" => "use `rate`: `rate = \"50/s\"`",
        "url" | "path" | "method" => USE_REQUEST_HINT,
        "json" => "use `body`: `body = '{\"key\": \"{{ id }}\"}'`",
        "duration" => "`phases`, at the top of the file, sets the duration of every load",
    }

    pub(crate) struct PatternKeys in "[[load]]" {
        /// constant, poisson: the request rate.
        rate: Option<Rate>;
        /// ramp: the rate at the start of the measure phase. step: the rate before the step.
        from: Option<Rate>;
        /// ramp: the rate at the end of the measure phase. step: the rate after the step.
        to: Option<Rate>;
        /// burst: the rate outside the burst. hill, square, mmpp: the lower rate.
        base: Option<Rate>;
        /// burst: the rate during the burst. hill, square, mmpp: the higher rate.
        peak: Option<Rate>;
        /// burst, step: when the rate changes, counted from the start of the measure phase.
        at: Option<Duration> = Kind::duration(0, DAY);
        /// square: the length of one period, half of it at each rate.
        period: Option<Duration> = Kind::duration(10, DAY);
        /// mmpp: the mean time spent at `base`.
        calm: Option<Duration> = Kind::duration(10, DAY);
        /// mmpp: the mean time spent at `peak`.
        storm: Option<Duration> = Kind::duration(10, DAY);
        /// trace: the exact number of requests in each bucket, sent at random times within it. `tally import` writes this list.
        counts: Option<Vec<u32>> = Kind::Counts;
        /// trace: the duration of one bucket.
        bucket: Option<Duration> = Kind::duration(10, DAY);
        /// burst: the duration of the burst.
        length as "for": Option<Duration> = Kind::duration(1, DAY);
        /// closed: the number of virtual users.
        users: Option<u32> = Kind::integer(1, MAX_USERS as i64);
    }
}

/// Declares the patterns: each is a variant of [`Pattern`], whose fields are those of the same name in [`PatternKeys`].
///
/// `as` gives a field's key if the two differ. A field after `;` is not among those keys and starts with its default.
macro_rules! patterns {
    ($($(#[doc = $help:literal])+ $variant:ident = $name:literal { $($field:ident $(as $key:literal)?),+ $(; $defaulted:ident)? })+) => {
        choices! {
            pub(crate) enum PatternKind { $($(#[doc = $help])+ $variant = $name,)+ }
        }

        impl PatternKind {
            const ALL: &[Self] = &[$(Self::$variant),+];

            fn keys(self) -> Vec<&'static str> {
                match self { $(Self::$variant => vec![$([$($key,)? stringify!($field)][0]),+],)+ }
            }

            fn build(self, keys: &PatternKeys) -> Option<Pattern> {
                Some(match self { $(Self::$variant => Pattern::$variant { $($field: Option::clone(&keys.$field)?,)+ $($defaulted: Default::default())? },)+ })
            }
        }
    };
}

patterns! {
    /// Evenly spaced requests at `rate`.
    Constant = "constant" { rate }
    /// Evenly spaced requests at a rate that goes linearly from `from` to `to` over the measure phase.
    Ramp = "ramp" { from, to }
    /// Evenly spaced requests at `base`, with one burst at `peak`.
    Burst = "burst" { base, peak, at, length as "for" }
    /// Random arrivals at a mean of `rate`, as from many independent clients.
    Poisson = "poisson" { rate }
    /// Random arrivals whose mean rate jumps from `from` to `to`.
    Step = "step" { from, to, at }
    /// Random arrivals whose mean rate rises from `base` to `peak` in the middle of the measure phase, and falls again.
    Hill = "hill" { base, peak }
    /// Random arrivals whose mean rate alternates between `base` and `peak` every half `period`.
    Square = "square" { base, peak, period }
    /// Random arrivals whose mean rate switches between `base` and `peak` at random times (a Markov-modulated Poisson process).
    Mmpp = "mmpp" { base, peak, calm, storm }
    /// Replays a recorded trace: `counts` requests in consecutive buckets.
    Trace = "trace" { counts, bucket }
    /// Closed loop: each of `users` sends a request, waits for the response, thinks and repeats. A slow service gets less load.
    Closed = "closed" { users; think }
}

/// The keys of a load that say how much it sends.
pub fn amount_keys() -> impl Iterator<Item = &'static str> {
    let keys = PatternKeys::SECTION.keys.iter().chain(Iterations::SECTION.keys);
    keys.map(|key| key.name).chain(["pattern", "stages"])
}

/// Reads the arrival pattern of a load and its think time. A constant think time of a closed loop is stored in
/// `Pattern::Closed` instead, and is returned as `None`.
pub(crate) fn pattern(
    table: &Table<LoadKeys>,
    is_service: bool,
    diagnostics: &mut Diagnostics,
) -> Option<(Pattern, Option<Think>)> {
    let earlier_diagnostics = diagnostics.count();
    let has_stages = table.has("stages");
    let (mut pattern, amount_key) = if has_stages {
        let help = "`stages` set the users or the rate: remove it";
        table.refuse(&["pattern"], help, diagnostics);
        table.refuse_all(PatternKeys::SECTION, help, diagnostics);
        (stages::read(table, diagnostics)?, "stages")
    } else {
        named_pattern(table, diagnostics)?
    };

    Iterations::check(table, &pattern, diagnostics);
    if table.keys.name.as_ref().is_some_and(|name| name.contains('.')) {
        table
            .invalid(
                "name",
                "F0301",
                "the name of a load cannot have a dot",
                diagnostics,
            )
            .label("here")
            .help("`LOAD.STEP` names one of its steps");
    }

    let mut think = table.keys.think;
    if let Pattern::Closed {
        think: pattern_think, ..
    } = &mut pattern
        && let Some(constant_think) = think.take_if(|think| think.min == think.max)
    {
        *pattern_think = constant_think.min;
    }
    if pattern.max_users().is_none() && !table.has("steps") {
        table.no_effect(
            &["think"],
            "on single requests at a rate",
            "remove it; it needs `users` or `steps`",
            diagnostics,
        );
    } else if !is_service && (think.is_some() || has_stages) {
        let unsupported_key = if has_stages { "stages" } else { "think" };
        table.refuse(
            &[unsupported_key],
            "stages of users and random think times need a service: add `[target]`",
            diagnostics,
        );
    }

    if diagnostics.count() == earlier_diagnostics && pattern.is_silent() {
        table
            .invalid(amount_key, "F0205", "this load never sends anything", diagnostics)
            .label("no requests")
            .help("write a rate above 0");
    }
    (diagnostics.count() == earlier_diagnostics).then_some((pattern, think))
}

/// Reads `pattern` and its parameters. Also returns the key that sets its rate.
fn named_pattern(table: &Table<LoadKeys>, diagnostics: &mut Diagnostics) -> Option<(Pattern, &'static str)> {
    let kind = if table.has("pattern") {
        table.keys.pattern?
    } else if table.has("rate") {
        PatternKind::Constant
    } else if table.has("users") {
        PatternKind::Closed
    } else if table.has("iterations") {
        // With only `iterations`, a single user sends them one after another.
        table.refuse_all(PatternKeys::SECTION, "add a `pattern`, or remove it", diagnostics);
        return Some((
            Pattern::Closed {
                users: 1,
                think: Duration::ZERO,
            },
            "iterations",
        ));
    } else {
        table.report_incomplete(
            "[[load]] does not say how much to send",
            "add `rate = \"50/s\"`, `users = 10`, `stages` or a `pattern`",
            diagnostics,
        );
        return None;
    };

    let pattern_keys = kind.keys();
    let context = format!("for `pattern = \"{}\"`", kind.name());
    for key in PatternKeys::SECTION.keys {
        let name = key.name;
        if !pattern_keys.contains(&name) {
            let owners = PatternKind::ALL
                .iter()
                .filter(|owner| owner.keys().contains(&name));
            let help = format!(
                "remove it; it belongs to {}",
                quoted(owners.map(|owner| owner.name()), " and ")
            );
            table.no_effect(&[name], &context, &help, diagnostics);
        } else if !table.has(name) && key.default.is_none() {
            let help = format!("add `{name} = {}`", key.kind.example());
            table.report_incomplete(format!("`{name}` is missing {context}"), help, diagnostics);
        }
    }
    // Diagnostics about the rate point at the pattern's second key, such as `to` or `peak`, or at its only key.
    let amount_key = pattern_keys.get(1).copied().unwrap_or(pattern_keys[0]);
    let pattern = kind.build(&table.keys.parameters.0)?;
    Some((pattern, amount_key))
}
