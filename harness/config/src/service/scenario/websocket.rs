//! The steps on a user's WebSocket, and `listen`.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::Request;

use crate::diagnose::Diagnostics;
use crate::document::Node;
use crate::keys;
use crate::keys::{DAY, Field, FromValue, Kind, Reader};
use crate::service::model::DeliveryKind;
use crate::service::structured::Structured;

/// The keys that make a step one on the WebSocket.
pub(super) const USES: [&str; 5] = ["send", "send_file", "wait", "ping", "close"];

keys! {
    pub(crate) struct WebSocketKeys in "a step" {
        /// Send this message on the WebSocket. A table or a list is sent as JSON.
        send: Option<Structured>;
        /// Wait for a message that meets this condition, after `send` or alone. That message is the step's response.
        wait: Option<(String, Node)>;
        /// Send a file as the message. Like `body_file`, it may have placeholders if it is text.
        send_file: Option<PathBuf>;
        /// Send the message as binary. One that is not UTF-8 always is.
        binary: bool, default false;
        /// Send a ping on the WebSocket, and wait for the pong.
        ping: bool, default false;
        /// Close the WebSocket.
        close: bool, default false;
        /// Beside `WS`: a heartbeat of the application, and the answer that Tally gives to it: `answer = ["2", "3"]`.
        answer: Vec<String>;
    }

    /// What the users of a load listen for, and what is promised to them.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
    pub struct Listener in "`listen`" {
        /// The load, or `LOAD.STEP`, whose messages each listener is to get. Each has `{{ id }}`.
        to: String;
        /// How often a listener gets a message. Default: not checked.
        #[serde(flatten)]
        delivery: Guarantee;
        /// Each sender's messages arrive in the order in which it sent them.
        fifo: bool, default false;
        /// A message is lost if it has not arrived after this time without a fault, or after twice the longest delivery.
        within: Duration = Kind::duration(1, DAY), default "2s";
        /// Only a message with this text counts, if the server repeats an id in other kinds of message.
        containing: Option<String>;
    }
}

/// How often a listener gets a message. The default promises nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guarantee {
    /// Whether every message arrives.
    pub loses_none: bool,
    /// Whether none arrives twice.
    pub duplicates_none: bool,
}

impl FromValue for Guarantee {
    const KIND: Kind = DeliveryKind::KIND;
    const REQUIRED: bool = false;

    fn from_value(field: &Field<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        DeliveryKind::from_value(field, diagnostics).map(|kind| Self {
            loses_none: matches!(kind, DeliveryKind::AtLeast | DeliveryKind::Exactly),
            duplicates_none: matches!(kind, DeliveryKind::AtMost | DeliveryKind::Exactly),
        })
    }

    fn absent() -> Option<Self> {
        Some(Self::default())
    }
}

impl WebSocketKeys {
    /// The request of a step that has one of [`USES`].
    pub(super) fn request(&self, table: &Reader, diagnostics: &mut Diagnostics) -> Request {
        let mut actions = ["request", "send", "send_file", "ping", "close"]
            .into_iter()
            .filter(|key| table.has(key));
        let (first, second) = (actions.next(), actions.next());
        let sends = matches!(first, Some("send" | "send_file"));
        let second = second.or((table.has("wait") && !sends).then_some("wait"));
        if let (Some(first), Some(second)) = (first, second) {
            let message = format!("a step has `{first}` or `{second}`, not both");
            table.refuse_together(
                [first, second],
                &message,
                "make two steps of them; a pause is `think`",
                diagnostics,
            );
        }
        table.no_effect(
            &["stream", "redirects"],
            "on a WebSocket",
            "remove it",
            diagnostics,
        );
        if !sends {
            table.no_effect(&["binary"], "without `send`", "remove it", diagnostics);
        }
        if !table.has("wait") {
            let help = "add `wait`, with a condition on the server's answer";
            table.no_effect(
                &["effect", "check", "capture"],
                "without a message to look at",
                help,
                diagnostics,
            );
        }
        for (key, is_true) in [("ping", self.ping), ("close", self.close)] {
            if !is_true {
                table.no_effect(&[key], "as `false`", "remove the step", diagnostics);
            }
        }

        let verb = match (first, self.binary, table.has("wait")) {
            (Some("ping"), ..) => "PING",
            (Some("close"), ..) => "CLOSE",
            _ if !sends => "WAIT",
            (_, false, false) => "SEND",
            (_, false, true) => "SEND-WAIT",
            (_, true, false) => "SEND-BINARY",
            (_, true, true) => "SEND-BINARY-WAIT",
        };
        let mut request = Request::on_websocket(verb);
        request.body = self.send.as_ref().map(|message| message.0.clone());
        request.body_file.clone_from(&self.send_file);
        request
    }

    /// The heartbeats of a step that `opens` the WebSocket.
    pub(super) fn answers(
        &self,
        opens: bool,
        table: &Reader,
        diagnostics: &mut Diagnostics,
    ) -> Vec<(String, String)> {
        match &self.answer[..] {
            _ if !opens => table.no_effect(
                &["answer"],
                "without `WS`",
                "move it to the step that opens the WebSocket",
                diagnostics,
            ),
            [heartbeat, answer] => return vec![(heartbeat.clone(), answer.clone())],
            _ if table.has("answer") => {
                table
                    .invalid("answer", "F0205", "`answer` has two texts", diagnostics)
                    .label("here")
                    .help("write the heartbeat and its answer: `answer = [\"2\", \"3\"]`");
            }
            _ => {}
        }
        Vec::new()
    }
}
