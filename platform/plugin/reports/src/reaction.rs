//! How fast the platform scaled up: for each scale-up of a trial, and as medians for each arm of a comparison.
//!
//! A scale-up passes through nine stages, from the onset to the drained backlog.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tally_history::{TrialTime, Window};
use tally_model::Layer;
use tally_platform_history::{ScaleUp, Stage, scale_ups_of};
use tally_reports::chart::{Axis, Chart, LegendEntry, Row, Rows, Style};
use tally_reports::{
    ArmTrials, Comparison, Detail, Document, Error, Layout, Table, Text, TrialReport, median, named_row, unit,
};

/// What an arm did about its overloads.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Reaction {
    /// Episodes that began in the measure phase: overloads, and scale-ups without one.
    pub episodes: usize,
    /// Of those, the ones in which the policy scaled up.
    pub answered: usize,
    /// The episodes that `stages` and `parts` are computed from: the scale-ups that were observed in the most stages, or all episodes if
    /// the policy never scaled up.
    #[serde(default)]
    pub timed: usize,
    /// Per stage of `Stage::ALL`, over the timed episodes; none if it was never observed.
    pub stages: Vec<Option<Reached>>,
    /// Per part of [`Part::ALL`], over the scale-ups in which both of its ends were observed; none if there were none.
    #[serde(default)]
    pub parts: Vec<Option<Reached>>,
}

/// A part of a scaling delay. Together they last from a depth above the threshold to the first answer of the new set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Until the metric that the policy acted on was measured; for a metric that is queried directly, until the policy read it.
    Measured,
    /// The age of that metric when the policy read it, if it is a sample.
    Age,
    /// From that read until the policy's call was accepted.
    Decision,
    /// Until the new set was ready.
    Start,
    /// Until its first answer.
    Service,
}

impl Part {
    /// All, in the order in which they pass.
    pub const ALL: [Self; 5] = [
        Self::Measured,
        Self::Age,
        Self::Decision,
        Self::Start,
        Self::Service,
    ];

    /// Its name in tables.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Measured => "until measured",
            Self::Age => "metric age",
            Self::Decision => "decision",
            Self::Start => "start",
            Self::Service => "service",
        }
    }

    /// The part's duration in nanoseconds; none unless both of its ends were observed.
    fn duration_in(self, episode: &ScaleUp) -> Option<u64> {
        let between = |from, to| Some(episode.at(to)?.saturating_sub(episode.at(from)?));
        match self {
            Self::Measured => {
                let until_visible = between(Stage::OverThreshold, Stage::MetricVisible)?;
                Some(until_visible.saturating_sub(episode.metric_age.unwrap_or(0)))
            }
            Self::Age => episode.at(Stage::MetricVisible).and(episode.metric_age),
            Self::Decision => between(Stage::MetricVisible, Stage::CallAccepted),
            Self::Start => between(Stage::CallAccepted, Stage::Ready),
            Self::Service => between(Stage::Ready, Stage::FirstAnswer),
        }
    }
}

/// When a stage was reached, in nanoseconds since the onset, or how long a part took, over the scale-ups that show it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Reached {
    /// Number of scale-ups that show it.
    pub count: usize,
    /// The minimum.
    pub first: f64,
    pub median: f64,
    /// The maximum.
    pub last: f64,
}

impl Reached {
    fn of(nanos: impl Iterator<Item = u64>) -> Option<Self> {
        let mut times: Vec<f64> = nanos.map(|nanos| nanos as f64).collect();
        times.sort_by(f64::total_cmp);
        Some(Self {
            count: times.len(),
            first: *times.first()?,
            median: median(&times)?,
            last: *times.last()?,
        })
    }
}

impl Reaction {
    /// When a stage was reached; none if it was never observed.
    pub fn at(&self, stage: Stage) -> Option<Reached> {
        self.stages.get(stage as usize).copied().flatten()
    }

    /// How long a part took; none if it was never observed.
    pub fn part(&self, part: Part) -> Option<Reached> {
        self.parts.get(part as usize).copied().flatten()
    }

    pub(crate) fn of(arm: &ArmTrials<'_>) -> Self {
        let mut all = Vec::new();
        for entry in &arm.trials {
            let window = entry.trial.measure_phase().unwrap_or(Window::ALWAYS);
            all.extend(
                scale_ups_of(&entry.trial.summary)
                    .into_iter()
                    .filter(|episode| window.contains(TrialTime(episode.begin()))),
            );
        }
        let episodes: Vec<&ScaleUp> = all.iter().collect();
        let answered = episodes.iter().filter(|episode| episode.has_decision()).count();
        let timed = most_complete_scale_ups(&episodes);
        let reached =
            |stage: Stage| Reached::of(timed.iter().filter_map(|episode| episode.since_onset(stage)));
        let part = |part: Part| Reached::of(timed.iter().filter_map(|episode| part.duration_in(episode)));
        Self {
            episodes: episodes.len(),
            answered,
            timed: timed.len(),
            stages: Stage::ALL.map(reached).to_vec(),
            parts: Part::ALL.map(part).to_vec(),
        }
    }

    /// The median; with the number of scale-ups that show it, if not all do.
    fn format_median(&self, reached: Option<Reached>) -> String {
        match reached.map(|reached| (unit::nanos(reached.median as u64), reached.count)) {
            None => "-".to_owned(),
            Some((median, count)) if count == self.timed => median,
            Some((median, count)) => format!("{median} (n = {count})"),
        }
    }

    /// What the times are computed from.
    fn describe_basis(&self) -> String {
        let Self {
            episodes,
            answered,
            timed,
            ..
        } = *self;
        if answered == 0 {
            return format!("no scale-up in {}", unit::plural(episodes, "overload"));
        }
        let mut text = unit::plural(answered, "scale-up");
        if timed < answered {
            text.push_str(&format!(
                "; the times are from the {timed} with the most stages observed"
            ));
        }
        if episodes > answered {
            text.push_str(&format!(
                "; no workers were added in {}",
                unit::plural(episodes - answered, "other overload")
            ));
        }
        text
    }
}

/// The stages of a scale-up that follow from each other. A policy can act before the threshold is passed, and a backlog can drain
/// at any time.
const CAUSAL_STAGES: [Stage; 7] = [
    Stage::Onset,
    Stage::MetricVisible,
    Stage::Decision,
    Stage::CallAccepted,
    Stage::Started,
    Stage::Ready,
    Stage::FirstAnswer,
];

/// The scale-ups with the most complete set of stages. If each stage had its median over whichever scale-ups reached it, an earlier
/// stage could show a later time.
fn most_complete_scale_ups<'a>(episodes: &[&'a ScaleUp]) -> Vec<&'a ScaleUp> {
    let observed_stages = |episode: &ScaleUp| CAUSAL_STAGES.map(|stage| episode.at(stage).is_some());
    let scale_ups = episodes.iter().copied().filter(|episode| episode.has_decision());
    // An observed onset ranks first, because all times count from it; then the number of stages; then the earlier stages.
    let most_complete = scale_ups.clone().map(observed_stages).max_by_key(|observed| {
        let has_onset = observed[0];
        let stage_count = observed.iter().filter(|is_observed| **is_observed).count();
        (has_onset, stage_count, *observed)
    });
    match most_complete {
        Some(stages) => scale_ups
            .filter(|episode| observed_stages(episode) == stages)
            .collect(),
        None => episodes.to_vec(),
    }
}

fn stages_after_onset() -> impl Iterator<Item = Stage> {
    Stage::ALL.into_iter().skip(1)
}

/// One row per scale-up, each stage counted from the onset.
pub(crate) fn trial_section(doc: &mut Document, trial: &TrialReport) {
    let scale_ups = scale_ups_of(&trial.summary);
    if scale_ups.is_empty() {
        doc.note("No layer was overloaded, and the policy never scaled up.");
    } else if let Some(sentence) = no_reaction_summary(&scale_ups) {
        doc.paragraph(sentence);
    } else {
        let max_rows = doc.limit(12, 100);
        let head = ["layer", "sets", "onset at"]
            .into_iter()
            .chain(stages_after_onset().map(Stage::label));
        doc.table(Table::new(
            head,
            scale_ups.iter().take(max_rows).map(scale_up_row),
        ));
        doc.mention_omitted(scale_ups.len().saturating_sub(max_rows), "results.json");
        doc.note("Times count from the onset, the first task of the busy period, and follow the set that answered first; \u{201c}-\u{201d} was not observed.");
    }
}

fn scale_up_row(scale_up: &ScaleUp) -> Vec<String> {
    let sets = match (scale_up.from, scale_up.to) {
        (Some(from), Some(to)) => format!("{from} to {to}"),
        _ => "no reaction".into(),
    };
    let onset = scale_up.at(Stage::Onset).map(TrialTime);
    let mut cells = vec![
        scale_up.operation.to_string(),
        sets,
        onset.map_or_else(|| "not observed".into(), unit::moment),
    ];
    cells.extend(stages_after_onset().map(|stage| {
        match scale_up.since_onset(stage) {
            Some(nanos) => unit::nanos(nanos),
            // Without a time since the onset, the cell shows the time in the trial.
            None => scale_up
                .at(stage)
                .map_or_else(|| "-".into(), |at| format!("at {}", unit::moment(TrialTime(at)))),
        }
    }));
    cells
}

/// A sentence for overloads that the policy never reacted to, as with a fixed number of sets; none if it ever scaled up.
fn no_reaction_summary(overloads: &[ScaleUp]) -> Option<String> {
    if overloads.is_empty() || overloads.iter().any(ScaleUp::has_decision) {
        return None;
    }
    let layer_with_count = |operation: Layer| {
        let of_layer = overloads.iter().filter(|episode| episode.operation == operation);
        format!("{operation} {}", of_layer.count())
    };
    let overloaded: BTreeSet<Layer> = overloads.iter().map(|episode| episode.operation).collect();
    let layers: Vec<String> = overloaded.into_iter().map(layer_with_count).collect();
    let count = unit::plural(overloads.len(), "overload");
    let durations = overloads.iter().filter_map(|episode| {
        let overloaded_at = episode.at(Stage::OverThreshold)?;
        Some(episode.at(Stage::BacklogDrained)?.saturating_sub(overloaded_at))
    });
    let longest = durations.max().map_or_else(String::new, |nanos| {
        format!(" The longest that drained took {}.", unit::nanos(nanos))
    });
    Some(format!(
        "{count} ({}): the queue depth exceeded the threshold, and the policy never scaled up.{longest}",
        layers.join(", ")
    ))
}

/// One row per arm: the median of every stage, and of every part of the delay.
pub(crate) fn comparison_section(doc: &mut Document, comparison: &Comparison) {
    let arms = comparison.arms.iter();
    let arms: Vec<(&str, Reaction)> = arms
        .map(|arm| (arm.label.as_str(), arm.extra.get("reaction")))
        .collect();
    if arms.iter().all(|(_, reaction)| reaction.episodes == 0) {
        return;
    }
    doc.section(Detail::Summary, "scaling reaction, medians from the onset", |doc| {
        let cell = |reaction: &Reaction, stage| {
            let several = reaction.at(stage).filter(|reached| reached.count > 1);
            let range = several.map(|reached| [reached.first, reached.last].map(|at| unit::nanos(at as u64)).join(" to "));
            Text::from(reaction.format_median(reaction.at(stage))).note(range.unwrap_or_default())
        };
        let rows = arms.iter().map(|(label, reaction)| named_row(label, stages_after_onset().map(|stage| cell(reaction, stage))));
        doc.chart(|| chart(&arms));
        doc.table(Table::new(["arm"].into_iter().chain(stages_after_onset().map(Stage::label)), rows).layout(Layout::Dense));
        if arms.iter().any(|(_, reaction)| stages_after_onset().any(|stage| reaction.at(stage).is_none())) {
            doc.paragraph("\u{201c}-\u{201d}: not reached, or the policy scaled up before any overload, so there is no onset.");
        }
        doc.lines(arms.iter().map(|(label, reaction)| format!("{label}: {}", reaction.describe_basis())));
        doc.note(
            "The onset is the first task of a busy period, and an overload is a busy period in which the queue depth passed the threshold. \
             All stages of an arm are medians over the same scale-ups, with their range below; \u{201c}n = 3\u{201d} marks a stage that only \
             three of them had.",
        );
    });
    doc.section(Detail::Summary, "parts of that delay", |doc| {
        let rows = arms.iter().map(|(label, reaction)| named_row(label, Part::ALL.map(|part| reaction.format_median(reaction.part(part)))));
        doc.table(Table::new(["arm"].into_iter().chain(Part::ALL.map(Part::label)), rows));
        doc.note(
            "From a depth above the threshold: until the metric was measured, its age when the policy read it, until the call was accepted, \
             until the new set was ready, and until its first answer. Medians over the scale-ups that show both ends. A metric that is \
             queried directly has no age; then the first part is the wait for the policy's next sync.",
        );
    });
}

/// A bar of stages for each arm; none if no stage was observed.
fn chart(arms: &[(&str, Reaction)]) -> Result<Option<Chart>, Error> {
    // The seven stages up to the first answer are bars. The drained backlog can come at any time, so it is a dot.
    let stages = || stages_after_onset().take(7).zip((0..).map(Style::series));
    let bar = |(label, reaction): &(&str, Reaction)| {
        let mut from = 0.0;
        let mut bars = Vec::new();
        for (stage, style) in stages() {
            if let Some(reached) = reaction.at(stage) {
                // A policy can act before the threshold is passed, but a bar must not run backwards.
                let to = (reached.median / 1e9).max(from);
                bars.push((from, to, style));
                from = to;
            }
        }

        let drained = reaction.at(Stage::BacklogDrained);
        let dots = drained
            .iter()
            .map(|reached| (reached.median / 1e9, Style::Series(5)))
            .collect();
        Row {
            name: (*label).to_owned(),
            interval: None,
            dots,
            bars,
        }
    };
    let rows: Vec<Row> = arms.iter().map(bar).collect();

    let ends = rows.iter().flat_map(|row| {
        row.bars
            .iter()
            .map(|(_, to, _)| *to)
            .chain(row.dots.iter().map(|(at, _)| *at))
    });
    let end = ends.fold(0.0, f64::max);
    if end <= 0.0 {
        return Ok(None);
    }

    let end_with_margin = end * 1.04;
    let wide_axis = Axis::span(end_with_margin, 8);
    let narrow_axis = Axis::span(end_with_margin, 3);
    let panel = Rows {
        rows: &rows,
        x: [&wide_axis, &narrow_axis],
        shaded: None,
        vertical_line: None,
    }
    .panel("")?;

    let legend = stages()
        .map(|(stage, style)| LegendEntry::filled(style, "area", &format!("until {}", stage.label())));
    let legend = legend.chain([LegendEntry::filled(Style::Series(5), "dot", "backlog drained")]);
    let description = "Medians over the scale-ups of all trials, from the first task of the surge. An arm has no bar for a stage that it never reached.";
    Ok(Some(Chart::new(
        "From the onset to the first answer of a new set",
        description,
        vec![panel],
        legend.collect(),
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Overloads without a reaction become one sentence, not rows of dashes; with any reaction, each overload has its row.
    #[test]
    fn overloads_without_a_reaction_are_one_sentence() {
        let overload = |operation, drained| {
            let mut stages = [None; 9];
            stages[Stage::Onset as usize] = Some(1_000_000_000);
            stages[Stage::OverThreshold as usize] = Some(1_500_000_000);
            stages[Stage::BacklogDrained as usize] = drained;
            ScaleUp {
                operation,
                from: None,
                to: None,
                set: None,
                stages,
                metric_age: None,
            }
        };
        let mut overloads = vec![
            overload(Layer::Add, Some(3_500_000_000)),
            overload(Layer::Add, None),
            overload(Layer::Mul, None),
        ];
        assert_eq!(
            no_reaction_summary(&overloads).unwrap(),
            "3 overloads (add 2, mul 1): the queue depth exceeded the threshold, and the policy never scaled up. \
             The longest that drained took 2 s."
        );
        assert_eq!(no_reaction_summary(&[]), None);
        overloads[1].stages[Stage::Decision as usize] = Some(2_000_000_000);
        assert_eq!(no_reaction_summary(&overloads), None);
    }

    /// Parts are computed per scale-up, so that their median is not a difference of medians over different scale-ups.
    #[test]
    fn a_part_needs_both_ends_in_the_same_scale_up() {
        let episode = |stages: [Option<u64>; 9]| ScaleUp {
            operation: Layer::Add,
            from: Some(1),
            to: Some(2),
            set: None,
            stages,
            metric_age: None,
        };
        let whole = episode([0, 1, 16, 17, 18, 20, 21, 25, 90].map(Some));
        let late = episode([Some(0), None, Some(5), Some(6), Some(7), None, None, None, None]);
        let of = |part: Part| [&whole, &late].map(|episode| part.duration_in(episode));
        assert_eq!(of(Part::Measured), [Some(15), None]);
        assert_eq!(of(Part::Age), [None, None]);
        assert_eq!(of(Part::Decision), [Some(2), Some(2)]);
        assert_eq!(of(Part::Start), [Some(3), None]);
        assert_eq!(of(Part::Service), [Some(4), None]);
        let sampled = ScaleUp {
            metric_age: Some(11),
            ..whole.clone()
        };
        let parts = Part::ALL.map(|part| part.duration_in(&sampled).unwrap_or(0));
        assert_eq!(parts, [4, 11, 2, 3, 4]);
        assert_eq!(parts.iter().sum::<u64>(), 25 - 1);
        assert_eq!(Part::ALL.map(|part| part as usize), [0, 1, 2, 3, 4]);
    }

    /// A median over fewer scale-ups than the others shows its count.
    #[test]
    fn a_partly_observed_stage_shows_its_count() {
        let reached = |count| {
            Some(Reached {
                count,
                first: 1e9,
                median: 2e9,
                last: 3e9,
            })
        };
        let mut reaction = Reaction {
            episodes: 4,
            answered: 3,
            timed: 3,
            stages: vec![reached(3), reached(3), reached(2), None],
            parts: Vec::new(),
        };
        let shown = |reaction: &Reaction| {
            [Stage::OverThreshold, Stage::MetricVisible, Stage::Decision]
                .map(|stage| reaction.format_median(reaction.at(stage)))
        };
        assert_eq!(shown(&reaction), ["2 s", "2 s (n = 2)", "-"]);
        reaction.timed = 4;
        assert_eq!(shown(&reaction)[0], "2 s (n = 3)");
    }
}
