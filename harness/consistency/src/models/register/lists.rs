//! Doubly linked lists whose removals can be undone in reverse order (Knuth's dancing links).

#[derive(Clone, Copy)]
struct Link {
    previous: usize,
    next: usize,
}

/// Several lists over the items `0..item_count`; an item is in at most one.
pub(super) struct Lists {
    item_count: usize,
    /// The previous and the next node of each item, followed by those of each list's head.
    links: Vec<Link>,
}

impl Lists {
    /// `members` are pairs of a list and an item, in the order in which they are to be listed.
    pub(super) fn new(
        list_count: usize,
        item_count: usize,
        members: impl Iterator<Item = (usize, usize)>,
    ) -> Self {
        let links = (0..item_count + list_count)
            .map(|node| Link {
                previous: node,
                next: node,
            })
            .collect();
        let mut all = Self { item_count, links };
        for (list, item) in members {
            // Each list is a ring, so its last item is the one before its head.
            let head = item_count + list;
            all.links[item] = Link {
                previous: all.links[head].previous,
                next: head,
            };
            all.restore(item);
        }
        all
    }

    /// Unlinks `item`. It keeps its own links, which `restore` needs to put it back.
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
        self.after(self.item_count + list)
    }

    /// The item after `node`, or none at the end of its list. Also works for the item that was removed last.
    pub(super) fn after(&self, node: usize) -> Option<usize> {
        Some(self.links[node].next).filter(|next| *next < self.item_count)
    }

    pub(super) fn iter(&self, list: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.first(list), |item| self.after(*item))
    }
}
