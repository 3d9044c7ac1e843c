//! Rejects conditions that are always true or always false, before a run.

use super::{Node, Operator};
use crate::Code;
use crate::command::Syntax;
use crate::error::{ParseError, suggest};
use crate::scope::Name;

/// An error message and its help text.
type Problem = (String, String);

/// The statuses that responses can have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Statuses {
    Http,
    /// Also 0, for a request without a response.
    HttpOrNone,
    Grpc,
    /// Names such as `OK`, in replies to Redis commands or SQL statements.
    Named(Syntax),
}

/// Rejects the condition `root` if its result is fixed, or it reads what the protocol lacks. Errors span all of `text`.
pub(super) fn check(root: &Node<Name>, text: &str, statuses: Statuses) -> Result<(), ParseError> {
    let reject = |message: &str, help: &str| Err(ParseError::new(0, text.len(), message, help));
    if !depends_on_response(root) {
        return reject(
            "this does not depend on the response",
            "compare `status`, `body`, `header('x')` or `json('$.x')`",
        );
    }
    if matches!(statuses, Statuses::Named(_)) && root.any(&mut |node| matches!(node, Node::Header(_))) {
        return reject(
            "this protocol has no headers",
            "use `status`, `body` or `json('$.x')`",
        );
    }
    if matches!(statuses, Statuses::Grpc | Statuses::Named(_))
        && root.any(&mut |node| matches!(node, Node::Url))
    {
        return reject(
            "only an HTTP response has a URL",
            "use `status`, `body` or `json('$.x')`",
        );
    }
    if let Some((message, help)) = find_constant_comparison(root, statuses) {
        return reject(&message, &help);
    }
    Ok(())
}

fn depends_on_response(node: &Node<Name>) -> bool {
    match node {
        Node::And(left, right) | Node::Or(left, right) | Node::Compare { left, right, .. } => {
            depends_on_response(left) || depends_on_response(right)
        }
        Node::Not(inner)
        | Node::Base64(inner)
        | Node::Apply(_, inner)
        | Node::Matches { left: inner, .. } => depends_on_response(inner),
        Node::Status
        | Node::Body
        | Node::Size
        | Node::ResponseTime
        | Node::Header(_)
        | Node::Url
        | Node::Json(_)
        | Node::Regex(_)
        | Node::Name {
            name: Name::Cookie(_),
            ..
        }
        | Node::Count(_) => true,
        Node::Text(_)
        | Node::Number(_)
        | Node::Duration(_)
        | Node::Flag(_)
        | Node::Null
        | Node::Name { .. } => false,
    }
}

/// A comparison that can never hold or never fail, and what to write.
fn find_constant_comparison(node: &Node<Name>, statuses: Statuses) -> Option<Problem> {
    match node {
        Node::And(left, right) => find_constant_comparison(left, statuses)
            .or_else(|| find_constant_comparison(right, statuses))
            .or_else(|| conflicting_statuses(left, right)),
        Node::Or(left, right) => {
            find_constant_comparison(left, statuses).or_else(|| find_constant_comparison(right, statuses))
        }
        Node::Not(inner) => find_constant_comparison(inner, statuses),
        Node::Compare {
            left,
            operator,
            right,
        } => {
            let problem = |left: &Node<Name>, operator, right: &Node<Name>| match left {
                Node::Status if statuses == Statuses::Grpc => grpc_status_problem(right),
                Node::Status if matches!(statuses, Statuses::Named(_)) => command_status_problem(right),
                // `status == 0` and `status < 200` can hold here: both mean that there was no response.
                Node::Status
                    if statuses == Statuses::HttpOrNone
                        && matches!(right, Node::Number(number) if [0.0, 200.0].contains(&number.to_f64())) =>
                {
                    None
                }
                Node::Body if statuses == Statuses::Named(Syntax::Sql) && operator != Operator::Contains => {
                    Some((
                        "the body is the whole result of the statement".into(),
                        "use `json('$.value')` for the first column of the first row".into(),
                    ))
                }
                _ => comparison_problem(left, operator, right),
            };
            problem(left, *operator, right).or_else(|| problem(right, operator.flipped(), left))
        }
        _ => None,
    }
}

/// Rejects `status == 200 && status == 201`.
fn conflicting_statuses(left: &Node<Name>, right: &Node<Name>) -> Option<Problem> {
    let one = required_status(left)?;
    let other = required_status(right)?;
    (one != other).then(|| {
        let message = format!("no response has the status {one} and the status {other}");
        (message, "join them with `||`".to_owned())
    })
}

/// The status that a condition demands.
fn required_status(node: &Node<Name>) -> Option<f64> {
    match node {
        Node::And(left, right) => required_status(left).or_else(|| required_status(right)),
        Node::Compare {
            left,
            operator: Operator::Equal,
            right,
        } => match (&**left, &**right) {
            (Node::Status, Node::Number(number)) | (Node::Number(number), Node::Status) => {
                Some(number.to_f64())
            }
            _ => None,
        },
        _ => None,
    }
}

/// Whether `x OPERATOR wanted` is false for every x from `lowest` to `highest`.
fn never_holds(operator: Operator, wanted: f64, lowest: f64, highest: f64) -> bool {
    match operator {
        Operator::Equal => !(lowest..=highest).contains(&wanted),
        Operator::Less => wanted <= lowest,
        Operator::AtMost => wanted < lowest,
        Operator::More => wanted >= highest,
        Operator::AtLeast => wanted > highest,
        Operator::Unequal | Operator::Contains => false,
    }
}

/// Rejects a value that the status of commands cannot be compared with.
fn command_status_problem(wanted: &Node<Name>) -> Option<Problem> {
    match wanted {
        Node::Text(name) if !name.contains(char::is_lowercase) => None,
        // The value of a name is not known yet.
        Node::Name { .. } => None,
        _ => Some((
            "in this protocol a status is a name in upper case".into(),
            "write `status == 'OK'`, or name an error: `'READONLY'`, `'40001'`".into(),
        )),
    }
}

/// Rejects a value that a gRPC status cannot be compared with.
fn grpc_status_problem(wanted: &Node<Name>) -> Option<Problem> {
    let help = "write `status == 'OK'`, or a number from 0 to 16";
    match wanted {
        Node::Number(number) if !(0.0..=16.0).contains(&number.to_f64()) => Some((
            format!("no gRPC response has the status {number}"),
            help.to_owned(),
        )),
        Node::Text(name) if name.parse::<u8>().is_err() && Code::named(name).is_none() => Some((
            format!("gRPC has no status `{}`", name.escape_debug()),
            suggest(name, &Code::names(), ""),
        )),
        Node::Duration(_) | Node::Flag(_) | Node::Null => {
            Some(("a status is a name or a number".to_owned(), help.to_owned()))
        }
        _ => None,
    }
}

/// Rejects a constant `right` that has the wrong type or range for `left`. The caller tries both orders of the operands.
fn comparison_problem(left: &Node<Name>, operator: Operator, right: &Node<Name>) -> Option<Problem> {
    let is_equality = matches!(operator, Operator::Equal | Operator::Unequal);
    match (left, right) {
        // 101 is final too: it ends the handshake of a WebSocket.
        (Node::Status, Node::Number(number)) if is_equality && number.to_f64() == 101.0 => None,
        (Node::Status, Node::Number(number)) if is_equality && !(200.0..600.0).contains(&number.to_f64()) => {
            Some((
                format!("no response has the status {number}"),
                "a final status is 101, or from 200 to 599".into(),
            ))
        }
        (Node::Status, Node::Number(number)) if never_holds(operator, number.to_f64(), 200.0, 599.0) => {
            Some((
                "no response has such a status".into(),
                "a final status is from 200 to 599".into(),
            ))
        }
        (Node::Size | Node::Count(_), Node::Number(number))
            if never_holds(operator, number.to_f64(), 0.0, f64::INFINITY) =>
        {
            Some((
                "a size or count is never below 0".into(),
                "compare it with a number from 0 on".into(),
            ))
        }
        (Node::ResponseTime, Node::Duration(time))
            if never_holds(operator, time.as_secs_f64(), 0.0, f64::INFINITY) =>
        {
            Some((
                "a duration is never negative".into(),
                "write `duration < 300ms`".into(),
            ))
        }
        (Node::Status | Node::Size | Node::Count(_), Node::Text(text)) if text.parse::<f64>().is_err() => {
            Some((
                format!("a number is never `{}`", text.escape_debug()),
                "compare it with a number".into(),
            ))
        }
        (Node::ResponseTime, Node::Number(_)) => {
            Some(("`duration` has a unit".into(), "write `duration < 300ms`".into()))
        }
        (Node::ResponseTime, Node::Text(_) | Node::Flag(_) | Node::Null) => {
            Some(("`duration` is a time".into(), "write `duration < 300ms`".into()))
        }
        (Node::Status | Node::Body | Node::Size | Node::Header(_) | Node::Json(_), Node::Duration(_)) => {
            Some((
                "only `duration` is a time".into(),
                "write `duration < 300ms`".into(),
            ))
        }
        _ => None,
    }
}
