//! Plugs the platform into the format of experiment files.

use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;

use tally_base::Diagnostic;
use tally_config::{
    Addition, ClosedLoad, Diagnostics, Experiment, Explanation, Extension, FaultEntry, FaultTarget, Format,
    Kind, Load, Metric, Payload, Plugin, Reader, Word, optional,
};
use tally_expression::code;

use crate::experiment::{PlatformExperiment, Settings};
use crate::expr::{self, Expressions};
use crate::{explain, fault, functions, http, plan, settings};

/// The table of changes for comparisons with a live autoscaler.
const LIVE: &str = "live";

/// The platform as a plug-in of `tally-config`.
#[derive(Clone, Copy, Debug)]
pub struct Platform;

/// The format of experiment files with the platform.
pub fn format() -> &'static Format {
    static FORMAT: LazyLock<Format> = LazyLock::new(|| tally_faults::format().clone().with_plugin(&Platform));
    &FORMAT
}

/// Like [`tally_config::parse_with`], with the changes of `[live]` for a comparison with a live HorizontalPodAutoscaler.
///
/// # Errors
/// As [`tally_config::parse_with`].
pub fn parse_live(
    source: &str,
    overrides: &[(String, String)],
    format: &Format,
) -> Result<Experiment, Vec<Diagnostic>> {
    tally_config::parse_variant(source, overrides, Some(LIVE), format)
}

impl Plugin for Platform {
    fn name(&self) -> &'static str {
        "platform"
    }

    fn keys(&self) -> Vec<Addition> {
        let optional_key = |table, before, name, kind, help| Addition {
            table,
            before,
            keys: vec![optional(name, kind, help)],
        };
        let platform_help =
            "Settings of Tally's built-in platform, which is tested if there is no `[target]`.";
        let live_help = "Values that change for every arm of a comparison with a live HorizontalPodAutoscaler: `phases.measure = \"75s\"`.";
        let expr_help = "The expressions that are sent to Tally's built-in platform; required there, unless the load sends a `request` to a function.";
        vec![
            optional_key(
                "the file",
                Some("target"),
                "platform",
                Kind::Table(settings::PLATFORM),
                platform_help,
            ),
            optional_key("the file", None, LIVE, Kind::Changes, live_help),
            optional_key("[[load]]", Some("request"), "expr", expr::KIND, expr_help),
            Addition {
                table: "[[fault]]",
                before: Some("program"),
                keys: fault::member_keys(),
            },
        ]
    }

    fn metrics(&self) -> &'static [Metric] {
        tally_platform_history::metric::ALL
    }

    fn fault_kinds(&self) -> &'static [FaultEntry] {
        fault::KINDS
    }

    fn fault_target(&self) -> &'static dyn FaultTarget {
        &fault::Members
    }

    fn read_target(&self, file: &Reader, is_service: bool, diagnostics: &mut Diagnostics) -> Extension {
        if is_service {
            let help = "a file tests either your service or Tally's platform: remove this or `[target]`";
            file.refuse(&["platform"], help, diagnostics);
        }
        let table: Option<Reader> = file.get("platform", diagnostics);
        Extension::new(
            table
                .and_then(|table| settings::read(&table, file.folder().unwrap_or(Path::new("")), diagnostics))
                .unwrap_or_default(),
        )
    }

    fn http_timeout(&self, settings: &Extension) -> Option<Duration> {
        http::timeout(settings.get().ok()?)
    }

    fn read_load(&self, load: &Reader, is_service: bool, diagnostics: &mut Diagnostics) -> Option<Extension> {
        if is_service {
            load.refuse(
                &["expr"],
                "a load sends either `request` or expressions",
                diagnostics,
            );
            return Some(Extension::new(Expressions::NONE));
        }
        if !load.has("expr") {
            let help = if load.has("request") || load.has("steps") {
                "add `[target]` to test your own service, or a function with `http = true` to `functions` of [platform]"
            } else {
                "add `expr = { kind = \"flat\" }` to test Tally's platform, or `[target]` to test your own service"
            };
            load.report_incomplete("`expr` is missing in [[load]]", help, diagnostics);
        }
        load.get::<Expressions>("expr", diagnostics).map(Extension::new)
    }

    fn derive_settings(&self, experiment: &mut Experiment) {
        let seed = experiment.seed;
        let corruptible = fault::has_corrupt_fault(experiment);
        let breakable = fault::breaks_links(experiment);
        experiment.edit_platform(|platform| {
            platform.seed = seed;
            platform.corruptible = corruptible;
            platform.breakable = breakable;
        });
    }

    fn validate(
        &self,
        experiment: &Experiment,
        phases: &Reader,
        loads: &[Reader],
        faults: &[Reader],
        diagnostics: &mut Diagnostics,
    ) {
        for (load, table) in experiment.loads.iter().zip(loads) {
            functions::validate(experiment, load, table, diagnostics);
        }
        http::validate(experiment, loads, diagnostics);
        for (fault, table) in experiment.faults.iter().zip(faults) {
            fault::validate(experiment, fault, phases, table, diagnostics);
        }
    }

    fn check_stored(&self, experiment: &Experiment) -> Result<(), tally_base::Cause> {
        experiment.extension().get::<Settings>()?;
        // A load on a service sends no expressions.
        if experiment.service().is_some() {
            return Ok(());
        }
        for load in &experiment.loads {
            load.extension.get::<Expressions>()?;
        }
        Ok(())
    }

    fn payloads(&self, experiment: &Experiment, load: &Load) -> Box<dyn FnMut(u64) -> Payload> {
        Box::new(plan::requests(experiment, load))
    }

    fn user_payloads(&self, load: &ClosedLoad, user: u32) -> Box<dyn Iterator<Item = Payload>> {
        Box::new(plan::user_requests(load, user))
    }

    fn pitfalls(&self, experiment: &Experiment) -> Vec<String> {
        functions::placeholder_warnings(experiment)
    }

    fn explain(&self, experiment: &Experiment) -> Explanation {
        explain::explain(experiment)
    }

    fn topics(&self) -> &'static [(&'static str, &'static str)] {
        &[
            ("fault.role", "Roles that a fault can target"),
            ("fault.part", "Parts of the control plane"),
            ("load.expr.kind", "Shapes of expressions"),
            ("platform.scaler", "Policies"),
            ("platform.protocol", "Protocols"),
            ("platform.suite", "Signatures and digests"),
            ("platform.leader", "Leader changes"),
            ("platform.dispatch", "Task dispatch"),
        ]
    }

    fn codes(&self) -> Vec<Word> {
        use code::{CHARACTER, NUMBER, OVERFLOW, REPORT_FORM, SYNTAX, TOO_DEEP, TOO_LARGE, ZERO_DIVISOR};
        let expression_codes = [
            SYNTAX,
            TOO_LARGE,
            ZERO_DIVISOR,
            TOO_DEEP,
            CHARACTER,
            NUMBER,
            OVERFLOW,
            REPORT_FORM,
            code::UNKNOWN_FUNCTION,
        ];
        let expression_codes = expression_codes
            .into_iter()
            .filter_map(|code| Some((code, code::code_help(code)?)));
        expression_codes.chain(CODES).collect()
    }

    fn templates(&self) -> &'static [(&'static str, &'static str)] {
        &[
            ("burst", include_str!("../templates/burst.toml")),
            ("dependent", include_str!("../templates/dependent.toml")),
            ("chaos", include_str!("../templates/chaos.toml")),
            ("ci", include_str!("../templates/ci.toml")),
        ]
    }
}

const CODES: [Word; 3] = [
    (
        "F0450",
        "The expected answer is malformed, or the expression can never have it. Answers are exact: numbers, fractions in lowest terms, or `error:NAME`. If you leave it out, the checker computes it.",
    ),
    (
        "F0451",
        "Generated expressions could be larger than the platform accepts. The number of operands is `fanout` to the power of `depth`.",
    ),
    (
        "F0603",
        "The trial ends too soon after the last fault. Work that was in flight is redelivered only after a timeout, and would count as lost although it is only late.",
    ),
];
