//! The laws on knowing an item by its mark: data of an earlier run, another client at work, loops, pages, reused ids, and refusals
//! in the body of a 200.
//!
//! No verdict is wrong, and at most 2 % of the correct services whose items have a mark are undecided.

mod known;
mod notes;

use std::ops::Range;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use tally_output::Exit;

use super::case::pick;
use super::{seeds, verdict};
use crate::run::verdicts::census::Census;
use notes::Notes;

/// Every write is redirected to a page with the body of a success, and only this field, which is not sent, says where.
const REFUSING_REDIRECT: (&str, &str) = ("page", "\"/notes/sign-in\"");
const REFUSALS: [(&str, &str); 4] = [
    ("ok", "false"),
    ("result", "\"queue full\""),
    ("code", "17"),
    REFUSING_REDIRECT,
];
const SECOND: u64 = 1_000_000_000;
const LIFETIMES: [u64; 4] = [SECOND / 2, 3 * SECOND / 2, 3 * SECOND, u64::MAX];
const ITERATIONS: u32 = 14;

/// What an iteration does after it has created a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flow {
    Nothing,
    UpdatesAndDeletes,
    /// Sends a colour with each title, which is often the one that the note has.
    Recolours,
    /// Adds lines to the note, in a loop.
    Appends,
    /// The same, and then it may remove the last line.
    AppendsAndRemoves,
    /// Adds three lines in a loop. The check only wants so many lines, and so holds from one of the passes on.
    Counts {
        least: usize,
    },
    /// Adds lines until the service says that the note is full. Those of the load hold more than those of the rehearsal.
    Fills,
    /// Creates further notes, in a loop.
    CreatesMore,
    /// Creates a blue note after the red one, in a step of its own or as the second pass of one.
    CreatesBlue {
        is_loop: bool,
    },
    DeletesAndCreates,
    /// Creates a note and perhaps deletes it, in a loop.
    Churns,
}

/// What the writes send as their titles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Title {
    /// A mark for each write.
    Text,
    /// One mark for all writes of an iteration.
    Id,
    /// That mark, and a number for each write.
    NumberedId,
    /// The route and `n`, as every run sends them.
    Number,
    /// A random text that is too short for a mark, and so the same in every run.
    Short,
    Plain,
}

/// What names a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Key {
    Uuid,
    Number,
    /// The service takes its highest id plus one, and so reuses ids.
    Serial,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    Title,
    Status,
    /// Seeks the value from which the key is made, which the reply repeats even for a missing note.
    Echo(&'static str),
    /// The titles of this many notes, from the newest or the oldest on.
    Page(usize, bool),
    /// Those of the load among this many notes in the order of a hash, and a cursor if there are more.
    FilteredPage(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Defect {
    /// The crash undoes this many changes.
    RollsBack(usize),
    /// It leaves only the last line of each note.
    KeepsLastLine,
    StoresNothing,
    StoresNothingUnderLoad,
    /// It loses everything, and then serves the same page for any id.
    AnswersAnything,
    /// The crash brings the deleted notes back as they were created.
    Revives,
    /// It always stores another title for the notes of this colour.
    Garbles(&'static str),
    /// Under load, the removal of a line also takes the others that were added, or the whole note.
    RemovesMore {
        takes_note: bool,
    },
}

/// Each iteration signs in, in a step. Once its session has ended, the service shows no note to it.
#[derive(Clone, Copy, Debug)]
struct Sessions {
    /// In nanoseconds. Nothing announces it.
    lifetime: u64,
    /// Otherwise a step captures a token.
    is_cookie: bool,
    end_with_crash: bool,
    /// A note is shown only to the session that created it.
    are_private: bool,
}

impl Sessions {
    const LASTING: Self = Self {
        lifetime: u64::MAX,
        is_cookie: false,
        end_with_crash: false,
        are_private: false,
    };

    fn draw(number: u64) -> Self {
        Self {
            lifetime: LIFETIMES[number as usize % 4],
            is_cookie: number & 4 != 0,
            end_with_crash: number & 8 != 0,
            are_private: number & 16 != 0,
        }
    }
}

#[derive(Clone, Debug)]
struct Shape {
    seed: u64,
    flow: Flow,
    key: Key,
    check: Check,
    title: Title,
    has_earlier_run: bool,
    has_other_client: bool,
    /// Each creation sends `n`, and the service answers a known one with the id of that note, and stores nothing.
    has_idempotency_keys: bool,
    sessions: Option<Sessions>,
    /// Some writes are not stored, and their 200 has this field in place of that of a success; see [`REFUSING_REDIRECT`].
    refusal: Option<(&'static str, &'static str)>,
    /// After the load, every third read of a burst gets an error in a 200.
    has_busy_reads: bool,
    /// How many requests of the load come before the crash.
    crash: u32,
    /// The next one takes effect, but gets no response. Otherwise the service is back before it.
    has_victim: bool,
    /// That victim is refused with a 429 instead, and has no effect.
    refuses_victim: bool,
    defect: Option<Defect>,
}

impl Shape {
    fn draw(seed: u64) -> Self {
        use Flow::{Appends, Churns, CreatesMore, DeletesAndCreates, Nothing, Recolours, UpdatesAndDeletes};
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let is_loop = random.random();
        let flow = pick(
            random,
            &[
                Nothing,
                UpdatesAndDeletes,
                Recolours,
                Appends,
                Flow::AppendsAndRemoves,
                CreatesMore,
                Flow::CreatesBlue { is_loop },
                DeletesAndCreates,
                Churns,
            ],
        );
        let key = match pick(random, &[Key::Uuid, Key::Number, Key::Serial, Key::Serial]) {
            // An iteration has only one number.
            Key::Number
                if matches!(
                    flow,
                    CreatesMore | Flow::CreatesBlue { .. } | DeletesAndCreates | Churns
                ) =>
            {
                Key::Uuid
            }
            key => key,
        };
        let page = Check::Page(pick(random, &[5, 9, 1_000]), random.random());
        let page = pick(random, &[page, page, Check::FilteredPage(20)]);
        let check = pick(random, &[Check::Title, Check::Title, Check::Status, page]);
        let rolls_back = Defect::RollsBack(if random.random_bool(0.3) {
            1
        } else {
            random.random_range(2..12)
        });
        let others = [
            Defect::KeepsLastLine,
            Defect::StoresNothing,
            Defect::StoresNothingUnderLoad,
            Defect::AnswersAnything,
            Defect::Revives,
            Defect::Garbles(pick(random, &["red", "blue"])),
            Defect::RemovesMore {
                takes_note: random.random(),
            },
        ];
        let defect = match pick(random, &others) {
            // Such a check does not ask for the title.
            Defect::Garbles(_) if check == Check::Status => rolls_back,
            other => pick(random, &[rolls_back, other]),
        };
        let shape = Self {
            seed,
            flow,
            key,
            check,
            title: match check {
                Check::Page(..) | Check::FilteredPage(_) => Title::Text,
                _ if random.random_bool(0.7) => Title::Text,
                // Nothing can show that one of two equal lines is lost.
                _ if matches!(flow, Appends | Flow::AppendsAndRemoves) => Title::Text,
                _ => pick(
                    random,
                    &[
                        Title::Id,
                        Title::NumberedId,
                        Title::Number,
                        Title::Short,
                        Title::Plain,
                    ],
                ),
            },
            // Nothing tells a filtered page from a listing if it has its cursor from the start.
            has_earlier_run: random.random_bool(0.4) && !matches!(check, Check::FilteredPage(_)),
            has_other_client: random.random_bool(0.4),
            has_idempotency_keys: key == Key::Serial && flow == Nothing && seed.is_multiple_of(3),
            sessions: (seed % 8 == 5).then(|| Sessions::draw(seed / 8)),
            refusal: (matches!(flow, Nothing | UpdatesAndDeletes | Recolours) && random.random_bool(0.25))
                .then(|| pick(random, &REFUSALS)),
            has_busy_reads: check != Check::Status && random.random_bool(0.15),
            has_victim: random.random_bool(0.7),
            refuses_victim: seed % 4 == 3,
            crash: random.random_range(8..ITERATIONS - 1),
            defect: random.random_bool(0.5).then_some(defect),
        };
        if shape.flow == Appends && shape.check == Check::Title && random.random() {
            let least = random.random_range(2..=4);
            let flow = pick(
                random,
                &[Flow::Counts { least }, Flow::Counts { least }, Flow::Fills],
            );
            return Self { flow, ..shape };
        }
        shape.sometimes_echoing()
    }

    fn sometimes_echoing(self) -> Self {
        let sources = ["id", "uuid", "text(12)"];
        match (self.key, self.check, self.flow) {
            (Key::Uuid, Check::Status, Flow::Nothing | Flow::Recolours | Flow::Appends)
                if self.seed % 2 == 1 =>
            {
                Self {
                    check: Check::Echo(sources[self.seed as usize % 3]),
                    ..self
                }
            }
            _ => self,
        }
    }

    fn text(&self) -> String {
        let write = |route: &str, keys: &str| {
            let value = match self.title {
                Title::Text => "{{ text(12) }}".to_owned(),
                Title::Id => "{{ id }}".to_owned(),
                Title::NumberedId => "{{ id }}-{{ random(100000, 999999) }}".to_owned(),
                Title::Number => format!("{}-{{{{ n }}}}", &route[..6]),
                Title::Short => "{{ text(8) }}".to_owned(),
                Title::Plain => "plain".to_owned(),
            };
            let colour = if self.flow == Flow::Recolours {
                "{{ choice('red', 'blue') }}"
            } else {
                "red"
            };
            format!(
                "[[load.steps]]\neffect = 'write'\nset.title = '{value}'\nset.colour = \"{colour}\"\n\
                 request = 'POST /{route}/{{{{ title }}}}/{{{{ colour }}}}'\n{keys}\n"
            )
        };
        let create = |keys: &str| match self.key {
            Key::Uuid if let Check::Echo(source) = self.check => write(
                "create/{{ key }}",
                &format!("set.base = '{{{{ {source} }}}}'\nset.key = 'note-{{{{ base }}}}'"),
            ),
            Key::Uuid => write("create/{{ key }}", &format!("set.key = '{{{{ uuid }}}}'\n{keys}")),
            Key::Number => write("create/{{ key }}", "set.key = '{{ n }}'"),
            Key::Serial if self.has_idempotency_keys => {
                write("create/once-{{ n }}", "capture.key = \"json('$.id')\"")
            }
            Key::Serial => write("create/-", &format!("capture.key = \"json('$.id')\"\n{keys}")),
        };
        let delete = "[[load.steps]]\neffect = 'delete'\nchance = 0.4\nrequest = 'POST /delete/{{ key }}'\n";
        let first = match self.flow {
            Flow::CreatesBlue { is_loop: true } => {
                create("").replace("set.colour = \"red\"", "each.colour = ['red', 'blue']")
            }
            _ => create(""),
        };
        let rest = match self.flow {
            Flow::Nothing | Flow::CreatesBlue { is_loop: true } => String::new(),
            Flow::CreatesBlue { is_loop: false } => create("").replace("\"red\"", "'blue'"),
            Flow::UpdatesAndDeletes => write("update/{{ key }}", "chance = 0.6") + delete,
            Flow::Recolours => write("update/{{ key }}", ""),
            Flow::Appends => write("append/{{ key }}", "repeat = '1..3'"),
            Flow::Counts { .. } => write("append/{{ key }}", "repeat = 3"),
            Flow::Fills => write("append/{{ key }}", "repeat = 9\nuntil = \"json('$.room') == 0\""),
            Flow::AppendsAndRemoves => {
                write("append/{{ key }}", "repeat = '1..3'")
                    + &delete.replace("delete/{{ key }}", "remove/{{ key }}/{{ title }}")
            }
            Flow::CreatesMore => create("repeat = '1..3'"),
            Flow::DeletesAndCreates => delete.to_owned() + &create(""),
            Flow::Churns => {
                let inner = (create("") + delete).replace("[[load.steps]]", "[[load.steps.steps]]");
                format!("[[load.steps]]\nrepeat = '1..3'\n{inner}")
            }
        };
        // A step without an `effect` can be refused too.
        let is_undeclared = self.refusal.is_some() && self.defect.is_none() && self.seed % 3 == 2;
        let mut steps = first + &rest.replacen("effect = 'write'\n", "", usize::from(is_undeclared));
        if self.refusal == Some(REFUSING_REDIRECT) {
            steps = steps.replace(
                "[[load.steps]]\n",
                "[[load.steps]]\nredirects = 1\ncheck = \"body contains 'stored'\"\n",
            );
        }
        let sign_in = match self.sessions {
            Some(Sessions { is_cookie: true, .. }) => "[[load.steps]]\nrequest = 'POST /token'\n",
            Some(_) => {
                "headers.authorization = '{{ token }}'\n[[load.steps]]\nrequest = 'POST /token'\ncapture.token = 'body'\n"
            }
            None => "",
        };
        steps.insert_str(0, sign_in);
        let (path, that) = match self.check {
            Check::Title if let Flow::Counts { least } = self.flow => {
                ("/note/{{ key }}", &*format!("json('$.count') >= {least}"))
            }
            Check::Title if self.flow == Flow::Fills => ("/note/{{ key }}", "json('$.room') == 0"),
            Check::Title => (
                "/note/{{ key }}",
                "json('$.lines[*]') contains title && json('$.colour') == colour",
            ),
            Check::Status => ("/note/{{ key }}", "status == 200"),
            Check::Echo("id") => ("/note/{{ key }}", "body contains id"),
            Check::Echo(_) => ("/note/{{ key }}", "body contains base"),
            Check::FilteredPage(_) => ("/list", "json('$.items[*]') contains title"),
            Check::Page(..) => ("/list", "json('$[*]') contains title"),
        };
        format!(
            "version = 1\nname = 'shape'\nseed = {}\nphases = {{ warmup = '0s', measure = '2s', drain = '1s' }}\n\
             [target]\ncommand = ['notes', '{{{{ port }}}}']\n[[load]]\nname = 'notes'\nrate = '10/s'\n{steps}\
             [[check]]\nname = 'kept'\nwhen = 'after'\nrequest = 'GET {path}'\nthat = \"{that}\"\n",
            self.seed
        )
    }

    /// Whether a write that is this request of the load gets the `refusal`. Some services refuse several in a row.
    const fn refuses(&self, request: u32) -> bool {
        if self.seed % 3 == 1 {
            request % 8 >= 4
        } else {
            request % 4 == 1
        }
    }

    /// Whether a correct service should pass.
    const fn is_clear(&self) -> bool {
        let has_marks = matches!(
            (self.title, self.flow),
            (Title::Text, _) | (Title::Id, Flow::Nothing | Flow::CreatesMore)
        );
        let has_marks = has_marks || matches!((self.title, self.check), (Title::NumberedId, Check::Title));
        let sees_all = !matches!((self.flow, self.check), (Flow::AppendsAndRemoves, Check::Status));
        // The check misses the last passes, or the crash may come before the one that it sees.
        let misses_passes = matches!(self.flow, Flow::Counts { least } if least < 4 || self.has_victim)
            || (matches!(self.flow, Flow::Fills) && self.has_victim);
        has_marks
            && !misses_passes
            && sees_all
            && self.refusal.is_none()
            && self.sessions.is_none()
            && !(self.has_idempotency_keys && self.has_earlier_run)
            && !matches!(
                self.check,
                Check::Page(..1_000, _) | Check::FilteredPage(_) | Check::Echo(_)
            )
    }
}

fn assert_true_verdicts(range: Range<u64>) {
    let (mut wrong, mut undecided, mut missed) = (Vec::new(), Vec::new(), Vec::new());
    let (mut correct, mut broken) = (0, 0);
    for shape in range.clone().map(Shape::draw) {
        let notes = Notes::of(&shape);
        if shape.has_earlier_run {
            notes.run("earlier-1", None);
        }
        let report = notes.run("later-1", shape.defect);
        let (exit, is_harmed) = (verdict(&report), notes.is_harmed());
        let is_correct = shape.is_clear() && shape.defect.is_none();
        // What never works cannot be told from a mistake in the check, nor a page for any id from a proxy in the way.
        let is_broken = shape.is_clear()
            && is_harmed
            && !matches!(
                shape.defect,
                Some(Defect::StoresNothing | Defect::AnswersAnything | Defect::Garbles(_))
            );
        correct += usize::from(is_correct);
        broken += usize::from(is_broken);
        let list = match exit {
            Exit::Pass if !is_harmed => continue,
            Exit::Unsafe if is_harmed => continue,
            Exit::Inconclusive if is_correct => &mut undecided,
            Exit::Inconclusive if is_broken => &mut missed,
            Exit::Inconclusive => continue,
            _ => &mut wrong,
        };
        list.push(shape.seed);
        if list.len() <= 10 {
            let doubt = report.doubts().last().map(|doubt| &doubt.cause);
            let example = report.wrong.examples.iter().chain(&report.lost.examples).next();
            println!(
                "{exit:?} for {shape:?}\n  {doubt:?} {:?}",
                example.map(|example| &example.detail)
            );
        }
    }

    println!(
        "seeds {range:?}: {} wrong; with a mark, {} of {correct} correct and {} of {broken} broken services undecided",
        wrong.len(),
        undecided.len(),
        missed.len()
    );
    assert_eq!(wrong, [0_u64; 0], "the seeds with a wrong verdict");
    assert!(undecided.len() * 50 <= correct, "{undecided:?}");
    assert!(missed.len() * 10 <= broken, "{missed:?}");
}

#[test]
fn generated_shapes_get_their_true_verdict() {
    let _census = Census::begin("shapes");
    assert_true_verdicts(seeds(0..150));
}

/// Old tokens hide a deleted note that is back, and the note of an earlier run.
#[test]
fn rare_shapes_get_their_true_verdict() {
    for seed in [2_677, 6_581, 15_221] {
        assert_true_verdicts(seed..seed + 1);
    }
}

#[test]
#[ignore = "long: run with --ignored"]
fn further_shapes_get_their_true_verdict() {
    assert_true_verdicts(150..800);
}
