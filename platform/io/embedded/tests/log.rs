//! The write-ahead log: after a crash the store opens with all its data, or is refused.

#![allow(clippy::unwrap_used, reason = "a test that cannot set up its stage must fail")]

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use redb::TableDefinition;
use tally_embedded::{Disk, DiskFault, Embedded, Error, QueueId, Settings};
use tally_model::{Precondition, Put, QueueName, Versioned};
use tally_ports::{MetadataStore, Queue};
use tempfile::TempDir;

const LOG: &str = "tally.redb-wal";
const SEGMENT: usize = 2 << 20;

fn open(directory: &TempDir) -> Result<(Embedded, Disk), Error> {
    let disk = Disk::default();
    Ok((
        Embedded::open_on(&disk, directory.path(), Settings::default())?,
        disk,
    ))
}

async fn keys(directory: &TempDir) -> Result<String, Error> {
    let listed = open(directory)?.0.list("", 9).await?;
    Ok(listed.into_iter().map(|(key, _)| key).collect())
}

/// The files after a crash that followed writes of the keys a, b and c, each in one sector of the log.
async fn crashed() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let (store, disk) = open(&directory).unwrap();
    for key in ["a", "b", "c"] {
        store.put(key, "1".into(), Precondition::Any).await.unwrap();
    }
    disk.cut_power();
    directory
}

/// After random writes, checkpoints and crashes, the store reads like a map with the same writes.
#[tokio::test]
#[ignore = "long: run with --ignored"]
async fn log_and_tables_read_as_one() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let directory = tempfile::tempdir().unwrap();
    let (mut model, mut newest) = (BTreeMap::new(), 0);
    for _crash in 0..10 {
        let (store, disk) = open(&directory).unwrap();
        for _ in 0..random.random_range(1..100) {
            let prefix = random.random_range(0..3).to_string();
            let key = format!("{prefix}/{}", random.random_range(0..6));
            assert!(
                store.get(&key).await.unwrap().as_ref() == model.get(&key),
                "{key}"
            );
            if random.random_bool(0.4) {
                MetadataStore::delete(&store, &key, Precondition::Any)
                    .await
                    .unwrap();
                model.remove(&key);
            } else {
                let value = "\u{e9}\"text".repeat(1 << random.random_range(6..19));
                let Put::Written(version) = store.put(&key, value.clone(), Precondition::Any).await.unwrap()
                else {
                    panic!("{key} was refused");
                };
                assert!(version > newest);
                newest = version;
                model.insert(key, Versioned { value, version });
            }
            let limit = random.random_range(0..7);
            let expected = model.iter().filter(|(key, _)| key.starts_with(&prefix));
            let listed = store.list(&prefix, limit).await.unwrap();
            assert!(
                listed
                    .iter()
                    .map(|(key, value)| (key, value))
                    .eq(expected.take(limit))
            );
        }
        disk.cut_power();
    }
}

/// A value that is larger than a segment starts a checkpoint, and is not written to the log.
#[tokio::test]
async fn the_log_survives_power_loss_during_a_checkpoint() {
    for seed in 0..5 {
        let directory = crashed().await;
        let (store, disk) = open(&directory).unwrap();
        store
            .put("d", "1".repeat(9_000), Precondition::Any)
            .await
            .unwrap();
        let cache = Duration::ZERO;
        disk.inject(DiskFault::PowerLoss { cache, seed }, Instant::now());
        store
            .put("e", "x".repeat(SEGMENT), Precondition::Any)
            .await
            .unwrap_err();
        drop(store);
        assert_eq!(keys(&directory).await.unwrap(), "abcd", "seed {seed}");
    }
}

/// A crash before a checkpoint is durable leaves the old tables, and records in both segments.
#[tokio::test]
async fn both_segments_are_read_and_a_gap_between_them_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let [tables, log] = ["tally.redb", LOG].map(|name| directory.path().join(name));
    let (store, _) = open(&directory).unwrap();
    let old_tables = fs::read(&tables).unwrap();
    for (key, bytes) in [("a", 1), ("b", SEGMENT / 2), ("c", SEGMENT / 2)] {
        store
            .put(key, "x".repeat(bytes), Precondition::Any)
            .await
            .unwrap();
    }
    drop(store);
    let mut records = fs::read(&log).unwrap();
    fs::write(&tables, &old_tables).unwrap();
    assert_eq!(keys(&directory).await.unwrap(), "abc");
    records[2_000] ^= 1;
    fs::write(&tables, &old_tables).unwrap();
    fs::write(&log, records).unwrap();
    assert!(
        keys(&directory)
            .await
            .unwrap_err()
            .to_string()
            .contains("before record 2")
    );
}

/// Only the last record can be torn by a crash. The damaged bytes are in the salt, the length, the hash and the changes.
#[tokio::test]
async fn a_damaged_record_is_refused_unless_it_is_the_last() {
    for byte in [0, 8, 15, 20, 60] {
        for record in [1, 2] {
            let directory = crashed().await;
            let mut bytes = fs::read(directory.path().join(LOG)).unwrap();
            bytes[record * 512 + byte] ^= 0x80;
            fs::write(directory.path().join(LOG), bytes).unwrap();
            let found = keys(&directory).await;
            if record == 2 {
                assert_eq!(found.unwrap(), "ab");
            } else {
                assert!(found.unwrap_err().to_string().contains("damaged at byte 512"));
            }
        }
    }
}

#[tokio::test]
async fn the_log_is_needed_only_after_a_crash() {
    let directory = crashed().await;
    let (log, away) = (directory.path().join(LOG), directory.path().join("away"));
    fs::rename(&log, &away).unwrap();
    for _twice in 0..2 {
        assert!(
            keys(&directory)
                .await
                .unwrap_err()
                .to_string()
                .contains("missing")
        );
    }
    fs::rename(&away, &log).unwrap();
    assert_eq!(keys(&directory).await.unwrap(), "abc");
    fs::remove_file(&log).unwrap();
    assert_eq!(keys(&directory).await.unwrap(), "abc");
}

#[tokio::test]
async fn a_new_store_ignores_the_log_of_an_old_one() {
    let directory = crashed().await;
    fs::remove_file(directory.path().join("tally.redb")).unwrap();
    assert_eq!(keys(&directory).await.unwrap(), "");
}

/// The test writes the tables itself, in layout 2.
#[tokio::test]
async fn a_file_of_layout_2_opens_whole() {
    let directory = tempfile::tempdir().unwrap();
    let database = redb::Database::create(directory.path().join("tally.redb")).unwrap();
    let write = database.begin_write().unwrap();
    let queue = QueueId::from(QueueName::Inbound).0;
    let counters = TableDefinition::<&str, u64>::new("counters");
    for (key, value) in [("format", 2), ("openings", 1), ("revision", 7)] {
        write.open_table(counters).unwrap().insert(key, value).unwrap();
    }
    let metadata = TableDefinition::<&str, (u64, &str)>::new("metadata");
    write
        .open_table(metadata)
        .unwrap()
        .insert("a", (5, "old"))
        .unwrap();
    let messages = TableDefinition::<u64, (u32, &str)>::new("messages");
    write
        .open_table(messages)
        .unwrap()
        .insert(1, (queue, "waits"))
        .unwrap();
    let placements = TableDefinition::<u64, (u32, u32)>::new("placements");
    write
        .open_table(placements)
        .unwrap()
        .insert(1, (queue, 1))
        .unwrap();
    write.commit().unwrap();
    drop(database);

    let (store, _) = open(&directory).unwrap();
    let old = store.get("a").await.unwrap().unwrap();
    assert_eq!((old.version, old.value.as_str()), (5, "old"));
    assert_eq!(
        store.put("b", "new".into(), Precondition::Absent).await,
        Ok(Put::Written(8))
    );
    let received = store
        .receive(QueueName::Inbound, 9, Duration::ZERO)
        .await
        .unwrap();
    assert_eq!(
        (received.len(), received[0].body.as_str(), received[0].received),
        (1, "waits", 2)
    );
}
