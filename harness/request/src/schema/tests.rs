//! Messages as JSON and as bytes, and mistakes in them.

use proptest::prelude::*;

use super::*;
use crate::Check;
use crate::scope::Scope;

const SHOP: &str = r#"
syntax = "proto3";
package shop;
import "google/protobuf/timestamp.proto";
import "google/protobuf/any.proto";
service Orders {
  rpc Create(Order) returns (Order);
  rpc Watch(Order) returns (stream Order);
}
service Events { rpc Last(Item) returns (Event); }
message Event { string key = 1; repeated google.protobuf.Any details = 2; }
enum State { NEW = 0; PAID = 1; }
message Item { string name = 1; uint32 item_count = 2; }
message Order {
  string key = 1;
  int64 amount = 2;
  repeated Item items = 3;
  State state = 4;
  map<string, Item> by_name = 5;
  google.protobuf.Timestamp made = 6;
  bytes raw = 7;
  optional double exact = 20;
  optional float rough = 21;
}
"#;

const EDITION: &str = "CnkKCGVkLnByb3RvEgRzaG9wIjQKAU8SEAoDa2V5GAEgASgJUgNrZXkSHQoGYW1vdW50GAIgASgDQgWqAQIIAlIGYW1vdW50MiQKBk9yZGVycxIaCgZDcmVhdGUSBy5zaG9wLk8aBy5zaG9wLk9iCGVkaXRpb25zcOgH";

#[derive(Debug)]
struct Shop;

impl protox::file::FileResolver for Shop {
    fn open_file(&self, name: &str) -> Result<protox::file::File, protox::Error> {
        if name == "shop.proto" {
            return protox::file::File::from_source(name, SHOP);
        }
        protox::file::GoogleFileResolver::new().open_file(name)
    }
}

fn descriptors(with_imports: bool) -> Vec<u8> {
    let mut compiler = protox::Compiler::with_file_resolver(Shop);
    compiler
        .include_imports(with_imports)
        .open_file("shop.proto")
        .unwrap();
    compiler.encode_file_descriptor_set()
}

fn create() -> Call {
    let schema = Schema::decode(&descriptors(true)).unwrap();
    schema.call("shop.Orders/Create").unwrap()
}

/// The bytes are those of the encoding guide of protobuf, behind the prefix of gRPC; both spellings of a field are taken.
#[test]
fn a_message_is_written_as_it_is_sent() {
    let mut bytes = Vec::new();
    create()
        .write(
            r#"{"key": "a", "amount": 150, "items": [{"item_count": 1}], "state": "PAID"}"#,
            &mut bytes,
        )
        .unwrap();
    let message = [0x0a, 1, b'a', 0x10, 0x96, 1, 0x1a, 2, 0x10, 1, 0x20, 1];
    assert_eq!(bytes[..5], [0, 0, 0, 0, message.len() as u8]);
    assert_eq!(bytes[5..], message);
}

proptest! {
    /// A server that returns the message that it was sent passes a check against the row, whatever the digits.
    #[test]
    fn floats_survive_from_row_to_check(exact in -1e3..1e3_f64, tiny in -1e-30..1e-30_f64, cents in 1..100_000_u32) {
        let (call, rough) = (create(), format!("{}.{:02}", cents / 100, cents % 100));
        for exact in [exact.to_string(), format!("{tiny:e}")] {
            let mut bytes = Vec::new();
            call.write(&format!(r#"{{"exact": {exact}, "rough": {rough}}}"#), &mut bytes).unwrap();
            let echo = crate::ResponseView::of_call(crate::Code::OK, &|_| None, Some((&call, &bytes[5..])), Default::default());
            let check = Check::of_grpc(&format!("json('$.exact') == '{exact}' && json('$.rough') == {rough}")).unwrap();
            let verdict = check.bind(&Scope::default()).unwrap().judge(&echo, &crate::Values::NONE);
            prop_assert_eq!(verdict, crate::CheckOutcome::Passed);
        }
    }
}

/// A response includes every plain field, even with the default value, which is not sent on the wire.
#[test]
fn a_response_has_its_defaults() {
    let json = create().read(&[0x0a, 1, b'a', 0x1a, 2, 0x10, 1]).unwrap();
    assert_eq!(json["amount"], "0");
    assert_eq!(json["state"], "NEW");
    assert_eq!(json["items"][0]["itemCount"], 1);
    assert_eq!(json.get("made"), None);
    assert!(create().read(&[0xff]).unwrap_err().0.contains("`shop.Order`"));
}

/// A body that does not fit is reported with the field and the alternatives.
#[test]
fn a_body_that_does_not_fit_names_its_field() {
    for (body, expected) in [
        (
            r#"{"kez": "a"}"#,
            "`shop.Order` has no field `kez`: did you mean `key`?",
        ),
        (
            r#"{"items": [{"name": "a"}, {"nam": "a"}]}"#,
            "`shop.Item` has no field `nam`",
        ),
        (
            r#"{"items": [{"itemCount": "x"}]}"#,
            "`items[0].itemCount` of `shop.Order`",
        ),
        (r#"{"state": "OPEN"}"#, "`state` of `shop.Order`"),
        (r#"{"key": 7}"#, "`key` of `shop.Order`"),
        (r#"{"key": "#, "it is not JSON"),
        ("[]", "shop.Order"),
    ] {
        let why = create().write(body, &mut Vec::new()).unwrap_err().to_string();
        assert!(why.contains(expected), "{body}: {why}");
    }
}

/// Only unary methods that are there can be called, by either way of writing their names.
#[test]
fn a_method_is_found_or_the_reason_given() {
    let schema = Schema::decode(&descriptors(true)).unwrap();
    for name in ["shop.Orders/Create", "/shop.Orders/Create", "shop.Orders.Create"] {
        assert_eq!(schema.call(name).unwrap().path(), "/shop.Orders/Create");
    }
    for (name, expected) in [
        ("shop.Orders/Crate", "did you mean `Create`?"),
        ("shop.Order/Create", "did you mean `shop.Orders`?"),
        ("shop.Orders/Watch", "only unary methods"),
        ("Create", "write `GRPC shop.Orders/Create`"),
    ] {
        let error = schema.call(name).unwrap_err();
        assert!(error.to_string().contains(expected), "{name}: {error}");
    }
    let why = Schema::decode(&descriptors(false)).unwrap_err();
    assert!(
        matches!(&why, SchemaError::MissingImport(why) if why.contains("timestamp.proto")),
        "{why}"
    );
}

/// A check of what the type does not have can never hold.
#[test]
fn a_path_that_no_response_has_is_reported() {
    let lacks = |that: &str| {
        let check = Check::of_grpc(that).unwrap().bind(&Scope::default()).unwrap();
        check.unknown_field_error(&create())
    };
    for fits in [
        "json('$.items[0].itemCount') == 1",
        "json('$.byName.any.thing') == 1",
        "json('$.made') != null",
        "json('$.items[*].x') == 1",
    ] {
        assert_eq!(lacks(fits), None, "{fits}");
    }
    for (that, expected) in [
        (
            "status == 'OK' && json('$.items[0].item_count') == 1",
            "in JSON it is `itemCount`",
        ),
        ("count('$.item') == 1", "did you mean `items`?"),
    ] {
        let why = lacks(that).unwrap();
        assert!(why.contains(expected), "{that}: {why}");
    }
}

/// Files of an edition are read: a field is only absent where it can be. protoc wrote these two of
/// `message O { string key = 1; int64 amount = 2 [features.field_presence = IMPLICIT]; }`.
#[test]
fn a_file_of_an_edition_is_read() {
    let set = STANDARD.decode(EDITION).unwrap();
    let call = Schema::decode(&set).unwrap().call("shop.Orders/Create").unwrap();
    assert_eq!(call.read(&[]).unwrap(), serde_json::json!({ "amount": "0" }));
    let mut bytes = Vec::new();
    call.write(r#"{"key": "", "amount": 0}"#, &mut bytes).unwrap();
    assert_eq!(bytes[5..], [0x0a, 0]);
}

/// Some of these bytes are the numbers and types of a map's key and value.
#[test]
fn a_damaged_map_is_refused() {
    let whole = descriptors(true);
    let mut refused = 0;
    for (place, byte) in (0..whole.len()).flat_map(|place| [(place, 1), (place, 3)]) {
        let mut set = whole.clone();
        set[place] = byte;
        match Schema::decode(&set)
            .map_err(|error| error.to_string())
            .map(|schema| schema.call("shop.Orders/Create"))
        {
            Ok(Ok(call)) => drop(call.read(&[0x0a, 0])),
            Ok(Err(_)) => {}
            Err(why) => refused += usize::from(why.contains("the map entry")),
        }
    }
    assert!(refused >= 3, "{refused}");
}

proptest! {
    /// A damaged set is refused, or read as something else.
    #[test]
    fn a_damaged_set_is_survived(place in any::<prop::sample::Index>(), byte in any::<u8>(), is_edition in any::<bool>()) {
        let mut set = if is_edition { STANDARD.decode(EDITION).unwrap() } else { descriptors(true) };
        let place = place.index(set.len());
        set[place] = byte;
        if let Ok(schema) = Schema::decode(&set)
            && let Ok(call) = schema.call("shop.Orders/Create")
        {
            let _ = call.read(&[0x0a, 0]);
        }
    }
}

/// An `Any` of an unknown type hides only its own content, and a condition on that is undecided.
#[test]
fn an_unknown_any_leaves_other_fields_readable() {
    let call = Schema::decode(&descriptors(true))
        .unwrap()
        .call("shop.Events/Last")
        .unwrap();
    let field = |tag: u8, bytes: &[u8]| [&[tag << 3 | 2, bytes.len() as u8], bytes].concat();
    let any = |name: &str, value: &[u8]| {
        let url = format!("type.googleapis.com/{name}");
        field(2, &[field(1, url.as_bytes()), field(2, value)].concat())
    };
    let unknown = any("other.Secret", &[8, 1]);
    let message = [field(1, b"k"), unknown.clone(), any("shop.Event", &unknown)].concat();
    let undecoded = serde_json::json!({ "@type": "type.googleapis.com/other.Secret", "@undecoded": "CAE=" });
    let json = call.read(&message).unwrap();
    assert_eq!(json["key"], "k");
    assert_eq!(
        (&json["details"][0], &json["details"][1]["details"][0]),
        (&undecoded, &undecoded)
    );
    let took = std::time::Duration::ZERO;
    let response = crate::ResponseView::of_call(crate::Code::OK, &|_| None, Some((&call, &message)), took);
    let is_decided = |path| crate::path::Path::parse(path).unwrap().find(&response).is_ok();
    assert_eq!(
        ["$.key", "$.missing", "$.details[0].id", "$..id"].map(is_decided),
        [true, true, false, false]
    );
}

#[test]
fn an_import_that_a_server_lacks_matters_only_if_its_types_are_used() {
    for (uses_it, is_complete) in [(false, true), (true, false)] {
        let mut files = Files::default();
        for mut file in editions::files(&descriptors(true)).unwrap() {
            if file.package() == "shop" {
                file.dependency.insert(0, "rules.proto".to_owned());
                file.public_dependency = vec![0, 2];
                if uses_it {
                    file.service[0].method[0].input_type = Some(".rules.Order".to_owned());
                }
            }
            files.add(&STANDARD.encode(file.encode_to_vec())).unwrap();
        }
        files.forget_missing();
        assert_eq!(files.reflected_schema().is_ok(), is_complete);
    }
}

/// Reflected files that list no imports, as those of grpc-js, are linked all the same.
#[test]
fn reflected_files_need_not_list_their_imports() {
    let mut files = Files::default();
    for mut file in editions::files(&descriptors(true)).unwrap() {
        file.dependency.clear();
        files.add(&STANDARD.encode(file.encode_to_vec())).unwrap();
    }
    assert!(files.clone().schema().is_err());
    let encoded = files.reflected_schema().unwrap().encode();
    Schema::decode(&encoded)
        .unwrap()
        .call("shop.Orders/Create")
        .unwrap();
}
