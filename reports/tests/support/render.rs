//! The entry points, with the plug-ins of this test program.

use tally_reports::{Arm, Comparison, Error, Options, RunReport};

use crate::PLUGINS;

pub(crate) const OPTIONS: Options<'static> = Options::new(PLUGINS);

pub(crate) fn text(report: &RunReport, width: usize, color: bool) -> String {
    tally_reports::text(
        report,
        Options {
            width,
            color,
            ..OPTIONS
        },
    )
}

pub(crate) fn markdown(report: &RunReport) -> String {
    tally_reports::markdown(report, OPTIONS)
}

pub(crate) fn html(report: &RunReport) -> Result<String, Error> {
    tally_reports::html(report, OPTIONS)
}

pub(crate) fn compare(arms: &[Arm]) -> Comparison {
    Comparison::of(arms, true, PLUGINS).unwrap()
}

pub(crate) fn comparison_text(arms: &[Arm], width: usize) -> String {
    tally_reports::comparison_text(&compare(arms), arms, Options { width, ..OPTIONS })
}

pub(crate) fn comparison_html(arms: &[Arm]) -> String {
    tally_reports::comparison_html(&compare(arms), arms, OPTIONS).unwrap()
}
