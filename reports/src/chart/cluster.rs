//! A cluster over time: a track for each node with its roles, faults and violations, for each link that a fault hit, and for the failovers.

use std::collections::BTreeMap;
use std::time::Duration;

use tally_history::{ClusterSummary, FaultRecord, RolePeriod, Step, TrialTime};

use super::readout::Period;
use super::{Axis, Band, Chart, Error, LegendEntry, MAX_DATA_ROWS, Row, Rows, Style, Timeline};
use crate::run_report::{Correctness, TrialReport};
use crate::table::{Layout, Table};
use crate::unit;

const LEADER: Style = Style::Series(0);
const OTHER_ROLES: [Style; 2] = [Style::Series(2), Style::Series(4)];
const NO_LEADER: Style = Style::Series(1);
const SEVERAL_LEADERS: Style = Style::Series(3);
const UNREACHABLE: Style = Style::Series(5);
const FAILOVER: Style = Style::Series(6);
const VIOLATION: Style = Style::Limit;
/// The most tracks of nodes, and of links.
const MAX_TRACKS: usize = 32;
/// Time is rounded to this many steps, which keeps the shortest bar visible and bounds the size of the drawing.
const TIME_STEPS: f64 = 400.0;

/// Collects tracks, and a legend of what they contain.
struct Tracks {
    /// The length of the time axis in seconds.
    end: f64,
    rows: Vec<Row>,
    legend: Vec<LegendEntry>,
    /// What the mouse pointer shows for the bars.
    periods: Vec<Period>,
}

impl Tracks {
    /// Adds a bar, in seconds, to the last track if that is called `track`, or else to a new track. `meaning` is the text for the
    /// legend and the pointer; an empty one adds neither.
    fn add_bar(&mut self, track: &str, (from, to): (f64, f64), style: Style, meaning: &str) {
        if self.rows.last().is_none_or(|row| row.name != track) {
            self.rows.push(Row {
                name: track.to_owned(),
                ..Row::default()
            });
        }
        if !meaning.is_empty() && self.legend.iter().all(|entry| entry.text != meaning) {
            self.legend.push(LegendEntry::filled(style, "area", meaning));
        }
        if !meaning.is_empty() {
            self.periods.push((from, to, format!("{track}: {meaning}")));
        }
        let step = self.end / TIME_STEPS;
        let last_track = self.rows.len() - 1;
        let bars = &mut self.rows[last_track].bars;
        // If the new bar touches the latest one of its style, that one is extended instead.
        if let Some((latest_from, latest_to, _)) =
            bars.iter_mut().rfind(|(_, _, bar_style)| *bar_style == style)
            && (*latest_from..=*latest_to + step / 2.0).contains(&from)
        {
            *latest_to = latest_to.max(to);
        } else {
            bars.push((from, to.max(from + step), style));
        }
    }

    /// Shades the whole length of `track`, so that it shows even without other bars.
    fn add_background(&mut self, track: &str) {
        self.add_bar(track, (0.0, self.end), Style::Shaded, "");
    }

    fn add_period(&mut self, track: &str, period: &RolePeriod, style: Style, meaning: &str) {
        self.add_bar(
            track,
            (
                period.seen.at.as_secs_f64(),
                period.until.map_or(self.end, TrialTime::as_secs_f64),
            ),
            style,
            meaning,
        );
    }

    fn add_fault(&mut self, track: &str, fault: &FaultRecord) {
        // The index only sets the label of the band, which a track does not show.
        let band = Band::of(0, fault, self.end);
        if let Some(active) = band.active {
            self.add_bar(track, active, band.style(), &format!("fault: {}", fault.kind));
        }
    }

    /// Marks a period in the track of `node`, or in a track for all violations.
    fn mark_violation(&mut self, node: Option<&str>, period: [TrialTime; 2], meaning: &str) {
        let find = |name: &str| self.rows.iter().position(|row| row.name == name);
        let track = node
            .and_then(find)
            .or_else(|| find("violations"))
            .unwrap_or(self.rows.len());
        if track == self.rows.len() {
            self.add_background("violations");
        }
        let [from, to] = period.map(|at| at.as_secs_f64().min(self.end));
        self.rows[track].bars.push((from, to, VIOLATION));
        self.rows[track].dots.extend([(from, VIOLATION), (to, VIOLATION)]);
        if self.legend.iter().all(|entry| entry.text != meaning) {
            self.legend
                .insert(0, LegendEntry::filled(VIOLATION, "dot", meaning));
        }
    }

    fn mark_violations(&mut self, correctness: &Correctness) {
        for loss in correctness.losses.iter().take(MAX_DATA_ROWS) {
            self.mark_violation(
                loss.node.as_deref(),
                [loss.from, loss.to],
                "lost or corrupted writes, from the first to the last",
            );
        }
        for violation in &correctness.violations {
            let steps = &violation.evidence;
            let is_marked_as_loss =
                !correctness.losses.is_empty() && steps.iter().any(|step| step.action == Step::READ_BACK);
            if is_marked_as_loss {
                continue;
            }
            if let Some(step) = steps.iter().find(|step| Some(step.op) == violation.request)
                && let Some(at) = step.done.or(step.sent)
            {
                let node = step.model.as_ref().and_then(|model| model.node.as_deref());
                self.mark_violation(node, [at; 2], "the first violations");
            }
        }
    }

    fn add_node(&mut self, node: &String, cluster: &ClusterSummary, faults: &[FaultRecord]) {
        for fault in faults
            .iter()
            .filter(|fault| fault.scope.victims.iter().any(|victim| victim.node == *node))
        {
            self.add_fault(node, fault);
        }
        self.add_background(node);
        for period in cluster
            .roles
            .iter()
            .filter(|period| period.seen.unreachable.contains(node))
        {
            self.add_period(node, period, UNREACHABLE, "not responding");
        }
        // Later bars cover earlier ones, so the leader's role is added last.
        let (leaders, others): (Vec<_>, Vec<_>) = cluster
            .roles
            .chunk_by(|a, b| a.seen.role == b.seen.role)
            .partition(|role| role[0].is_leader);
        let styled = others.into_iter().zip(OTHER_ROLES.into_iter().cycle());
        for (role, style) in styled.chain(leaders.into_iter().map(|role| (role, LEADER))) {
            for period in role.iter().filter(|period| period.seen.holders.contains(node)) {
                self.add_period(node, period, style, &period.seen.role);
            }
        }
    }

    /// The periods without a leader, and those with several.
    fn add_leadership(&mut self, cluster: &ClusterSummary) {
        for (track, leader_counts, style) in [
            ("no leader", 0..1, NO_LEADER),
            ("2+ leaders", 2..usize::MAX, SEVERAL_LEADERS),
        ] {
            for period in cluster
                .roles
                .iter()
                .filter(|period| period.is_leader && leader_counts.contains(&period.seen.holders.len()))
            {
                self.add_period(track, period, style, "");
            }
        }
    }

    /// The times from each fault to a new leader and to the first write.
    fn add_failovers(&mut self, cluster: &ClusterSummary, faults: &[FaultRecord]) {
        for (index, track) in ["to new leader", "to first write"].into_iter().enumerate() {
            for failover in &cluster.failovers {
                let effect = faults
                    .iter()
                    .find(|fault| fault.name == failover.fault)
                    .and_then(|fault| fault.effective.as_ref());
                let times_by_track = [failover.time_to_new_leader, failover.time_to_first_write];
                if let Some(effect) = effect
                    && let Some(took) = times_by_track[index]
                {
                    self.add_bar(
                        track,
                        (
                            effect.at.as_secs_f64(),
                            (effect.at + Duration::from_nanos(took)).as_secs_f64(),
                        ),
                        FAILOVER,
                        "time since the fault",
                    );
                }
            }
        }
    }
}

/// The faults on each link; both directions share a track if a fault hit both.
fn faults_by_link(faults: &[FaultRecord]) -> BTreeMap<String, Vec<&FaultRecord>> {
    let mut tracks = BTreeMap::<_, Vec<_>>::new();
    for fault in faults {
        for link in &fault.scope.links {
            let is_mutual = fault
                .scope
                .links
                .iter()
                .any(|back| (&back.to, &back.from) == (&link.from, &link.to));
            // A mutual link is listed in both directions, and only one of them is kept.
            if !is_mutual || link.from < link.to {
                let arrow = if is_mutual { '\u{2194}' } else { '\u{2192}' };
                // Within one program, the second node needs only its number; a narrow window has no room for more.
                let sibling = link.to.rsplit_once('-').filter(|(program, _)| {
                    link.from
                        .rsplit_once('-')
                        .is_some_and(|(from_program, _)| from_program == *program)
                });
                let to = sibling.map_or(&link.to[..], |(_, number)| number);
                tracks
                    .entry(format!("{}{arrow}{to}", link.from))
                    .or_default()
                    .push(fault);
            }
        }
    }
    tracks
}

pub(crate) fn tracks(time: &Timeline, trial: &TrialReport) -> Result<Chart, Error> {
    let no_cluster = ClusterSummary::default();
    let faults = &trial.faults[..];
    let cluster = trial.summary.cluster.as_ref().unwrap_or(&no_cluster);
    let mut tracks = Tracks {
        end: time.end,
        rows: Vec::new(),
        legend: Vec::new(),
        periods: Vec::new(),
    };

    for node in cluster.nodes.iter().take(MAX_TRACKS) {
        tracks.add_node(node, cluster, faults);
    }
    // Without nodes, each role that a fault hit gets a track. Sorting keeps the bars of a track together.
    if cluster.nodes.is_empty() {
        let mut by_victim = Vec::from_iter(faults);
        by_victim.sort_by_key(|fault| &fault.role);
        for fault in by_victim.into_iter().take(MAX_DATA_ROWS) {
            tracks.add_fault(&fault.role, fault);
        }
    }

    if let Some(correctness) = &trial.correctness {
        tracks.mark_violations(correctness);
    }
    let links = faults_by_link(faults);
    for (link, faults) in links.iter().take(MAX_TRACKS) {
        for fault in faults {
            tracks.add_fault(link, fault);
        }
    }

    tracks.add_leadership(cluster);
    tracks.add_failovers(cluster, faults);

    let [wide_axis, narrow_axis] = [10, 4].map(|ticks| Axis::time(time.end, ticks));
    let panel = Rows {
        rows: &tracks.rows,
        x: [&wide_axis, &narrow_axis],
        shaded: None,
        vertical_line: None,
    }
    .panel("")?
    .with_pointer_notes(time.started, tracks.periods);

    let mut description = "A track for each node, with its roles, faults and violations, and one for each link that a fault hit.".to_owned();
    if cluster.nodes.len().max(links.len()) > MAX_TRACKS {
        description += &format!(" The first {MAX_TRACKS} of each are shown.");
    }

    let rows = cluster
        .roles
        .iter()
        .take(MAX_DATA_ROWS)
        .map(|RolePeriod { seen, .. }| {
            [
                unit::moment(seen.at),
                seen.role.clone(),
                seen.holders.join(", "),
                seen.unreachable.join(", "),
            ]
        });
    let table = Table::new(["from", "role", "claimed by", "not responding"], rows).layout(Layout::Words);
    let note = (cluster.roles.len() > MAX_DATA_ROWS).then(|| "The rest is in roles.jsonl.".to_owned());
    let chart = Chart::new("Nodes over time", description, vec![panel], tracks.legend);
    Ok(if cluster.roles.is_empty() {
        chart
    } else {
        chart.with_data(table, note)
    })
}
