//! Counts the errors of each step or distinct request, and of each load of a plug-in. These can be too rare to
//! show in a success rate.

use std::collections::BTreeMap;

use super::Analysis;
use crate::summary::Counts;
use crate::window::Window;

/// The requests of one part.
#[derive(Clone, Debug)]
pub struct Part {
    /// The index of its `[[load]]`.
    pub load: u16,
    /// The name of its step, if it is one.
    pub step: Option<String>,
    /// Its request as in the experiment, without the query; empty for a step, and for the load of a plug-in.
    pub request: String,
    /// What became of the requests, without the failures that a correct service has too, such as an expired login.
    pub counts: Counts,
}

impl Analysis {
    /// The parts that had a request due in `spans`, in the order of their loads.
    pub fn parts(&self, spans: &[Window]) -> Vec<Part> {
        let classes = &self.classes;
        let mut indices = BTreeMap::new();
        let mut part_of_class = Vec::new();
        for class in &classes.all {
            let step = classes.step_name(class);
            let request = step.map_or_else(|| classes.request_line(class), |_| "");
            let key = (class.plugin_load.unwrap_or(class.load), step, request);
            let next = indices.len();
            part_of_class.push((!classes.is_exempt(class)).then(|| *indices.entry(key).or_insert(next)));
        }

        let mut counts = vec![Counts::default(); indices.len()];
        self.rows.scan(spans, |row| {
            if let Some(part) = part_of_class[row.class as usize] {
                counts[part].add(row);
            }
        });
        let parts = indices.into_iter().map(|((load, step, request), index)| Part {
            load,
            step: step.map(str::to_owned),
            request: request.to_owned(),
            counts: std::mem::take(&mut counts[index]),
        });
        parts.filter(|part| part.counts.sent > 0).collect()
    }
}
