//! Doubly linked lists whose removals can be undone in reverse order (Knuth's dancing links).

/// Several lists over the items `0..items`; an item is in at most one.
pub(super) struct Lists {
    items: usize,
    /// The previous and the next node of each item, followed by those of each list's head.
    links: Vec<(usize, usize)>,
}

impl Lists {
    /// `members` are pairs of a list and an item, in the order in which they are to be listed.
    pub(super) fn new(lists: usize, items: usize, members: impl Iterator<Item = (usize, usize)>) -> Self {
        let links = (0..items + lists).map(|node| (node, node)).collect();
        let mut all = Self { items, links };
        for (list, item) in members {
            all.links[item] = (all.links[items + list].0, items + list);
            all.restore(item);
        }
        all
    }

    pub(super) fn remove(&mut self, item: usize) {
        let (previous, next) = self.links[item];
        self.links[previous].1 = next;
        self.links[next].0 = previous;
    }

    pub(super) fn restore(&mut self, item: usize) {
        let (previous, next) = self.links[item];
        self.links[previous].1 = item;
        self.links[next].0 = item;
    }

    pub(super) fn first(&self, list: usize) -> Option<usize> {
        self.after(self.items + list)
    }

    /// Also works for the item that was removed last.
    pub(super) fn after(&self, node: usize) -> Option<usize> {
        Some(self.links[node].1).filter(|next| *next < self.items)
    }

    pub(super) fn iter(&self, list: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.first(list), |item| self.after(*item))
    }
}
