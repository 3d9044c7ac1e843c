//! The switch in virtual time: when packets arrive, and what happens at its limits.

use std::num::NonZeroU64;

use super::*;
use crate::fault::{Rule, Slow};
use crate::flows::MAX_ENDS;
use crate::layout::Host;
use crate::packet::TCP;
use crate::queue::MAX_BYTES;

const MS: Duration = Duration::from_millis(1);

/// Records the sequence numbers of delivered segments.
impl Wires for Vec<u32> {
    fn send(&mut self, _: usize, _: &Flow, frame: &mut [u8]) -> bool {
        self.push(Packet::parse(frame).unwrap().segment.unwrap().sequence);
        true
    }

    fn receives(&self, _: usize, _: &Flow) -> bool {
        false
    }
}

/// Two nodes, with these faults on both directions. Their ids count from 1.
fn switch(actions: &[Action]) -> Switch<Vec<u32>> {
    let host = |node: u8| Host {
        name: String::new(),
        address: [198, 18, 0, node + 1].into(),
        ports: vec![80 + u16::from(node)],
    };
    let mut switch = Switch::new(
        Layout {
            hosts: vec![host(0), host(1)],
            ..Layout::default()
        },
        Vec::new(),
    );
    for action in actions {
        let rule = Rule {
            client: 0,
            server: 1,
            ports: Vec::new(),
            upstream: true,
            downstream: true,
        };
        switch.inject(Fault::new(*action, &[rule], 1));
    }
    switch
}

/// An IP packet of `bytes` from a port of node 0 to node 1.
fn frame(port: u16, sequence: u32, bytes: usize) -> Vec<u8> {
    let flow = Flow {
        protocol: TCP,
        source: ([127, 0, 0, 1], port).into(),
        destination: ([127, 0, 0, 1], 81).into(),
    };
    [empty_segment(&flow, ACK, sequence, 0), vec![0; bytes - 40]].concat()
}

fn delay(millis: u32, jitter: u32) -> Action {
    Action::Slow(Slow {
        delay: MS * millis,
        jitter: MS * jitter,
        ..Slow::default()
    })
}

#[test]
fn delays_add_up_and_each_direction_gets_half() {
    let mut switch = switch(&[delay(20, 0), delay(40, 0)]);
    switch.receive(MS, 0, &mut frame(40_000, 7, 100));
    assert_eq!(
        (switch.deliver_due(MS * 30), switch.wires.len()),
        (Some(MS * 31), 0)
    );
    assert_eq!((switch.deliver_due(MS * 31), switch.wires.len()), (None, 1));
}

#[test]
fn a_retransmission_is_forwarded_only_once_its_original_has_left() {
    let mut switch = switch(&[delay(20, 0)]);
    for now in [0, 5, 20, 40].map(|millis| MS * millis) {
        switch.deliver_due(now);
        switch.receive(now, 0, &mut frame(40_000, 7, 100));
    }
    assert_eq!(switch.wires, [7, 7]);
}

#[test]
fn jitter_stays_within_its_bounds_and_keeps_the_order() {
    let mut switch = switch(&[delay(20, 10)]);
    let mut delays = Vec::new();
    for sequence in 0..500 {
        let now = MS * 100 * sequence;
        switch.receive(now, 0, &mut frame(40_000, sequence, 100));
        delays.push(switch.deliver_due(now).unwrap().saturating_sub(now).as_millis());
    }
    assert_eq!((delays.iter().min(), delays.iter().max()), (Some(&5), Some(&24)));
    for sequence in 500..1_000 {
        switch.receive(MS * 50_000, 0, &mut frame(40_000, sequence, 100));
    }
    switch.deliver_due(Duration::MAX);
    assert!(switch.wires.into_iter().eq(0..1_000));
}

#[test]
fn loss_drops_its_share_and_counts_it() {
    let mut switch = switch(&[Action::Slow(Slow {
        loss: 0.1,
        ..Slow::default()
    })]);
    for _ in 0..5_000 {
        switch.receive(MS, 0, &mut frame(40_000, 0, 100));
    }
    let arrived = switch.wires.len() as u64;
    let Counts { dropped, delayed, .. } = switch.heal(1).unwrap()[&(0, 1)];
    assert!((430..570).contains(&dropped), "{dropped}");
    assert_eq!((arrived + dropped, delayed, switch.overflows), (5_000, 0, 0));
}

#[test]
fn connections_share_the_bandwidth_and_a_full_backlog_is_part_of_the_fault() {
    let mut switch = switch(&[Action::Slow(Slow {
        bandwidth: NonZeroU64::new(1_000_000),
        ..Slow::default()
    })]);
    for port in 40_000..40_200 {
        switch.receive(Duration::ZERO, 0, &mut frame(port, 0, 10_000));
    }
    assert_eq!(
        (switch.deliver_due(MS * 500), switch.wires.len()),
        (Some(MS * 510), 50)
    );
    // At its end the backlog arrives, and the last dropped segment of each connection.
    let counts = switch.heal(1).unwrap()[&(0, 1)];
    assert_eq!(
        (counts.dropped, switch.wires.len(), switch.overflows),
        (95, 105 + 95, 0)
    );
}

#[test]
fn full_queues_drop_packets_and_only_a_cut_may_do_so_unreported() {
    const PACKETS: usize = MAX_BYTES / 65_000 + 1;
    for action in [delay(20, 0), Action::Cut] {
        let mut switch = switch(&[action]);
        for port in (40_000..=u16::MAX).take(PACKETS) {
            switch.receive(MS, 0, &mut frame(port, 0, 65_000));
        }
        switch.heal(1);
        let missing = (PACKETS - switch.wires.len()) as u64;
        assert!((1..50).contains(&missing), "{missing}");
        assert_eq!(switch.overflows, if action == Action::Cut { 0 } else { missing });
    }
}

#[test]
fn the_first_missing_segment_and_the_latest_acknowledgement_arrive_when_the_last_cut_ends() {
    let mut switch = switch(&[Action::Cut, Action::Cut]);
    for (sequence, bytes) in [(u32::MAX, 41), (0, 40), (0, 41), (1, 40)] {
        switch.receive(MS, 0, &mut frame(40_000, sequence, bytes));
    }
    switch.heal(1);
    assert!(switch.wires.is_empty());
    assert_eq!(switch.heal(2).unwrap()[&(0, 1)].dropped, 4);
    assert_eq!(switch.wires, [u32::MAX, 1]);
}

#[test]
fn more_flows_than_are_tracked_still_pass() {
    let mut switch = switch(&[]);
    for port in 30_000..64_000 {
        switch.receive(MS, 0, &mut frame(port, 0, 40));
    }
    assert!(switch.flows.ends().count() <= MAX_ENDS);
    assert_eq!(switch.delivered[0][1].packets, 34_000);
}

#[test]
fn a_frame_without_whole_headers_is_not_parsed_as_a_segment() {
    let whole = frame(40_000, 0, 40);
    for length in 0..IP_OFFSET + 34 {
        assert!(Packet::parse(&whole[..length]).is_none_or(|packet| packet.segment.is_none()));
    }
}

#[test]
fn an_undeclared_port_stays_with_its_first_listener_unless_nodes_are_separate_hosts() {
    for (are_separate_hosts, receivers) in [(false, [1, 1]), (true, [1, 0])] {
        let mut flows = Flows::new(Layout {
            are_separate_hosts,
            ..Layout::default()
        });
        let connect = |from: u16| {
            let flow = Flow {
                protocol: TCP,
                source: ([127, 0, 0, 1], 40_000 + from).into(),
                destination: ([127, 0, 0, 1], 4369).into(),
            };
            let packet = Packet::parse(&empty_segment(&flow, SYN, 0, 0)).unwrap();
            flows.track(from.into(), &packet, |_| true).unwrap().path.to
        };
        assert_eq!([1, 0].map(connect), receivers);
    }
}

#[test]
fn the_last_segment_that_was_lost_arrives_when_the_loss_ends() {
    let mut switch = switch(&[Action::Slow(Slow {
        loss: 1.0,
        ..Slow::default()
    })]);
    let flow = Flow {
        protocol: TCP,
        source: ([127, 0, 0, 1], 40_000).into(),
        destination: ([127, 0, 0, 1], 81).into(),
    };
    for sequence in [1, 2] {
        switch.receive(
            MS,
            0,
            &mut empty_segment(&flow, ACK | crate::packet::FIN, sequence, 0),
        );
    }
    assert!(switch.wires.is_empty());
    switch.heal(1);
    assert_eq!(switch.wires, [2]);
}
