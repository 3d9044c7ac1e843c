//! Tests of opening existing, damaged and locked files.

use std::fs;
use std::time::Duration;

use tally_embedded::{BODY_LIMIT, Embedded, Error, KEY_LIMIT, Settings};
use tally_model::{Precondition, Put, QueueName};
use tally_ports::{MetadataStore, Queue};

const SETTINGS: Settings = Settings {
    visibility: Duration::from_hours(1),
    receives: 3,
};

/// After reopening, undeleted messages are visible with their receive counts and values keep their versions.
/// Deleted messages stay deleted, and versions keep increasing.
#[tokio::test]
async fn a_reopened_store_keeps_its_data() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Embedded::open(directory.path(), SETTINGS).unwrap();
    let embedded = open();
    embedded
        .send(QueueName::Faults, vec!["kept".into()])
        .await
        .unwrap();
    let kept = embedded
        .receive(QueueName::Faults, 1, Duration::ZERO)
        .await
        .unwrap()
        .remove(0);
    embedded
        .send(QueueName::Inbound, vec!["gone".into()])
        .await
        .unwrap();
    let gone = embedded
        .receive(QueueName::Inbound, 1, Duration::ZERO)
        .await
        .unwrap()
        .remove(0);
    assert_eq!(
        Queue::delete(&embedded, QueueName::Inbound, vec![gone.receipt]).await,
        Ok(0)
    );
    let Put::Written(first) = embedded.put("a", "1".into(), Precondition::Absent).await.unwrap() else {
        panic!("it was absent");
    };
    drop(embedded);

    let embedded = open();
    assert_eq!(
        Queue::delete(&embedded, QueueName::Faults, vec![kept.receipt]).await,
        Ok(1),
        "a receipt ends with its lease"
    );
    let again = embedded
        .receive(QueueName::Faults, 9, Duration::ZERO)
        .await
        .unwrap();
    assert_eq!(
        (again.len(), again[0].body.as_str(), again[0].received),
        (1, "kept", 2)
    );
    assert_eq!(
        embedded.receive(QueueName::Inbound, 9, Duration::ZERO).await,
        Ok(vec![])
    );
    assert_eq!(embedded.get("a").await.unwrap().unwrap().version, first);
    let Put::Written(second) = embedded.put("b", "2".into(), Precondition::Absent).await.unwrap() else {
        panic!("it was absent");
    };
    assert!(second > first);
}

/// A message can be received and deleted while its sender still waits for the disk, and then it is gone permanently,
/// whatever order the sender's commit and the delete reach the disk in.
#[tokio::test]
async fn a_message_deleted_before_its_commit_stays_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = Embedded::open(directory.path(), SETTINGS).unwrap();
    for round in 0..100 {
        let consume = async {
            let received = embedded
                .receive(QueueName::Inbound, 1, Duration::from_mins(1))
                .await
                .unwrap();
            assert_eq!(received.len(), 1, "round {round}");
            let receipts = received.into_iter().map(|delivery| delivery.receipt).collect();
            assert_eq!(
                Queue::delete(&embedded, QueueName::Inbound, receipts).await,
                Ok(0)
            );
        };
        let (sent, ()) = tokio::join!(embedded.send(QueueName::Inbound, vec!["brief".into()]), consume);
        sent.unwrap();
    }
    drop(embedded);
    let embedded = Embedded::open(directory.path(), SETTINGS).unwrap();
    assert_eq!(
        embedded.receive(QueueName::Inbound, 9, Duration::ZERO).await,
        Ok(vec![])
    );
}

/// Receives count across restarts, so that a message which kills its receiver every time is dead-lettered.
#[tokio::test]
async fn a_message_that_kills_its_receivers_is_dead_lettered() {
    let directory = tempfile::tempdir().unwrap();
    let open = || Embedded::open(directory.path(), SETTINGS).unwrap();
    open()
        .send(QueueName::Inbound, vec!["poison".into()])
        .await
        .unwrap();
    for received in 1..=SETTINGS.receives {
        let deliveries = open()
            .receive(QueueName::Inbound, 1, Duration::ZERO)
            .await
            .unwrap();
        assert_eq!(deliveries[0].received, received);
    }
    let embedded = open();
    assert_eq!(
        embedded.receive(QueueName::Inbound, 1, Duration::ZERO).await,
        Ok(vec![])
    );
    assert_eq!(
        embedded
            .receive(QueueName::Dead, 1, Duration::ZERO)
            .await
            .unwrap()[0]
            .body,
        "poison"
    );
    drop(embedded);
    assert_eq!(
        open().receive(QueueName::Dead, 1, Duration::ZERO).await.unwrap()[0].body,
        "poison"
    );
}

/// A file can be open only once; a second opener gets an error with the file and the remedy. (redb locks the file, so it
/// makes no difference whether the second opener is another process.)
#[test]
fn a_second_opener_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let first = Embedded::open(directory.path(), SETTINGS).unwrap();
    let error = Embedded::open(directory.path().join("tally.redb"), SETTINGS).unwrap_err();
    assert_eq!(
        error,
        Error::InUse {
            path: directory.path().join("tally.redb")
        }
    );
    assert!(error.to_string().contains("stop that process"), "{error}");
    drop(first);
    Embedded::open(directory.path(), SETTINGS).unwrap();
}

/// A damaged file never causes a panic; opening gives an error that names the file, or the store works.
#[tokio::test]
async fn a_damaged_file_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("tally.redb");
    let embedded = Embedded::open(&file, SETTINGS).unwrap();
    for index in 0..200 {
        embedded
            .send(QueueName::Inbound, vec!["x".repeat(500)])
            .await
            .unwrap();
        embedded
            .put(&format!("k{index}"), "y".repeat(500), Precondition::Any)
            .await
            .unwrap();
    }
    drop(embedded);
    let good = fs::read(&file).unwrap();
    let mut damaged: Vec<(String, Vec<u8>)> = vec![
        ("text".into(), b"this was never a store\n".repeat(1000)),
        ("zeroes".into(), vec![0; good.len()]),
        ("one byte".into(), vec![b'r']),
    ];
    for part in 0..8 {
        damaged.push((
            format!("cut at {part}/8"),
            good[..(good.len() * part / 8).max(100)].to_vec(),
        ));
    }
    for page in (0..good.len()).step_by(4096) {
        let mut bytes = good.clone();
        bytes[page..(page + 4096).min(good.len())].fill(0xa5);
        damaged.push((format!("page at {page}"), bytes));
    }
    let mut refused = 0;
    for (what, bytes) in damaged {
        fs::write(&file, bytes).unwrap();
        match Embedded::open(&file, SETTINGS) {
            Err(Error::Corrupt { path, detail }) => {
                assert_eq!(path, file);
                assert!(!detail.is_empty(), "{what}");
                refused += 1;
            }
            Err(other) => panic!("{what}: {other}"),
            // The page was not in use.
            Ok(embedded) => drop(embedded.put("k0", "new".into(), Precondition::Any).await.unwrap()),
        }
    }
    assert!(refused >= 10, "{refused}");
}

/// A path that cannot be a file is an error about the file system, not about the store.
#[test]
fn an_invalid_path_is_an_io_error() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("plain"), "").unwrap();
    let error = Embedded::open(directory.path().join("plain/tally.redb"), SETTINGS).unwrap_err();
    assert!(matches!(error, Error::Io { .. }), "{error:?}");
}

/// Oversized data is refused with its limit, and data of exactly the limit is stored.
#[tokio::test]
#[ignore = "long: run with --ignored"]
async fn sizes_are_bounded() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = Embedded::open(directory.path(), SETTINGS).unwrap();
    let error = embedded
        .send(QueueName::Inbound, vec!["x".repeat(BODY_LIMIT + 1)])
        .await
        .unwrap_err();
    assert!(error.to_string().contains("16777216"), "{error}");
    assert!(
        embedded
            .put(&"k".repeat(KEY_LIMIT + 1), String::new(), Precondition::Any)
            .await
            .is_err()
    );
    embedded
        .put(&"k".repeat(KEY_LIMIT), String::new(), Precondition::Any)
        .await
        .unwrap();
    // More bytes than the writer's queue holds at once.
    embedded
        .send(QueueName::Inbound, vec!["x".repeat(BODY_LIMIT); 5])
        .await
        .unwrap();
    assert_eq!(embedded.depth(QueueName::Inbound).await.unwrap().visible, 5);
}

/// The receive of a message from an earlier process is durable before the message is delivered, so it is counted even if
/// the message crashes its receiver at once. The body is unchanged.
#[tokio::test]
async fn a_recovered_message_is_counted_before_delivery() {
    let directory = tempfile::tempdir().unwrap();
    let open = |name: &str| Embedded::open(directory.path().join(name), SETTINGS).unwrap();
    open("0")
        .send(QueueName::Inbound, vec!["poison".into()])
        .await
        .unwrap();
    for restart in 0..SETTINGS.receives {
        let embedded = open(&restart.to_string());
        let received = embedded.receive(QueueName::Inbound, 1, Duration::ZERO).await;
        let received = received.unwrap().remove(0);
        assert_eq!(
            (received.body.as_str(), received.received),
            ("poison", restart + 1)
        );
        // Copy the files as a kill at this moment would leave them.
        for suffix in ["", "-wal"] {
            let files =
                [restart, restart + 1].map(|restart| directory.path().join(format!("{restart}{suffix}")));
            fs::copy(&files[0], &files[1]).unwrap();
        }
    }
    let embedded = open(&SETTINGS.receives.to_string());
    let dead = embedded
        .receive(QueueName::Dead, 1, Duration::ZERO)
        .await
        .unwrap();
    assert_eq!(dead[0].body, "poison");
}

/// Large queued bodies are not held in memory, neither once they are durable nor after opening, and are received
/// unchanged.
#[tokio::test]
#[ignore = "long: run with --ignored"]
async fn large_bodies_wait_in_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let embedded = Embedded::open(directory.path(), SETTINGS).unwrap();
    let body = |n: usize| format!("{n}{}", "x".repeat(4 << 20));
    for n in 0..30 {
        embedded.send(QueueName::Inbound, vec![body(n)]).await.unwrap();
        assert!(embedded.held_bytes() <= 70 << 20, "{}", embedded.held_bytes());
    }
    let all = embedded.bytes();
    assert!(all > 120 << 20);
    drop(embedded);
    let embedded = Embedded::open(directory.path(), SETTINGS).unwrap();
    assert_eq!((embedded.bytes(), embedded.held_bytes()), (all, 0));
    let mut n = 0;
    while n < 30 {
        let received = embedded
            .receive(QueueName::Inbound, 64, Duration::ZERO)
            .await
            .unwrap();
        assert!(!received.is_empty());
        for one in received {
            assert!(one.body == body(n), "{n}");
            n += 1;
        }
    }
}
