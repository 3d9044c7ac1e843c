//! Converts a fault of the experiment into an order for the platform.

use std::collections::BTreeSet;
use std::time::Duration;

use tally_config::{Disk, FaultKind, Neighbour, Network, NetworkFailure, Pick, PlannedFault, Way};
use tally_local::{DiskFault, DiskOrClockFault};
use tally_model::{FaultType, PlatformConfig};
use tally_roles::lies::Lie;
use tally_substrate::{Flow, Harm, LinkConditions, NetworkFailure as Harms};

use super::{Aim, FaultAction, MessageFault, Order, Planned};

/// Delay of a message that is to be reordered: longer than members need to agree.
const HOLD: Duration = Duration::from_millis(20);

/// How late a slow liar is, in milliseconds: its set decides several times meanwhile.
const LATE: u32 = 250;
/// Bit mask of the members that talk to the twin of an equivocating replica: every second replica, but not the worker.
const HALF: u16 = 0x2aaa;

/// The order for a planned fault, with no more victims than the platform must tolerate unless the file asks for more.
pub fn order(platform: &PlatformConfig, fault: &PlannedFault) -> Planned {
    let sets = platform.bounds.max as usize * 4;
    let faulty = usize::from(platform.faulty()).max(1);
    let count = match fault.pick {
        Pick::One => 1,
        Pick::Minority => faulty.min(sets),
        Pick::Majority => Pick::Majority.of(platform.replicas.into()),
        Pick::All => sets * usize::from(platform.replicas).max(1),
    };
    Planned {
        order: Order {
            name: fault.name.clone(),
            kind: fault.kind.name().to_owned(),
            aim: Aim {
                role: fault.role,
                operation: fault.operation,
                member: fault.member,
                part: fault.part.clone(),
                does: does(fault),
            },
            count,
            duration: Duration::from_nanos(fault.end - fault.start),
            seed: fault.choice,
        },
        at: fault.start,
        schedule: fault.schedule.clone(),
    }
}

fn does(fault: &PlannedFault) -> FaultAction {
    if let Some(ill) = ill(fault) {
        return FaultAction::Messages(ill);
    }
    match &fault.kind {
        FaultKind::Disk(disk) => FaultAction::Ground(DiskOrClockFault::Disk(match *disk {
            Disk::Full => DiskFault::Full,
            Disk::Slow(delay) => DiskFault::Slow(delay),
            Disk::Fail => DiskFault::Fail,
            // The seed decides which writes survive the power loss.
            Disk::PowerLoss(cache) => DiskFault::PowerLoss {
                cache,
                seed: fault.choice,
            },
        })),
        FaultKind::Clock(clock) => FaultAction::Ground(DiskOrClockFault::Clock(clock.ahead)),
        FaultKind::Neighbour(Neighbour::Busy(cores)) => FaultAction::Neighbour {
            machine: fault.program.clone().unwrap_or_default(),
            cores: *cores,
        },
        _ => FaultAction::AsNamed,
    }
}

/// What is wrong with the messages of a victim; none if something else is the fault.
fn ill(fault: &PlannedFault) -> Option<MessageFault> {
    let lie = match &fault.kind {
        FaultKind::Network(network) => return Some(MessageFault::Network(harm(network))),
        // A worker needs no lie: a signal makes it compute wrong results.
        FaultKind::Corrupt if fault.role != FaultType::Worker => Lie::Wrong,
        FaultKind::Lie(lie) => match lie {
            tally_config::Lie::Equivocate => Lie::Twin(HALF),
            tally_config::Lie::Replay => Lie::Replay,
            tally_config::Lie::Forge => Lie::Forge,
            tally_config::Lie::Mute => Lie::Mute,
            tally_config::Lie::Slow => Lie::Slow(LATE),
            tally_config::Lie::Withhold => Lie::Withhold,
            tally_config::Lie::Flood => Lie::Flood,
        },
        _ => return None,
    };
    Some(MessageFault::Lie(lie))
}

fn harm(Network { does, way, .. }: &Network) -> Harm {
    let does = match does {
        NetworkFailure::Slow {
            delay,
            jitter,
            loss,
            duplicate,
            reorder,
            bandwidth: _,
        } => {
            // The delay is that of a round trip: half of it in each direction, or all of it in the only one that is hurt.
            let share = if *way == Way::Both { 2 } else { 1 };
            Harms::Rough(LinkConditions {
                delay: delay.saturating_sub(*jitter) / share,
                jitter: *jitter * 2 / share,
                drop: *loss,
                duplicate: *duplicate,
                reorder: *reorder,
                hold: HOLD,
            })
        }
        // Validation of the experiment rejects all but `Silence` and `Partition` for members.
        NetworkFailure::Silence
        | NetworkFailure::Partition
        | NetworkFailure::Refuse
        | NetworkFailure::Reset
        | NetworkFailure::HalfOpen => Harms::Held,
    };
    Harm {
        flow: match way {
            Way::Both => Flow::Both,
            Way::There => Flow::Inward,
            Way::Back => Flow::Outward,
        },
        does,
        spared: BTreeSet::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A round trip is longer by the delay, give or take the jitter, however many directions are hurt.
    #[test]
    fn a_delay_is_that_of_a_round_trip() {
        let ms = Duration::from_millis;
        for (way, directions) in [(Way::Both, 2), (Way::There, 1), (Way::Back, 1)] {
            let does = NetworkFailure::Slow {
                delay: ms(100),
                jitter: ms(20),
                bandwidth: None,
                loss: 0,
                duplicate: 0,
                reorder: 0,
            };
            let network = Network {
                does,
                way,
                from: None,
            };
            let harm = harm(&network);
            let Harms::Rough(conditions) = harm.does else {
                panic!("{harm:?}");
            };
            let least = conditions.delay * directions;
            let most = least + conditions.jitter * directions;
            assert_eq!((least, most), (ms(80), ms(120)), "{way:?}");
        }
    }
}
