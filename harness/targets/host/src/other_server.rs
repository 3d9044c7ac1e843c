//! A server that has the target's URL before Tally starts anything. It may be a proxy in front of the programs, or an
//! old instance that takes the load in their place.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use tally_config::{Program, Service};
use tally_history::{Doubt, FaultRecord, RecordedKind, TrialTime};
use tally_trial::TrialError;

/// The local address of the URL on which a server already listens. That may be a proxy in front of the program, unless
/// the port is in the program's command, which is an error.
pub(crate) fn find(service: &Service, addresses: &[SocketAddr]) -> Result<Option<SocketAddr>, TrialError> {
    let taken = addresses.iter().copied().find(|address| {
        let is_local = address.ip().is_loopback() || address.ip().is_unspecified();
        is_local && TcpStream::connect_timeout(address, Duration::from_secs(1)).is_ok()
    });
    if let Some(address) = taken {
        let port = address.port().to_string();
        let mut words = service
            .programs
            .iter()
            .filter(|program| program.name == service.first_target_name())
            .flat_map(Program::templates);
        let is_in_command = words.any(|word| {
            word.text()
                .split(|c: char| !c.is_ascii_digit())
                .any(|number| number == port)
        });
        if is_in_command {
            return Err(TrialError::Setup(format!(
                "another program already listens on {address}: end it, or leave `command` out to test that one"
            )));
        }
    }
    Ok(taken)
}

/// Marks the faults of the programs as unconfirmed, unless the load noticed one of them. Returns whether it did, which
/// shows that the server at `address` passes the load on.
pub(crate) fn review_faults(address: SocketAddr, faults: &mut [FaultRecord]) -> bool {
    let is_noticed = |fault: &FaultRecord| {
        let has_outage = fault
            .aftermath
            .proven_by_load
            .values()
            .any(|until| *until > TrialTime::START);
        // Any other fault may have reached that server itself.
        let mut others = faults.iter().filter(|other| !hits_program(other));
        hits_program(fault) && has_outage && !others.any(|other| overlap(fault, other))
    };
    if faults.iter().any(is_noticed) {
        return true;
    }
    for fault in faults.iter_mut().filter(|fault| hits_program(fault)) {
        fault.problem.get_or_insert_with(|| {
            format!(
                "the load did not notice it, and went to another server on {address}, which Tally did not start; \
                 end that server, or if it is your proxy, make it a [[program]]"
            )
        });
    }
    false
}

/// The doubt that the server at `address` took the load in place of the programs. It is lifted only if that server
/// `is_ready` before `end_programs`, and not afterwards.
pub(crate) fn doubt(
    address: SocketAddr,
    is_ready: impl Fn() -> bool,
    end_programs: impl FnOnce(),
) -> Option<Doubt> {
    let seen = if is_ready() {
        end_programs();
        is_ready().then_some("stays ready without the started program")?
    } else {
        "was not ready in the end"
    };
    let doubt = Doubt::new(
        format!("the load went to a server on {address} that Tally did not start, and that {seen}"),
        "end that server, use another port, or make it a [[program]]; if it is your proxy, set `ready` in [target] to a request that it passes on",
    );
    Some(doubt.untested())
}

fn hits_program(fault: &FaultRecord) -> bool {
    let kind = fault.recorded_kind();
    kind.ends_process() || kind.is_disk_fault() || kind == RecordedKind::Pause
}

fn overlap(one: &FaultRecord, other: &FaultRecord) -> bool {
    let spans = one.active().zip(other.active());
    spans.is_some_and(|(one, other)| one.from < other.to && other.from < one.to)
}

#[cfg(test)]
mod tests {
    use tally_history::Effect;

    use super::*;

    /// A fault of five time units.
    fn fault(kind: &str, at: u64, has_outage: bool) -> FaultRecord {
        let (at, length) = (TrialTime(at), Duration::from_nanos(5));
        let seen = |at| {
            let evidence = String::new();
            Some(Effect { at, evidence })
        };
        let mut fault = FaultRecord::planned(kind, kind, "store", at, length);
        (fault.requested, fault.effective, fault.healed) = (Some(at), seen(at), seen(at + length));
        (fault.aftermath.proven_by_load).extend(has_outage.then(|| ("write".to_owned(), at + length)));
        fault
    }

    #[test]
    fn only_an_outage_from_a_fault_of_a_program_shows_that_the_load_reaches_it() {
        for (mut faults, is_confirmed) in [
            ([fault("kill", 10, true), fault("partition", 20, true)], true),
            ([fault("kill", 10, false), fault("pause", 20, true)], true),
            ([fault("kill", 10, false), fault("partition", 20, true)], false),
            ([fault("kill", 10, true), fault("partition", 8, true)], false),
        ] {
            review_faults(([127, 0, 0, 1], 80).into(), &mut faults);
            assert_eq!(faults[0].problem.is_none(), is_confirmed, "{faults:?}");
            assert_eq!(faults[1].problem, None);
        }
    }
}
