//! The limits of one event. They are checked while it is read, so that they bound memory and the stack.

/// Transactions need 4 levels; the exceptions that Jepsen records need more.
const MAX_DEPTH: usize = 100;
/// The largest events are reads of a whole set.
const MAX_VALUES: usize = 4_000_000;

/// What an event has used of its limits.
#[derive(Default)]
pub(super) struct Allowance {
    depth: usize,
    values: usize,
}

impl Allowance {
    pub(super) fn enter(&mut self) -> Result<(), String> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(format!("this event is nested more than {MAX_DEPTH} levels deep"));
        }
        Ok(())
    }

    pub(super) const fn leave(&mut self) {
        self.depth -= 1;
    }

    pub(super) fn count_value(&mut self) -> Result<(), String> {
        self.values += 1;
        if self.values > MAX_VALUES {
            return Err(format!("this event has more than {MAX_VALUES} values"));
        }
        Ok(())
    }
}

/// Checks the limits of the JSON object at the start of `text`, and leaves its syntax to the parser.
pub(super) fn check_json(text: &str) -> Result<(), String> {
    let mut allowance = Allowance::default();
    let mut bytes = text.bytes();
    let mut is_in_string = false;
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' if is_in_string => {
                // Skip the escaped byte, which may be a quote.
                bytes.next();
            }
            _ if is_in_string => {}
            b'[' | b'{' => {
                allowance.enter()?;
                allowance.count_value()?;
            }
            // The end of the event itself.
            b']' | b'}' if allowance.depth <= 1 => break,
            b']' | b'}' => allowance.leave(),
            // Each separator is followed by one more key or value.
            b',' | b':' => allowance.count_value()?,
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::edn::Reader;
    use super::*;

    #[test]
    fn nesting_is_limited_in_every_form() {
        let nested = |open: &str, close: &str, depth| open.repeat(depth) + "1" + &close.repeat(depth);
        for (open, close) in [
            ("[", "]"),
            ("(", ")"),
            ("#{", "}"),
            ("{", " \"a\"}"),
            ("#a ", ""),
            ("#_", " 1"),
        ] {
            let read = |depth| Reader::new(&nested(open, close, depth)).value();
            assert!(
                read(MAX_DEPTH).unwrap().to_string().len() < 10 * MAX_DEPTH,
                "{open}"
            );
            assert!(read(MAX_DEPTH + 1).unwrap_err().contains("nested"), "{open}");
        }
        assert_eq!(check_json(&nested("{\"[\\\"[\":", "}", MAX_DEPTH)), Ok(()));
        assert!(check_json(&nested("[", "]", MAX_DEPTH + 1)).is_err());
    }

    #[test]
    #[ignore = "long: run with --ignored"]
    fn the_values_of_an_event_are_limited() {
        let list = |length: usize| format!("[{}1]", "1,".repeat(length - 1));
        assert_eq!(check_json(&(list(MAX_VALUES) + ",1")), Ok(()));
        assert!(check_json(&list(MAX_VALUES + 1)).unwrap_err().contains("values"));
        let strings = format!("[{}", "\"\"".repeat(MAX_VALUES));
        assert!(Reader::new(&strings).value().unwrap_err().contains("values"));
    }
}
