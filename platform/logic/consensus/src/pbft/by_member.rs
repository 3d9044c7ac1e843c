//! A small map from member to value. The log holds very many of them with few members each, so a sorted vector costs less than a tree.

/// At most one value per member, sorted by member.
#[derive(Debug)]
pub(super) struct ByMember<T>(Vec<(u8, T)>);

impl<T> Default for ByMember<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> ByMember<T> {
    fn place(&self, member: u8) -> Result<usize, usize> {
        self.0.binary_search_by_key(&member, |(known, _)| *known)
    }

    pub(super) fn get(&self, member: u8) -> Option<&T> {
        self.place(member).ok().map(|place| &self.0[place].1)
    }

    /// Replaces the member's earlier value.
    pub(super) fn insert(&mut self, member: u8, claimed: T) {
        match self.place(member) {
            Ok(place) => self.0[place].1 = claimed,
            Err(place) => self.0.insert(place, (member, claimed)),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u8, &T)> {
        self.0.iter().map(|(member, claimed)| (*member, claimed))
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A second value of a member replaces its first, so that no member is counted twice.
    #[test]
    fn a_member_counts_once() {
        let mut claimed = ByMember::default();
        for (member, word) in [(2, 'a'), (0, 'b'), (2, 'c'), (3, 'd')] {
            claimed.insert(member, word);
        }
        let all: Vec<(u8, char)> = claimed.iter().map(|(member, word)| (member, *word)).collect();
        assert_eq!(all, [(0, 'b'), (2, 'c'), (3, 'd')]);
        assert_eq!((claimed.get(2), claimed.get(1)), (Some(&'c'), None));
        claimed.clear();
        assert!(claimed.is_empty());
    }
}
