//! The list of formats.

use tally_reports::{FORMATS, Format, MeasuredRun};

use crate::arms::three;
use crate::render::{OPTIONS, compare};
use crate::synthetic;

/// Each format is found by its name, names the run, and names every arm if it renders comparisons.
#[test]
fn every_format_renders_through_the_list() {
    let run = MeasuredRun {
        report: synthetic::run(30),
        histograms: Vec::new(),
    };
    let arms = three(2);
    let mut outputs = Vec::new();
    for format in FORMATS {
        assert_eq!(Format::named(format.name).unwrap().help, format.help);
        let output = (format.render_runs)(std::slice::from_ref(&run), OPTIONS).unwrap();
        assert!(
            output.contains("20260101T101500Z-4f2a") && !outputs.contains(&output),
            "{}",
            format.name
        );
        outputs.push(output);
        if let Some(render) = format.render_comparison {
            let output = render(&compare(&arms), &arms, OPTIONS).unwrap();
            assert!(
                arms.iter().all(|arm| output.contains(&arm.label)),
                "{}",
                format.name
            );
        }
    }
    let page = Format::named("html").unwrap().render_runs;
    assert!(page(&[run.clone(), run], OPTIONS).is_err());
}
