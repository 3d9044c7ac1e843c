//! `tally verify ANSWER`: checks an answer without trusting whoever delivered it.

mod proof;

use std::io::{self, Read as _};
use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::json;
use tally_base::Cause;
use tally_model::PublicKeys;
use tally_model::http::HttpRequest;
use tally_output::{CommandError, Exit, Output};

use crate::args::{GatewayArgs, Verify};
use crate::gateway;
use proof::{Answer, Flaw};

const BYTE_ORDER_MARK: char = '\u{feff}';

pub(crate) fn run(args: &Verify, output: &Output) -> Result<Exit, CommandError> {
    let help = "save the output of `tally calc EXPR --json`, or of `GET /v1/expressions/ID?certificate=true`, as UTF-8";
    let answer: Answer = read_json_file(&args.answer, help)?;
    let expression_text = args.expr.as_ref().or(answer.expression.as_ref());
    let platform_gave_up = answer
        .outcome
        .value()
        .is_err_and(|failure| !failure.is_deterministic());
    // The claim is the statement that is printed if the answer is verified.
    let (expression, claim) = match (expression_text, answer.http_request()) {
        (Some(text), _) => {
            let expression = crate::calc::parse_expression(text)?;
            let claim = format!("{expression} = {}", answer.outcome);
            (Some(expression), claim)
        }
        (None, Some(request)) => (None, describe_exchange(&request, &answer)),
        // No replica certifies such a failure, so the verdict is "cannot tell" for any expression.
        (None, None) if platform_gave_up => (None, String::new()),
        // An HTTP answer without its request, which the check refuses.
        (None, None) if answer.response.is_some() => (None, String::new()),
        (None, None) => {
            return Err(CommandError::refusal(
                "the file does not say which expression it answers",
                "name it with --expr",
            ));
        }
    };
    let keys = load_public_keys(args)?;

    let (verdict, reason, exit) = match proof::check(&answer, expression.as_ref(), &keys) {
        Ok(()) => ("verified", claim, Exit::Pass),
        Err(Flaw::Invalid(reason)) => ("refused", reason, Exit::Fail),
        Err(Flaw::Unknown(reason)) => ("cannot tell", reason, Exit::Inconclusive),
    };
    output.text(&format!("{verdict}: {reason}"));
    if exit == Exit::Pass {
        for (name, version) in answer.versions() {
            output.text(&format!("  {name}@{version}"));
        }
        let certificates = answer.tasks.len();
        output.text(&format!(
            "  {certificates} certificate(s) of cluster {}",
            keys.cluster
        ));
    }
    output.document(&json!({ "verdict": verdict, "reason": reason, "cluster": keys.cluster, "functions": answer.versions() }));
    Ok(exit)
}

fn describe_exchange(request: &HttpRequest, answer: &Answer) -> String {
    let result = match &answer.response {
        Some(response) => format!("{} with {} bytes", response.status, response.body.len()),
        None => answer.outcome.to_string(),
    };
    let HttpRequest {
        method, target, body, ..
    } = request;
    format!("{method} {target} with {} bytes gave {result}", body.len())
}

fn load_public_keys(args: &Verify) -> Result<PublicKeys, CommandError> {
    let help = "save the response to `GET /v1/keys`, and name that file with --keys";
    if let Some(path) = &args.keys {
        return read_json_file(path, help);
    }

    let mut client = gateway::connect(GatewayArgs { gateway: None }, help)?;
    gateway::parse_reply(client.get("/v1/keys"))
}

fn read_json_file<T: DeserializeOwned>(path: &Path, help: &str) -> Result<T, CommandError> {
    let read = || parse(read_limited(path)?.trim_start_matches(BYTE_ORDER_MARK));
    read().map_err(|cause| CommandError::refusal(cause, help).context(path.display()))
}

fn read_limited(path: &Path) -> io::Result<String> {
    const MAX_FILE_BYTES: u64 = 256 << 20;
    let mut bytes = Vec::new();
    let mut file = std::fs::File::open(path)?.take(MAX_FILE_BYTES);
    file.read_to_end(&mut bytes)?;
    if file.into_inner().read(&mut [0])? > 0 {
        return Err(io::Error::other(format!(
            "it is larger than {} MiB",
            MAX_FILE_BYTES >> 20
        )));
    }
    String::from_utf8(bytes).map_err(|_| io::Error::other("it is not valid UTF-8"))
}

/// `curl -o` also saves a refusal, whose message says more than the parser's.
fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Cause> {
    serde_json::from_str(text).map_err(|error| match gateway::Refusal::from_body(text.as_bytes()) {
        Some(refusal) => format!("this is a refusal by the gateway: {}", refusal.message).into(),
        None => error.into(),
    })
}
