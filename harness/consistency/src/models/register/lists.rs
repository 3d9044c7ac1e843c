//! Doubly linked lists whose removals can be undone in reverse order (Knuth's dancing links).

#[derive(Clone, Copy)]
struct Link {
    previous: usize,
    next: usize,
}

/// Several lists over the items `0..items`; an item is in at most one.
pub(super) struct Lists {
    items: usize,
    /// The previous and the next node of each item, followed by those of each list's head.
    links: Vec<Link>,
}

impl Lists {
    /// `members` are pairs of a list and an item, in the order in which they are to be listed.
    pub(super) fn new(lists: usize, items: usize, members: impl Iterator<Item = (usize, usize)>) -> Self {
        let links = (0..items + lists)
            .map(|node| Link {
                previous: node,
                next: node,
            })
            .collect();
        let mut all = Self { items, links };
        for (list, item) in members {
            all.links[item] = Link {
                previous: all.links[items + list].previous,
                next: items + list,
            };
            all.restore(item);
        }
        all
    }

    pub(super) fn remove(&mut self, item: usize) {
        let Link { previous, next } = self.links[item];
        self.links[previous].next = next;
        self.links[next].previous = previous;
    }

    pub(super) fn restore(&mut self, item: usize) {
        let Link { previous, next } = self.links[item];
        self.links[previous].next = item;
        self.links[next].previous = item;
    }

    pub(super) fn first(&self, list: usize) -> Option<usize> {
        self.after(self.items + list)
    }

    /// Also works for the item that was removed last.
    pub(super) fn after(&self, node: usize) -> Option<usize> {
        Some(self.links[node].next).filter(|next| *next < self.items)
    }

    pub(super) fn iter(&self, list: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.first(list), |item| self.after(*item))
    }
}
