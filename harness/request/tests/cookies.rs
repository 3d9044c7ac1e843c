//! Which cookies replace each other (RFC 6265, section 5.3).

use tally_request::CookieJar;

#[test]
fn a_cookie_replaces_only_the_one_with_its_name_and_path() {
    let request = b"GET /app/cart HTTP/1.1\r\nHost: shop.test\r\n\r\n";
    let mut jar = CookieJar::default();
    for header in ["a=site; Path=/", "a=old; Path=/app", "a=new; Path=/app"] {
        jar.store(header, request, false);
    }

    let mut sent = request.to_vec();
    jar.add_to(&mut sent);
    let sent = String::from_utf8_lossy(&sent);
    assert!(sent.contains("Cookie: a=new; a=site\r\n"), "{sent}");
}
