//! `stop`: a graceful shutdown, of all victims at once or as a rolling restart.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_config::{
    Diagnostics, FaultFamily, FaultTable, HOUR, Key, Kind, Word, choices, format_duration, keys,
};
use tally_core::{Capability, FaultAction, KindInfo, Primitive, ProcessFault, Stop, StopSignal};

const STOP: KindInfo = KindInfo::new(
    "stop",
    Capability::Shutdown,
    "The program is asked to shut down (SIGTERM), killed if it outlasts `grace`, and restarted after being down for `for`.",
);

choices! {
    enum Signal {
        /// What Kubernetes, Docker and systemd send by default.
        Term = "SIGTERM",
        /// PostgreSQL's fast shutdown.
        Int = "SIGINT",
        /// nginx's graceful shutdown.
        Quit = "SIGQUIT",
    }
}

keys! {
    struct Keys in "[[fault]]" {
        /// stop: the signal that asks the program to shut down. If it is left out on Compose, the container's `stop_signal` or `STOPSIGNAL` comes first.
        signal: Signal, default "SIGTERM";
        /// stop: how long the program may take to exit before it gets SIGKILL.
        grace: Duration = Kind::duration(1, HOUR), default "30s";
        /// stop: restarts the victims one at a time, each this long after the one before is ready. Default: all at once.
        rolling: Option<Duration> = Kind::duration(0, HOUR);
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct GracefulStop(Stop);

impl FaultFamily for GracefulStop {
    const KINDS: &[KindInfo] = &[STOP];
    const KEYS: &[Key] = Keys::SECTION.keys;
    const INSTEAD: &[Word] = &[(
        "rolling-restart",
        "use `stop` with `pick = \"all\"` and `rolling = \"1s\"`",
    )];

    fn parse(fault: &FaultTable<'_>, diagnostics: &mut Diagnostics) -> Option<Self> {
        let Keys {
            signal,
            grace,
            rolling,
        } = Keys::read(fault, diagnostics)?;
        let has_one_victim = fault
            .selector
            .is_some_and(|selector| selector.pick.victim_count(selector.among.len()) == 1);
        if has_one_victim {
            fault.refuse(
                &["rolling"],
                "there is only one victim: name several in `program`, and add `pick = \"all\"`",
                diagnostics,
            );
        }
        let signal = match signal {
            Signal::Term => StopSignal::Term,
            Signal::Int => StopSignal::Int,
            Signal::Quit => StopSignal::Quit,
        };
        // A container can declare its own stop signal, which applies unless the fault names one.
        let may_have_own_signal = fault
            .service
            .is_none_or(tally_config::Service::has_own_stop_signal);
        Some(Self(Stop {
            prefers_own_signal: may_have_own_signal && !fault.has("signal"),
            signal,
            grace,
            rolling,
        }))
    }
}

impl FaultAction for GracefulStop {
    fn info(&self) -> KindInfo {
        STOP
    }

    fn primitive(&self) -> Option<Primitive> {
        Some(Primitive::Process(ProcessFault::Stop(self.0)))
    }

    fn details(&self) -> String {
        let rolling = self
            .0
            .rolling
            .map(|pause| format!(", one at a time, {} apart", format_duration(pause)));
        let signal = if self.0.prefers_own_signal {
            "its stop signal"
        } else {
            self.0.signal.name()
        };
        format!(
            "{signal}, SIGKILL after {}{}",
            format_duration(self.0.grace),
            rolling.unwrap_or_default()
        )
    }
}
