//! Recognises credentials by their form alone, whatever they are called.

/// How the tokens of well-known issuers begin: Stripe, GitHub, GitLab, Slack, Anthropic, OpenAI, Google, npm, PyPI, Vault, SendGrid.
const ISSUER_PREFIXES: [&str; 20] = [
    "sk_live_",
    "sk_test_",
    "rk_live_",
    "rk_test_",
    "whsec_",
    "ghp_",
    "gho_",
    "ghs_",
    "ghu_",
    "github_pat_",
    "glpat-",
    "xoxb-",
    "xoxp-",
    "sk-ant-",
    "sk-proj-",
    "AIza",
    "npm_",
    "pypi-",
    "hvs.",
    "SG.",
];
/// A token has at least this many characters after its prefix, which rules out names such as `npm_config_cache`.
const MIN_RANDOM_LENGTH: usize = 16;

/// Whether `word` is a JSON Web Token, or a token of a well-known issuer.
pub(crate) fn is_token(word: &str) -> bool {
    // The header of a JWT is a JSON object, and `eyJ` is `{"` in base64 (RFC 7519, section 3).
    let is_jwt = word.starts_with("eyJ") && word.split('.').count() >= 3;
    let is_random = |rest: &str| {
        rest.len() >= MIN_RANDOM_LENGTH
            && rest.contains(|c: char| c.is_ascii_digit() || c.is_ascii_uppercase())
    };
    is_jwt
        || ISSUER_PREFIXES
            .iter()
            .any(|prefix| word.strip_prefix(prefix).is_some_and(is_random))
}

/// The encoded part of each private key in PEM format (RFC 7468).
pub(crate) fn private_keys(text: &str) -> impl Iterator<Item = &str> {
    let blocks = text.split("-----BEGIN ").skip(1);
    blocks.filter_map(|block| {
        let (label, rest) = block.split_once("-----")?;
        let (encoded, _) = rest.split_once("-----END ")?;
        label.contains("PRIVATE KEY").then(|| encoded.trim())
    })
}
