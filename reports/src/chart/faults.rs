//! Faults as windows behind a chart.

use tally_history::FaultRecord;

use super::LegendEntry;
use super::palette::Style;
use super::readout::Period;

/// One fault's window, in seconds.
#[derive(Clone, Debug)]
pub(crate) struct Band {
    /// `F1`: its number in the fault log.
    pub(crate) label: String,
    name: String,
    /// The fill pattern; see [`Style::Band`].
    pattern: u8,
    /// When it was requested.
    pub(crate) requested: f64,
    /// From the confirmed effect to the confirmed healing, or to the end if it was not healed; none if it never took effect.
    pub(crate) active: Option<(f64, f64)>,
    /// Both ends, as far as they were observed.
    pub(crate) edges: Vec<f64>,
}

impl Band {
    /// The `index`th fault of a trial that lasted `end` seconds.
    pub(crate) fn of(index: usize, fault: &FaultRecord, end: f64) -> Self {
        let effective = fault.effective.as_ref().map(|effect| effect.at.as_secs_f64());
        let healed = fault.healed.as_ref().map(|effect| effect.at.as_secs_f64());
        Self {
            label: format!("F{}", index + 1),
            name: fault.name.clone(),
            pattern: (index % usize::from(Style::BANDS)) as u8,
            requested: fault.requested.unwrap_or(fault.planned).as_secs_f64(),
            active: effective.map(|from| (from, healed.unwrap_or(end).max(from))),
            edges: match (effective, healed) {
                (Some(from), Some(to)) => vec![from, to],
                (Some(from), None) => vec![from],
                (None, _) => Vec::new(),
            },
        }
    }

    pub(crate) const fn style(&self) -> Style {
        Style::Band(self.pattern)
    }

    /// When it was active, with its number and name.
    pub(super) fn period(&self) -> Option<Period> {
        let (from, to) = self.active?;
        Some((from, to, format!("{} {}", self.label, self.name)))
    }

    /// When it took effect or, if it never did, when it was requested.
    pub(crate) fn label_position(&self) -> f64 {
        self.active.map_or(self.requested, |(from, _)| from)
    }
}

/// Maximum faults that the legend names.
const MAX_LEGEND_FAULTS: usize = 12;

/// The legend entries for the fault windows.
pub(super) fn legend(bands: &[Band]) -> Vec<LegendEntry> {
    let entry =
        |band: &Band| LegendEntry::filled(band.style(), "area", &format!("{} {}", band.label, band.name));
    let mut legend: Vec<LegendEntry> = bands.iter().take(MAX_LEGEND_FAULTS).map(entry).collect();
    if bands.len() > MAX_LEGEND_FAULTS {
        let more = format!("and {} more, see the fault log", bands.len() - MAX_LEGEND_FAULTS);
        legend.push(LegendEntry::filled(Style::Band(2), "area", &more));
    }
    if !bands.is_empty() {
        legend.push(LegendEntry::line(Style::FaultRequested, "fault requested"));
        legend.push(LegendEntry::line(Style::FaultEdge, "observed start and end"));
    }
    legend
}
