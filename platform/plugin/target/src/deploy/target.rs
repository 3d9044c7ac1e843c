//! Finds the cluster that the flags name.

use std::net::SocketAddr;

use super::Bundle;

/// The prefix of contexts that kind made. Others need an explicit flag, because starting a platform stops what runs in its
/// namespaces.
const KIND_CONTEXT_PREFIX: &str = "kind-";

/// A cluster to run on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterTarget {
    /// The context of the kubeconfig.
    pub context: String,
    /// The name of the kind cluster behind it, if it is one.
    pub kind_cluster: Option<String>,
    /// The gateway's address, if it was given.
    pub gateway: Option<SocketAddr>,
    /// The deployment files embedded in the running binary.
    pub bundle: Bundle,
}

impl ClusterTarget {
    /// `tally down` with the flags that select this cluster.
    pub fn down_command(&self) -> String {
        let context = &self.context;
        match self.kind_cluster.as_deref() {
            // The default cluster needs no `--context`.
            Some("tally") => "tally down --target kind".to_owned(),
            Some(_) => format!("tally down --target kind --context {context}"),
            None => format!("tally down --target kube --context {context} --any-context"),
        }
    }
}

/// The command-line flags that select a cluster.
#[derive(Clone, Debug, Default)]
pub struct Flags {
    /// The context of the kubeconfig.
    pub context: Option<String>,
    /// The gateway's address.
    pub gateway: Option<SocketAddr>,
    /// Whether a context that kind did not create is allowed.
    pub any_context: bool,
}

/// An error message and a hint.
pub(crate) type Refusal = (String, &'static str);

/// The cluster for `--target kind|kube` and its flags; none for other targets.
///
/// # Errors
/// If the context needs an explicit flag; the error names the flag.
pub fn resolve(target: &str, flags: &Flags, bundle: Bundle) -> Result<Option<ClusterTarget>, Refusal> {
    let default_cluster = std::env::var("TALLY_KIND_CLUSTER").unwrap_or_else(|_| "tally".to_owned());
    let context = match (target, &flags.context) {
        ("kind", None) => format!("{KIND_CONTEXT_PREFIX}{default_cluster}"),
        ("kind" | "kube", Some(context)) => context.clone(),
        ("kube", None) => {
            let help = "`kubectl config get-contexts` lists them";
            return Err(("--target kube needs --context NAME".to_owned(), help));
        }
        _ => return Ok(None),
    };
    let kind = context.strip_prefix(KIND_CONTEXT_PREFIX).map(str::to_owned);
    if kind.is_none() && target == "kind" {
        let help = "for another cluster: --target kube --context NAME --any-context";
        return Err((format!("context `{context}` is not one of kind's"), help));
    }
    if kind.is_none() && !flags.any_context {
        let help = "give --any-context if you mean it: what runs there in the namespaces tally-* is stopped";
        return Err((format!("context `{context}` is not one of kind's"), help));
    }
    Ok(Some(ClusterTarget {
        context,
        kind_cluster: kind,
        gateway: flags.gateway,
        bundle,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(target: &str, flags: &Flags) -> Result<Option<ClusterTarget>, Refusal> {
        super::resolve(target, flags, Bundle::default())
    }

    fn flags_with(context: Option<&str>, any_context: bool) -> Flags {
        Flags {
            context: context.map(str::to_owned),
            gateway: None,
            any_context,
        }
    }

    /// A production cluster is not used just because a flag was forgotten or because its context is the current one.
    #[test]
    fn only_kind_is_used_without_an_explicit_flag() {
        let kind = resolve("kind", &flags_with(Some("kind-a"), false))
            .unwrap()
            .unwrap();
        assert_eq!(
            (kind.context.as_str(), kind.kind_cluster.as_deref()),
            ("kind-a", Some("a"))
        );
        for (target, context, any) in [
            ("kind", Some("prod"), false),
            ("kind", Some("prod"), true),
            ("kube", Some("prod"), false),
            ("kube", None, true),
        ] {
            assert!(
                resolve(target, &flags_with(context, any)).is_err(),
                "{target} {context:?} {any}"
            );
        }
        let prod = resolve("kube", &flags_with(Some("prod"), true)).unwrap().unwrap();
        assert_eq!(prod.kind_cluster, None);
        assert_eq!(resolve("local", &flags_with(None, false)), Ok(None));
    }
}
