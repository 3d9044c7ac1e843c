//! Opens pages in a browser and finds clipped content: on a desktop, on a phone, and on paper.

use std::path::{Path, PathBuf};
use std::process::Command;

/// A page that inspects its frames and lists clipped content.
const LOOK: &str = include_str!("look.html");
/// Names, widths in pixels and media. Paper is A4 with a centimetre of margin.
pub(crate) const WINDOWS: [(&str, u32, &str); 3] = [
    ("on a screen", 1_280, "screen"),
    ("on a telephone", 400, "screen"),
    ("on paper", 718, "print"),
];

/// A browser, if one is installed.
pub(crate) fn browser() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let names = ["chromium", "chromium-browser", "google-chrome"];
    std::env::split_paths(&path)
        .flat_map(|folder| names.map(|name| folder.join(name)))
        .find(|program| program.is_file())
}

/// The clipped content of these pages, each with its page and window.
pub(crate) fn clipped(browser: &Path, pages: &[(&str, String)]) -> Vec<String> {
    inspect(browser, LOOK, "#all", pages)
}

/// The lines that the page `inspector` writes about `pages`, which are opened at `fragment` in every window.
pub(crate) fn inspect(
    browser: &Path,
    inspector: &str,
    fragment: &str,
    pages: &[(&str, String)],
) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let mut look = inspector.to_owned();
    for (name, page) in pages {
        std::fs::write(folder.path().join(format!("{name}.html")), page).unwrap();
        for (window, width, medium) in WINDOWS {
            look.push_str(&format!(
                "<iframe title=\"{name} {window}\" src=\"{name}.html{fragment}\" width=\"{width}\" height=\"900\" data-medium=\"{medium}\"></iframe>\n"
            ));
        }
    }
    let file = folder.path().join("look.html");
    std::fs::write(&file, look).unwrap();
    let done = Command::new(browser)
        .env("TZ", "UTC")
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-quic",
            "--no-first-run",
        ])
        .args([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
        ])
        .args(["--hide-scrollbars", "--window-size=1400,1000"])
        // The inspecting page and the inspected pages are all local files.
        .arg("--allow-file-access-from-files")
        .arg(format!(
            "--user-data-dir={}",
            folder.path().join("browser").display()
        ))
        .arg("--dump-dom")
        .arg(format!("file://{}", file.display()))
        .output()
        .unwrap();
    let seen = String::from_utf8_lossy(&done.stdout).into_owned();
    let found = seen
        .split("<pre id=\"found\">")
        .nth(1)
        .and_then(|rest| rest.split("</pre>").next());
    let mut lines = found.unwrap_or_default().lines();
    let looked = format!("{} looked at", pages.len() * WINDOWS.len());
    let errors = String::from_utf8_lossy(&done.stderr);
    assert_eq!(lines.next(), Some(looked.as_str()), "{seen}\n{errors}");
    lines.filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// Fails if a page has clipped content. `TALLY_PAGES=DIRECTORY` keeps the pages there.
pub(crate) fn assert_nothing_clipped(pages: &[(&str, String)]) {
    if let Some(folder) = std::env::var_os("TALLY_PAGES") {
        for (name, page) in pages {
            std::fs::write(Path::new(&folder).join(format!("{name}.html")), page).unwrap();
        }
    }
    let Some(browser) = browser() else {
        crate::skip::skip("chromium is not installed");
        return;
    };
    let found = clipped(&browser, pages);
    assert!(found.is_empty(), "{}", found.join("\n"));
}
