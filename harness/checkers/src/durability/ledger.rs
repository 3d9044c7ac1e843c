//! Joins each acknowledged write with its read-backs, in bounded memory.

use std::path::Path;

use tally_history::{Found, Result, Spill, TrialTime};

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) id: u32,
    pub(super) load: u16,
    /// The index of the node that it was sent to; `u16::MAX` without a cluster.
    pub(super) node: u16,
    /// The number of its request, if that may be [`Uncovered`](super::Uncovered).
    pub(super) request_number: Option<u32>,
    /// When the write was acknowledged.
    pub(super) acknowledged: TrialTime,
}

/// A [`ReadBack`](tally_history::ReadBack) without its text. That type explains the flags.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub(super) check: u16,
    /// The index of the node that was read; 0 unless the check reads from every node.
    pub(super) node: u16,
    pub(super) at: TrialTime,
    pub(super) found: Found,
    pub(super) provisional: bool,
    pub(super) early: bool,
    pub(super) overwritten: bool,
    /// The index of the set of faults that the read is attributed to.
    pub(super) fault_set_index: Option<u32>,
}

impl Read {
    /// Packs the read into its time, a word of bit fields, and the link to the `previous` read of the same write. The
    /// bits are: 0-15 check, 16-31 node, 32-34 `found`, 35-37 flags, and from 38 on `suspects` plus one.
    fn encode(self, previous: u64) -> [u64; 3] {
        let flags =
            u64::from(self.provisional) | u64::from(self.early) << 1 | u64::from(self.overwritten) << 2;
        let suspects = self.fault_set_index.map_or(0, |index| u64::from(index) + 1);
        let check_and_node = u64::from(self.check) | u64::from(self.node) << 16;
        [
            self.at.0,
            check_and_node | (self.found as u64) << 32 | flags << 35 | suspects << 38,
            previous,
        ]
    }

    fn decode(at: TrialTime, bits: u64) -> Self {
        use Found::{Changed, Doubled, Gone, Kept, Unknown};
        Self {
            at,
            check: bits as u16,
            node: (bits >> 16) as u16,
            // The variants are in the order of their declaration, which `encode` relies on.
            found: [Kept, Gone, Changed, Doubled, Unknown][(bits >> 32 & 7) as usize],
            provisional: bits >> 35 & 1 == 1,
            early: bits >> 36 & 1 == 1,
            overwritten: bits >> 37 & 1 == 1,
            fault_set_index: ((bits >> 38) as u32).checked_sub(1),
        }
    }
}

/// The reads of a request form a linked list. A link is an index plus one, and 0 ends the list.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// By id: when it was acknowledged, its load, node and request, and the link to its latest read.
    requests: Spill<3>,
    reads: Spill<3>,
}

/// Marks an entry of `requests` as a write, since its other bit fields may all be 0. Those are: 0-15 load, 16-31 node,
/// and from 33 on the number of the request plus one.
const IS_WRITE: u64 = 1 << 32;

impl Ledger {
    pub(super) fn new(directory: &Path) -> Self {
        Self {
            requests: Spill::new(directory),
            reads: Spill::new(directory),
        }
    }

    pub(super) fn add_write(&mut self, write: Write) {
        let [.., latest_read_link] = self.requests.get(write.id.into());
        let request = write.request_number.map_or(0, |number| u64::from(number) + 1);
        let write_bits = IS_WRITE | u64::from(write.load) | u64::from(write.node) << 16 | request << 33;
        self.requests.set(
            write.id.into(),
            [write.acknowledged.0, write_bits, latest_read_link],
        );
    }

    pub(super) fn add_read(&mut self, id: u32, read: Read) {
        let [acknowledged, write_bits, latest_read_link] = self.requests.get(id.into());
        self.reads.push(read.encode(latest_read_link));
        self.requests
            .set(id.into(), [acknowledged, write_bits, self.reads.end()]);
    }

    /// The writes by id, each with its reads by check, node and time.
    pub(super) fn writes_with_reads(&mut self) -> impl Iterator<Item = (Write, Vec<Read>)> {
        self.requests.indices().filter_map(|id| {
            let [acknowledged, write_bits, mut link] = self.requests.get(id);
            if write_bits & IS_WRITE == 0 {
                return None;
            }

            let mut reads = Vec::new();
            while link > 0 {
                let [at, bits, previous] = self.reads.get(link - 1);
                reads.push(Read::decode(TrialTime(at), bits));
                link = previous;
            }
            reads.sort_unstable_by_key(|read| (read.check, read.node, read.at, read.found));

            let write = Write {
                id: id as u32,
                load: write_bits as u16,
                node: (write_bits >> 16) as u16,
                request_number: ((write_bits >> 33) as u32).checked_sub(1),
                acknowledged: TrialTime(acknowledged),
            };
            Some((write, reads))
        })
    }

    pub(super) fn verify(&self) -> Result<()> {
        self.requests.verify().and_then(|()| self.reads.verify())
    }
}
