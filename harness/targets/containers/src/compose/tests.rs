//! What a trial gets in place of the user's storage, networks and images, and what is refused.

use std::os::unix::net::UnixListener;
use std::path::Path;

use serde_json::{Value, json};
use tally_core::Silent;

use super::copy::{Copied, pump};
use super::{ComposeFile, Neighbours, Survey, rewrite};

/// The file of a trial, or why there is none. `@` stands for a directory with `data/inner`, a link to `data`, and a socket.
fn isolate(file: &Value, shared: &[&str], running: &[Value]) -> Result<Value, String> {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path().canonicalize().unwrap();
    std::fs::create_dir_all(root.join("data/inner")).unwrap();
    std::os::unix::fs::symlink(root.join("data"), root.join("link")).unwrap();
    let _socket = UnixListener::bind(root.join("socket")).unwrap();
    let root = root.to_str().unwrap();
    let placed = |value: &Value| serde_json::from_str(&value.to_string().replace('@', root)).unwrap();

    let file = ComposeFile(placed(file));
    let shared: Vec<_> = shared.iter().map(|entry| (*entry).to_owned()).collect();
    let survey = Survey::of(&file, &shared, Path::new(root)).map_err(|error| error.to_string())?;
    Neighbours(running.iter().map(placed).collect())
        .check_conflicts(&file, &survey)
        .map_err(|error| error.to_string())?;

    let copies = survey.copied.iter().enumerate().map(|(index, original)| Copied {
        original: original.clone(),
        volume: format!("copy{index}"),
        path: format!("/copy{index}").into(),
    });
    let own = rewrite::for_trial(&file, &survey, "own", &copies.collect::<Vec<_>>(), &|_| true);
    Ok(serde_json::from_str(&own.to_escaped_json().replace(root, "@")).unwrap())
}

fn bind(source: &str, read_only: bool) -> Value {
    json!({ "type": "bind", "source": source, "target": "/t", "read_only": read_only })
}

fn app(service: Value) -> Value {
    json!({ "name": "shop", "services": { "app": service } })
}

fn with_volume(volume: Value) -> Value {
    let mut file = app(json!({ "volumes": [{ "type": "volume", "source": "v" }] }));
    file["volumes"]["v"] = volume;
    file
}

#[test]
fn every_way_to_a_written_directory_leads_to_one_copy() {
    let mounts = [
        bind("@/data/inner", false),
        bind("@/data", false),
        bind("@/link", true),
        bind("@/link/new", false),
        bind("@", true),
    ];
    let own = isolate(&app(json!({ "volumes": mounts })), &[], &[]).unwrap();

    let mounts = own["services"]["app"]["volumes"].as_array().unwrap();
    let sources: Vec<_> = mounts.iter().map(|mount| &mount["source"]).collect();
    assert_eq!(
        sources,
        ["/copy0/inner", "/copy0", "/copy0", "/copy0/new", "@", "/copy0"]
    );
    assert_eq!(mounts[5]["target"], "/t/data");
}

#[test]
fn no_volume_leads_to_the_users_data() {
    let bound = |device| json!({ "o": "bind", "device": device });
    for (volume, expected) in [
        (json!({ "name": "kept" }), json!({ "name": "own_v" })),
        (
            json!({ "name": "kept", "external": true }),
            json!({ "name": "copy0", "external": true }),
        ),
        (
            json!({ "driver_opts": bound("@/data") }),
            json!({ "name": "own_v", "driver_opts": bound("/copy0") }),
        ),
    ] {
        assert_eq!(
            isolate(&with_volume(volume), &[], &[]).unwrap()["volumes"]["v"],
            expected
        );
    }
}

#[test]
fn what_cannot_be_copied_needs_the_users_word() {
    for (file, entry) in [
        (app(json!({ "volumes": [bind("@/socket", true)] })), "socket"),
        (app(json!({ "volumes": [bind("/", false)] })), "/"),
        (
            with_volume(json!({ "driver_opts": { "type": "nfs", "device": ":/export" } })),
            "v",
        ),
        (app(json!({ "network_mode": "container:vpn" })), "vpn"),
        (app(json!({ "external_links": ["db:alias"] })), "db"),
        (json!({ "networks": { "lan": { "driver": "macvlan" } } }), "lan"),
    ] {
        assert!(
            isolate(&file, &[], &[]).unwrap_err().contains("cannot copy"),
            "{file}"
        );
        isolate(&file, &[entry], &[]).unwrap();
    }

    let borrower = app(json!({ "volumes_from": ["container:db"] }));
    assert!(
        isolate(&borrower, &[], &[])
            .unwrap_err()
            .contains(r#"shared = ["db"]"#)
    );
    assert!(
        isolate(&app(json!({})), &["typo"], &[])
            .unwrap_err()
            .contains("`typo` is nothing")
    );
}

#[test]
fn shared_storage_is_used_in_place_unless_a_container_has_it() {
    let file = app(json!({ "volumes": [bind("@/data", false)] }));
    let holder = |source, is_writer| {
        [json!({ "Name": "/db", "Mounts": [{ "Type": "bind", "Source": source, "RW": is_writer }] })]
    };

    assert_eq!(isolate(&file, &["data"], &holder("/", false)).unwrap(), file);
    for source in ["@", "@/link", "@/data/inner"] {
        let refusal = isolate(&file, &["data"], &holder(source, true)).unwrap_err();
        assert!(refusal.contains("`db` has mounted"), "{refusal}");
    }
}

#[test]
fn an_external_network_is_joined_only_by_the_users_word_and_without_namesakes() {
    let mut file = app(json!({ "environment": { "URL": "redis://cache:6379" } }));
    file["networks"]["n"] = json!({ "name": "lan", "external": true });
    let member = |alias| {
        [json!({ "Name": "/other", "NetworkSettings": { "Networks": { "lan": { "Aliases": [alias] } } } })]
    };

    let apart = isolate(&file, &[], &member("app")).unwrap();
    assert_eq!(
        apart["networks"]["n"],
        json!({ "name": "own_n", "internal": true })
    );
    assert!(
        isolate(&file, &["lan"], &member("app"))
            .unwrap_err()
            .contains("would also lead")
    );

    assert!(
        isolate(&file, &[], &member("cache"))
            .unwrap_err()
            .contains("refers to")
    );
    assert_eq!(
        isolate(&file, &["lan"], &member("cache")).unwrap()["networks"],
        file["networks"]
    );
}

#[test]
fn a_conflict_with_a_running_container_is_refused() {
    let running = [json!({
        "Name": "/db", "HostConfig": { "NetworkMode": "host" },
        "Config": { "Labels": { "com.docker.compose.project": "shop", "com.docker.compose.service": "app" } },
    })];

    let controller = app(json!({ "container_name": "db", "use_api_socket": true }));
    let refusal = isolate(&controller, &["/var/run/docker.sock"], &running).unwrap_err();
    assert!(refusal.contains("has its `container_name`"), "{refusal}");

    let refusal = isolate(&app(json!({ "network_mode": "host" })), &[], &running).unwrap_err();
    assert!(refusal.contains("cannot start beside"), "{refusal}");
}

#[test]
fn a_container_gets_no_name_of_the_user_and_still_answers_to_it() {
    let networks = json!({ "default": null });
    let mut file = app(json!({
        "environment": { "CACHE": "shop-cache-1:6379" },
        "network_mode": "container:main-db", "volumes_from": ["container:main-db:ro"], "external_links": ["main-db:sql"],
    }));
    file["services"]["db"] = json!({ "container_name": "main-db", "networks": networks });
    file["services"]["cache"] = json!({ "networks": networks });

    let own = &isolate(&file, &[], &[json!({ "Name": "/main-db" })]).unwrap()["services"];

    assert!(own["db"]["container_name"].is_null() && own["app"]["external_links"].is_null());
    assert_eq!(own["db"]["networks"]["default"]["aliases"], json!(["main-db"]));
    assert_eq!(
        own["cache"]["networks"]["default"]["aliases"],
        json!(["shop-cache-1"])
    );
    assert_eq!(
        json!([
            own["app"]["network_mode"],
            own["app"]["volumes_from"],
            own["app"]["links"]
        ]),
        json!(["service:db", ["db:ro"], ["db:sql"]])
    );
}

#[test]
fn a_build_gets_no_tag_of_the_user() {
    let mut file = app(json!({ "image": "shop", "build": { "context": "@", "tags": ["shop:1"] } }));
    file["services"]["worker"] = json!({ "image": "shop:latest" });
    file["services"]["shipped"] = json!({ "image": "other", "build": { "context": "@/none" } });

    let own = &isolate(&file, &[], &[]).unwrap()["services"];

    let images = ["app", "worker", "shipped"].map(|name| &own[name]["image"]);
    assert_eq!(images, ["own:build-app", "own:build-app", "other"]);
    assert_eq!(own["app"]["build"], json!({ "context": "@" }));
}

#[test]
fn a_copy_ends_at_its_limit_and_at_an_interrupt() {
    let copies =
        |limit, is_cancelled| pump(&[0; 9][..], Vec::new(), limit, &Silent(|| 0, || is_cancelled)).is_ok();
    assert_eq!(
        [copies(9, false), copies(8, false), copies(9, true)],
        [true, false, false]
    );
}

#[test]
fn docker_may_fill_the_copy_of_a_read_only_volume() {
    let mut file = with_volume(json!({ "name": "kept", "external": true }));
    file["services"]["app"]["volumes"][0]["read_only"] = json!(true);

    let own = isolate(&file, &[], &[]).unwrap();
    assert_eq!(own["volumes"]["v"]["name"], "copy0");
    assert!(own["services"]["app"]["volumes"][0]["volume"]["nocopy"].is_null());
}
