//! Where an experiment runs.

/// Where an experiment runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// Processes on this host.
    Local,
    /// One thread, in virtual time.
    Sim,
    /// Pods on a cluster of this host.
    Kind,
    /// Pods on any cluster.
    Kube,
}

impl Location {
    /// The name used in flags and files.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Sim => "sim",
            Self::Kind => tally_platform_history::KIND_TARGET,
            Self::Kube => "kube",
        }
    }

    /// The reverse of [`Location::name`].
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Local, Self::Sim, Self::Kind, Self::Kube]
            .into_iter()
            .find(|target| target.name() == name)
    }
}
