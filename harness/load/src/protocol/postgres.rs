//! PostgreSQL's protocol.

use tally_clients::CodecFactory;
use tally_config::Scheme;
use tally_request::Syntax;

use super::commands::Commands;

pub(super) const POSTGRES: Commands = Commands {
    scheme: Scheme {
        syntax: Syntax::Sql,
        is_libpq: true,
        ..Scheme::new(&["postgres", "postgresql"], 5432)
    },
    codec: |login, _| CodecFactory::postgres(login),
    probe: "SELECT 1",
    probe_denied_code: None,
    // The SQLSTATE codes for an invalid authorization, a wrong password and an unknown database.
    wrong_login_codes: &["28000", "28P01", "3D000"],
};
