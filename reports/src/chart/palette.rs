//! Colours by meaning. Plotters writes fixed colours; this replaces them by CSS classes, so that a style sheet can adapt to
//! light, dark and printed pages and add dashes and patterns, which plotters does not have.

use std::fmt::Write as _;

use plotters::style::RGBColor;

/// What something is drawn as.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// Labels.
    Text,
    /// The axes.
    Axis,
    /// Lines behind the data.
    Grid,
    /// One of seven series, distinguished by colour and dashes.
    Series(u8),
    Limit,
    /// A fault's window, in one of the style's patterns.
    Band(u8),
    /// Edge of a fault's window: its observed effect or healing.
    FaultEdge,
    /// When a fault was requested.
    FaultRequested,
    /// A neutral background, such as for the time that was not measured.
    Shaded,
    /// A scaling decision.
    Decision,
    /// A set of workers that became ready.
    Ready,
}

/// Red and green of all placeholder colours; the blue part is the number of the class.
const PLACEHOLDER_RED_GREEN: (u8, u8) = (1, 2);

impl Style {
    /// Faults take these patterns in turn.
    pub(crate) const BANDS: u8 = 6;

    const ALL: [Self; 22] = [
        Self::Text,
        Self::Axis,
        Self::Grid,
        Self::Series(0),
        Self::Series(1),
        Self::Series(2),
        Self::Series(3),
        Self::Series(4),
        Self::Series(5),
        Self::Series(6),
        Self::Limit,
        Self::Band(0),
        Self::Band(1),
        Self::Band(2),
        Self::Band(3),
        Self::Band(4),
        Self::Band(5),
        Self::FaultEdge,
        Self::FaultRequested,
        Self::Shaded,
        Self::Decision,
        Self::Ready,
    ];

    fn index(self) -> u8 {
        Self::ALL.iter().position(|style| *style == self).unwrap_or(0) as u8
    }

    /// The colour that plotters is given in its place.
    pub(crate) fn color(self) -> RGBColor {
        RGBColor(PLACEHOLDER_RED_GREEN.0, PLACEHOLDER_RED_GREEN.1, self.index())
    }

    /// The CSS class of a line in this style, such as `s-l0` for series 0.
    pub(crate) fn stroke_class(self) -> String {
        self.class("s")
    }

    /// The CSS class of an area in this style, such as `f-b1` for band 1.
    pub(crate) fn fill_class(self) -> String {
        self.class("f")
    }

    /// `prefix`, a hyphen, and the name of this style in the style sheet.
    pub(crate) fn class(self, prefix: &str) -> String {
        let name = match self {
            Self::Text => "t".into(),
            Self::Axis => "a".into(),
            Self::Grid => "g".into(),
            Self::Series(n) => format!("l{n}"),
            Self::Limit => "limit".into(),
            Self::Band(n) => format!("b{n}"),
            Self::FaultEdge => "edge".into(),
            Self::FaultRequested => "requested".into(),
            Self::Shaded => "o".into(),
            Self::Decision => "decision".into(),
            Self::Ready => "ready".into(),
        };
        format!("{prefix}-{name}")
    }

    /// A series by number; an eighth looks like the first.
    pub const fn series(n: usize) -> Self {
        Self::Series((n % 7) as u8)
    }
}

/// Takes the content of the `<svg>` element that plotters wrote, replaces the placeholder colours with CSS classes,
/// and removes redundant attributes and line breaks.
pub(crate) fn with_classes(svg: &str) -> String {
    let inner = svg.find('>').map_or(svg, |end| &svg[end + 1..]);
    let inner = inner.trim().strip_suffix("</svg>").unwrap_or(inner);
    let mut body = inner
        .replace(" opacity=\"1\"", "")
        .replace(" font-family=\"sans-serif\"", "")
        .replace(" \"/>", "\"/>")
        .replace(">\n", ">")
        .replace("\n<", "<");
    for style in Style::ALL {
        let mut color = String::new();
        let _ = write!(
            color,
            "#{:02X}{:02X}{:02X}",
            PLACEHOLDER_RED_GREEN.0,
            PLACEHOLDER_RED_GREEN.1,
            style.index()
        );
        for (attribute, class) in [("stroke", style.stroke_class()), ("fill", style.fill_class())] {
            body = body.replace(&format!("{attribute}=\"{color}\""), &format!("class=\"{class}\""));
        }
    }
    body
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every style has a colour and a class of its own, and the colour is replaced by the class whether it fills or strokes.
    #[test]
    fn every_colour_becomes_its_class() {
        for (index, style) in Style::ALL.into_iter().enumerate() {
            let RGBColor(red, green, blue) = style.color();
            assert_eq!(usize::from(blue), index);
            let svg = format!("<svg width=\"1\"><g stroke=\"#{red:02X}{green:02X}{blue:02X}\"/></svg>");
            assert_eq!(with_classes(&svg), format!("<g class=\"{}\"/>", style.class("s")));
        }
    }
}
