//! Builds the request of an operation: its path, its required parameters, its credentials and its body.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tally_request::import::Text;
use tally_secrets::is_credential_header;

use crate::error::Reason;
use crate::fields::Place;
use crate::operation::{Body, Encoding, JSON, Operation, example, pieces};
use crate::resource::Resources;
use crate::sample::{Needs, Sample, Sampler, placeholder};
use crate::security;
use crate::words::{is_among, quoted};

/// The longest request, in bytes.
const MAX_BYTES: usize = 8 << 10;
/// What is encoded in the name or the value of a parameter (RFC 3986, section 2.3).
const IN_VALUE: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
/// What is encoded in a path, which may be encoded already or have a query.
const IN_PATH: &AsciiSet = &IN_VALUE
    .remove(b'/')
    .remove(b':')
    .remove(b'@')
    .remove(b',')
    .remove(b'$')
    .remove(b'%')
    .remove(b'?')
    .remove(b'=')
    .remove(b'&');

/// A request. All its values are templates.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    /// `POST /orders`.
    pub(crate) line: String,
    /// By their names in lower case.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Option<String>,
    pub(crate) form: Vec<(String, String)>,
    pub(crate) needs: Needs,
}

/// What all requests of an import share.
pub(crate) struct Builder<'a, 'd> {
    pub(crate) resources: &'a Resources<'d>,
    /// What precedes every path, without a final slash.
    pub(crate) base_path: &'a str,
    /// The user's headers, which replace the description's.
    pub(crate) headers: &'a [(String, String)],
    /// Whether any operation demands credentials. If none does, the optional ones are not asked of the user.
    pub(crate) is_secured: bool,
}

impl<'d> Builder<'_, 'd> {
    /// The request of the operation `index`, for an item of the resource `subject`. Its body has the `given` variables.
    pub(crate) fn build(
        &self,
        index: usize,
        subject: Option<usize>,
        given: &[(Place<'d>, String)],
    ) -> Result<Request, Reason> {
        let operation = &self.resources.operations[index];
        if operation.path.len() > MAX_BYTES {
            return Err(Reason::TooLarge);
        }
        let mut sampler = Sampler::new(self.resources, operation, subject);
        let mut line = self.line(operation, &mut sampler);

        let mut values = Vec::new();
        let has_own_credentials = self.headers.iter().any(|(name, _)| is_credential_header(name));
        if self.is_secured && !has_own_credentials {
            for credential in security::credentials(operation)? {
                sampler
                    .needs
                    .credentials
                    .insert(credential.variable, credential.purpose);
                values.push((credential.place, credential.name, credential.value));
            }
        }
        for parameter in operation
            .parameters()?
            .into_iter()
            .filter(|parameter| parameter.is_required())
        {
            let (place, name) = (parameter.place, parameter.name);
            let is_set = values
                .iter()
                .any(|(_, known, _)| known.eq_ignore_ascii_case(name))
                || (place == "header" && self.is_header_of_others(name));
            if is_set || !is_among(place, "query header cookie") {
                continue;
            }
            let value = if is_credential_header(name) {
                placeholder(&sampler.reference(name))
            } else {
                let example = example(operation.document, parameter.node);
                sampler
                    .below(Some(name), &[parameter.schema()], example)?
                    .to_text()
            };
            values.push((place, name, value));
        }

        let mut request = Request::default();
        let mut has_query = operation.path.contains('?');
        for (place, name, value) in values {
            let mut pair = Text::from(&*format!("{}=", encode(name, IN_VALUE)));
            pair.append(value.map(|literal| encode(literal, IN_VALUE)));
            match place {
                "query" => {
                    line.push_str(if has_query { "&" } else { "?" });
                    line.append(pair);
                    has_query = true;
                }
                "cookie" => {
                    let cookies = request.headers.entry("cookie".to_owned()).or_default();
                    *cookies += &format!(
                        "{}{}",
                        if cookies.is_empty() { "" } else { "; " },
                        pair.to_template()
                    );
                }
                _ => request.add_header(name, &value)?,
            }
        }
        request.line = line.to_template();

        if !is_among(&operation.method, "GET HEAD") {
            sampler.give(given);
            request.add_body(operation, &mut sampler)?;
        }
        request.headers.extend(
            self.headers
                .iter()
                .map(|(name, value)| (name.to_lowercase(), value.clone())),
        );
        request.needs = sampler.needs;
        request.needs.items.retain(|item| Some(*item) != subject);
        if request.bytes() > MAX_BYTES {
            return Err(Reason::TooLarge);
        }
        Ok(request)
    }

    /// The method and the path. An example for a parameter of the path would name somebody else's item, so none is used.
    fn line(&self, operation: &Operation<'d>, sampler: &mut Sampler<'_, 'd>) -> Text {
        let mut line = Text::from(&*format!(
            "{} {}",
            operation.method,
            encode(self.base_path, IN_PATH)
        ));
        let mut owners = self.resources.owners(operation).into_iter();
        for (literal, parameter) in pieces(operation.path) {
            line.push_str(&encode(literal, IN_PATH));
            match (parameter, owners.next().flatten()) {
                (_, Some((resource, variable))) => {
                    sampler.needs.items.insert(resource);
                    line.push_placeholder(variable);
                }
                (Some(name), None) => line.push_placeholder(&sampler.reference(name)),
                (None, None) => {}
            }
        }
        line
    }

    /// Whether the user or Tally sets this header.
    fn is_header_of_others(&self, name: &str) -> bool {
        is_among(
            &name.to_lowercase(),
            "accept content-type content-length host connection transfer-encoding",
        ) || self
            .headers
            .iter()
            .any(|(known, _)| known.eq_ignore_ascii_case(name))
    }
}

impl Request {
    /// `GET` of the base path, with the user's headers.
    pub(crate) fn of_base(builder: &Builder<'_, '_>) -> Self {
        Self {
            line: format!("GET {}/", encode(builder.base_path, IN_PATH)),
            headers: builder.headers.iter().cloned().collect(),
            ..Self::default()
        }
    }

    /// The length of its templates.
    pub(crate) fn bytes(&self) -> usize {
        let fields = self
            .form
            .iter()
            .map(|(name, value)| (name, value))
            .chain(&self.headers);
        let fields: usize = fields.map(|(name, value)| name.len() + value.len()).sum();
        self.line.len() + fields + self.body.as_ref().map_or(0, String::len)
    }

    fn add_header(&mut self, name: &str, value: &Text) -> Result<(), Reason> {
        let value = value.to_template();
        let is_token = !name.is_empty()
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if !is_token || value.contains(char::is_control) {
            return Err(Reason::Malformed(quoted(name)));
        }
        self.headers.insert(name.to_lowercase(), value);
        Ok(())
    }

    fn add_body<'d>(
        &mut self,
        operation: &Operation<'d>,
        sampler: &mut Sampler<'_, 'd>,
    ) -> Result<(), Reason> {
        match operation.body()? {
            None => {}
            Some(Body::Fields(fields)) => {
                for field in fields {
                    if field.is_required() && field.node["type"] == "file" {
                        return Err(Reason::MediaType("multipart/form-data".to_owned()));
                    }
                    if field.is_required() || sampler.is_given(Some(field.name)) {
                        let value =
                            sampler.below(Some(field.name), &[field.node], &serde_json::Value::Null)?;
                        self.form
                            .push((field.name.to_owned(), value.to_text().to_template()));
                    }
                }
            }
            Some(Body::Content {
                media,
                encoding,
                schema,
                example,
            }) => match (encoding, sampler.value(&schema, example)?) {
                (Encoding::Form, Sample::Object(fields)) => {
                    let field = |(name, value): (String, Sample)| (name, value.to_text().to_template());
                    self.form = fields.into_iter().map(field).collect();
                }
                (_, value) => {
                    // Tally recognizes an object or a list as JSON by itself.
                    if media != JSON || !matches!(value, Sample::Object(_) | Sample::List(_)) {
                        self.add_header("content-type", &media.into())?;
                    }
                    let text = if encoding == Encoding::Json {
                        value.to_json()
                    } else {
                        value.to_text()
                    };
                    self.body = Some(text.to_template());
                }
            },
        }
        Ok(())
    }
}

fn encode(text: &str, set: &'static AsciiSet) -> String {
    utf8_percent_encode(text, set).to_string()
}
