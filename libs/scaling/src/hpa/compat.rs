//! Which Kubernetes is modelled, where versions decide differently.

/// A range of versions that decide alike.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Compat {
    /// 1.20.
    V1_20,
    /// 1.28 to 1.32: as 1.33, but with one tolerance for both directions, compared as 1.20 did.
    V1_28,
    /// 1.33 to 1.36: as 1.37, but a target at zero replicas is scaled if and only if the minimum is zero.
    V1_33,
    /// 1.37: scaling to and from zero is on, and remembered in the condition `ScaledToZero`.
    #[default]
    V1_37,
}

impl Compat {
    /// The names that [`Compat::parse`] knows, for messages.
    pub const NAMES: &'static str = "1.20, 1.28 to 1.37";

    /// From a version such as `1.20`, `v1.20.2` or, as vendors write it, `v1.31.4-eks-2d5f260`; none if it is not modelled.
    pub fn parse(text: &str) -> Option<Self> {
        let version = text.split(['-', '+']).next()?;
        let mut parts = version.strip_prefix('v').unwrap_or(version).split('.');
        let major: u32 = parts.next()?.parse().ok()?;
        let minor: u32 = parts.next()?.parse().ok()?;
        let patch: Option<u32> = parts.next().map(str::parse).transpose().ok()?;
        if major != 1 || parts.next().is_some() || patch.is_some_and(|patch| patch > 99) {
            return None;
        }
        match minor {
            20 => Some(Self::V1_20),
            28..=32 => Some(Self::V1_28),
            33..=36 => Some(Self::V1_33),
            37 => Some(Self::V1_37),
            _ => None,
        }
    }

    /// 1.20 used only the stabilization window and the scale events of the current direction.
    pub(super) const fn uses_both_directions(self) -> bool {
        !matches!(self, Self::V1_20)
    }

    /// 1.20 scaled down although a metric was invalid, as long as another was valid.
    pub(super) const fn invalid_metric_blocks_scale_down(self) -> bool {
        !matches!(self, Self::V1_20)
    }

    /// Whether, when scaling down, a pod without a sample is assumed to be at a target above 100 %. 1.20 assumed 100 %.
    pub(super) const fn missing_pods_use_target(self) -> bool {
        !matches!(self, Self::V1_20)
    }

    /// Whether the size is kept if, with missing pods filled in, it would move against the usage ratio. 1.20 let it move.
    pub(super) const fn prevents_direction_reversal(self) -> bool {
        !matches!(self, Self::V1_20)
    }

    /// Whether pods without a sample are left out when an average is exactly on target. 1.20 counted them as zero.
    pub(super) const fn leaves_out_missing_on_target(self) -> bool {
        !matches!(self, Self::V1_20)
    }

    /// Up to 1.32 `|1 - ratio|` is compared with the tolerance of the controller's flag. Since 1.33 each direction may have its own, and
    /// the ratio lies in a closed interval.
    pub(super) const fn has_tolerance_interval(self) -> bool {
        matches!(self, Self::V1_33 | Self::V1_37)
    }

    /// 1.20 did not notice that several autoscalers selected the same pods.
    pub(super) const fn detects_ambiguity(self) -> bool {
        !matches!(self, Self::V1_20)
    }

    /// Since 1.37 only a target that the autoscaler itself has scaled to zero is scaled from zero.
    pub(super) const fn tracks_scaled_to_zero(self) -> bool {
        matches!(self, Self::V1_37)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A version is recognised by its first two numbers, whatever suffix a vendor adds.
    #[test]
    fn versions_of_vendors_are_known() {
        for (text, compat) in [
            ("1.20", Some(Compat::V1_20)),
            ("v1.20.2", Some(Compat::V1_20)),
            ("v1.31.4-eks-2d5f260", Some(Compat::V1_28)),
            ("v1.28.5+k3s1", Some(Compat::V1_28)),
            ("1.32", Some(Compat::V1_28)),
            ("v1.33.0", Some(Compat::V1_33)),
            ("1.36", Some(Compat::V1_33)),
            ("1.37", Some(Compat::V1_37)),
            ("v1.24.1", None),
            ("v1.31.x", None),
            ("-eks", None),
            ("", None),
        ] {
            assert_eq!(Compat::parse(text), compat, "{text}");
        }
    }
}
