//! Draws a small API, a flow on it and a defect, and writes the experiment that a user would.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::damage::Damage;

/// What a rename appends to the name of an item.
pub(super) const RENAMED: &str = "-renamed";

/// The header by which the API knows the requests of a [`Rival`].
pub(super) const RIVAL_HEADER: &str = "x-rival";
/// A header that names a new item, in place of the path.
pub(super) const NAME_HEADER: &str = "x-name";
const SECOND_NAMED_WRITE: &str =
    "effect = 'write'\nset.name = '{{ id }}-second'\nrequest = 'PUT /create/{{ name }}/1'\n";

/// Other names for the API's paths and fields, which suggest something else than they are.
pub(super) const OTHER_PATHS: [(&str, &str); 6] = [
    (" /create/", " /query/"),
    (" /item/", " /remove/"),
    (" /search/", " /insert/"),
    (" /delete/", " /get/"),
    (" /list", " /authorize"),
    (" /login", " /visits"),
];
pub(super) const OTHER_FIELDS: [(&str, &str); 7] = [
    ("name", "password"),
    ("total", "count"),
    ("hits", "rows"),
    ("items", "errors"),
    ("token", "colour"),
    ("state", "status"),
    ("is_deleted", "exists"),
];

/// How the check finds an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Read {
    ById,
    /// By id, and it looks only at the status.
    StatusOnly,
    SearchByPost,
    /// In the first page of a listing.
    Listing {
        page: usize,
        is_newest_first: bool,
    },
}

/// When a new item can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delay {
    None,
    /// The write and the first reads get 202.
    Accepted {
        is_polled: bool,
    },
    /// Every change takes a while to appear.
    Eventual,
    /// The changes of the load are applied in order, and take this many milliseconds each.
    Backlog(u64),
}

/// What a request with an expired token gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    Denies,
    /// Reads find nothing.
    Hides,
    /// The read of an item ends at the sign-in page, which has this status.
    Redirects(u16),
}

/// How an item says that it is paid or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marks {
    Flags,
    /// A flag is missing until it is set.
    SparseFlags,
    /// One field is `new`, `paid` or `deleted`.
    State,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    pub(super) has_effect: bool,
    pub(super) is_optional: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    /// The crash undoes everything.
    LosesAll,
    /// It undoes this many of the latest changes.
    LosesLatest(usize),
    RevertsUpdates,
    Resurrects,
    /// Deleted items return as they were created.
    ResurrectsAsNew,
    Empties,
    IgnoresUpdates,
    IgnoresDeletes,
    StoresNothing,
    /// Each creation whose number is a multiple of this one removes the newest item, and gets its id.
    Replaces(usize),
    /// The second write of an iteration removes the item of the first.
    RemovesSibling,
    /// Under load, a rename leaves the item under its old name too.
    KeepsOldNames,
    /// After the load, the first read of every third item misses it.
    MissesOnce,
    /// After the load, one read in so many finds nothing.
    MissesSomeReads(u32),
    /// After the load, every read gets 500.
    FailsReads,
    /// The same for the items from before the crash.
    FailsOldReads,
    /// The same for every other request, so that each write is found in the end.
    FailsSomeReads,
}

/// What becomes of the request that meets the crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victim {
    Refused,
    Dropped,
    Applied,
}

/// What else creates items in the same collection. They get the ids of deleted and lost ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rival {
    /// A second load.
    Unchecked,
    /// A second load that captures its ids, and has the same check.
    Checked,
    /// The next step of the same load, which captures nothing. Its item has a name of its own.
    Step,
    /// The same, but with the name of the iteration's item.
    LookAlikeStep,
    /// Such a step after the delete.
    LastStep { has_same_line: bool },
    /// The next step, or that after the delete, which declares a write. The check then reads its item in place of the first.
    SecondWrite,
}

/// What the second item of an iteration shares with the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sibling {
    Unrelated,
    /// Its key begins with that of the first.
    LongerKey,
    /// The key of the first begins with its own.
    ShorterKey,
    /// Both get the value that the check compares.
    SameValue,
}

impl Sibling {
    /// The keys of the first and of the second item.
    fn keys(self) -> [&'static str; 2] {
        match self {
            Self::Unrelated => ["{{ id }}", "{{ uuid }}"],
            Self::LongerKey => ["{{ id }}", "{{ id }}-second"],
            Self::ShorterKey => ["{{ id }}-first", "{{ id }}"],
            Self::SameValue => ["{{ id }}-first", "{{ id }}-second"],
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) seed: u64,
    /// Before the load.
    pub(super) is_rehearsed: bool,
    /// Only the load can create items, so no rehearsal shows anything.
    pub(super) refuses_extra_writes: bool,
    pub(super) has_server_ids: bool,
    /// A new item gets the id of a deleted one, if there is one.
    pub(super) reuses_ids: bool,
    pub(super) rival: Option<Rival>,
    /// The check always asks for the name that the last step gives, and so finds nothing before that step.
    pub(super) reads_last_name: bool,
    /// The request for the second item does not name the first.
    pub(super) sibling: Option<Sibling>,
    /// After a rename, the old name still finds the item for a moment.
    pub(super) is_old_name_slow: bool,
    pub(super) read: Read,
    pub(super) delay: Delay,
    pub(super) login: Option<Login>,
    /// Every request with a multiple of this number gets 429.
    pub(super) rate_limit: Option<u32>,
    /// A missing item gets 403.
    pub(super) denies_missing: bool,
    /// A search by POST follows the creation.
    pub(super) searches: bool,
    /// Sends a new price, which the check may compare.
    pub(super) price: Option<Step>,
    pub(super) checks_price: bool,
    /// Marks the item as paid, which the check demands.
    pub(super) pay: Option<Step>,
    pub(super) delete: Option<Step>,
    pub(super) is_delete_soft: bool,
    /// Gives the item another name, by which the check reads it.
    pub(super) rename: Option<Step>,
    /// The check of a search begins with its total, which a missing item has too.
    pub(super) checks_total: bool,
    pub(super) marks: Marks,
    /// A second load searches, and the check does not say that it is about the first.
    pub(super) has_search_load: bool,
    /// After the crash, everything gets 404 for longer than `within`.
    pub(super) is_slow_to_route: bool,
    /// After the crash, the older items are missing for less than `within`.
    pub(super) is_slow_to_load: bool,
    /// The newest writes are also read back before the load ends.
    pub(super) reads_early: bool,
    /// A flow of one request is written as a step.
    pub(super) prefers_steps: bool,
    /// Service and experiment use [`OTHER_PATHS`] and [`OTHER_FIELDS`], and another sign-in page.
    pub(super) has_other_names: bool,
    /// Whether a login says for how long its token lasts.
    pub(super) states_lifetime: bool,
    /// The first login of the read-back is so slow that its token lasts for only this many requests.
    pub(super) slow_login: Option<u64>,
    /// Further keys of the check.
    pub(super) check_keys: &'static str,
    pub(super) iterations: u32,
    /// When the crash comes: the number of an iteration, and how many requests pass after its start.
    pub(super) crash: (u32, u32),
    pub(super) victim: Victim,
    pub(super) defect: Option<Defect>,
    pub(super) damage: Option<Damage>,
}

pub(super) fn pick<T: Copy>(random: &mut ChaCha8Rng, all: &[T]) -> T {
    all[random.random_range(0..all.len())]
}

fn draw_defect(random: &mut ChaCha8Rng) -> Defect {
    let latest = Defect::LosesLatest(random.random_range(1..6));
    pick(
        random,
        &[
            Defect::LosesAll,
            latest,
            latest,
            Defect::RevertsUpdates,
            Defect::Resurrects,
            Defect::ResurrectsAsNew,
            Defect::Empties,
            Defect::IgnoresUpdates,
            Defect::IgnoresDeletes,
            Defect::StoresNothing,
        ],
    )
}

impl Case {
    pub(super) fn draw(seed: u64) -> Self {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let has_steps = random.random_bool(0.8);
        let mut step = |share: f64, optional: f64| {
            let step = Step {
                has_effect: random.random_bool(0.65),
                is_optional: random.random_bool(optional),
            };
            (has_steps && random.random_bool(share)).then_some(step)
        };
        let (price, pay, delete) = (step(0.5, 0.4), step(0.3, 0.3), step(0.5, 1.0));

        let listing = Read::Listing {
            page: pick(random, &[3, 5, 8, 1_000, 1_000, 1_000]),
            is_newest_first: random.random(),
        };
        let read = pick(
            random,
            &[
                Read::ById,
                Read::ById,
                Read::ById,
                Read::SearchByPost,
                Read::SearchByPost,
                listing,
                listing,
                Read::StatusOnly,
            ],
        );
        let accepted = Delay::Accepted {
            is_polled: has_steps && random.random(),
        };
        let defect = draw_defect(random);

        let iterations = random.random_range(10..16);
        let mut case = Self {
            seed,
            is_rehearsed: true,
            refuses_extra_writes: false,
            has_server_ids: random.random(),
            read,
            delay: pick(
                random,
                &[Delay::None, Delay::None, Delay::None, accepted, Delay::Eventual],
            ),
            login: (has_steps && random.random_bool(0.3))
                .then(|| pick(random, &[Login::Denies, Login::Hides])),
            rate_limit: random.random_bool(0.2).then(|| random.random_range(15..40)),
            denies_missing: random.random_bool(0.1),
            searches: has_steps && random.random_bool(0.4),
            price,
            checks_price: price.is_some() && random.random_bool(0.85),
            pay,
            delete,
            is_delete_soft: random.random(),
            has_search_load: !has_steps && random.random_bool(0.15),
            is_slow_to_route: random.random_bool(0.1),
            iterations,
            crash: (random.random_range(6..iterations - 1), random.random_range(0..5)),
            victim: pick(random, &[Victim::Refused, Victim::Dropped, Victim::Applied]),
            defect: random.random_bool(0.6).then_some(defect),
            marks: pick(random, &[Marks::Flags, Marks::SparseFlags, Marks::State]),
            checks_total: random.random_bool(0.3),
            reuses_ids: false,
            rival: None,
            reads_last_name: false,
            sibling: None,
            is_old_name_slow: false,
            rename: None,
            is_slow_to_load: false,
            reads_early: false,
            prefers_steps: false,
            has_other_names: false,
            states_lifetime: seed % 4 >= 2,
            slow_login: None,
            damage: None,
            check_keys: "",
        };

        case.has_search_load &= !case.has_server_ids;
        let has_own_name = !case.has_server_ids && !matches!(read, Read::Listing { .. });
        if has_steps && has_own_name && delete.is_none() && random.random_bool(0.5) {
            case.rename = Some(Step {
                has_effect: true,
                is_optional: random.random(),
            });
        }
        if random.random_bool(0.04) {
            case.defect = Some(pick(random, &[Defect::FailsReads, Defect::FailsOldReads]));
        } else if random.random_bool(0.02) {
            case.defect = Some(Defect::FailsSomeReads);
        }
        case.reads_early = random.random();
        case
    }

    pub(super) fn has_steps(&self) -> bool {
        let is_polled = self.delay == Delay::Accepted { is_polled: true };
        is_polled
            || self.prefers_steps
            || self.has_server_ids
            || self.searches
            || (self.rival.is_some() && !self.has_rival_load())
            || self.login.is_some()
            || self.price.or(self.pay).or(self.delete).or(self.rename).is_some()
    }

    pub(super) fn has_rival_load(&self) -> bool {
        matches!(self.rival, Some(Rival::Unchecked | Rival::Checked))
    }

    /// Whether a step changes the name by which Tally has created the item.
    fn has_name_variable(&self) -> bool {
        self.rename.is_some() || (self.rival == Some(Rival::SecondWrite) && !self.has_server_ids)
    }

    pub(super) fn text(&self) -> String {
        let mut text = format!(
            "version = 1\nname = 'case'\nseed = {}\nphases = {{ warmup = '0s', measure = '2s', drain = '3s' }}\n\
             [target]\ncommand = ['shop', '{{{{ port }}}}']\n[[load]]\nname = 'shop'\nrate = '10/s'\n",
            self.seed
        );
        let (create, key) = if self.has_server_ids {
            (
                "request = 'POST /create/{{ id }}/1'\ncapture.item = \"json('$.id')\"",
                "{{ item }}",
            )
        } else {
            ("request = 'PUT /create/{{ id }}/1'", "{{ id }}")
        };
        if self.has_steps() {
            text += &self.steps(create, key);
        } else {
            text += &format!("{create}\n");
        }
        if self.has_search_load {
            text += "[[load]]\nname = 'search'\nrate = '10/s'\nrequest = 'POST /search/{{ id }}'\n";
        }
        if let Some(rival) = self.rival.filter(|_| self.has_rival_load()) {
            text += &self.rival_load(rival, create);
        }
        text += &self.check(&match (self.reads_last_name, self.rename) {
            (true, Some(_)) => format!("{key}{RENAMED}"),
            (true, None) => format!("{key}-second"),
            _ if self.has_name_variable() => "{{ name }}".to_owned(),
            _ => key.to_owned(),
        });
        if self.rival == Some(Rival::Unchecked) {
            text += "load = 'shop'\n";
        }
        if self.has_other_names {
            for (path, other) in OTHER_PATHS {
                text = text.replace(path, other);
            }
            for (field, other) in OTHER_FIELDS {
                for end in ["'", "["] {
                    text = text.replace(&format!(".{field}{end}"), &format!(".{other}{end}"));
                }
            }
        }
        text + self.check_keys
    }

    fn rival_load(&self, rival: Rival, create: &str) -> String {
        let mut text = format!("[[load]]\nname = 'rival'\nrate = '10/s'\nheaders.{RIVAL_HEADER} = 'yes'\n");
        let mut request = if rival == Rival::Checked {
            create.to_owned()
        } else {
            without_capture(create).to_owned()
        };
        if self.has_steps() {
            text += "set.price = 1\n[[load.steps]]\nname = 'create'\n";
            if rival == Rival::Checked {
                text += "effect = 'write'\n";
            }
            request = request.replace("/1'", "/{{ price }}'");
        }
        text + &request + "\n"
    }

    fn steps(&self, create: &str, key: &str) -> String {
        if let Some(sibling) = self.sibling {
            return sibling_steps(sibling);
        }
        let mut text = "set.price = 1\n".to_owned();
        if self.has_name_variable() {
            text += "set.name = '{{ id }}'\n";
        }
        if self.login.is_some() {
            text += "headers.token = '{{ token }}'\n[load.login]\nrequest = 'POST /login'\ncapture.token = \"json('$.token')\"\n";
        }
        text += &format!("[[load.steps]]\nname = 'create'\neffect = 'write'\n{create}\n");
        let rival_step = format!("[[load.steps]]\nname = 'rival'\nheaders.{RIVAL_HEADER} = 'yes'\n");
        let uncaptured = without_capture(create);
        text += &match self.rival {
            Some(Rival::Step) => {
                format!("headers.{NAME_HEADER} = '{{{{ id }}}}'\n{rival_step}{uncaptured}\n")
            }
            Some(Rival::LookAlikeStep) => format!("{rival_step}{uncaptured}\n"),
            Some(Rival::SecondWrite) if self.has_server_ids => {
                format!("{rival_step}effect = 'write'\n{create}\n")
            }
            // The id is in the body of the first write only, but the second item shows it too.
            Some(Rival::SecondWrite) if self.delete.is_none() => format!(
                "body = '{{{{ id }}}}'\n{rival_step}headers.{NAME_HEADER} = '{{{{ id }}}}'\n{SECOND_NAMED_WRITE}"
            ),
            _ => String::new(),
        };
        if self.delay == (Delay::Accepted { is_polled: true }) {
            text += &format!(
                "[[load.steps]]\nname = 'poll'\nrequest = 'GET /job/{key}'\nuntil = 'status == 200'\nrepeat = 50\n"
            );
        }
        if self.searches {
            text += &format!("[[load.steps]]\nname = 'search'\nrequest = 'POST /search/{key}'\n");
        }

        let verb = if self.is_delete_soft { "POST" } else { "DELETE" };
        let price =
            format!("set.price = '{{{{ random(1, 50) }}}}'\nrequest = 'PATCH /price/{key}/{{{{ price }}}}'");
        for (name, step, effect, request) in [
            ("price", self.price, "write", price),
            ("pay", self.pay, "write", format!("request = 'POST /pay/{key}'")),
            (
                "rename",
                self.rename,
                "write",
                format!("set.name = '{key}{RENAMED}'\nrequest = 'POST /rename/{key}'"),
            ),
            (
                "delete",
                self.delete,
                "delete",
                format!("request = '{verb} /delete/{key}'"),
            ),
        ] {
            let Some(step) = step else { continue };
            text += &format!("[[load.steps]]\nname = '{name}'\n{request}\n");
            if step.has_effect {
                text += &format!("effect = '{effect}'\n");
            }
            if step.is_optional {
                text += if name == "delete" {
                    "chance = 0.3\n"
                } else {
                    "chance = 0.7\n"
                };
            }
        }
        if self.rival == Some(Rival::SecondWrite) && self.delete.is_some() {
            text += &(rival_step.clone() + SECOND_NAMED_WRITE);
        }
        if let Some(Rival::LastStep { has_same_line }) = self.rival {
            let method = if has_same_line { "POST" } else { "PUT" };
            text += &format!("{rival_step}{}\n", uncaptured.replace("POST", method));
        }

        let name_and_price = match self.rival {
            Some(Rival::Step) => "/unnamed/1'",
            _ => "/{{ id }}/{{ price }}'",
        };
        text.replace("/{{ id }}/1'", name_and_price)
    }

    fn check(&self, key: &str) -> String {
        let compare = |item: &str| {
            let mut that = format!("json('{item}.name') == id");
            that += &match self.marks {
                Marks::Flags => format!(" && json('{item}.is_deleted') == false"),
                Marks::SparseFlags => format!(" && !json('{item}.is_deleted')"),
                Marks::State if self.pay.is_some() => format!(" && json('{item}.state') == 'paid'"),
                Marks::State => format!(" && json('{item}.state') == 'new'"),
            };
            if self.checks_price {
                that += &format!(" && json('{item}.price') == price");
            }
            if self.pay.is_some() && self.marks != Marks::State {
                that += &format!(" && json('{item}.is_paid') == true");
            }
            that
        };
        let (request, that) = match self.read {
            Read::ById => (format!("GET /item/{key}"), compare("$")),
            Read::StatusOnly => (format!("GET /item/{key}"), "status == 200".to_owned()),
            Read::SearchByPost => {
                let total = if self.checks_total {
                    "json('$.total') == 1 && "
                } else {
                    ""
                };
                (
                    format!("POST /search/{key}"),
                    total.to_owned() + &compare("$.hits[0]"),
                )
            }
            Read::Listing { .. } => (
                "GET /list".to_owned(),
                "json('$.items[*].name') contains id".to_owned(),
            ),
        };
        format!("[[check]]\nname = 'kept'\nwhen = 'after'\nrequest = '{request}'\nthat = \"{that}\"\n")
    }

    /// Whether the check reads the fields of an item.
    pub(super) fn reads_fields(&self) -> bool {
        matches!(self.read, Read::ById | Read::SearchByPost)
    }

    /// Whether the experiment is fit to decide: its check can see every declared effect and every loss.
    pub(super) fn is_clear(&self) -> bool {
        let is_declared = |step: Option<Step>| step.is_some_and(|step| step.has_effect);
        let sees_updates = (!is_declared(self.price) || (self.reads_fields() && self.checks_price))
            && (!is_declared(self.pay) || self.reads_fields());
        let is_whole = match self.read {
            Read::Listing { page, .. } => page == 1_000,
            Read::StatusOnly => false,
            Read::ById => !self.denies_missing,
            Read::SearchByPost => true,
        };
        // What never works cannot be told from a mistake in the check.
        let never_works = match self.defect {
            Some(Defect::StoresNothing) => true,
            Some(Defect::IgnoresUpdates) => self.price.or(self.pay).is_some(),
            Some(Defect::IgnoresDeletes) => self.delete.is_some(),
            _ => false,
        };
        // The read-back is over before the deadline, so it cannot show that errors outlast that.
        let is_intermittent = self.defect == Some(Defect::FailsSomeReads);
        sees_updates && is_whole && !never_works && !is_intermittent && !self.has_search_load
    }
}

/// An iteration that writes two items, and does nothing else.
fn sibling_steps(sibling: Sibling) -> String {
    let step = |name: &str, key: &str| {
        let mut text = format!("[[load.steps]]\nname = '{name}'\n");
        if sibling == Sibling::SameValue {
            text += &format!("headers.{NAME_HEADER} = '{{{{ id }}}}'\n");
        }
        text + &SECOND_NAMED_WRITE.replace("{{ id }}-second", key)
    };
    let [first, second] = sibling.keys();
    step("create", first) + &step("rival", second) + &format!("headers.{RIVAL_HEADER} = 'yes'\n")
}

/// The line of a creation that holds its request.
fn without_capture(create: &str) -> &str {
    create.lines().next().unwrap()
}
