//! `manifest` in [target]: replaces the autoscaler of a workload for the length of a trial.

use std::path::Path;

use kube::ResourceExt;
use kube::core::DynamicObject;
use serde_json::Value;
use tally_config::Invalid;
use tally_config::Workload;
use tally_trial::TrialError;

use crate::autoscaler::Kind;
use crate::watch::scales;

/// What a manifest has to be.
const MANIFEST_HELP: &str = "write a HorizontalPodAutoscaler or a ScaledObject as `kubectl apply` takes it";

/// The text of a manifest, in whatever encoding it was saved: `kubectl get -o yaml >FILE` writes UTF-16 in Windows PowerShell.
pub(crate) fn text(file: &Path) -> Result<String, TrialError> {
    tally_tables::read_text(file, tally_config::MAX_FILE_BYTES as u64).map_err(|error| {
        TrialError::input(
            error.to_string(),
            "`manifest` is a text file beside the experiment",
        )
    })
}

/// The `spec` of the autoscaler that a manifest describes.
///
/// # Errors
/// If it describes none, with what to write.
pub fn autoscaler_spec(text: &str) -> Result<Value, Invalid> {
    let mut document = parse_autoscaler(text)?;
    if document["kind"] == "ScaledObject" {
        let help = "name the HorizontalPodAutoscaler that KEDA makes of it, or try --policy keda";
        return Err(Invalid::new("a ScaledObject cannot be modelled", help));
    }
    Ok(document["spec"].take())
}

/// Whether the object of a manifest is a ScaledObject.
pub(crate) fn has_scaled_object(file: &Path) -> bool {
    let Ok(text) = text(file) else { return false };
    parse_autoscaler(&text).is_ok_and(|document| document["kind"] == "ScaledObject")
}

/// Whether a manifest may contain a ScaledObject anywhere. One that is commented out or invalid still has its passwords.
pub fn mentions_scaled_object(file: &Path) -> bool {
    text(file).is_ok_and(|text| text.contains("ScaledObject"))
}

/// Parses a manifest, which must hold exactly one ScaledObject or version 2 HPA.
fn parse_autoscaler(text: &str) -> Result<Value, Invalid> {
    let documents: Vec<Value> = serde_saphyr::from_multiple(text)
        .map_err(|error| Invalid::new(format!("this is not valid YAML: {error}"), MANIFEST_HELP))?;
    let mut documents = documents.into_iter().filter(|document| !document.is_null());
    let (Some(document), None) = (documents.next(), documents.next()) else {
        return Err(Invalid::new("it must have exactly one object", MANIFEST_HELP));
    };
    let printable_field = |key: &str| {
        document[key]
            .as_str()
            .unwrap_or_default()
            .escape_debug()
            .to_string()
    };
    let (kind, version) = (printable_field("kind"), printable_field("apiVersion"));
    if kind == "ScaledObject" {
        return Ok(document);
    }
    if kind != "HorizontalPodAutoscaler" {
        return Err(Invalid::new(
            format!("`{kind}` is neither a HorizontalPodAutoscaler nor a ScaledObject"),
            "only the autoscaler of a workload can be changed for a trial",
        ));
    }
    if !matches!(version.as_str(), "autoscaling/v2" | "autoscaling/v2beta2") {
        return Err(Invalid::new(
            format!("version `{version}` has other fields"),
            "write it as `apiVersion: autoscaling/v2`, with `metrics`",
        ));
    }
    Ok(document)
}

/// Reads the autoscaler that a file describes; `found` is the workload's current autoscaler.
///
/// # Errors
/// If the file is not about the workload's autoscaler, with what to write.
pub(crate) fn read(
    text: &str,
    workload: &Workload,
    found: Option<&DynamicObject>,
) -> Result<DynamicObject, TrialError> {
    let invalid = |what: String, help: String| {
        let file = workload
            .manifest
            .as_deref()
            .unwrap_or_else(|| "the manifest".as_ref());
        Err(TrialError::Input {
            what: format!("{}: {what}", file.display()),
            help,
        })
    };

    let document = match parse_autoscaler(text) {
        Ok(document) => document,
        Err(Invalid { problem, help }) => return invalid(problem, help),
    };
    let Ok(mut wanted) = serde_json::from_value::<DynamicObject>(document) else {
        return invalid(
            "its `metadata` cannot be read".to_owned(),
            MANIFEST_HELP.to_owned(),
        );
    };

    let object = &workload.object;
    if !scales(&wanted, object.kind.name(), &object.name) {
        return invalid(
            format!("it scales another object than {object}"),
            format!(
                "write `scaleTargetRef: {{apiVersion: apps/v1, kind: {}, name: {}}}`",
                object.kind.name(),
                object.name
            ),
        );
    }

    let other_namespace = wanted
        .namespace()
        .filter(|namespace| *namespace != object.namespace);
    if let Some(other_namespace) = other_namespace {
        return invalid(
            format!("it is for namespace `{}`", other_namespace.escape_debug()),
            format!("write `namespace: {}`, or leave it out", object.namespace),
        );
    }

    let existing_name = found
        .filter(|found| Kind::of(found) == Kind::of(&wanted))
        .map(ResourceExt::name_any);
    if let Some(existing_name) = existing_name.filter(|existing_name| *existing_name != wanted.name_any()) {
        return invalid(
            format!(
                "it is called `{}`, and two autoscalers would conflict",
                wanted.name_any()
            ),
            format!("the existing one is called `{existing_name}`: use that name"),
        );
    }

    wanted.metadata.namespace = Some(object.namespace.clone());
    Ok(wanted)
}

/// The controller that would undo a change to an object, and a remedy; none if there is no such controller.
pub(crate) fn reverting_controller(found: &DynamicObject) -> Option<(String, String)> {
    let name = found.name_any();
    let kind = match Kind::of(found) {
        Kind::HorizontalPodAutoscaler => "hpa",
        Kind::ScaledObject => "scaledobject",
    };
    let annotation_or_label = |key: &str| found.annotations().get(key).or_else(|| found.labels().get(key));

    let controller = found
        .owner_references()
        .iter()
        .find(|reference| reference.controller == Some(true));
    if let Some(controller) = controller {
        return Some((
            format!(
                "{} `{}` owns it and reverts changes at once",
                controller.kind, controller.name
            ),
            "test it unchanged, or test a copy of the workload that has an autoscaler of its own".to_owned(),
        ));
    }

    let is_tracked_by_argo = annotation_or_label("argocd.argoproj.io/tracking-id").is_some()
        || annotation_or_label("argocd.argoproj.io/instance").is_some();
    if is_tracked_by_argo {
        return Some((
            "Argo CD may revert it within seconds".to_owned(),
            "test a copy that Argo CD does not know, or one whose application has `selfHeal` off and no tracking label"
                .to_owned(),
        ));
    }

    let is_paused =
        annotation_or_label("kustomize.toolkit.fluxcd.io/reconcile").is_some_and(|value| value == "disabled");
    let flux_name = annotation_or_label("kustomize.toolkit.fluxcd.io/name")
        .or_else(|| annotation_or_label("helm.toolkit.fluxcd.io/name"));
    (flux_name.is_some() && !is_paused).then(|| {
        (
            "Flux reverts it at its next reconciliation".to_owned(),
            format!(
                "pause it: kubectl annotate {kind} {name} kustomize.toolkit.fluxcd.io/reconcile=disabled"
            ),
        )
    })
}

/// A warning if a tool may undo a change to an object. Argo CD can mark its objects with a label that other tools use too.
pub(crate) fn revert_warning(found: &DynamicObject) -> Option<String> {
    if let Some(release) = found.annotations().get("meta.helm.sh/release-name") {
        return Some(format!(
            "do not upgrade the Helm release `{release}` meanwhile: that reverts its autoscaler"
        ));
    }
    let application = found.labels().get("app.kubernetes.io/instance")?;
    Some(format!(
        "if `{application}` is an application of Argo CD, turn its `selfHeal` off: that reverts its autoscaler"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const FAST: &str = "apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: checkout}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: checkout}
  maxReplicas: 9
";

    fn of(text: &str) -> Result<DynamicObject, String> {
        let workload = Workload {
            manifest: Some("fast.yaml".into()),
            ..Workload::new(tally_config::WorkloadName::parse("shop/deployment/checkout").unwrap())
        };
        let found = json!({ "metadata": { "name": "checkout" } });
        let found = serde_json::from_value(found).unwrap();
        read(text, &workload, Some(&found)).map_err(|error| error.to_string())
    }

    #[test]
    fn tools_that_may_revert_a_change_are_named() {
        let warning =
            |metadata| revert_warning(&serde_json::from_value(json!({ "metadata": metadata })).unwrap());
        let helm = warning(json!({ "annotations": { "meta.helm.sh/release-name": "shop" } }));
        assert!(helm.is_some_and(|text| text.contains("Helm release `shop`")));
        let argo = warning(json!({ "labels": { "app.kubernetes.io/instance": "shop" } }));
        assert!(argo.is_some_and(|text| text.contains("Argo CD")));
        assert_eq!(warning(json!({})), None);
    }

    /// Only another form of the workload's own autoscaler is taken; everything else is named with its remedy.
    #[test]
    fn a_manifest_is_about_the_workloads_autoscaler() {
        let taken = of(FAST).unwrap();
        assert_eq!(taken.metadata.namespace.as_deref(), Some("shop"));
        assert_eq!(taken.data["spec"]["maxReplicas"], json!(9));
        for (from, to, expected) in [
            ("name: checkout}\n  max", "name: cart}\n  max", "another object"),
            ("kind: HorizontalPodAutoscaler", "kind: Secret", "`Secret`"),
            ("autoscaling/v2", "autoscaling/v1", "autoscaling/v1"),
            ("{name: checkout}", "{name: other}", "`other`"),
            ("{name: checkout}", "{name: checkout, namespace: pay}", "`pay`"),
            ("spec:", "spec: [", "not valid YAML"),
            (
                "  maxReplicas: 9\n",
                "  maxReplicas: 9\n---\nkind: Secret\n",
                "exactly one",
            ),
        ] {
            let text = FAST.replacen(from, to, 1);
            assert_ne!(text, FAST, "{from}");
            let error = of(&text).unwrap_err();
            assert!(
                error.contains(expected) && error.starts_with("fast.yaml"),
                "{error}"
            );
        }
    }

    /// It need not name the kind of a Deployment, nor be called like the autoscaler that it displaces.
    #[test]
    fn a_scaled_object_is_an_autoscaler() {
        let text = "apiVersion: keda.sh/v1alpha1\nkind: ScaledObject\nmetadata: {name: by-queue}\nspec: {scaleTargetRef: {name: checkout}}";
        assert_eq!(Kind::of(&of(text).unwrap()), Kind::ScaledObject);
        assert!(
            of(&text.replace("checkout", "cart"))
                .unwrap_err()
                .contains("another object")
        );
    }

    #[test]
    fn a_comment_does_not_make_a_scaled_object() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("# kind: ScaledObject\n{FAST}")).unwrap();
        assert!(!has_scaled_object(file.path()));
        assert!(mentions_scaled_object(file.path()));

        std::fs::write(&file, "kind: ScaledObject\n").unwrap();
        assert!(has_scaled_object(file.path()));
    }

    #[test]
    fn a_manifest_may_be_saved_as_utf_16() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let marked = format!("\u{feff}{}", FAST.replace('\n', "\r\n"));
        let bytes: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&file, bytes).unwrap();
        assert_eq!(of(&text(file.path()).unwrap()), of(FAST));
    }

    /// A controller that would undo the change is recognised by the marks that it leaves on the object.
    #[test]
    fn controllers_that_revert_changes_are_recognised() {
        let of = |metadata: Value| {
            reverting_controller(&serde_json::from_value(json!({ "metadata": metadata })).unwrap())
        };
        let keda = json!({ "name": "h", "ownerReferences": [
            { "apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "name": "s", "uid": "u", "controller": true }] });
        assert!(of(keda).is_some_and(|(who, _)| who.contains("ScaledObject `s`")));
        let argo = json!({ "name": "h", "annotations": { "argocd.argoproj.io/tracking-id": "x" } });
        assert!(of(argo).is_some_and(|(who, _)| who.contains("Argo CD")));
        let mut flux = json!({ "name": "h", "labels": { "kustomize.toolkit.fluxcd.io/name": "x" } });
        assert!(of(flux.clone()).is_some_and(|(_, help)| help.contains("annotate hpa h")));
        flux["annotations"] = json!({ "kustomize.toolkit.fluxcd.io/reconcile": "disabled" });
        assert_eq!(of(flux), None);
        assert_eq!(
            of(json!({ "name": "h", "annotations": { "meta.helm.sh/release-name": "shop" } })),
            None
        );
    }
}
