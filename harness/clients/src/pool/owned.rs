//! Connections that have an owner; see [`crate::Options::connects_per_user`].

use super::{Choice, List, Pool};

#[derive(Debug, Default)]
pub(super) struct Owned {
    /// The slots of each owner's connections.
    slots: Vec<Vec<u32>>,
    /// How many owned connections can take a request.
    pub(super) with_room: usize,
}

impl Owned {
    fn slots_of(&self, owner: u32) -> &[u32] {
        self.slots.get(owner as usize).map_or(&[], Vec::as_slice)
    }

    pub(super) fn release(&mut self, slot: u32, owner: u32) {
        self.slots[owner as usize].retain(|other| *other != slot);
    }
}

impl Pool {
    /// Like [`Self::choose`], among the connections of `owner`. Without an `address`, any of the endpoint's will do.
    pub(crate) fn choose_owned(&mut self, owner: u32, address: Option<usize>, now: u64) -> Option<Choice> {
        while let Some(slot) = self.owned_with_room(owner, address) {
            if self.list_by_slot[slot as usize] == Some(List::Shared) || !self.is_stale(slot, now) {
                self.move_to_list(slot, None);
                return Some(Choice::Open(slot));
            }
            self.close(slot);
        }

        let address = address.unwrap_or_else(|| self.next_address(now));
        // One that was opened ahead has no owner yet.
        if let Some(slot) = self.take_idle(address, now) {
            self.assign(slot, owner);
            return Some(Choice::Open(slot));
        }
        self.make_room().then_some(Choice::New(address))
    }

    fn owned_with_room(&self, owner: u32, address: Option<usize>) -> Option<u32> {
        self.owned.slots_of(owner).iter().copied().find(|slot| {
            let connected_to = self.slots[*slot as usize].address;
            let has_room = self.list_by_slot[*slot as usize].is_some();
            let is_wanted_address = match address {
                Some(wanted) => connected_to == wanted,
                None => connected_to < self.endpoint_address_count,
            };
            has_room && is_wanted_address
        })
    }

    /// Gives `owner` a connection that is in no list.
    pub(super) fn assign(&mut self, slot: u32, owner: u32) {
        let slots = &mut self.owned.slots;
        slots.resize_with(slots.len().max(owner as usize + 1), Vec::new);
        slots[owner as usize].push(slot);
        self.slots[slot as usize].owner = Some(owner);
    }

    /// Of the connections with an owner that are in the state `list`, the one that was last idle the longest ago.
    pub(super) fn oldest_owned(&self, list: List) -> Option<u32> {
        if self.owned.with_room == 0 {
            return None;
        }
        let slots = self.owned.slots.iter().flatten().copied();
        slots
            .filter(|slot| self.list_by_slot[*slot as usize] == Some(list))
            .min_by_key(|slot| self.slots[*slot as usize].idle_since)
    }

    /// Closes the connections of `owner`. One that is still being read is closed by its next [`Self::update`].
    pub(crate) fn close_owned(&mut self, owner: u32) {
        for slot in self.owned.slots_of(owner).to_vec() {
            if self.list_by_slot[slot as usize] == Some(List::Idle) {
                self.close(slot);
            } else {
                self.slots[slot as usize].is_draining = true;
                self.move_to_list(slot, None);
            }
        }
    }
}
