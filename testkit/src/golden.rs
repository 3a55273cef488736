//! Golden files: committed files that a test compares with what the code produces.
//!
//! `make regenerate` runs the tests whose names start with `golden_`, with `STRONGROOM_REGENERATE`
//! set, which makes them update their files. A comparison panics in any other test, so that command
//! can't miss one. See `docs/internals/fixtures.md`.

use std::{
    env, fs,
    io::ErrorKind,
    path::{Path, PathBuf},
    sync::Mutex,
    thread,
};

/// What a run may write, in ascending order.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Mode {
    /// Nothing.
    Check,
    /// Everything but the existing files of stored formats.
    Regenerate,
    /// Everything.
    OverwriteFormats,
}

impl Mode {
    fn from_environment() -> Self {
        match env::var("STRONGROOM_REGENERATE").as_deref() {
            Err(_) | Ok("") => Self::Check,
            Ok("1") => Self::Regenerate,
            Ok("formats") => Self::OverwriteFormats,
            Ok(other) => panic!("STRONGROOM_REGENERATE must be `1` or `formats`, not `{other}`"),
        }
    }
}

/// Returns whether this run updates golden files.
pub fn is_regenerating() -> bool {
    Mode::from_environment() != Mode::Check
}

/// A golden file. Its path is absolute, or relative to the repository's root.
pub struct Golden {
    path: PathBuf,
    is_stored_format: bool,
    mode: Mode,
}

impl Golden {
    /// A file that `make regenerate` overwrites, such as a generated document.
    pub fn new(path: impl AsRef<Path>) -> Self {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join(path);
        Self { path, is_stored_format: false, mode: Mode::from_environment() }
    }

    /// A file that pins what deployments store or sign. `make regenerate` creates it, but
    /// overwrites or removes it only with `FORMATS=1`.
    pub fn stored_format(path: impl AsRef<Path>) -> Self {
        Self { is_stored_format: true, ..Self::new(path) }
    }

    /// Asserts that the file holds `current`, or updates it.
    #[track_caller]
    pub fn check(&self, current: &str) {
        self.check_with(current, |stored| first_difference(stored, current));
    }

    /// Like [`Self::check`], but ignores what `normalize` removes, such as random IDs.
    #[track_caller]
    pub fn check_normalized(&self, current: &str, normalize: impl Fn(&str) -> String) {
        self.check_with(current, |stored| {
            first_difference(&normalize(stored), &normalize(current))
        });
    }

    /// Like [`Self::check`], for the text between two markers. Tests run concurrently, so all
    /// blocks of a file must belong to the same test.
    #[track_caller]
    pub fn check_block(&self, begin: &str, end: &str, current: &str) {
        let (stored, path) = (self.read().unwrap_or_default(), self.path.display());
        let Some((head, rest)) = stored.split_once(begin) else { panic!("{path} lacks {begin}") };
        let Some((_, tail)) = rest.split_once(end) else { panic!("{path} lacks {end}") };
        self.check(&format!("{head}{begin}{current}{end}{tail}"));
    }

    /// Like [`Self::check`], but `compare` gets the stored text and describes how it is stale. If
    /// it returns `None`, the file stays as it is.
    #[track_caller]
    pub fn check_with(&self, current: &str, compare: impl FnOnce(&str) -> Option<String>) {
        assert_test_name();
        let difference = match self.read() {
            Some(stored) => compare(&stored),
            None => Some("the file is missing".to_owned()),
        };
        if let Some(difference) = difference {
            self.assert_writable(&difference);
            self.record(|| current);
        }
    }

    /// Asserts that the file doesn't exist, or removes it.
    #[track_caller]
    pub fn check_absent(&self) {
        assert_test_name();
        if self.path.exists() {
            self.assert_writable("nothing produces the file anymore");
            fs::remove_file(&self.path).unwrap();
        }
    }

    /// Writes `contents` if this run may, and compares nothing. It is for inputs, such as fuzz
    /// seeds, which some test must reject once they are stale.
    pub fn record<C: AsRef<[u8]>>(&self, contents: impl FnOnce() -> C) {
        /// Several threads may record the same seed.
        static WRITING: Mutex<()> = Mutex::new(());
        if self.is_writable() {
            let contents = contents();
            let _guard = WRITING.lock();
            // A new modification time would make Cargo rebuild whatever includes the file.
            if !fs::read(&self.path).is_ok_and(|stored| stored == contents.as_ref()) {
                fs::create_dir_all(self.path.parent().unwrap()).unwrap();
                fs::write(&self.path, contents).unwrap();
            }
        }
    }

    /// Returns the stored text, or `None` if the file is missing.
    pub fn read(&self) -> Option<String> {
        match fs::read_to_string(&self.path) {
            Ok(text) => Some(text),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => panic!("can't read {}: {error}", self.path.display()),
        }
    }

    fn is_protected(&self) -> bool {
        self.is_stored_format && self.path.exists()
    }

    fn is_writable(&self) -> bool {
        self.mode >= if self.is_protected() { Mode::OverwriteFormats } else { Mode::Regenerate }
    }

    #[track_caller]
    fn assert_writable(&self, difference: &str) {
        let advice = if self.is_protected() {
            "This changes a stored format (docs/internals/protocol-versions.md). If that is \
             intended, run `make regenerate FORMATS=1`"
        } else {
            "Run `make regenerate`"
        };
        let path = self.path.display();
        assert!(
            self.is_writable(),
            "{path} is stale: {difference}\n{advice}, and review the diff."
        );
    }
}

/// The test harness names each test's thread after the test.
#[track_caller]
fn assert_test_name() {
    let thread = thread::current();
    let test = thread.name().unwrap_or("an unnamed thread");
    assert!(
        test.rsplit("::").next().is_some_and(|name| name.starts_with("golden_")),
        "`make regenerate` wouldn't run {test}: check golden files on the thread of a test whose \
         name starts with `golden_`"
    );
}

fn first_difference(stored: &str, current: &str) -> Option<String> {
    let [old, new] = [stored, current].map(|text| text.split('\n'));
    let equal = old.clone().zip(new.clone()).take_while(|(old, new)| old == new).count();
    let [old, new] = [old, new].map(|mut lines| lines.nth(equal).unwrap_or("(end of file)"));
    (stored != current).then(|| format!("line {} differs\n- {old}\n+ {new}", equal + 1))
}

#[cfg(test)]
mod tests {
    use std::{env, fs, panic::catch_unwind, process};

    use super::{Golden, Mode};

    /// Runs `action` on a file, and returns whether it passed and what the file then holds.
    fn outcome(
        golden: &Golden,
        stored: Option<&str>,
        action: fn(&Golden),
    ) -> (bool, Option<String>) {
        if let Some(stored) = stored {
            fs::write(&golden.path, stored).unwrap();
        }
        let outcome = (catch_unwind(|| action(golden)).is_ok(), golden.read());
        let _ = fs::remove_file(&golden.path);
        outcome
    }

    #[test]
    fn golden_files_change_only_if_they_are_stale_and_the_mode_allows_it() {
        let path = env::temp_dir().join(format!("strongroom-golden-{}", process::id()));
        for (mode, is_stored_format, creates, overwrites) in [
            (Mode::Check, false, false, false),
            (Mode::Check, true, false, false),
            (Mode::Regenerate, false, true, true),
            (Mode::Regenerate, true, true, false),
            (Mode::OverwriteFormats, false, true, true),
            (Mode::OverwriteFormats, true, true, true),
        ] {
            let golden = Golden { path: path.clone(), is_stored_format, mode };
            let created = outcome(&golden, None, |file| file.check("new"));
            assert_eq!(created, (creates, creates.then(|| "new".to_owned())));

            let run = |action| outcome(&golden, Some("<old>"), action);
            let old = Some("<old>".to_owned());
            let after = if overwrites { Some("<new>".to_owned()) } else { old.clone() };
            assert_eq!(run(|file| file.check("<new>")), (overwrites, after.clone()));
            assert_eq!(run(|file| file.check_block("<", ">", "new")), (overwrites, after.clone()));
            assert_eq!(run(|file| file.record(|| "<new>")), (true, after));
            assert_eq!(run(|file| file.check("<old>\n")).0, overwrites);
            let equivalent = run(|file| file.check_normalized("<OLD>", str::to_lowercase));
            assert_eq!(equivalent, (true, old.clone()));
            assert_eq!(run(Golden::check_absent), (overwrites, old.filter(|_| !overwrites)));
        }
    }

    #[test]
    #[should_panic(expected = "starts with `golden_`")]
    fn a_test_that_regeneration_would_miss_fails() {
        Golden::new("Cargo.toml").check_with("", |_| None);
    }
}
