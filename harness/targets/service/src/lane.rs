//! Hands the requests of a trial to the load generator: those of open loads together, those of each closed load separately.

use tally_clients::{Loop, ScheduledRequest, Source};
use tally_config::{Plan, Share};

use crate::requests::{BoundLoads, RequestPosition};

/// The most requests of a closed load; beyond them the trial is inconclusive.
const MOST_CLOSED: u32 = tally_config::MAX_CLOSED_SERVICE;

/// Which request has which number.
#[derive(Debug)]
pub(crate) struct Numbers<'a> {
    plan: &'a Plan,
    /// For each open-loop request, its index within its load.
    ordinals: Vec<u32>,
}

impl<'a> Numbers<'a> {
    pub(crate) fn of(plan: &'a Plan) -> Self {
        let mut next = vec![0; plan.loads.len()];
        let several = plan.loads.len() > 1;
        let ordinals = if several {
            let place = |shot: tally_config::PlannedRequest<'_>| {
                let next: &mut u32 = &mut next[shot.load as usize];
                *next += 1;
                *next - 1
            };
            plan.schedule.iter().map(place).collect()
        } else {
            Vec::new()
        };
        Self { plan, ordinals }
    }

    /// What number `n` is; closed loads come after the open ones, [`MOST_CLOSED`] numbers each.
    pub(crate) fn which(&self, n: u64) -> RequestPosition {
        let open = self.plan.schedule.len() as u64;
        if let Some(shot) = self.plan.schedule.get(n) {
            return RequestPosition {
                load: shot.load as u16,
                ordinal: self.ordinals.get(n as usize).copied().unwrap_or(n as u32),
                n: n as u32,
            };
        }
        let place = n - open;
        let closed = &self.plan.closed[(place / u64::from(MOST_CLOSED)) as usize];
        RequestPosition {
            load: closed.load as u16,
            ordinal: (place % u64::from(MOST_CLOSED)) as u32,
            n: n as u32,
        }
    }
}

/// What one run of the generator sends.
#[derive(Debug)]
pub(crate) struct Requests<'a> {
    pub(crate) loads: &'a BoundLoads,
    pub(crate) numbers: &'a Numbers<'a>,
    /// Which closed load; none for the open ones.
    closed: Option<usize>,
    share: Share,
}

impl<'a> Requests<'a> {
    /// A source for the open loads together, and one for each closed load, as far as `share` has a part in them.
    pub(crate) fn all(loads: &'a BoundLoads, numbers: &'a Numbers<'a>, share: Share) -> Vec<Self> {
        let one = |closed| Self {
            loads,
            numbers,
            closed,
            share,
        };
        let open = (share.len(numbers.plan.schedule.len() as u64) > 0).then(|| one(None));
        let closed = (0..numbers.plan.closed.len())
            .filter(|place| share.len(numbers.plan.closed[*place].users.into()) > 0)
            .map(|place| one(Some(place)));
        open.into_iter().chain(closed).collect()
    }

    pub(crate) fn mode(&self) -> Loop {
        match self.closed {
            None => Loop::Open,
            Some(place) => Loop::Closed {
                users: self.share.len(self.numbers.plan.closed[place].users.into()) as u32,
                wait_for_result: false,
            },
        }
    }
}

impl Source for Requests<'_> {
    fn len(&self) -> usize {
        self.share.len(match self.closed {
            None => self.numbers.plan.schedule.len() as u64,
            Some(_) => MOST_CLOSED.into(),
        }) as usize
    }

    fn scheduled(&self, index: usize) -> ScheduledRequest {
        let (plan, index) = (self.numbers.plan, self.share.nth(index as u64));
        match self.closed {
            None => ScheduledRequest {
                n: index,
                due_ns: plan.schedule.get(index).map_or(0, |shot| shot.due),
            },
            Some(place) => ScheduledRequest {
                n: plan.schedule.len() as u64 + place as u64 * u64::from(MOST_CLOSED) + index,
                due_ns: plan.closed[place].think,
            },
        }
    }

    fn write(&self, index: usize, bytes: &mut Vec<u8>) {
        let which = self.numbers.which(self.scheduled(index).n);
        self.loads.write(which, bytes);
    }
}
