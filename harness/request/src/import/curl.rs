//! Command lines of curl, as people write them and as browsers copy them, for a POSIX shell or for `cmd.exe`.

use std::borrow::Cow;
use std::time::Duration;

use super::call::Call;
use super::flags::{self, ConnectionOption, Flag, Meaning};
use super::limits::{Budget, excerpt};
use super::secrets::Secrets;
use super::shell::{self, Word};
use super::text::Text;
use super::{ConnectionOptions, Imported, cmd, is_curl_program};
use crate::error::{ParseError, closest};
use crate::location::encode_value;

/// Whether `word` may come before `curl` in a command: a prompt, a wrapper such as `sudo`, or `NAME=value`.
fn may_precede_program(word: &Word) -> bool {
    let Some(text) = word.text.as_literal() else {
        return false;
    };
    let is_assignment = text.split_once('=').is_some_and(|(name, _)| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    });
    is_assignment || matches!(text, "$" | "%" | "time" | "sudo" | "exec" | "env" | "command")
}

/// Overwrites Markdown code fences with spaces, so that error positions still match the source.
fn without_fences(source: &str) -> Cow<'_, str> {
    // A fence that follows a command, and none that precedes it, is part of a body.
    if source
        .find("```")
        .is_none_or(|fence| super::is_curl(&source[..fence]))
    {
        return source.into();
    }
    let blank_if_fence = |line: &str| {
        let length = line.trim_end().len();
        if line.trim_start().starts_with("```") {
            " ".repeat(length) + &line[length..]
        } else {
            line.to_owned()
        }
    };
    source.split_inclusive('\n').map(blank_if_fence).collect()
}

/// Gives the text of the file with this name.
type ReadFile<'a> = dyn Fn(&str) -> Result<String, Box<dyn std::error::Error>> + 'a;

/// Parses every curl command in a text; `read_file` returns the content of a file that a command sends. Other commands are ignored.
///
/// # Errors
/// The first place that cannot be parsed or uses an unsupported feature.
pub fn curl(source: &str, read_file: &ReadFile<'_>) -> Result<Imported, ParseError> {
    let source = &without_fences(source);
    let commands = if cmd::is_cmd(source) {
        cmd::commands(source)?
    } else if shell::is_from_firefox(source) {
        // Firefox puts `^` before `&` and `|` on every system (`devtools/client/shared/curl.js`), even where `^` is no escape
        // character.
        let without_carets = |text: &str| text.replace("^&", "&").replace("^|", "|");
        let mut commands = shell::commands(source)?;
        for word in commands.iter_mut().flatten() {
            word.text = word.text.map(without_carets);
        }
        commands
    } else {
        shell::commands(source)?
    };

    let mut imported = Imported::default();
    let mut secrets = Secrets::default();
    let mut budget = Budget::default();
    for words in &commands {
        let program = words.iter().position(|word| !may_precede_program(word));
        let Some(program) = program.filter(|at| words[*at].text.as_literal().is_some_and(is_curl_program))
        else {
            continue;
        };
        let mut reader = CommandReader {
            program: &words[program],
            read_file,
            imported: &mut imported,
            secrets: &mut secrets,
            budget: &mut budget,
        };
        reader.read_all(&words[program + 1..])?;
    }

    if imported.requests.is_empty() {
        return Err(ParseError::new(
            0,
            0,
            "there is no command of curl in it",
            "copy a request from the browser as cURL, or write `curl http://127.0.0.1:8080/`",
        ));
    }
    imported.secrets = secrets.known;
    Ok(imported)
}

/// Reads the arguments of one curl command into `imported`. A command has several calls if `--next` separates them.
struct CommandReader<'a> {
    program: &'a Word,
    read_file: &'a ReadFile<'a>,
    imported: &'a mut Imported,
    secrets: &'a mut Secrets,
    budget: &'a mut Budget,
}

impl CommandReader<'_> {
    fn read_all(&mut self, words: &[Word]) -> Result<(), ParseError> {
        let mut call = Call::default();
        let mut words = words.iter();
        let mut only_urls = false;
        while let Some(word) = words.next() {
            let literal_prefix = word.text.literal_prefix();
            if only_urls || !literal_prefix.starts_with('-') || literal_prefix == "-" {
                call.urls.push(word.clone());
            } else if literal_prefix == "--" {
                only_urls = true;
            } else if let Some(name) = literal_prefix.strip_prefix("--") {
                let flag = flags::by_name(name).ok_or_else(|| unknown_flag(word, name))?;
                let value = if flag.takes_value {
                    words.next().cloned()
                } else {
                    None
                };
                self.apply_flag(flag, word, value, &mut call)?;
            } else {
                self.read_short_flags(word, &mut words, &mut call)?;
            }
        }
        let requests = call.requests(self.program, self.secrets, self.budget)?;
        self.imported.requests.extend(requests);
        Ok(())
    }

    /// Parses short flags: `-sSL`, `-XPOST`, `-X POST`.
    fn read_short_flags(
        &mut self,
        word: &Word,
        words: &mut std::slice::Iter<'_, Word>,
        call: &mut Call,
    ) -> Result<(), ParseError> {
        let letters = word.text.literal_prefix();
        for (at, letter) in letters.char_indices().skip(1) {
            let flag = flags::by_letter(letter).ok_or_else(|| unknown_flag(word, &format!("-{letter}")))?;
            if !flag.takes_value {
                self.apply_flag(flag, word, None, call)?;
                continue;
            }
            let attached_value = word.text.without_prefix(at + letter.len_utf8());
            let value = if attached_value.is_empty() {
                words.next().cloned()
            } else {
                Some(Word {
                    text: attached_value,
                    ..word.clone()
                })
            };
            return self.apply_flag(flag, word, value, call);
        }
        Ok(())
    }

    /// Applies a flag to `call`.
    fn apply_flag(
        &mut self,
        flag: Flag,
        word: &Word,
        value: Option<Word>,
        call: &mut Call,
    ) -> Result<(), ParseError> {
        let Flag {
            name,
            takes_value,
            meaning,
            ..
        } = flag;
        let value = match value {
            Some(value) => value,
            None if takes_value => {
                let help = format!("write it behind `--{name}`");
                return Err(word.error(format!("`--{name}` needs a value"), help));
            }
            None => Word {
                text: Text::default(),
                start: word.start,
                end: word.end,
            },
        };

        let text = value.text.clone();
        match meaning {
            Meaning::Url => call.urls.push(value),
            Meaning::DefaultScheme => {
                let Some(scheme) = text.as_literal() else {
                    return Err(value.error("this scheme is a variable", "write `http` or `https`"));
                };
                call.default_scheme = Some(scheme.to_owned());
            }
            Meaning::Method => call.method = Some(value),
            Meaning::Head => call.head = true,
            Meaning::Get => call.data_in_query = true,
            Meaning::NoGlobbing => call.no_globbing = true,
            Meaning::Header => call.add_header(&value)?,
            Meaning::Data | Meaning::DataRaw | Meaning::DataBinary | Meaning::Json => {
                let data = self.body_data(meaning, &value)?;
                call.count_bytes(&data, word)?;
                call.add_data(data, if meaning == Meaning::Json { "" } else { "&" });
                if meaning == Meaning::Json {
                    call.imply_header("Content-Type", "application/json");
                    call.imply_header("Accept", "application/json");
                }
            }
            Meaning::DataEncoded | Meaning::Query => {
                // After a `+`, curl takes a field of the query as it is.
                let field = if meaning == Meaning::Query && value.text.literal_prefix().starts_with('+') {
                    value.text.without_prefix(1).unescaped()
                } else {
                    self.encoded_field(&value)?
                };
                call.count_bytes(&field, word)?;
                if meaning == Meaning::Query {
                    call.query.push(field);
                } else {
                    call.add_data(field, "&");
                }
            }
            Meaning::User => {
                let login = self.secrets.basic_authorization(&text);
                let help = "write it as one variable: `-u \"$LOGIN\"`, which holds `name:password`";
                let login =
                    login.ok_or_else(|| value.error("only a part of this login is a variable", help))?;
                call.imply_header("Authorization", login);
            }
            Meaning::Bearer => {
                let mut bearer = Text::from("Bearer ");
                bearer.append(text);
                call.imply_header("Authorization", bearer);
            }
            Meaning::Cookie if text.as_literal().is_some_and(|text| !text.contains('=')) => {
                let help = "write the cookies themselves: `-b 'name=value'`";
                return Err(value.error("this is a file of cookies", help));
            }
            Meaning::Cookie => call.add_cookies(text),
            Meaning::SetHeader(name) => call.imply_header(name, text),
            // The suffix `;auto` tells curl to update the header on redirects, and is not sent.
            Meaning::Referer => call.imply_header(
                "Referer",
                text.map(|text| text.trim_end_matches(";auto").to_owned()),
            ),
            Meaning::Range => {
                let mut range = Text::from("bytes=");
                // curl reads `-r 500` as `500-`.
                let lacks_dash = text.as_literal().is_some_and(|text| !text.contains('-'));
                range.append(text);
                range.push_str(if lacks_dash { "-" } else { "" });
                call.imply_header("Range", range);
            }
            Meaning::PathAsIs => call.path_as_is = true,
            Meaning::Compressed => call.imply_header("Accept-Encoding", "deflate, gzip, br, zstd"),
            Meaning::Connect(option) => self.imported.connection.set_option(option, name, &value)?,
            Meaning::Next => {
                let done = std::mem::take(call);
                let requests = done.requests(self.program, self.secrets, self.budget)?;
                self.imported.requests.extend(requests);
            }
            Meaning::Ignored => {}
            Meaning::Unsupported(help) => {
                return Err(word.error(format!("`--{name}` is not taken over"), help));
            }
        }
        Ok(())
    }

    /// A body, or the text of the file that it names.
    fn body_data(&self, meaning: Meaning, value: &Word) -> Result<Text, ParseError> {
        let names_file = meaning != Meaning::DataRaw && value.text.literal_prefix().starts_with('@');
        if !names_file {
            return Ok(value.text.clone().unescaped());
        }
        let Some(file) = value.text.as_literal().map(|text| &text[1..]) else {
            return Err(value.error("the name of this file is a variable", "write its name"));
        };
        let help = "after `@` stands a file of text that is there";
        let text = (self.read_file)(file).map_err(|why| value.error(why.to_string(), help))?;
        // Only data that is sent verbatim keeps its line breaks.
        Ok(match meaning {
            Meaning::Data => text.replace(['\r', '\n'], "").as_str().into(),
            _ => text.as_str().into(),
        })
    }

    /// The field for `--data-urlencode` or `--url-query`. In `name=text`, `=text` and `text`, the text is encoded as in a form;
    /// `name@file` takes it from a file.
    fn encoded_field(&self, value: &Word) -> Result<Text, ParseError> {
        let (text, encoded) = (&value.text, |text: &str| encode_value(text).replace("%20", "+"));
        if let Some((name, file)) = text.as_literal().and_then(|text| text.split_once('@'))
            && !name.contains('=')
        {
            let content = (self.read_file)(file)
                .map_err(|why| value.error(why.to_string(), "after `@` stands a file of text"))?;
            let separator = if name.is_empty() { "" } else { "=" };
            return Ok(format!("{name}{separator}{}", encoded(&content)).as_str().into());
        }
        let (mut name, content) = match text.split_once('=') {
            Some((name, content)) => (name, content),
            None => (Text::default(), text.clone()),
        };
        if !name.is_empty() {
            name.push('=');
        }
        name.append(content.map(encoded));
        Ok(name)
    }
}

impl ConnectionOptions {
    /// Records the connection option `--name value`.
    fn set_option(&mut self, option: ConnectionOption, name: &str, value: &Word) -> Result<(), ParseError> {
        let text = || match value.text.as_literal() {
            Some(text) => Ok(text.to_owned()),
            None => Err(value.error(format!("`--{name}` is no variable here"), "write its value")),
        };
        match option {
            ConnectionOption::Insecure => self.insecure = true,
            ConnectionOption::Http2 => self.http2 = true,
            ConnectionOption::FollowRedirects => self.follows_redirects = true,
            ConnectionOption::CaCertificates => self.ca_file = Some(text()?),
            ConnectionOption::ClientCertificate => self.certificate = Some(text()?),
            ConnectionOption::ClientKey => self.key = Some(text()?),
            ConnectionOption::ConnectTo => self.connect_to = Some(text()?),
            ConnectionOption::Timeout => {
                let seconds = text()?.parse().ok();
                let timeout = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
                let invalid = || value.error("this is no time in seconds", "write `-m 5`");
                self.timeout = Some(timeout.filter(|time| !time.is_zero()).ok_or_else(invalid)?);
            }
        }
        Ok(())
    }
}

/// `name` is a long flag without its dashes, or a short flag with its dash.
fn unknown_flag(word: &Word, name: &str) -> ParseError {
    let max_shown_length = 60;
    let name = &excerpt(name, max_shown_length);
    let known = flags::names();
    let help = if let Some(similar) = closest(name, known.iter().copied()) {
        format!("did you mean `--{similar}`?")
    } else {
        "leave it out if the request does not need it".to_owned()
    };
    let dashes = if name.starts_with('-') { "" } else { "--" };
    word.error(
        format!(
            "`{dashes}{}` is no flag of curl that is known here",
            name.escape_debug()
        ),
        help,
    )
}
