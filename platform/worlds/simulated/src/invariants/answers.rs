//! Every value is correct, byte for byte, and no crash makes the platform give up a request.

use tally_model::PlatformConfig;

use crate::invariant::{CheckResult, Invariant, Oracle};
use crate::timeline::Request;

/// Compares answers with an evaluator that shares no code with the platform.
#[derive(Debug)]
pub(super) struct Answers {
    oracle: Oracle,
    /// How the call of each synthetic function begins: `f(`.
    call_prefixes: Vec<String>,
}

impl Answers {
    pub(super) fn new(oracle: Oracle, config: &PlatformConfig) -> Self {
        let call_prefixes = config.functions.keys().map(|name| format!("{name}("));
        Self {
            oracle,
            call_prefixes: call_prefixes.collect(),
        }
    }
}

impl Invariant for Answers {
    fn name(&self) -> &'static str {
        "answers"
    }

    fn source(&self) -> &'static str {
        "docs/platform/simulation.md, What must hold"
    }

    fn on_request_finished(&mut self, request: &Request) -> CheckResult {
        let Some(answer) = &request.answer else {
            return Ok(());
        };
        // A synthetic function returns its input, so its call is a pair of parentheses: `f(1+2)*3` is `(1+2)*3`.
        let call_prefixes = self.call_prefixes.iter();
        let arithmetic = call_prefixes.fold(request.expression.clone(), |text, call| text.replace(call, "("));
        let expected = (self.oracle)(&arithmetic);
        match &answer.outcome {
            outcome if *outcome == expected => Ok(()),
            outcome => Err(format!(
                "request {} `{}` was answered `{outcome}`, not `{expected}`",
                request.n, request.expression
            )),
        }
    }
}
