//! No command replaces a file that Tally did not write, and each replaces its own.

use super::mock_server::{MockServer, response};
use super::program::{Sandbox, service_turn};
use super::protocols::says;

const MINE: &str = "<!DOCTYPE html>\n<title>My notes on Tally</title>\n";

/// `command` is refused while one of `files` is the user's, and then works twice.
fn protects(sandbox: &Sandbox, command: &str, files: &[&str]) {
    let words: Vec<&str> = command.split(' ').collect();
    for file in files {
        std::fs::create_dir_all(sandbox.path(file).parent().unwrap()).unwrap();
        sandbox.write(file, MINE);
        says(&sandbox.tally(&words).expect(2), "would be overwritten");
        assert_eq!(std::fs::read_to_string(sandbox.path(file)).unwrap(), MINE);
        std::fs::remove_file(sandbox.path(file)).unwrap();
    }
    for _ in 0..2 {
        let done = sandbox.tally(&words);
        assert!(!done.err.contains("overwritten"), "{command}: {}", done.err);
        assert!(
            files.iter().all(|file| sandbox.path(file).exists()),
            "{command}: {}",
            done.err
        );
    }
}

#[test]
fn reports_replace_only_reports() {
    let (_turn, sandbox) = (service_turn(), Sandbox::new());
    let server = MockServer::on("127.0.0.1:0", |_| response("200 OK", "", b""));
    let load = format!("load http://{}/ --for 200ms --junit a.xml", server.address);
    protects(&sandbox, &load, &["a.xml"]);
    protects(&sandbox, "run absent.toml --junit b.xml", &["b.xml"]);
    protects(&sandbox, "report latest --out a.html", &["a.html"]);
    let compared = ["c/comparison.html", "c/results.json", "c/summary.txt"];
    protects(&sandbox, "compare --out c", &compared);
    sandbox.write("h.edn", "{:process 0, :type :invoke, :f :read, :value nil}\n");
    protects(&sandbox, "check h.edn --model register --out b.html", &["b.html"]);
    protects(&sandbox, "manual man", &["man/tally.1", "man/tally-run.1"]);
}

#[test]
fn an_evaluation_replaces_only_an_evaluation() {
    let command = "evaluate --target sim --only dependent --trials 2 --out .";
    protects(
        &Sandbox::new(),
        command,
        &["README.md", "evaluation.html", "dependent.svg"],
    );
}

#[test]
fn a_report_replaces_no_link_and_names_all_that_is_in_its_way() {
    let sandbox = Sandbox::new();
    let links = ["dependent.svg", "summary.txt"];
    for link in links {
        std::os::unix::fs::symlink("absent", sandbox.path(link)).unwrap();
    }
    sandbox.write("README.md", MINE);
    sandbox.write("results.json", MINE);

    let evaluated = sandbox.tally(&["evaluate", "--only", "dependent", "--out", "."]);
    let evaluated = evaluated.expect(2);
    says(&evaluated, "dependent.svg would be overwritten");
    says(&evaluated, "README.md would be overwritten");
    let compared = sandbox.tally(&["compare", "--out", "."]).expect(2);
    says(&compared, "summary.txt would be overwritten");
    says(&compared, "results.json would be overwritten");
    assert!(links.iter().all(|link| sandbox.path(link).is_symlink()));
}

#[test]
fn an_import_replaces_its_own_file_unless_that_was_edited() {
    let sandbox = Sandbox::new();
    sandbox.write("a.sh", "curl http://127.0.0.1:1/a\n");
    protects(&sandbox, "import a.sh --out a.toml", &["a.toml"]);
    let again = ["import", "a.sh", "--out", "a.toml", "--rate", "7/s"];
    sandbox.tally(&again).expect(0);
    let text = std::fs::read_to_string(sandbox.path("a.toml")).unwrap();
    sandbox.write("a.toml", &text.replace("7/s", "8/s"));
    sandbox.tally(&again).expect(2);
}

#[test]
fn the_platform_neither_uses_nor_removes_a_data_folder_of_the_user() {
    let sandbox = Sandbox::new();
    std::fs::create_dir_all(sandbox.path("state/data")).unwrap();
    sandbox.write("state/data/notes.html", MINE);

    sandbox.tally(&["down", "--delete-data"]).expect(0);
    says(&sandbox.tally(&["up"]).expect(5), "did not write");
    assert_eq!(
        sandbox.files("state/data"),
        [sandbox.path("state/data/notes.html")]
    );
}

#[test]
fn init_replaces_only_the_experiment_that_is_named() {
    let sandbox = Sandbox::new();
    let mine = ["README.md", "sqlite_driver.py", "tally.schema.json", "ci.toml"];
    for file in mine.iter().chain(&["driver.toml"]) {
        sandbox.write(file, MINE);
    }
    let is_mine = |file| std::fs::read_to_string(sandbox.path(file)).unwrap() == MINE;

    says(
        &sandbox.tally(&["init", "--template", "driver"]).expect(2),
        "driver.toml: exists",
    );
    let forced = sandbox.tally(&["init", "--template", "driver", "--force"]);
    says(&forced.expect(0), "kept your ./sqlite_driver.py");
    says(
        &sandbox.tally(&["init", "--force"]).expect(0),
        "kept your ./ci.toml",
    );
    sandbox.tally(&["init", "--deploy", ".", "--force"]).expect(2);
    assert!(mine.into_iter().all(is_mine) && !is_mine("driver.toml"));

    // Its own schema is in the way of no second experiment.
    for template in ["driver", "redis"] {
        let done = sandbox.tally(&["init", "new", "--template", template]);
        let done = done.expect(0);
        says(&done, "wrote new/tally.schema.json");
    }
}
