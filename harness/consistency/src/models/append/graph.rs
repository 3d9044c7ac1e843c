//! Finds short cycles in the dependency graph, in time linear in its size.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use crate::symbol::Symbol;

/// Why the transaction at the start of an edge must precede the transaction at its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// ww: the second appended after an element of the first.
    WriteWrite,
    /// wr: the second read an element of the first.
    WriteRead,
    /// rw: the first read a list that did not yet have an element of the second.
    ReadWrite,
    /// rt: the first committed before the second began.
    RealTime,
}

/// A dependency, with the append that shows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: u32,
    to: u32,
    pub(super) kind: Kind,
    pub(super) key: Symbol,
    pub(super) element: Symbol,
}

impl Edge {
    pub(super) const fn new(from: usize, to: usize, kind: Kind, key: Symbol, element: Symbol) -> Self {
        Self {
            from: from as u32,
            to: to as u32,
            kind,
            key,
            element,
        }
    }
}

/// Which cycles count.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rule {
    /// Cycles whose edges all have this kind, or one that [`Kind`] declares before it.
    UpTo(Kind),
    /// Those that snapshot isolation forbids (Cerone and Gotsman, "Analysing Snapshot Isolation", 2016).
    NoAdjacentReadWrite,
}

/// Twice the number of a node, plus 1 if it was reached by an rw edge and the rule depends on that.
type Vertex = u32;

/// The edges that the search for a shorter cycle may visit: this many, plus `EDGE_VISITS_PER_VERTEX` for each vertex.
const BASE_EDGE_VISITS: usize = 200_000;
const EDGE_VISITS_PER_VERTEX: usize = 50;

impl Rule {
    /// The vertex that `edge` leads to, or none if the rule does not allow the edge after `from`.
    fn follow(self, from: Vertex, edge: &Edge) -> Option<Vertex> {
        let target = 2 * edge.to;
        match self {
            Self::UpTo(last) => (edge.kind <= last).then_some(target),
            Self::NoAdjacentReadWrite => match edge.kind {
                Kind::RealTime => None,
                Kind::ReadWrite => {
                    let follows_read_write = !from.is_multiple_of(2);
                    (!follows_read_write).then_some(target + 1)
                }
                Kind::WriteWrite | Kind::WriteRead => Some(target),
            },
        }
    }
}

/// The sorted vertices of a strongly connected component.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Component(Vec<Vertex>);

impl Component {
    pub(super) fn nodes(&self) -> impl Iterator<Item = usize> {
        self.0.iter().map(|vertex| *vertex as usize / 2)
    }
}

/// Its nodes are the transactions, followed by at most as many points in time.
pub(super) struct Graph {
    transaction_count: u32,
    edges: Vec<Edge>,
    /// Where the edges from each node begin.
    offsets: Vec<usize>,
}

impl Graph {
    pub(super) fn new(transaction_count: usize, mut edges: Vec<Edge>) -> Self {
        edges.retain(|edge| edge.from != edge.to);
        edges.sort_unstable_by_key(|edge| (edge.from, edge.kind, edge.to));
        let mut offsets = vec![0; 2 * transaction_count + 1];
        for edge in &edges {
            offsets[edge.from as usize + 1] += 1;
        }
        for node in 1..offsets.len() {
            offsets[node] += offsets[node - 1];
        }
        Self {
            transaction_count: transaction_count as u32,
            edges,
            offsets,
        }
    }

    fn edges_from(&self, vertex: Vertex) -> &[Edge] {
        let node = vertex as usize / 2;
        &self.edges[self.offsets[node]..self.offsets[node + 1]]
    }

    /// The components that contain a cycle: Tarjan's algorithm, without recursion.
    pub(super) fn components(&self, rule: Rule) -> Vec<Component> {
        const UNVISITED: u32 = 0;
        const DONE: u32 = u32::MAX;
        // The lowest height of `stack` that each vertex reaches. There are up to two nodes
        // per transaction, and two vertices per node.
        let mut low_link = vec![UNVISITED; 4 * self.transaction_count as usize];
        let mut components = Vec::new();
        let mut stack = Vec::new();
        // Replaces the call stack: each vertex being visited, its height in `stack`, and its remaining edges.
        let mut path = Vec::new();

        for root in (0..self.transaction_count).map(|node| 2 * node) {
            let mut entering = Some(root).filter(|root| low_link[*root as usize] == UNVISITED);
            loop {
                if let Some(vertex) = entering.take() {
                    stack.push(vertex);
                    low_link[vertex as usize] = stack.len() as u32;
                    path.push((vertex, stack.len(), self.edges_from(vertex)));
                }

                let Some((vertex, height, edges)) = path.last_mut() else {
                    break;
                };
                if let Some((edge, rest)) = edges.split_first() {
                    match rule.follow(*vertex, edge) {
                        // The edge is looked at again after the visit.
                        Some(next) if low_link[next as usize] == UNVISITED => entering = Some(next),
                        next => {
                            low_link[*vertex as usize] = low_link[*vertex as usize]
                                .min(next.map_or(DONE, |next| low_link[next as usize]));
                            *edges = rest;
                        }
                    }
                    continue;
                }

                // A vertex that reaches nothing below itself forms a component with all above it on the stack.
                if low_link[*vertex as usize] as usize == *height {
                    let members = &mut stack[*height - 1..];
                    for member in &*members {
                        low_link[*member as usize] = DONE;
                    }
                    if members.len() > 1 {
                        members.sort_unstable();
                        components.push(Component(members.to_vec()));
                    }
                    stack.truncate(*height - 1);
                }
                path.pop();
            }
        }

        components.sort_unstable();
        components
    }

    /// The edges that leave the transactions of a cycle. It is the shortest one, unless the component is so large that only some of
    /// its transactions can be tried as a start.
    pub(super) fn short_cycle(&self, rule: Rule, component: &Component) -> Vec<Edge> {
        let (mut shortest, mut edges_visited) = (Vec::new(), 0);
        for start in component
            .0
            .iter()
            .take_while(|vertex| **vertex / 2 < self.transaction_count)
        {
            let limit = if shortest.is_empty() {
                usize::MAX
            } else {
                shortest.len()
            };
            shortest = self
                .cycle_through(rule, component, *start, limit, &mut edges_visited)
                .unwrap_or(shortest);
            // No cycle is shorter than two edges. The limit on visited edges keeps the time linear.
            if shortest.len() == 2
                || edges_visited > BASE_EDGE_VISITS + EDGE_VISITS_PER_VERTEX * component.0.len()
            {
                break;
            }
        }
        shortest
    }

    /// Breadth-first search for a cycle of fewer than `limit` transactions.
    fn cycle_through(
        &self,
        rule: Rule,
        component: &Component,
        start: Vertex,
        limit: usize,
        edges_visited: &mut usize,
    ) -> Option<Vec<Edge>> {
        // How each vertex was reached. `start` gets an entry only when the cycle closes.
        let mut parents = FxHashMap::<Vertex, (Vertex, Edge)>::default();
        let mut queue = VecDeque::from([(start, 1)]);
        while !parents.contains_key(&start) {
            let (vertex, length) = queue.pop_front().filter(|(_, length)| *length < limit)?;
            for edge in self.edges_from(vertex) {
                *edges_visited += 1;
                let is_new =
                    |next: &Vertex| !parents.contains_key(next) && component.0.binary_search(next).is_ok();
                let Some(next) = rule.follow(vertex, edge).filter(is_new) else {
                    continue;
                };
                parents.insert(next, (vertex, *edge));
                if edge.to < self.transaction_count {
                    queue.push_back((next, length + 1));
                } else {
                    // A point in time is no transaction, so it adds nothing to the length.
                    queue.push_front((next, length));
                }
            }
        }
        let path_backwards = std::iter::successors(parents.get(&start), |(vertex, _)| {
            if *vertex == start {
                None
            } else {
                parents.get(vertex)
            }
        });
        let mut cycle: Vec<_> = path_backwards
            .map(|(_, edge)| *edge)
            .filter(|edge| edge.from < self.transaction_count)
            .collect();
        cycle.reverse();
        Some(cycle)
    }
}
