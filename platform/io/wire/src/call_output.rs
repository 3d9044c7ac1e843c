//! Converts the response and the log of a call to and from protobuf.

use std::sync::Arc;

use tally_model::function::MAX_CALL_LOG_BYTES;
use tally_model::http::{HttpResponse, MAX_BODY_BYTES, MAX_HEAD_BYTES, MAX_HEADERS};
use tally_roles::packet::CallOutput;

use crate::error::Error;
use crate::proto;

/// The headers are encoded as one string of `name:value` lines.
pub(crate) fn encode_response(response: &HttpResponse) -> proto::HttpResponse {
    let headers = response.headers.iter();
    proto::HttpResponse {
        status: u32::from(response.status),
        headers: headers
            .flat_map(|(name, value)| [name.as_str(), ":", value.as_str(), "\n"])
            .collect(),
        body: response.body.clone(),
    }
}

/// Returns `None` if there is neither a response nor a log.
pub(crate) fn decode_output(
    response: Option<proto::HttpResponse>,
    log: String,
) -> Result<Option<Arc<CallOutput>>, Error> {
    if log.len() > MAX_CALL_LOG_BYTES {
        return Err(Error::OutOfRange("log"));
    }
    if response.is_none() && log.is_empty() {
        return Ok(None);
    }
    let response = response.map(to_response).transpose()?;
    Ok(Some(Arc::new(CallOutput { response, log })))
}

fn to_response(response: proto::HttpResponse) -> Result<HttpResponse, Error> {
    if response.body.len() > MAX_BODY_BYTES {
        return Err(Error::OutOfRange("response.body"));
    }
    let lines = response.headers.split_terminator('\n');
    if response.headers.len() > MAX_HEAD_BYTES || lines.clone().count() > MAX_HEADERS {
        return Err(Error::OutOfRange("response.headers"));
    }

    let headers = lines.map(|line| {
        let (name, value) = line
            .split_once(':')
            .ok_or(Error::OutOfRange("response.headers"))?;
        Ok((name.to_owned(), value.to_owned()))
    });
    Ok(HttpResponse {
        status: u16::try_from(response.status).map_err(|_| Error::OutOfRange("response.status"))?,
        headers: headers.collect::<Result<_, Error>>()?,
        body: response.body,
    })
}
