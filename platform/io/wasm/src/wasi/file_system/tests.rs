//! The file system as a guest calls it.

use super::*;

/// Where the calls find their path or buffer, and where they put their result.
const BUFFER: usize = 1_024;
const RESULT: usize = 64;

struct Guest {
    file_system: FileSystem,
    memory: Vec<u8>,
}

impl Guest {
    fn new() -> Self {
        // `a.txt` sorts between the directory `a` and what is in it.
        let files =
            ["a.txt", "a/b/c", "a/b/d", "a/e", "z"].map(|path| (path.to_owned(), b"0123456789".to_vec()));
        Self {
            file_system: FileSystem::new(Arc::new(Files::new(&files.into()).unwrap()), 0),
            memory: vec![0; 4_096],
        }
    }

    /// The number at [`RESULT`], or the `errno`.
    fn call(&mut self, name: &str, given: &[usize]) -> Result<usize, i32> {
        let mut parameters = Parameters::default();
        parameters[..given.len()].copy_from_slice(given);
        let syscall = FileSystem::find_syscall(name).unwrap();
        match syscall(
            &mut self.file_system,
            &mut Memory::new(&mut self.memory),
            parameters,
        ) {
            Ok(()) => Ok(self.number_at(RESULT)),
            Err(Stop::Errno(errno)) => Err(errno),
            Err(Stop::Exit(_) | Stop::OutputTooLarge(_)) => panic!("`{name}` ended the guest"),
        }
    }

    fn number_at(&self, address: usize) -> usize {
        u32::from_le_bytes(self.memory[address..][..4].try_into().unwrap()) as usize
    }

    fn open_with(&mut self, path: &str, flags: usize, rights: usize) -> Result<usize, i32> {
        self.memory[BUFFER..][..path.len()].copy_from_slice(path.as_bytes());
        self.call(
            "path_open",
            &[ROOT, 0, BUFFER, path.len(), flags, rights, 0, 0, RESULT],
        )
    }

    fn open(&mut self, path: &str) -> Result<usize, i32> {
        self.open_with(path, 0, 2)
    }

    fn read(&mut self, fd: usize, capacity: u32) -> Result<String, i32> {
        self.memory[..8].copy_from_slice([BUFFER as u32, capacity].map(u32::to_le_bytes).as_flattened());
        let length = self.call("fd_read", &[fd, 0, 1, RESULT])?;
        Ok(String::from_utf8(self.memory[BUFFER..][..length].to_vec()).unwrap())
    }

    /// The names in a directory, each with its file type, from a buffer that holds only one whole entry.
    fn list(&mut self, path: &str) -> Vec<String> {
        let (fd, mut cursor, mut names) = (self.open(path).unwrap(), 0, Vec::new());
        while self
            .call("fd_readdir", &[fd, BUFFER, 32, cursor, RESULT])
            .unwrap()
            > 0
        {
            cursor = self.number_at(BUFFER);
            let name = str::from_utf8(&self.memory[BUFFER + 24..][..self.number_at(BUFFER + 16)]).unwrap();
            names.push(format!("{name} {}", self.memory[BUFFER + 20]));
        }
        names
    }
}

#[test]
fn paths_resolve_as_in_posix() {
    let mut guest = Guest::new();
    for path in ["a/b/c", "./a//b/../e", "../../z", "a/", "."] {
        assert!(guest.open(path).is_ok(), "{path}");
    }
    let too_long = "./".repeat(MAX_PATH_BYTES);
    for (path, errno) in [
        ("a/x", 44),
        ("a/x/../e", 44),
        ("a.tx", 44),
        ("z/", 54),
        ("z/..", 54),
        (&too_long, 37),
    ] {
        assert_eq!(guest.open(path), Err(errno), "{path}");
    }
}

#[test]
fn nothing_can_be_written() {
    let mut guest = Guest::new();
    assert_eq!(guest.open_with("new", 1, 2), Err(69));
    assert_eq!(guest.open_with("z", 8, 2), Err(69));
    assert_eq!(guest.open_with("z", 0, 1 << 6), Err(69));
    assert_eq!(guest.call("path_unlink_file", &[ROOT, BUFFER, 1]), Err(69));
}

#[test]
fn reading_follows_seeking() {
    let mut guest = Guest::new();
    let fd = guest.open("z").unwrap();
    assert_eq!(guest.read(fd, 4).unwrap(), "0123");
    assert_eq!(
        guest.call("fd_seek", &[fd, -3_i32 as u32 as usize, 2, RESULT]),
        Ok(7)
    );
    assert_eq!(guest.read(fd, 100).unwrap(), "789");
    assert_eq!(guest.call("fd_seek", &[fd, 5, 1, RESULT]), Ok(15));
    assert_eq!(guest.read(fd, 100).unwrap(), "");
    assert_eq!(
        guest.call("fd_seek", &[fd, -1_i32 as u32 as usize, 0, RESULT]),
        Err(28)
    );
    assert_eq!(guest.read(ROOT, 1), Err(31));
}

#[test]
fn a_directory_lists_each_child_once() {
    let mut guest = Guest::new();
    assert_eq!(guest.list("."), ["a.txt 4", "a 3", "z 4"]);
    assert_eq!(guest.list("a"), ["b 3", "e 4"]);
}

#[test]
fn open_files_are_limited_and_a_closed_descriptor_is_used_again() {
    let mut guest = Guest::new();
    for _ in 1..MAX_OPEN_FILES {
        guest.open("z").unwrap();
    }
    assert_eq!(guest.open("z"), Err(33));
    guest.call("fd_close", &[7]).unwrap();
    assert_eq!(guest.read(7, 1), Err(8));
    assert_eq!(guest.open("z"), Ok(7));
}
