//! Files to send whose name depends on the row of a table: `file = "photos/{{ row.name }}"`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Binary;
use crate::error::ParseError;
use crate::piece::is_plain_text;
use crate::scope::{Scope, Values};
use crate::template::{BoundTemplate, Template, Within};

/// The name of a file as a template, and the content of each file that it can name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowFiles {
    /// The file name, whose placeholders name columns of the data file.
    pub name: Template,
    /// The content of each file, by its rendered name.
    pub contents: BTreeMap<String, Binary>,
}

#[derive(Clone, Debug)]
pub(super) struct BoundRowFiles {
    name: BoundTemplate,
    contents: Arc<BTreeMap<String, Binary>>,
}

impl RowFiles {
    pub(super) fn bind(&self, scope: &Scope) -> Result<BoundRowFiles, ParseError> {
        Ok(BoundRowFiles {
            name: self.name.bind(scope, Within::Text)?,
            contents: Arc::new(self.contents.clone()),
        })
    }
}

impl BoundRowFiles {
    /// The name and the content of the file of a request.
    pub(super) fn choose(&self, values: &Values<'_>) -> Option<(&Path, &Binary)> {
        let mut name = String::new();
        self.name.write(values, &mut name);
        let (name, content) = self.contents.get_key_value(&name)?;
        Some((Path::new(name), content))
    }
}

/// Whether the name of a file is a template.
pub fn has_placeholder(file: &Path) -> bool {
    !is_plain_text(&file.to_string_lossy())
}

/// The media type that the extension of a file suggests.
pub fn media_type(file: &Path) -> String {
    let extension = file.extension().unwrap_or_default();
    match &*extension.to_string_lossy().to_lowercase() {
        "jpg" => "image/jpeg".to_owned(),
        "txt" => "text/plain".to_owned(),
        subtype @ ("jpeg" | "png" | "gif" | "webp") => format!("image/{subtype}"),
        subtype @ ("csv" | "html") => format!("text/{subtype}"),
        subtype @ ("json" | "pdf" | "xml" | "zip") => format!("application/{subtype}"),
        _ => "application/octet-stream".to_owned(),
    }
}
