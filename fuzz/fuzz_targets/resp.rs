//! Replies of Redis decode to the same, whether they arrive at once or byte by byte.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use tally_clients::{CodecFactory, Decoded, Link, Login, end_command, push_argument};

const REQUESTS: [&[&str]; 3] = [&["GET k"], &["SET k v", "WAIT 1 0"], &["MULTI", "INCR k", "EXEC"]];

fuzz_target!(|replies: &[u8]| {
    for commands in REQUESTS {
        assert_eq!(
            decode(commands, replies, replies.len().max(1)),
            decode(commands, replies, 1)
        );
    }
});

/// None if the connection ends in an error.
fn decode(commands: &[&str], replies: &[u8], chunk: usize) -> Option<String> {
    let (mut request, mut out, mut decoded) = (Vec::new(), Vec::new(), Decoded::default());
    for command in commands {
        for word in command.split(' ') {
            push_argument(Some(word), &mut request);
        }
        end_command(&mut request);
    }
    let link = Link {
        server: ([127, 0, 0, 1], 6379).into(),
        is_secure: false,
        response_limit: 1 << 20,
    };
    let mut codec = CodecFactory::resp(Login::default()).open(link, &mut out);
    codec.encode(1, &request, &mut out).unwrap();
    for chunk in replies.chunks(chunk) {
        codec.decode(chunk, &mut decoded, &mut out).ok()?;
    }
    // Only the number of reports of progress depends on the chunks.
    Some(
        format!("{decoded:?}")
            .replace("(1, Partial, []), ", "")
            .replace("(1, Partial, [])", ""),
    )
}
