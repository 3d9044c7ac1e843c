//! The files that `docker compose up` would apply besides the one that an experiment names.

use std::path::Path;

use crate::secrets::small_file;

/// The names that Compose looks for, in its order. It takes the first of each list that exists.
const MAIN_FILES: [&str; 4] = [
    "compose.yaml",
    "compose.yml",
    "docker-compose.yml",
    "docker-compose.yaml",
];
const OVERRIDE_FILES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// The names of the files that `docker compose up` would merge with `file` in its directory; none if it would not read `file`.
pub fn compose_overrides(file: &Path) -> Option<String> {
    let listed = std::env::var("COMPOSE_FILE").ok();
    let listed = listed.or_else(|| listed_in(&small_file(&file.with_file_name(".env"))?));
    merged_with(file, listed.as_deref())
}

/// The last value of `COMPOSE_FILE` in the text of an `.env` file.
fn listed_in(variables: &str) -> Option<String> {
    let mut assignments = variables.lines().filter_map(|line| line.split_once('='));
    let (_, value) =
        assignments.rfind(|(name, _)| name.trim().trim_start_matches("export ") == "COMPOSE_FILE")?;
    let without_comment = value.split(" #").next()?;
    Some(without_comment.trim().trim_matches(['"', '\'']).to_owned())
}

/// The other files that Compose reads with `file`, as a phrase for a message: "a.yml and b.yml".
/// `listed` is the value of `COMPOSE_FILE`, which replaces the usual names.
fn merged_with(file: &Path, listed: Option<&str>) -> Option<String> {
    let first_existing =
        |names: [&'static str; 4]| names.into_iter().find(|name| file.with_file_name(name).is_file());
    let mut names: Vec<&str> = match listed {
        Some(list) => list.split(':').collect(),
        None => vec![first_existing(MAIN_FILES)?, first_existing(OVERRIDE_FILES)?],
    };
    let is_given_file =
        |name: &&str| file.with_file_name(name).canonicalize().ok() == file.canonicalize().ok();
    let given_position = names.iter().position(is_given_file)?;
    names.remove(given_position);
    (!names.is_empty()).then(|| names.join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_of_files_is_read_as_people_write_it() {
        for variables in [
            "COMPOSE_FILE=a:b",
            "A=1\r\nexport COMPOSE_FILE = \"a:b\" # both\r\n#COMPOSE_FILE=c\r\n",
        ] {
            assert_eq!(listed_in(variables).unwrap(), "a:b");
        }
    }

    #[test]
    fn only_a_file_that_compose_would_choose_has_overrides() {
        let folder = tempfile::tempdir().unwrap();
        let [main, other, overrides] =
            ["compose.yaml", "ci.yaml", "compose.override.yaml"].map(|name| folder.path().join(name));
        for file in [&main, &other] {
            std::fs::write(file, "").unwrap();
        }
        assert_eq!(merged_with(&main, None), None);

        std::fs::write(overrides, "").unwrap();
        assert_eq!(merged_with(&main, None).unwrap(), "compose.override.yaml");
        assert_eq!(merged_with(&other, None), None);
        assert_eq!(
            merged_with(&main, Some("./compose.yaml:ci.yaml")).unwrap(),
            "ci.yaml"
        );
        assert_eq!(merged_with(&main, Some("compose.yaml")), None);
    }
}
