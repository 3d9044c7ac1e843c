//! The evaluation: several comparisons of the platform with its Kubernetes baselines, as one report.

mod conditions;
mod lost_node;
mod picture;
mod section;

use tally_reports::{Comparison, Detail, Document, Error, Options, Table, Text};

use crate::simulation_error::SimulationError;
pub use section::{EvaluationSection, FurtherWait, OtherBaseline, Venue};
use section::{PLUGINS, text_split_by_sentence};

/// A merged report keeps the opening of its latest part, so this has to hold for any choice of topics.
const INTRODUCTION: &str = "Tally's platform runs small tasks on workers that it scales and repairs itself. Unless a result names \
    another baseline, this report compares it with the same workers, under the same load, when Kubernetes does that instead. The \
    p99 latency is the time within which 99 % of the requests were answered, and a pod-second is one worker running for one second.";

/// Comparisons that ran on one target.
#[derive(Debug)]
pub struct Evaluation {
    /// Where they ran.
    pub venue: Venue,
    /// The command that makes this report.
    pub command: String,
    /// The comparisons, in reading order.
    pub sections: Vec<EvaluationSection>,
}

/// One self-contained page about an evaluation.
///
/// # Errors
/// If a chart cannot be drawn or the page is too large; both are bugs.
pub fn evaluation_html(evaluation: &Evaluation) -> Result<String, Error> {
    tally_reports::to_html(evaluation.venue.title(), |doc| evaluation.write(doc))
}

/// `README.md` with its charts and figures, each with its file name.
///
/// # Errors
/// If a chart cannot be drawn, which is a bug.
pub fn evaluation_markdown(evaluation: &Evaluation) -> Result<Vec<(String, String)>, Error> {
    let mut files = Vec::new();
    for section in &evaluation.sections {
        files.extend(section.files()?);
    }
    files.push((
        "README.md".to_owned(),
        tally_reports::to_markdown(1, |doc| evaluation.write(doc)),
    ));
    Ok(files)
}

/// For a terminal: the leading metrics of every section.
pub fn evaluation_summary(evaluation: &Evaluation) -> String {
    let options = Options {
        width: 200,
        ..Options::new(PLUGINS)
    };
    tally_reports::to_text(options, |doc| doc.table(evaluation.summary()))
}

impl Venue {
    /// The title of its evaluation.
    pub const fn title(self) -> &'static str {
        match self {
            Self::Simulation => "Tally's platform beside Kubernetes, in virtual time",
            Self::Processes => "Tally's platform beside models of Kubernetes, on local processes",
            Self::Cluster => "Tally's platform beside Kubernetes",
        }
    }
}

impl Evaluation {
    /// Precedes the command that wrote a report. Stored Markdown reports are merged by it, so it must not change.
    pub const ORIGIN_PREFIX: &str = "Written by ";

    fn write(&self, doc: &mut Document) {
        doc.title(self.venue.title());
        doc.lead(Text::strong(match self.venue {
            Venue::Simulation => {
                "These figures are simulated, not measured. The platform's own code ran in virtual time on a model of a two-core \
                 machine, and every baseline is a model too: no Kubernetes took part."
            }
            Venue::Processes => "These figures were measured on local processes. Every baseline is a model: no Kubernetes took part.",
            Venue::Cluster => "These figures were measured on a Kubernetes cluster.",
        }));
        doc.paragraph(text_split_by_sentence(INTRODUCTION));
        doc.table(self.summary());
        let origin = Text::from(Self::ORIGIN_PREFIX)
            .then_code(&self.command)
            .then(format!(" ({}).", self.builds()));
        if self.venue == Venue::Simulation {
            doc.paragraph(SimulationError::ClusterModel.to_string());
            let advice = origin.then(" To measure the same on a kind cluster, run that command with ");
            doc.paragraph(advice.then_code("--target kind").then("."));
        } else {
            doc.paragraph(origin);
        }
        doc.paragraph(
            "Values are medians over the trials, unless they are called totals or added up. A difference is estimated from pairs of trials that had the same requests, so it need \
             not equal the ratio of the medians. Its 95 % interval is in brackets, and needs six pairs.",
        );
        doc.paragraph(
            "Better or worse needs the whole interval on that side, for ratios by more than 2 %. Each section lists its \
             configurations, or arms. A setting shown as none has its default, or does not apply to that arm.",
        );
        doc.paragraph(
            "Each picture has the baseline on the left and the platform on the right, on the same scales; that of the waits is \
             logarithmic. It shows the pair of trials with the median ratio of their p99 latencies.",
        );
        for section in &self.sections {
            section.write_summary_picture(doc);
        }

        for section in &self.sections {
            doc.section(Detail::Brief, section.title, |doc| {
                // A section that ran elsewhere was simulated, so it needs its own caveat.
                if section.venue != self.venue {
                    doc.paragraph(SimulationError::ClusterModel.to_string());
                }
                section.write(doc);
            });
        }
    }

    /// The builds of Tally that ran the trials.
    fn builds(&self) -> String {
        let runs = self
            .sections
            .iter()
            .flat_map(|section| &section.arms)
            .flat_map(|arm| &arm.runs);
        let mut builds: Vec<String> = runs
            .map(|run| {
                let environment = &run.environment;
                let commit = environment
                    .commit
                    .as_deref()
                    .map(|commit| format!(" at {}", commit.get(..7).unwrap_or(commit)));
                let machine = (self.venue != Venue::Simulation)
                    .then(|| format!(", {} build, {} CPU cores", environment.profile, environment.cores));
                format!(
                    "Tally {}{}{}",
                    environment.tally,
                    commit.unwrap_or_default(),
                    machine.unwrap_or_default()
                )
            })
            .collect();
        builds.sort();
        builds.dedup();
        builds.join("; ")
    }

    /// The leading metrics of every section.
    fn summary(&self) -> Table {
        let rows = self.sections.iter().flat_map(EvaluationSection::summary);
        Comparison::differences_table("baseline", "Tally's platform", rows)
    }
}
