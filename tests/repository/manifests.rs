//! Checks the rendered manifests of `deploy/`: nothing runs as root, everything has limits, and no role has more permissions than
//! needed.
//!
//! Needs kubectl (1.27 or newer) or kustomize (5 or newer), and no cluster. Where neither is there, it says so and checks nothing.

mod identity;
mod network;
mod rbac;
mod rendered;
mod rules;

use rendered::{Rendered, overlays};
use rules::RULES;
use serde_json::{Value, json};

fn hold(what: &str, violations: fn(&Rendered) -> Vec<String>, overlays: &[Rendered]) {
    let mut broken = Vec::new();
    for overlay in overlays {
        let places = violations(overlay).into_iter();
        broken.extend(places.map(|place| format!("{}: {place}", overlay.name)));
    }
    assert!(broken.is_empty(), "{what}, but:\n  {}", broken.join("\n  "));
}

/// Every rule holds of every object of every overlay.
#[test]
fn every_manifest_keeps_the_rules() {
    let Some(overlays) = overlays() else { return };
    for rule in RULES {
        hold(rule.name, rule.violations, &overlays);
    }
}

/// Only the fleet may create pods, in a namespace of its own, and only Kubernetes' autoscaler may read metrics.
#[test]
fn rbac_grants_no_more_than_the_table() {
    let Some(overlays) = overlays() else { return };
    hold(
        "permissions are as tests/repository/manifests/rbac.rs has them",
        rbac::violations,
        &overlays,
    );
}

/// On Amazon, all pods that use the queues have the role for it, also those of an overlay's components.
#[test]
fn every_user_of_sqs_has_the_iam_role() {
    let Some(overlays) = overlays() else { return };
    hold(
        "roles of Amazon are where the queues are used, and nowhere else",
        identity::violations,
        &overlays,
    );
}

/// The network policies allow every connection of the component graph, and no others.
#[test]
fn the_network_is_the_component_graph() {
    let Some(overlays) = overlays() else { return };
    hold(
        "edges and walls are as tests/repository/manifests/network.rs has them",
        network::violations,
        &overlays,
    );
}

/// Every rule finds a violation that is planted for it.
#[test]
fn every_rule_finds_what_is_planted() {
    let Some(mut overlays) = overlays() else { return };
    let overlay = &mut overlays[0];
    for rule in RULES {
        let clean = overlay.objects.clone();
        let planted = overlay.objects.iter_mut().any(rule.plant);
        assert!(planted, "`{}` has nothing to plant in", rule.name);
        assert!(
            !(rule.violations)(overlay).is_empty(),
            "`{}` finds nothing",
            rule.name
        );
        overlay.objects = clean;
    }
    for (what, violations, kind) in [
        (
            "rights",
            rbac::violations as fn(&Rendered) -> Vec<String>,
            "RoleBinding",
        ),
        ("the network", network::violations, "NetworkPolicy"),
    ] {
        let clean = overlay.objects.clone();
        overlay.objects.retain(|object| object["kind"] != kind);
        assert!(!violations(overlay).is_empty(), "{what}: finds nothing");
        overlay.objects = clean;
    }
    let amazon = overlays
        .iter_mut()
        .find(|overlay| overlay.name.starts_with("eks/"))
        .unwrap();
    for change in [
        |account: &mut Value| account["metadata"]["annotations"] = json!({}),
        |account: &mut Value| account["metadata"]["annotations"] = json!({ identity::ROLE: "arn" }),
    ] {
        let clean = amazon.objects.clone();
        let accounts = amazon
            .objects
            .iter_mut()
            .filter(|object| object["kind"] == "ServiceAccount");
        accounts.for_each(change);
        assert!(
            !identity::violations(amazon).is_empty(),
            "roles of Amazon: finds nothing"
        );
        amazon.objects = clean;
    }
}

/// Resource requests decide how many pods fit and how much of a busy machine each gets, so arms with different requests would
/// differ in more than their policy. So would arms of which one has to wait for volumes.
#[test]
fn workers_of_an_autoscaler_on_depth_request_what_ours_do_and_start_alike() {
    let Some(overlays) = overlays() else { return };
    let ours = std::fs::read(rendered::deploy().join("base/workers/pod.json")).unwrap();
    let ours: Value = serde_json::from_slice(&ours).unwrap();
    let on_depth = overlays
        .iter()
        .filter(|overlay| overlay.name.ends_with("hpa-queue"));
    let workers: Vec<&Value> = on_depth
        .flat_map(|overlay| overlay.of("Deployment"))
        .filter(|one| one["metadata"]["namespace"] == "tally-workers")
        .collect();
    assert!(!workers.is_empty());
    for worker in workers {
        let theirs = &worker["spec"]["template"]["spec"]["containers"][0];
        let mut expected = ours["spec"]["containers"][0]["resources"].clone();
        // The fleet raises this limit for its own members too.
        if worker["metadata"]["name"] == "worker-call" {
            expected["limits"]["memory"] = "1Gi".into();
        }
        assert_eq!(theirs["resources"], expected);
        for spec in [&ours["spec"], &worker["spec"]["template"]["spec"]] {
            assert_eq!(spec.get("volumes"), None);
            let mut env = spec["containers"][0]["env"].as_array().unwrap().iter();
            let config = env.find(|one| one["name"] == "TALLY_CONFIG_JSON").unwrap();
            assert_eq!(config["valueFrom"]["configMapKeyRef"]["key"], "platform.json");
        }
    }
}
