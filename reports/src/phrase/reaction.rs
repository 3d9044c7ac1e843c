//! Overloads that a policy did nothing about, in one sentence.

use tally_model::Operation;
use tally_platform_history::{ScaleUp, Stage};

use crate::unit;

/// A sentence for overloads that the policy never reacted to, as with a fixed number of sets; none if it ever asked for more
/// sets.
pub(crate) fn unanswered(overloads: &[ScaleUp]) -> Option<String> {
    if overloads.is_empty() || overloads.iter().any(ScaleUp::is_answered) {
        return None;
    }
    let layer = |operation: Operation| {
        let own = overloads.iter().filter(|one| one.operation == operation);
        let count = own.count();
        (count > 0).then(|| format!("{operation} {count}"))
    };
    let layers: Vec<String> = Operation::ALL.into_iter().filter_map(layer).collect();
    let count = match overloads.len() {
        1 => "1 overload".to_owned(),
        more => format!("{} overloads", unit::count(more as u64)),
    };
    let lasted = overloads.iter().filter_map(|one| {
        let over = one.at(Stage::OverThreshold)?;
        Some(one.at(Stage::BacklogDrained)?.saturating_sub(over))
    });
    let longest = lasted.max().map_or_else(String::new, |nanos| {
        format!(" The longest that was worked off took {}.", unit::nanos(nanos))
    });
    Some(format!(
        "{count} ({}): more tasks waited than the threshold allows, and the policy never asked for more sets.{longest}",
        layers.join(", ")
    ))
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
            overload(Operation::Add, Some(3_500_000_000)),
            overload(Operation::Add, None),
            overload(Operation::Mul, None),
        ];
        assert_eq!(
            unanswered(&overloads).unwrap(),
            "3 overloads (add 2, mul 1): more tasks waited than the threshold allows, and the policy never asked for more sets. \
             The longest that was worked off took 2 s."
        );
        assert_eq!(unanswered(&[]), None);
        overloads[1].stages[Stage::Decision as usize] = Some(2_000_000_000);
        assert_eq!(unanswered(&overloads), None);
    }
}
