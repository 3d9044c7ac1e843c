//! When a fault has missed the data that is checked.

use super::*;

#[test]
#[rustfmt::skip]
fn a_fault_must_hit_a_shard_that_was_used_before_it_ended() {
    // The nodes `a` and `b` are one shard, and `c` is another.
    let hit = |node, at, fields| {
        let mut kill = fault("kill", 100, 200);
        kill.scope.victims.push(victim(node));
        let case = Case::reading_back([with(request(0, at, fields), json!({ "node": 0 }))]).fault(kill);
        case.and(|case| {
            case.contract.nodes = names(&["a", "b", "c"]);
            case.contract.shards = vec![Some(0), Some(0), Some(1)];
        })
    };
    let missed = "`kill` hit a shard that had no key of the load `shop`";
    for (case, words) in [
        (hit("a", 199, json!({})), ""),
        (hit("a", 200, json!({})), missed),
        (hit("a", 10, error(500)), missed),
        (hit("b", 10, json!({})), ""),
        (hit("c", 10, json!({})), missed),
        (hit("proxy", 10, json!({})), ""),
        (hit("c", 10, json!({})).load(|load| load.read_backs.clear()), ""),
        (hit("c", 10, json!({})).and(|case| case.faults[0].aftermath.one_way = true), ""),
    ] {
        case.doubts("shards", words);
    }
}
