//! The guarantees of [`Queue`]: at least once, any order, approximate depth.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::future::join;
use tally_model::{Delivery, Layer, QueueName, Receipt};

use super::{Settings, Stale, expect_ok};
use crate::Queue;

/// The longest wait of one receive; the limit of SQS is 20 seconds.
const LONG_POLL: Duration = Duration::from_secs(20);

/// One queue under test. Messages that this test did not send are deleted when they are met.
struct Fixture<'a, Q> {
    port: &'a Q,
    queue: QueueName,
    settings: &'a Settings,
    prefix: String,
}

impl<'a, Q: Queue> Fixture<'a, Q> {
    fn new(port: &'a Q, queue: QueueName, settings: &'a Settings, case: &str) -> Self {
        Self {
            port,
            queue,
            settings,
            prefix: format!("{}/{case}/", settings.run),
        }
    }

    fn for_queue(&self, queue: QueueName) -> Self {
        Self {
            port: self.port,
            queue,
            settings: self.settings,
            prefix: self.prefix.clone(),
        }
    }

    fn body(&self, name: impl std::fmt::Display) -> String {
        format!("{}{name}", self.prefix)
    }

    async fn send(&self, bodies: &[String]) {
        expect_ok(self.port.send(self.queue, bodies.to_vec()).await, "send");
    }

    /// One receive, without what other tests left behind.
    async fn receive(&self, limit: usize, wait: Duration) -> Vec<Delivery> {
        let received = expect_ok(self.port.receive(self.queue, limit, wait).await, "receive");
        assert!(
            received.len() <= limit,
            "{} messages of at most {limit}",
            received.len()
        );
        let (own, foreign): (Vec<_>, Vec<_>) = received
            .into_iter()
            .partition(|delivery| delivery.body.starts_with(&self.prefix));
        assert!(
            own.iter().all(|delivery| delivery.received >= 1),
            "`received` counts this receive"
        );
        self.delete(foreign.iter()).await;
        own
    }

    /// Receives until a message of this test arrives.
    async fn receive_one(&self) -> Delivery {
        let deadline = Instant::now() + self.settings.time_limit;
        while Instant::now() < deadline {
            if let Some(delivery) = self
                .receive(1, LONG_POLL.min(self.settings.time_limit))
                .await
                .pop()
            {
                return delivery;
            }
        }
        panic!(
            "no message on {} after {:?}",
            self.queue, self.settings.time_limit
        );
    }

    /// Receives and deletes until each of these bodies was seen.
    async fn drain(&self, bodies: &[String]) {
        let mut missing: BTreeSet<&String> = bodies.iter().collect();
        while !missing.is_empty() {
            let delivery = self.receive_one().await;
            assert!(
                bodies.contains(&delivery.body),
                "nobody sent {:.80}",
                delivery.body
            );
            missing.remove(&delivery.body);
            self.delete([&delivery]).await;
        }
    }

    async fn delete(&self, deliveries: impl IntoIterator<Item = &Delivery>) -> usize {
        let receipts: Vec<Receipt> = deliveries.into_iter().map(|one| one.receipt.clone()).collect();
        if receipts.is_empty() {
            return 0;
        }
        expect_ok(self.port.delete(self.queue, receipts).await, "delete")
    }

    async fn extend(&self, delivery: &Delivery, lease: Duration) -> usize {
        expect_ok(
            self.port
                .extend(self.queue, vec![delivery.receipt.clone()], lease)
                .await,
            "extend",
        )
    }

    /// Waits two leases for a message that must not come.
    async fn assert_stays_empty(&self, why: &str) {
        let deadline = Instant::now() + self.settings.visibility * 2;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let received = self.receive(1, left.min(LONG_POLL)).await;
            assert!(
                received.is_empty(),
                "{} gave {:.80}: {why}",
                self.queue,
                received[0].body
            );
            if left.is_zero() {
                return;
            }
        }
    }
}

/// A sent message is received, and does not come back once it is deleted.
pub async fn a_message_is_delivered_until_it_is_deleted<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Inbound, settings, "deleted");
    let body = fixture.body("one");
    fixture.send(std::slice::from_ref(&body)).await;
    let delivery = fixture.receive_one().await;
    assert_eq!(delivery.body, body);
    fixture.delete([&delivery]).await;
    fixture.assert_stays_empty("it was deleted").await;
    fixture.delete([&delivery]).await;
}

/// A batch larger than any service takes at once arrives whole, and an empty one has no effect.
pub async fn a_batch_arrives_whole<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Outbound, settings, "batch");
    fixture.send(&[]).await;
    let bodies: Vec<String> = (0..25).map(|index| fixture.body(index)).collect();
    fixture.send(&bodies).await;
    fixture.drain(&bodies).await;
}

/// Bodies arrive byte for byte: every plane of Unicode, quotes and markup, 64 KiB.
pub async fn bodies_arrive_unchanged<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Inbound, settings, "bodies");
    let bodies = [
        fixture.body("\u{e9}\u{4e16}\u{1f9ee} \u{202e}\u{301}"),
        fixture.body("{\"a\": \"<b>&amp;'\\u0000\"}\t\r\n  "),
        fixture.body("x".repeat(64 * 1024)),
    ];
    fixture.send(&bodies).await;
    fixture.drain(&bodies).await;
}

/// What is sent to one queue is not received from another.
pub async fn queues_are_separate<Q: Queue>(port: &Q, settings: &Settings) {
    let add = Fixture::new(port, QueueName::Layer(Layer::Add), settings, "separate");
    let sub = add.for_queue(QueueName::Layer(Layer::Sub));
    let (left, right) = ([add.body("add")], [add.body("sub")]);
    join(add.send(&left), sub.send(&right)).await;
    join(add.drain(&left), sub.drain(&right)).await;
}

/// A message whose lease ends is received again, with a higher receive count.
pub async fn an_expired_lease_redelivers<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Layer(Layer::Mul), settings, "redelivers");
    fixture.send(&[fixture.body("one")]).await;
    let first = fixture.receive_one().await;
    let second = fixture.receive_one().await;
    assert_eq!(first.body, second.body);
    assert!(
        second.received > first.received,
        "{} then {}",
        first.received,
        second.received
    );
    assert_ne!(
        first.receipt, second.receipt,
        "each receive has a receipt of its own"
    );
    fixture.delete([&second]).await;
}

/// Once a message was received again, the earlier receipt deletes nothing.
pub async fn a_stale_receipt_deletes_nothing<Q: Queue>(port: &Q, settings: &Settings) {
    if settings.stale == Stale::Obeyed {
        return;
    }
    let fixture = Fixture::new(port, QueueName::Layer(Layer::Div), settings, "stale");
    fixture.send(&[fixture.body("one")]).await;
    let first = fixture.receive_one().await;
    let second = fixture.receive_one().await;
    let stale = fixture.delete([&first]).await;
    assert!(
        stale == 1 || settings.stale == Stale::Silent,
        "{stale} stale receipts instead of 1"
    );
    fixture.extend(&second, Duration::ZERO).await;
    let third = fixture.receive_one().await;
    assert_eq!(third.body, second.body, "it is still there");
    fixture.delete([&third]).await;
}

/// A lease extended far beyond the configured one keeps a message invisible, and it can still be deleted.
pub async fn an_extended_lease_hides_the_message<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Inbound, settings, "extended");
    fixture.send(&[fixture.body("one")]).await;
    let mut delivery = fixture.receive_one().await;
    // On a busy machine the lease may end before it is extended; then there is another receive.
    while fixture.extend(&delivery, settings.time_limit * 10).await == 1 {
        delivery = fixture.receive_one().await;
    }
    fixture.assert_stays_empty("its lease was extended").await;
    fixture.delete([&delivery]).await;
}

/// A lease set to zero gives a message back at once.
pub async fn a_zero_lease_releases_the_message<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Outbound, settings, "gives-back");
    fixture.send(&[fixture.body("one")]).await;
    let first = fixture.receive_one().await;
    // Extend the lease first, so that only giving the message back can redeliver it in time.
    if fixture.extend(&first, settings.time_limit * 10).await == 0 {
        assert_eq!(
            fixture.extend(&first, Duration::ZERO).await,
            0,
            "a running lease can be given back"
        );
    }
    let second = fixture.receive_one().await;
    assert!(
        second.received > first.received,
        "{} then {}",
        first.received,
        second.received
    );
    fixture.delete([&second]).await;
}

/// A message received as often as configured and not deleted is found in the dead-letter queue, with its body.
pub async fn too_many_receives_dead_letter<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Faults, settings, "dead");
    let dead = fixture.for_queue(QueueName::Dead);
    let body = fixture.body("poison");
    fixture.send(std::slice::from_ref(&body)).await;
    for _ in 0..settings.receives {
        let delivery = fixture.receive_one().await;
        fixture.extend(&delivery, Duration::ZERO).await;
    }
    // SQS moves a message only at the next receive.
    let deadline = Instant::now() + settings.time_limit;
    loop {
        let more = fixture.receive(1, Duration::ZERO).await;
        assert!(
            more.is_empty(),
            "receive {} of {}",
            more[0].received,
            settings.receives
        );
        if let Some(delivery) = dead.receive(1, settings.visibility).await.pop() {
            assert_eq!(delivery.body, body);
            dead.delete([&delivery]).await;
            return;
        }
        assert!(
            Instant::now() < deadline,
            "not dead-lettered after {:?}",
            settings.time_limit
        );
    }
}

/// A receive that waits returns when a message arrives, long before its wait is over.
pub async fn a_long_poll_ends_with_a_message<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Layer(Layer::Sub), settings, "long-poll");
    let begin = Instant::now();
    let (delivery, ()) = join(fixture.receive_one(), async {
        fixture.send(&[fixture.body("one")]).await;
    })
    .await;
    assert!(
        begin.elapsed() < LONG_POLL.min(settings.time_limit),
        "it returned only when the wait was over"
    );
    fixture.delete([&delivery]).await;
}

/// A receive without a wait on an empty queue returns nothing.
pub async fn an_empty_queue_gives_nothing<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Layer(Layer::Add), settings, "empty");
    assert_eq!(fixture.receive(10, Duration::ZERO).await, vec![]);
}

/// Several receivers of one queue get all of its messages between them.
pub async fn receivers_share_a_queue<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Layer(Layer::Mul), settings, "share");
    let bodies: Vec<String> = (0..20).map(|index| fixture.body(index)).collect();
    fixture.send(&bodies).await;
    let seen = std::sync::Mutex::new(BTreeSet::new());
    let receiver = async || {
        let deadline = Instant::now() + settings.time_limit;
        while seen.lock().is_ok_and(|seen| seen.len() < bodies.len()) {
            assert!(
                Instant::now() < deadline,
                "not all messages after {:?}",
                settings.time_limit
            );
            let deliveries = fixture.receive(3, settings.visibility).await;
            fixture.delete(&deliveries).await;
            if let Ok(mut seen) = seen.lock() {
                seen.extend(deliveries.into_iter().map(|delivery| delivery.body));
            }
        }
    };
    join(receiver(), receiver()).await;
}

/// Once a queue is idle, its depth becomes exact.
pub async fn depth_is_eventually_right<Q: Queue>(port: &Q, settings: &Settings) {
    let fixture = Fixture::new(port, QueueName::Layer(Layer::Div), settings, "depth");
    let before = expect_ok(port.depth(fixture.queue).await, "depth");
    let bodies: Vec<String> = (0..5).map(|index| fixture.body(index)).collect();
    fixture.send(&bodies).await;
    eventually(
        &fixture,
        |visible, _| visible >= before.visible + 5,
        "5 more are visible",
    )
    .await;
    let delivery = fixture.receive_one().await;
    if fixture.extend(&delivery, settings.time_limit * 10).await == 0 {
        eventually(
            &fixture,
            |_, in_flight| in_flight > before.in_flight,
            "one more is in flight",
        )
        .await;
    }
    fixture.delete([&delivery]).await;
    let rest: Vec<String> = bodies.into_iter().filter(|body| *body != delivery.body).collect();
    fixture.drain(&rest).await;
    eventually(
        &fixture,
        |visible, in_flight| visible + in_flight == 0,
        "it is empty",
    )
    .await;
}

async fn eventually<Q: Queue>(fixture: &Fixture<'_, Q>, right: impl Fn(u64, u64) -> bool, what: &str) {
    let deadline = Instant::now() + fixture.settings.time_limit;
    // This queue is always empty here, so a long poll on it serves as a sleep that needs no runtime.
    let idle = fixture.for_queue(QueueName::Dead);
    loop {
        let depth = expect_ok(fixture.port.depth(fixture.queue).await, "depth");
        if right(depth.visible, depth.in_flight) {
            return;
        }
        assert!(
            Instant::now() < deadline,
            "depth of {} is {depth:?}, but {what}",
            fixture.queue
        );
        idle.receive(1, Duration::from_millis(100)).await;
    }
}

/// Runs all tests in a row.
pub async fn all<Q: Queue>(port: &Q, settings: &Settings) {
    a_message_is_delivered_until_it_is_deleted(port, settings).await;
    a_batch_arrives_whole(port, settings).await;
    bodies_arrive_unchanged(port, settings).await;
    queues_are_separate(port, settings).await;
    an_expired_lease_redelivers(port, settings).await;
    a_stale_receipt_deletes_nothing(port, settings).await;
    an_extended_lease_hides_the_message(port, settings).await;
    a_zero_lease_releases_the_message(port, settings).await;
    too_many_receives_dead_letter(port, settings).await;
    a_long_poll_ends_with_a_message(port, settings).await;
    an_empty_queue_gives_nothing(port, settings).await;
    receivers_share_a_queue(port, settings).await;
    depth_is_eventually_right(port, settings).await;
}
