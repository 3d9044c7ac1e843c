//! The life of an item: the steps that create, read, update and delete it, and where its key and its mark are.
//!
//! The key comes from the creation's link, from a field named like the path's parameter, or from the `Location`.
//! The mark is a text field of the creation that takes 12 letters, and that the read returns. An object that takes any
//! field gets `tally_mark`; without a field, a name in the path serves.

use tally_secrets::is_credential_field;

use crate::document::entries;
use crate::error::Reason;
use crate::fields::{self, Field, Place, json_path};
use crate::operation::Operation;
use crate::pattern;
use crate::request::{Builder, Request};
use crate::resource::Resource;
use crate::schema::{Kind, Schema};
use crate::words::{ends_in, is_among, is_id, plain, quoted, words};

/// Fields that hold free text, the best for a mark first. Those from `name` on may also decide the item's address.
const FREE_TEXT: [&str; 16] = [
    "description",
    "text",
    "content",
    "body",
    "message",
    "note",
    "comment",
    "summary",
    "value",
    "displayname",
    "friendlyname",
    "fullname",
    "name",
    "title",
    "label",
    "subject",
];
/// Paths whose items change settings, grant access, or make the service send requests about data that is not the test's.
const SENSITIVE: &str = "admin hook hooks webhook webhooks callback callbacks subscription subscriptions mirror mirrors \
    token tokens keys secret secrets credential credentials session sessions oauth oauth2 permission permissions \
    invite invites invitation invitations config configuration settings";
/// Takes the key from the end of an item's URL.
const LAST_SEGMENT: &str = "matches '([^/?#]+)/?(?:[?#].*)?$'";

#[derive(Clone, Debug, Default)]
pub(crate) struct Step {
    pub(crate) name: String,
    /// The index of its operation.
    pub(crate) operation: Option<usize>,
    /// Variables, each with the content of its placeholder.
    pub(crate) set: Vec<(String, String)>,
    pub(crate) request: Request,
    /// Variables, each with its expression.
    pub(crate) captures: Vec<(String, String)>,
    pub(crate) check: Option<String>,
    pub(crate) effect: Option<Effect>,
}

/// What a step does to the item that is read back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Write,
    Delete,
}

/// The steps for one resource.
pub(crate) struct Life {
    pub(crate) create: Step,
    /// Its check holds only for the item that the iteration created. It also serves as the read-back.
    pub(crate) read: Step,
    /// The possible updates and the deletion, each with the index of its operation.
    pub(crate) changes: Vec<(usize, Result<Step, Reason>)>,
    /// See [`SENSITIVE`].
    pub(crate) is_sensitive: bool,
}

/// Where one key of an item comes from.
struct Key<'d> {
    variable: String,
    /// The [`plain`] name of the field that holds it.
    field: String,
    source: Source<'d>,
}

enum Source<'d> {
    /// The response has it, under this expression.
    Captured(String),
    /// The iteration sets it to this placeholder, and sends it at this place of the body or else in the path.
    Chosen(String, Option<Place<'d>>),
}

/// The value that tells the item and its versions from all others.
struct Mark<'a, 'd> {
    variable: String,
    /// The field, and the placeholder for a new value. None if the mark is the key, which never changes.
    changing: Option<(&'a Field<'d>, String)>,
    check: String,
}

/// Works out the life of one resource.
struct Draft<'a, 'd> {
    builder: &'a Builder<'a, 'd>,
    index: usize,
    resource: &'a Resource<'d>,
    creation: &'a Operation<'d>,
    read: &'a Operation<'d>,
    /// The fields of the creation's request.
    sent: Vec<Field<'d>>,
}

impl Life {
    /// The life of an item of the resource `index`.
    pub(crate) fn of(builder: &Builder<'_, '_>, index: usize) -> Result<Self, Reason> {
        let resource = &builder.resources.all[index];
        let creation = &builder.resources.operations[resource.create];
        let draft = Draft {
            builder,
            index,
            resource,
            creation,
            read: &builder.resources.operations[resource.read],
            sent: fields::of_request(creation, &resource.noun)?,
        };
        let keys = resource
            .keys
            .iter()
            .map(|(parameter, variable)| draft.key(parameter, variable));
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        let mark = draft.mark(&keys)?;

        let read = Step {
            check: Some(mark.check.clone()),
            ..draft.step("read", resource.read, None, &[])?
        };
        let updates = resource
            .updates
            .iter()
            .map(|&update| (update, draft.update(update, &keys, &mark)));
        let delete = |delete| (delete, draft.step("delete", delete, Some(Effect::Delete), &[]));
        let needs_password = draft
            .sent
            .iter()
            .any(|field| field.is_required && is_credential_field(&field.name));
        let mut path_words = creation.literal_segments().flat_map(words);
        Ok(Self {
            create: draft.create(&keys, &mark)?,
            read,
            changes: updates.chain(resource.delete.map(delete)).collect(),
            is_sensitive: needs_password || path_words.any(|word| is_among(&word, SENSITIVE)),
        })
    }
}

impl<'d> Draft<'_, 'd> {
    fn step(
        &self,
        verb: &str,
        operation: usize,
        effect: Option<Effect>,
        given: &[(Place<'d>, String)],
    ) -> Result<Step, Reason> {
        Ok(Step {
            name: format!("{verb}-{}", self.resource.name),
            operation: Some(operation),
            request: self.builder.build(operation, Some(self.index), given)?,
            effect,
            ..Step::default()
        })
    }

    fn create(&self, keys: &[Key<'d>], mark: &Mark<'_, 'd>) -> Result<Step, Reason> {
        let (mut set, mut captures, mut given) = (Vec::new(), Vec::new(), Vec::new());
        for Key { variable, source, .. } in keys {
            match source {
                Source::Captured(expression) => captures.push((variable.clone(), expression.clone())),
                Source::Chosen(generator, place) => {
                    set.push((variable.clone(), generator.clone()));
                    given.extend(place.clone().map(|place| (place, variable.clone())));
                }
            }
        }
        if let Some((field, generator)) = &mark.changing {
            set.push((mark.variable.clone(), generator.clone()));
            given.push((field.place.clone(), mark.variable.clone()));
        }
        let step = self.step("create", self.resource.create, Some(Effect::Write), &given)?;
        Ok(Step {
            set,
            captures,
            ..step
        })
    }

    /// Gives the item a new mark. It repeats the keys that it has to send, so that the item stays where it is.
    fn update(&self, operation: usize, keys: &[Key<'d>], mark: &Mark<'_, 'd>) -> Result<Step, Reason> {
        let fields = fields::of_request(&self.builder.resources.operations[operation], &self.resource.noun)?;
        let (changing, _) = mark.changing.as_ref().ok_or(Reason::KeepsMark)?;
        let marked = fields.iter().find(|field| field.name == changing.name);
        let marked = marked.ok_or(Reason::KeepsMark)?;
        let generator = pattern::unique(&marked.schema).ok_or(Reason::KeepsMark)?;
        let mut given = vec![(marked.place.clone(), mark.variable.clone())];
        for key in keys {
            // An optional id is never taken from an example, but an optional name may be.
            let field = fields
                .iter()
                .find(|field| field.name == key.field && (field.is_required || !is_id(&key.field)));
            given.extend(field.map(|field| (field.place.clone(), key.variable.clone())));
        }
        Ok(Step {
            set: vec![(mark.variable.clone(), generator)],
            ..self.step("update", operation, Some(Effect::Write), &given)?
        })
    }

    /// Finds the value for a `parameter` of the item's path.
    fn key(&self, parameter: &'d str, variable: &str) -> Result<Key<'d>, Reason> {
        let declared = self
            .read
            .parameters()?
            .into_iter()
            .find(|found| (found.name, found.place) == (parameter, "path"));
        let schema = Schema::of(
            self.read.document,
            &Vec::from_iter(declared.map(|found| found.schema())),
        )?;
        let found = if self.creation.shape == self.read.shape {
            // A number could be the key of an item that exists.
            let generator = pattern::unique(&schema).filter(|_| schema.kind() != Kind::Number);
            generator.map(|generator| (plain(parameter), Source::Chosen(generator, None)))
        } else if let Some(linked) = self.linked_key(parameter) {
            Some(linked)
        } else {
            self.inferred_key(parameter, schema.kind())?
        };
        let (field, source) = found.ok_or_else(|| Reason::NoKey(quoted(parameter)))?;
        Ok(Key {
            variable: variable.to_owned(),
            field,
            source,
        })
    }

    /// Translates the runtime expression that the link has for `parameter`.
    fn linked_key(&self, parameter: &str) -> Option<(String, Source<'d>)> {
        let link = self.resource.link;
        let expression = link
            .get(parameter)
            .or_else(|| link.get(format!("path.{parameter}")))?
            .as_str()?;
        let expression = expression.trim_start_matches('{').trim_end_matches('}');
        if let Some(header) = expression.strip_prefix("$response.header.") {
            let is_token = header.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
            let part = if header.eq_ignore_ascii_case("location") {
                LAST_SEGMENT
            } else {
                ""
            };
            let capture = format!("header('{header}') {part}").trim_end().to_owned();
            return is_token.then(|| (plain(parameter), Source::Captured(capture)));
        }
        let (side, pointer) = expression.split_once(".body#/")?;
        let place: Vec<_> = pointer
            .split('/')
            .map(|name| (name != "0").then_some(name))
            .collect();
        let name = plain(place.last()?.unwrap_or_default());
        match side {
            "$response" => Some((name, Source::Captured(json_path(&place)?))),
            _ => Some((
                name,
                chosen(self.sent.iter().find(|field| field.place == place)?)?,
            )),
        }
    }

    /// Seeks a field that is named like `parameter`, and failing that a URL or an `id` that the schema does not show.
    fn inferred_key(&self, parameter: &str, kind: Kind) -> Result<Option<(String, Source<'d>)>, Reason> {
        let noun = &self.resource.noun;
        let returned = fields::of_response(self.creation, noun)?;
        let captured =
            |field: &Field<'_>| Some((field.name.clone(), Source::Captured(json_path(&field.place)?)));

        // `{owner}` may be the `login` of an object `owner` in the item.
        let last = self
            .resource
            .keys
            .last()
            .is_some_and(|(last, _)| *last == parameter);
        if !last {
            let inner = fields::of_response(self.creation, &plain(parameter))?;
            let is_inside =
                |field: &&Field<'_>| field.place.iter().rev().nth(1).copied().flatten() == Some(parameter);
            let named = |name: &str| inner.iter().filter(is_inside).find(|field| field.name == name);
            let direct = returned.iter().find(|field| field.name == plain(parameter));
            return Ok(direct
                .or_else(|| {
                    ["login", "username", "slug", "name", "id"]
                        .into_iter()
                        .find_map(named)
                })
                .and_then(captured));
        }

        for name in key_names(parameter, noun, kind) {
            // An optional id is the service's to assign.
            let sent = self.sent.iter().find(|field| field.name == name);
            let sent = sent.filter(|field| {
                field.is_required || !is_id(field.place.last().copied().flatten().unwrap_or_default())
            });
            let returned = returned.iter().find(|field| field.name == name);
            let found = sent.and_then(chosen).map(|source| (name.clone(), source));
            if let Some(found) = found.or_else(|| returned.and_then(captured)) {
                return Ok(Some(found));
            }
        }

        let has_location = entries(&self.creation.response()?["headers"])
            .any(|(name, _)| name.eq_ignore_ascii_case("location"));
        let own_url = returned
            .iter()
            .find(|field| is_among(&field.name, "url self href"));
        let url = own_url.and_then(|field| json_path(&field.place));
        let url = has_location.then(|| "header('location')".to_owned()).or(url);
        let undeclared_id = match returned.iter().find(|field| !field.is_declared) {
            Some(open) => json_path(&[&open.place[..open.place.len() - 1], &[Some("id")]].concat()),
            None if self.creation.response_schema()?.kind() == Kind::Any => json_path(&[Some("id")]),
            None => None,
        };
        let expression = url.map(|url| format!("{url} {LAST_SEGMENT}")).or(undeclared_id);
        Ok(expression.map(|expression| ("id".to_owned(), Source::Captured(expression))))
    }

    /// Chooses a field of the creation that takes a unique text, and that the read returns.
    fn mark(&self, keys: &[Key<'d>]) -> Result<Mark<'_, 'd>, Reason> {
        let noun = &self.resource.noun;
        let shown = fields::of_response(self.read, noun)?;
        let may_show_more = shown.iter().any(|field| !field.is_declared)
            || matches!(self.read.response_schema()?.kind(), Kind::Any | Kind::Text);
        let updates = self
            .resource
            .updates
            .iter()
            .map(|update| &self.builder.resources.operations[*update]);
        let updatable: Vec<_> = updates
            .flat_map(|update| fields::of_request(update, noun).unwrap_or_default())
            .collect();
        self.read
            .document
            .spend(self.sent.len() * (shown.len() + updatable.len()) / 64)?;

        let candidate = |field| {
            let field: &Field<'d> = field;
            let key = keys.iter().find(|key| key.field == field.name);
            let written_name = field.place.last().copied().flatten().unwrap_or_default();
            let (variable, generator) = match key {
                Some(Key {
                    source: Source::Chosen(_, Some(_)),
                    variable,
                    ..
                }) => (variable.clone(), None),
                Some(_) => return None,
                None if is_id(written_name)
                    || is_credential_field(written_name)
                    || ends_in(written_name, "email url uri") =>
                {
                    return None;
                }
                None if field.is_declared
                    && (field.schema.kind() != Kind::Text || field.schema.format() == "uuid") =>
                {
                    return None;
                }
                None => (
                    format!("{}_mark", self.resource.name.replace('-', "_")),
                    Some(pattern::unique(&field.schema)?),
                ),
            };
            let check = match shown.iter().find(|other| other.name == field.name) {
                Some(shown) if !field.place.is_empty() => {
                    format!("{} == {variable}", json_path(&shown.place)?)
                }
                _ if may_show_more => format!("body contains {variable}"),
                _ => return None,
            };

            // Any other text may have a meaning that the schema does not state, such as the name of a time zone.
            let free_text = FREE_TEXT.iter().position(|name| *name == field.name);
            let class = match free_text {
                _ if key.is_some() => 3,
                Some(_) => 0,
                None if !field.is_declared => 1,
                None if field.is_required => 2,
                None => 4,
            };
            let stays = !updatable.iter().any(|other| other.name == field.name);
            let mark = Mark {
                variable,
                changing: generator.map(|generator| (field, generator)),
                check,
            };
            Some(((class, stays, free_text), mark))
        };
        let best = self
            .sent
            .iter()
            .filter_map(candidate)
            .min_by_key(|(rank, _)| *rank);
        // A creation without such a field may still have a key of its own choice in its path.
        let in_path = || {
            let key = keys
                .iter()
                .rfind(|key| matches!(key.source, Source::Chosen(_, None)))?;
            let shown = shown.iter().find(|field| field.name == key.field)?;
            Some(Mark {
                check: format!("{} == {}", json_path(&shown.place)?, key.variable),
                variable: key.variable.clone(),
                changing: None,
            })
        };
        best.map(|(_, mark)| mark).or_else(in_path).ok_or(Reason::NoMark)
    }
}

/// A key that the iteration sends in `field`, if that takes a unique text.
fn chosen<'d>(field: &Field<'d>) -> Option<Source<'d>> {
    let generator = pattern::unique(&field.schema).filter(|_| field.schema.kind() != Kind::Number)?;
    Some(Source::Chosen(generator, Some(field.place.clone())))
}

/// The [`plain`] names of the fields that may hold the value of a path's `parameter`, the likeliest first.
fn key_names(parameter: &str, noun: &str, kind: Kind) -> Vec<String> {
    // `order_id` is the `id` of an order.
    let last_word = words(parameter).pop().unwrap_or_default();
    let own_id = format!("{noun}id");
    let usual = match kind {
        _ if is_id(parameter) => vec!["id", &own_id, "uuid", "sid", "pk"],
        Kind::Number => vec!["number", "id", &own_id],
        _ => vec!["slug", "key", "name", "username", "login", "id", &own_id],
    };
    [plain(parameter), last_word]
        .into_iter()
        .chain(usual.into_iter().map(str::to_owned))
        .collect()
}
