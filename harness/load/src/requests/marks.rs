//! Finds the marks by which a read-back knows its item.
//!
//! A mark can be `id`, `uuid`, a long `text`, or a variable that is made of one. Nobody else can produce it, so neither
//! an earlier run nor an item that got the same id can stand in for the write.

use tally_request::Name;

/// How a check knows that a reply shows the item of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Identity {
    /// It asks for the item by a mark, or seeks a mark under a key that Tally chose.
    Marked,
    /// The service assigns the key, and may assign it again. So the reply must have a mark, or pass a check that compares one.
    Assigned { compares_mark: bool },
    /// Every run uses the same keys. With `n`, each belongs to one write, whose mark may come back.
    Planned { has_number: bool },
}

/// What the variables of a load are made of. It is empty for a load without steps.
#[derive(Debug, Default)]
pub(crate) struct Sources {
    /// Each assignment of an iteration: the name of its variable, and the names in its template.
    pub(super) assignments: Vec<(Name, Vec<Name>)>,
    /// The variables that steps capture, each with whether its step has an `effect`.
    pub(super) captures: Vec<(Name, bool)>,
    /// The variables that are masked.
    pub(super) secrets: Vec<Name>,
    /// The service starts without data, so no earlier run has sent it the same numbers.
    pub(super) starts_empty: bool,
}

impl Sources {
    fn templates_of<'a>(&'a self, variable: &'a Name) -> impl Iterator<Item = &'a [Name]> {
        let own = self.assignments.iter().filter(move |(name, _)| name == variable);
        own.map(|(_, names)| &names[..])
    }

    fn is_captured(&self, variable: &Name) -> bool {
        self.captures.iter().any(|(name, _)| name == variable)
    }

    /// `names`, and all that their values are made of: `id` for a `title` that is set to `note {{ id }}`.
    pub(super) fn with_sources(&self, mut pending: Vec<Name>) -> Vec<Name> {
        let mut found = Vec::new();
        while let Some(name) = pending.pop() {
            if !found.contains(&name) {
                pending.extend(self.templates_of(&name).flatten().cloned());
                found.push(name);
            }
        }
        found
    }

    /// Whether every value of `name` contains a mark.
    fn has_mark(&self, name: &Name) -> bool {
        let is_mark = |name: &Name| match name {
            Name::Generated(generator) => generator.is_mark(),
            name => *name == Name::Id,
        };
        let has_source = |names: &[Name]| self.with_sources(names.to_vec()).iter().any(is_mark);
        has_source(std::slice::from_ref(name))
            && !self.is_captured(name)
            && self.templates_of(name).all(has_source)
    }

    /// Whether the variable is a generated mark with at most fixed text around it, and so can be sought in a reply.
    pub(super) fn is_generated_mark(&self, variable: &Name) -> bool {
        let is_lone_mark =
            |names: &[Name]| matches!(names, [Name::Generated(generator)] if generator.is_mark());
        self.has_mark(variable) && self.templates_of(variable).all(is_lone_mark)
    }

    /// Whether the variable is a secret that only lets its user in: it is made of no mark, and of nothing that a write has captured.
    pub(super) fn is_credential(&self, variable: &Name) -> bool {
        let is_assigned = |name: &Name| self.captures.contains(&(name.clone(), true));
        self.secrets.contains(variable)
            && !self.has_mark(variable)
            && !self.with_sources(vec![variable.clone()]).iter().any(is_assigned)
    }

    /// The generated marks and captured values that `key` is or is made of.
    pub(super) fn origins(&self, key: &[Name]) -> Vec<Name> {
        let mut sources = self.with_sources(key.to_vec());
        sources.retain(|name| self.is_generated_mark(name) || self.is_captured(name));
        sources
    }

    /// Whether every run sends the same `key`.
    pub(super) fn is_planned(&self, key: &[Name]) -> bool {
        let sources = self.with_sources(key.to_vec());
        !key.is_empty()
            && !sources
                .iter()
                .any(|name| self.has_mark(name) || self.is_captured(name))
    }

    /// The identity of a check that selects its item by the names in `key`, and compares those in `compared`.
    pub(super) fn identity(&self, key: &[Name], compared: &[Name]) -> Identity {
        let has_mark = |names: &[Name]| names.iter().any(|name| self.has_mark(name));
        let has_number = |names: &[Name]| self.with_sources(names.to_vec()).contains(&Name::Number);
        let is_assigned = |name: &Name| self.captures.contains(&(name.clone(), true));
        let all = [key, compared].concat();
        if has_mark(key) {
            Identity::Marked
        } else if self.with_sources(all.clone()).iter().any(is_assigned) {
            // A service that stores nothing may assign the ids of an earlier run again, whose items have the same numbers.
            let compares_mark = has_mark(compared) || (self.starts_empty && has_number(compared));
            Identity::Assigned { compares_mark }
        } else if has_mark(compared) {
            Identity::Marked
        } else {
            let has_number = has_number(&all);
            Identity::Planned { has_number }
        }
    }
}
