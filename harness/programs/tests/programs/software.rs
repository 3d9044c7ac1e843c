//! Programs of other people, which start processes in their own ways.

use std::time::Duration;

use tally_core::{Injection, ProcessFault, Silent};
use tally_programs::{Phase, Program, ProgramFault, reserve_port};
use tempfile::tempdir;

use super::desk::{LONG, fetch, one, serves, shell, start};

/// nginx workers keep serving when only their master is killed, and they overwrite their environment.
pub(crate) fn workers_of_nginx_do_not_outlive_their_master() {
    let folder = tempdir().unwrap();
    let place = folder.path().display();
    let port = reserve_port().unwrap();
    std::fs::write(folder.path().join("page"), "kept").unwrap();
    let configuration = format!(
        "worker_processes 2; error_log stderr; pid {place}/pid; events {{}}
        http {{ access_log off; client_body_temp_path {place}; proxy_temp_path {place}; fastcgi_temp_path {place};
          uwsgi_temp_path {place}; scgi_temp_path {place}; server {{ listen 127.0.0.1:{port}; root {place}; }} }}"
    );
    std::fs::write(folder.path().join("nginx.conf"), configuration).unwrap();
    let command = [
        "nginx",
        "-p",
        ".",
        "-c",
        "nginx.conf",
        "-g",
        "daemon off; user root;",
    ];
    let nginx = Program {
        command: command.map(str::to_owned).to_vec(),
        data: None,
        port: Some(port),
        ..shell("nginx", "", folder.path())
    };
    let programs = start(&[nginx], folder.path());
    programs.until_ready(LONG, &serves, &|| false).unwrap();
    let (nginx, cx) = (one("nginx"), Silent(|| 0, || false));
    let injection = Injection::new("kill", &nginx, Duration::from_millis(50), &cx);
    let record = injection.run(&mut ProgramFault::new(
        &programs,
        ProcessFault::Kill,
        injection,
        &serves,
    ));
    assert_eq!(record.problem, None);
    assert_eq!(
        record.effective.unwrap().evidence,
        "all 3 processes of `nginx` gone"
    );
    assert_eq!(programs.states()[0].phase, Phase::Running);
    programs.stop().unwrap();
    assert!(fetch(port, "page").is_err());
}
