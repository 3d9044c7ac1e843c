//! Chooses which service of a Compose file receives the load, and which of its dependencies is killed.

use super::service::{Role, Service};

type Services<'a> = Vec<&'a Service<'a>>;

/// The service that gets the load, with its peers. The error has the candidates if the file does not show which it is.
pub(super) fn application<'a>(all: &'a [Service<'a>]) -> Result<Services<'a>, Services<'a>> {
    let applications: Services<'_> = all
        .iter()
        .filter(|service| service.role == Role::Application)
        .collect();
    let mut candidates = applications.clone();
    if candidates.is_empty() {
        // Without an application, the load goes to a database or the like.
        candidates.extend(all);
        prefer(&mut candidates, Service::is_backing);
        // Redis Sentinel, on port 26379, only monitors the servers that hold the data.
        prefer(&mut candidates, |service| service.usual_port != Some(26379));
    } else {
        prefer(&mut candidates, |service| !service.candidate_ports().is_empty());
        // Prefer an API to a front end: first those that reach a backing service at all, then those that use one directly.
        prefer(&mut candidates, |service| {
            dependencies(service, all).iter().any(|other| other.is_backing())
        });
        prefer(&mut candidates, |service| {
            all.iter().any(|other| other.is_backing() && service.uses(other))
        });
        prefer(&mut candidates, |service| !dependencies(service, all).is_empty());
    }
    prefer(&mut candidates, Service::is_published);

    let Some(&first) = candidates.first() else {
        return Err(candidates);
    };
    if !candidates.iter().all(|service| service.is_peer_of(first)) {
        return Err(candidates);
    }

    // A service that others use, and that uses nothing itself, may be an unrecognised database rather than the application.
    let is_only_used =
        dependencies(first, all).is_empty() && applications.iter().any(|service| service.uses(first));
    if is_only_used {
        return Err(applications);
    }
    Ok(all.iter().filter(|service| service.is_peer_of(first)).collect())
}

/// The dependency to break: a database if there is one, and the nearest of its kind.
pub(super) fn victim<'a>(application: &'a Service<'a>, all: &'a [Service<'a>]) -> Option<&'a Service<'a>> {
    let others = dependencies(application, all)
        .into_iter()
        .filter(|service| !service.is_peer_of(application));
    // Roles are ordered with the best victim first; among equals, the first one wins.
    others.min_by_key(|service| service.role)
}

/// Keeps only the candidates that satisfy `is_better`, unless none does. Earlier calls thus take precedence over later
/// ones.
fn prefer<'a>(candidates: &mut Services<'a>, is_better: impl Fn(&'a Service<'a>) -> bool) {
    if candidates.iter().any(|service| is_better(service)) {
        candidates.retain(|service| is_better(service));
    }
}

/// All that `service` needs, directly or not, the nearest first.
fn dependencies<'a>(service: &'a Service<'a>, all: &'a [Service<'a>]) -> Services<'a> {
    let mut found = vec![service];
    let mut next_to_visit = 0;
    while let Some(&dependent) = found.get(next_to_visit) {
        for other in all.iter().filter(|other| other.role != Role::Tool) {
            if found.iter().all(|known| known.name != other.name) && dependent.uses(other) {
                found.push(other);
            }
        }
        next_to_visit += 1;
    }
    // The first entry is `service` itself.
    found.split_off(1)
}
