//! When the layers' scaling policies changed direction.

use tally_model::{Observation, Operation as Layer, Step};

use crate::scaling::turned;

/// The times at which any layer's policy changed direction; none if the platform reported no events at all.
pub(crate) fn turns(events: &[Observation]) -> Option<Vec<u64>> {
    let decided = |layer: Layer| {
        let own = events.iter().filter(move |event| event.step == Step::Decision);
        let own = own.filter(move |event| event.operation == Some(layer));
        own.filter_map(|event| Some((event.at.as_nanos(), event.value?)))
    };
    let all = Layer::ALL.into_iter().flat_map(|layer| turned(decided(layer)));
    (!events.is_empty()).then(|| all.collect())
}
