//! A report as data: sections of paragraphs, tables and charts. A section is written once, and every format renders it.

use serde::Serialize;

use crate::chart::Chart;
use crate::error::Error;
use crate::table::{Badge, Table, Text, Tone};
use crate::unit;

/// The most rows of a [short table](Document::short_table).
pub(crate) const SHORT_TABLE_ROWS: usize = 8;

/// How much a format shows. Each level includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// A comment on a pull request, or one screen of a terminal.
    Brief,
    /// A terminal.
    Summary,
    /// A page, with charts and explanations.
    Full,
}

#[derive(Debug, Serialize)]
#[serde(tag = "kind", content = "body", rename_all = "lowercase")]
pub(crate) enum Block {
    /// The verdict, its reason, and the exit code.
    Verdict(Badge, String, u8),
    Title(String),
    Lead(Text),
    Paragraph(Text),
    Note(Text),
    Facts(Vec<(&'static str, String)>),
    Tiles(Vec<(&'static str, Text)>),
    Definitions(Vec<(&'static str, &'static str)>),
    Warnings(Vec<Text>),
    Lines(Vec<Text>),
    Table(Table),
    /// An id that is unique within the page, and the chart.
    Chart(usize, Chart),
    /// A description and a file name.
    Image(&'static str, String),
    /// A label, the values, and their maximum with its unit.
    Sparkline(&'static str, Vec<u64>, String),
    Section(Group),
    Fold(Group),
    View(Group),
}

#[derive(Debug, Serialize)]
pub(crate) struct Group {
    pub(crate) id: usize,
    pub(crate) heading: String,
    /// The number of sections around it.
    pub(crate) depth: usize,
    /// Whether a page shows it expanded at first.
    pub(crate) open: bool,
    pub(crate) blocks: Vec<Block>,
}

/// A report under construction. It drops whatever its level of [`Detail`] does not show, and sections that stay empty.
#[derive(Debug)]
pub struct Document {
    detail: Detail,
    /// How often the number of charts is halved, so that a page stays within its size limit.
    halvings: u32,
    /// The number of sections around the next block.
    depth: usize,
    /// The id of the latest group or chart.
    last_id: usize,
    blocks: Vec<Block>,
    /// Why a chart could not be drawn.
    pub(crate) error: Option<Error>,
}

impl Document {
    pub(crate) fn build(detail: Detail, halvings: u32, write: impl FnOnce(&mut Self)) -> Self {
        let mut document = Self {
            detail,
            halvings,
            depth: 0,
            last_id: 0,
            blocks: Vec::new(),
            error: None,
        };
        write(&mut document);
        document
    }

    pub(crate) fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// Whether it has this level of detail.
    pub fn shows(&self, detail: Detail) -> bool {
        self.detail >= detail
    }

    /// The limit that applies: `full` on a page, otherwise `short`.
    pub fn limit(&self, short: usize, full: usize) -> usize {
        if self.shows(Detail::Full) { full } else { short }
    }

    /// How many trials, arms or cases get charts: `most`, or fewer if the page would be too large.
    pub fn chart_limit(&self, most: usize) -> usize {
        (most >> self.halvings).max(1)
    }

    /// A section that appears from `detail` upwards. Write its heading in lower case.
    pub fn section(&mut self, detail: Detail, heading: impl Into<String>, write: impl FnOnce(&mut Self)) {
        if self.shows(detail) {
            let group = self.collect_group(heading.into(), true, 1, write);
            self.blocks.extend(group.map(Block::Section));
        }
    }

    /// Blocks that the reader of a page can collapse.
    pub fn fold(&mut self, heading: impl Into<String>, open: bool, write: impl FnOnce(&mut Self)) {
        let group = self.collect_group(heading.into(), open, 0, write);
        self.blocks.extend(group.map(Block::Fold));
    }

    /// Blocks that a page shows behind a link of its navigation, and other formats in place. `name` is one word.
    pub(crate) fn view(&mut self, name: &str, write: impl FnOnce(&mut Self)) {
        if !self.shows(Detail::Full) {
            return write(self);
        }
        let group = self.collect_group(name.to_owned(), true, 0, write);
        self.blocks.extend(group.map(Block::View));
    }

    /// Collects the blocks that `write` adds into a group, `indent` levels deeper; none if it adds nothing.
    fn collect_group(
        &mut self,
        heading: String,
        open: bool,
        indent: usize,
        write: impl FnOnce(&mut Self),
    ) -> Option<Group> {
        let outer = std::mem::take(&mut self.blocks);
        self.depth += indent;
        write(self);
        self.depth -= indent;
        self.last_id += 1;
        let blocks = std::mem::replace(&mut self.blocks, outer);
        (!blocks.is_empty()).then_some(Group {
            id: self.last_id,
            heading,
            depth: self.depth,
            open,
            blocks,
        })
    }

    fn push_if_shown(&mut self, detail: Detail, block: Block) {
        if self.shows(detail) {
            self.blocks.push(block);
        }
    }

    pub(crate) fn verdict(&mut self, tone: Tone, word: &str, reason: String, exit_code: u8) {
        let badge = Badge::new(tone, word);
        self.blocks.push(Block::Verdict(badge, reason, exit_code));
    }

    /// The main heading.
    pub fn title(&mut self, title: &str) {
        self.blocks.push(Block::Title(title.to_owned()));
    }

    /// A paragraph that states the result.
    pub fn lead(&mut self, text: impl Into<Text>) {
        self.blocks.push(Block::Lead(text.into()));
    }

    pub fn paragraph(&mut self, text: impl Into<Text>) {
        self.blocks.push(Block::Paragraph(text.into()));
    }

    /// An explanation in small print, only on a page.
    pub fn note(&mut self, text: impl Into<Text>) {
        self.push_if_shown(Detail::Full, Block::Note(text.into()));
    }

    /// Names and short values, side by side.
    pub fn facts(&mut self, facts: Vec<(&'static str, String)>) {
        self.blocks.push(Block::Facts(facts));
    }

    /// Named figures in large type, only on a page.
    pub fn tiles(&mut self, tiles: Vec<(&'static str, Text)>) {
        self.push_if_shown(Detail::Full, Block::Tiles(tiles));
    }

    /// Terms and their meanings, only on a page.
    pub fn definitions(&mut self, terms: impl IntoIterator<Item = (&'static str, &'static str)>) {
        self.push_if_shown(Detail::Full, Block::Definitions(terms.into_iter().collect()));
    }

    /// A list of things to know before trusting the numbers.
    pub fn warnings(&mut self, items: impl IntoIterator<Item = impl Into<Text>>) {
        self.push_list(items, Block::Warnings);
    }

    /// A list whose items a terminal does not wrap, so that they can be copied.
    pub fn lines(&mut self, items: impl IntoIterator<Item = impl Into<Text>>) {
        self.push_list(items, Block::Lines);
    }

    fn push_list(&mut self, items: impl IntoIterator<Item = impl Into<Text>>, block: fn(Vec<Text>) -> Block) {
        let items = items.into_iter().take(self.max_rows());
        let items: Vec<Text> = items.map(Into::into).collect();
        if !items.is_empty() {
            self.blocks.push(block(items));
        }
    }

    fn max_rows(&self) -> usize {
        self.limit(40, 200)
    }

    /// A table, unless it has no rows. A long one is cut, and says so.
    pub fn table(&mut self, mut table: Table) {
        let omitted_rows = table.rows.len().saturating_sub(self.max_rows());
        let source = table.source;
        table.rows.truncate(self.max_rows());
        if !table.rows.is_empty() {
            self.blocks.push(Block::Table(table));
        }
        self.mention_omitted(omitted_rows, source);
    }

    /// A table of which a page shows a few rows and folds the others. Rows with a bad or doubtful result come first.
    pub(crate) fn short_table(&mut self, mut table: Table, noun: &str) {
        if !self.shows(Detail::Full) || table.rows.len() <= SHORT_TABLE_ROWS {
            return self.table(table);
        }

        // `false` sorts first, so rows whose badges are all good go last.
        table.rows.sort_by_key(|row| {
            row.iter()
                .flat_map(|cell| &cell.badge)
                .all(|badge| badge.tone == Tone::Good)
        });
        // The fold takes some of the room.
        let rows = table.rows.split_off(SHORT_TABLE_ROWS - 2);
        self.table(table.clone());
        self.fold(format!("{} more {noun}", rows.len()), false, |doc| {
            doc.table(Table { rows, ..table });
        });
    }

    /// Says that `count` items are only in the file `source`, if there are any.
    pub fn mention_omitted(&mut self, count: usize, source: &str) {
        if count > 0 {
            let text = Text::from(format!("{} more are in ", unit::count(count as u64)));
            self.paragraph(text.then_code(source).then("."));
        }
    }

    /// Says that `count` items need `-v`, if there are any.
    pub(crate) fn mention_verbose_only(&mut self, count: usize, noun: &str) {
        if count > 0 {
            self.paragraph(format!(
                "and {} (-v)",
                unit::plural(count, &format!("more {noun}"))
            ));
        }
    }

    /// A chart, which is drawn only for a page. Returns whether there is one.
    pub fn chart<C: Into<Option<Chart>>>(&mut self, draw: impl FnOnce() -> Result<C, Error>) -> bool {
        if !self.shows(Detail::Full) {
            return false;
        }
        let chart: Option<Chart> = match draw() {
            Ok(chart) => chart.into(),
            Err(error) => {
                self.error = Some(error);
                None
            }
        };
        let Some(chart) = chart else {
            return false;
        };
        self.last_id += 1;
        self.blocks.push(Block::Chart(self.last_id, chart));
        true
    }

    /// A picture in a file beside the report. Only Markdown shows it.
    pub fn image(&mut self, description: &'static str, file: String) {
        self.blocks.push(Block::Image(description, file));
    }

    /// What a terminal shows in place of a chart; nothing if all values are 0.
    pub fn sparkline(&mut self, label: &'static str, values: Vec<u64>, show: fn(u64) -> String) {
        let highest = values.iter().copied().max().unwrap_or(0);
        if highest > 0 && self.detail == Detail::Summary {
            self.blocks.push(Block::Sparkline(label, values, show(highest)));
        }
    }
}
