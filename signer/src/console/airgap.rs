//! The interactive commands of an air-gapped signer.
//!
//! `strongroom-signer airgap sign` runs an offline signing session: two *custodians* unlock the signer
//! with their passphrases, import the event log from removable media or QR codes, and carry its
//! responses away as QR codes or a file. `strongroom-signer airgap custodians` replaces the custodians,
//! and [`init`] creates the signer. All of them refuse to run while a network interface is up, unless
//! the signer was created with a simulated air gap.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Cursor, Write, stdin, stdout},
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

use clap::Args;
use strongroom_domain::{Timestamp, UserId, policy::Label, signer::OfflineSessionCompleted};
use strongroom_keystore::{HsmConfig, KeyStores};
use strongroom_secrets::{
    IfExists, NoEcho, Sealer, Secret, hd::check_words, terminal_size, write_durably,
};
use strongroom_shards::typing;
use strongroom_signer::{
    airgap::{
        custodians::{
            Custodian, check, known_custodians, new_passphrase, replace_custodians,
            seal_for_custodians, unlock,
        },
        medium,
        network::interfaces_up,
        screen::Screen,
        seed::{self, SeedSource},
    },
    handlers::{OfflineSessionError, SessionAttendees, Signer, SignerParts},
    identity::{ENROLLMENT_FILE, Enrollment, Identity},
    spending_limits::SpendingLimits,
};
use strongroom_transport::{
    blocks::BlockReader,
    codes::{CodeError, Content, Scan, check_size, show, until_enter},
    media::{log_file, responses_file},
};

use super::{now, read_file};
use crate::{BoxError, pinned_genesis};

#[derive(Args)]
pub(crate) struct Arguments {
    /// The signer's data directory
    #[arg(long)]
    data: PathBuf,
    /// The removable medium, or the file on it that `strongroom signer airgap export` wrote
    #[arg(long = "in", value_name = "PATH", required_unless_present = "scan")]
    medium: Option<PathBuf>,
    /// Read QR codes from standard input instead, from a handheld scanner or `zbarcam --raw`
    #[arg(long, conflicts_with = "medium")]
    scan: bool,
    /// Write the responses to a file in this directory, instead of showing QR codes. Media that
    /// leave the host can carry more than you see
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
    /// A file with the keys of `signer.toml`'s `[hsm]` table, without that header, if keys are in an HSM
    #[arg(long, value_name = "FILE")]
    hsm: Option<PathBuf>,
}

#[derive(Args)]
pub(crate) struct CustodiansArguments {
    /// The signer's data directory
    #[arg(long)]
    data: PathBuf,
    /// The user ID of a custodian. Repeat for each one; together they replace the current
    /// custodians
    #[arg(long = "custodian", value_name = "USER", required = true)]
    custodians: Vec<UserId>,
}

/// The time that the custodians typed minus the host's clock, in microseconds, wrapping if
/// negative. This is a static because [`SignerParts::clock`] is a plain function without arguments.
static CLOCK_CORRECTION: AtomicU64 = AtomicU64::new(0);

/// Returns the host's time with the custodians' correction applied.
fn corrected_time() -> Timestamp {
    Timestamp::from_micros(now().micros().wrapping_add(CLOCK_CORRECTION.load(Ordering::Relaxed)))
}

fn require_no_network() -> Result<(), BoxError> {
    let up = interfaces_up()?;
    if up.is_empty() {
        return Ok(());
    }
    let reason = format!(
        "this host has a network ({}): unplug it and turn off wireless, then try again",
        up.join(", ")
    );
    Err(reason.into())
}

/// Fails if the host has a network. If the air gap is simulated, it prints a warning instead.
fn check_air_gap(is_simulated: bool) -> Result<(), BoxError> {
    if !is_simulated {
        return require_no_network();
    }
    let warning = "SIMULATED AIR GAP: this host may have a network. If this signer guards real \
                   funds, stop now.";
    Ok(writeln!(stdout(), "{warning}")?)
}

/// Reads the signer's enrollment, which isn't authenticated until [`open_identity`] accepts it.
pub(super) fn read_enrollment(data: &Path) -> Result<Enrollment, BoxError> {
    let path = data.join(ENROLLMENT_FILE);
    serde_json::from_slice(&read_file(&path)?)
        .map_err(|error| format!("{}: {error}", path.display()).into())
}

/// Decrypts the signer's identity, and fails if it contradicts `enrollment`, which has decided
/// whether the host may have a network.
fn open_identity(
    data: &Path,
    enrollment: &Enrollment,
    passphrase: &Secret,
) -> Result<(Identity, Sealer), BoxError> {
    let (identity, sealer) = Identity::open(data, passphrase)?;
    if !identity.matches(enrollment) {
        let reason = format!(
            "{} doesn't match the signer's sealed identity, so this host was tampered with: \
             power it off, and call a security officer",
            data.join(ENROLLMENT_FILE).display()
        );
        return Err(reason.into());
    }
    Ok((identity, sealer))
}

/// Creates an air-gapped signer that any two of `custodians` can unlock. Without a `source` for its
/// mnemonic, it has none, and its air gap is simulated.
pub(crate) fn init(
    data: &Path,
    name: &str,
    custodians: &[UserId],
    source: Option<SeedSource>,
) -> Result<Enrollment, BoxError> {
    check_air_gap(source.is_none())?;
    let mut input = stdin().lock();
    let mut out = stdout();
    let screen = &mut Screen::new(&mut input, &mut out);
    let custodians = new_custodians(custodians, screen)?;
    let passphrase = new_passphrase();
    let enrollment = if let Some(source) = source {
        let alternate_screen = typing::AlternateScreen::open()?;
        let mnemonic = seed::mnemonic(source, screen)?;
        drop(alternate_screen);
        Identity::create_offline(data, name, &passphrase, &mnemonic)?
    } else {
        Identity::create_simulated(data, name, &passphrase)?
    };
    seal_for_custodians(data, &passphrase, &custodians)?;
    Ok(enrollment)
}

/// Has two current custodians unlock the signer, and replaces the custodians with those in
/// `arguments`.
pub(crate) fn custodians(arguments: &CustodiansArguments) -> Result<(), BoxError> {
    let enrollment = read_enrollment(&arguments.data)?;
    check_air_gap(enrollment.simulated_air_gap)?;
    let mut input = stdin().lock();
    let mut out = stdout();
    let screen = &mut Screen::new(&mut input, &mut out);
    let (first, second) = choose_two_custodians(&arguments.data, screen)?;
    let passphrase = unlock(&arguments.data, &first, &second)?;
    open_identity(&arguments.data, &enrollment, &passphrase)?;
    let successors = new_custodians(&arguments.custodians, screen)?;
    replace_custodians(&arguments.data, &passphrase, &successors)?;
    screen.print_line("From now on only these custodians can unlock this signer.")?;
    screen.print_line(
        "Destroy older copies of its disk, because those before can still unlock them.",
    )?;
    Ok(())
}

/// Prompts each user to choose and confirm a passphrase.
fn new_custodians(ids: &[UserId], screen: &mut Screen<'_>) -> Result<Vec<Custodian>, BoxError> {
    let mut custodians = Vec::new();
    for id in ids {
        let passphrase = prompt_passphrase(screen, &format!("{id}, choose a passphrase, alone:"))?;
        if prompt_passphrase(screen, "Type it again:")? != passphrase {
            return Err(format!("{id} typed two different passphrases: start again").into());
        }
        custodians.push(Custodian { id: *id, passphrase });
    }
    // Fail now, before the custodians write down a mnemonic.
    check(&custodians)?;
    Ok(custodians)
}

fn prompt_passphrase(screen: &mut Screen<'_>, question: &str) -> Result<Secret, BoxError> {
    let hidden_input = NoEcho::input()?;
    let typed = screen.prompt(question)?;
    drop(hidden_input);
    screen.print_line("")?;
    Ok(Secret::new(typed.as_bytes().to_vec()))
}

/// Prompts two custodians to identify themselves and type their passphrases.
fn choose_two_custodians(
    data: &Path,
    screen: &mut Screen<'_>,
) -> Result<(Custodian, Custodian), BoxError> {
    let ids = known_custodians(data)?;
    for (number, id) in (1..).zip(&ids) {
        screen.print_line(&format!("{number}  {id}"))?;
    }
    let first = choose_custodian(&ids, screen, "First custodian, type your number:")?;
    let second = choose_custodian(&ids, screen, "Second custodian, type your number:")?;
    Ok((first, second))
}

fn choose_custodian(
    ids: &[UserId],
    screen: &mut Screen<'_>,
    question: &str,
) -> Result<Custodian, BoxError> {
    let number = screen.prompt(question)?.parse::<usize>().ok();
    let id = number.and_then(|number| ids.get(number.checked_sub(1)?));
    let id = *id.ok_or("no custodian has this number")?;
    Ok(Custodian { id, passphrase: prompt_passphrase(screen, "Your passphrase:")? })
}

/// Runs an offline signing session, from unlocking the signer to handing over its responses.
pub(crate) fn run_session(arguments: &Arguments) -> Result<(), BoxError> {
    let enrollment = read_enrollment(&arguments.data)?;
    check_air_gap(enrollment.simulated_air_gap)?;
    let export =
        arguments.medium.as_deref().map(|path| open_export(path, &enrollment)).transpose()?;
    if let Some(directory) = &arguments.out {
        check_writable(directory, &enrollment).map_err(|error| {
            format!("can't write to {}, so nothing was signed: {error}", directory.display())
        })?;
    }
    let mut input = stdin().lock();
    let mut out = stdout();
    let screen = &mut Screen::new(&mut input, &mut out);
    confirm_time(screen)?;
    let (first, second) = choose_two_custodians(&arguments.data, screen)?;
    let passphrase = unlock(&arguments.data, &first, &second)?;
    // The number of the tamper-evident bag that holds the mnemonic's backup.
    let seal = Label::try_from(screen.prompt("Number on the seed bag:")?.to_string())?;
    let signer = open_signer(arguments, &enrollment, &passphrase)?;
    let medium: Box<dyn BufRead> = match export {
        Some(file) => Box::new(BlockReader::new(BufReader::new(file))),
        None => Box::new(Cursor::new(scan_codes(screen)?)),
    };
    let custodians = [first.id, second.id].into();
    let completed_session = read_log(&signer, medium, screen).and_then(|()| {
        // Check again: the medium may have been plugged in since, and a USB stick can also be a
        // network adapter.
        if !enrollment.simulated_air_gap {
            require_no_network()?;
        }
        match signer.run_offline_session(SessionAttendees { custodians, seal }, screen) {
            Err(OfflineSessionError::Refused(refusal)) => {
                Err(signer.render_refusal(&refusal).into())
            }
            result => Ok(result?),
        }
    });
    // Close the signer even after an error, because the entries verified so far remain valid.
    let closed = signer.close();
    let completed_session = completed_session?;
    closed?;
    screen.print_line(&format!("\nOffline session {} is over.", completed_session.number))?;
    if let Some(directory) = &arguments.out {
        return write_responses(directory, &completed_session, screen);
    }
    screen
        .print_line("Next, on a connected host: zbarcam --raw | strongroom signer airgap import")?;
    // The codes clear the screen. If the input has ended, they are shown all the same.
    let _ = screen.prompt("Press Enter to show the QR codes, and again once they are imported.");
    // `show_responses` also reads standard input, and would deadlock on this lock.
    drop(input);
    show_responses(&completed_session)
}

/// Has the custodians confirm or correct the time, because the signer measures time locks by it and
/// some hosts have no battery-backed clock.
fn confirm_time(screen: &mut Screen<'_>) -> Result<(), BoxError> {
    loop {
        let time = corrected_time();
        let question = format!(
            "It is {time} (UTC). Press Enter if that is right, or type the time, such as \
             2026-03-17T10:42:"
        );
        let typed = screen.prompt(&question)?;
        if typed.is_empty() {
            return Ok(());
        }
        match format!("{}:00.000000Z", *typed).parse::<Timestamp>() {
            Ok(right) => {
                CLOCK_CORRECTION
                    .store(right.micros().wrapping_sub(now().micros()), Ordering::Relaxed);
            }
            Err(_) => screen.print_line("That is not a time. Type it as in the example.")?,
        }
    }
}

fn open_signer(
    arguments: &Arguments,
    enrollment: &Enrollment,
    passphrase: &Secret,
) -> Result<Signer, BoxError> {
    let data = &arguments.data;
    let genesis = pinned_genesis(data)?;
    let (identity, sealer) = open_identity(data, enrollment, passphrase)?;
    let hsm = match &arguments.hsm {
        Some(path) => {
            let mut config = toml::from_str::<HsmConfig>(&fs::read_to_string(path)?)?;
            config.resolve_paths(path.parent().unwrap_or(path));
            Some(config)
        }
        None => None,
    };
    let KeyStores { hsm, vault, kms } = KeyStores::open(data, hsm.as_ref(), None)?;
    let directory = data.clone();
    let clock = corrected_time;
    let parts = SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock };
    Ok(Signer::open(parts)?.with_spending_limits(SpendingLimits::from_directory(data)?))
}

/// Opens the file at `path` or, if that is a directory, this signer's export in it.
fn open_export(path: &Path, enrollment: &Enrollment) -> Result<File, BoxError> {
    let signer = enrollment.signer;
    let file = if path.is_dir() { path.join(log_file(signer)) } else { path.to_owned() };
    File::open(&file).map_err(|error| {
        let export = format!("strongroom signer airgap export {signer} --out DIRECTORY");
        format!("can't read {}: {error}. Write it with: {export}", file.display()).into()
    })
}

/// Creates `directory` and a trial file in it. Earlier responses stay, in case this session fails.
fn check_writable(directory: &Path, enrollment: &Enrollment) -> Result<(), BoxError> {
    fs::create_dir_all(directory)?;
    let trial = directory.join(format!(".trial-{}", enrollment.signer));
    write_durably(&trial, b"\n", IfExists::Replace)?;
    Ok(fs::remove_file(trial)?)
}

/// Writes the responses over those of the signer's previous session, which they supersede.
fn write_responses(
    directory: &Path,
    completed_session: &OfflineSessionCompleted,
    screen: &mut Screen<'_>,
) -> Result<(), BoxError> {
    let path = directory.join(responses_file(completed_session.signer));
    write_durably(&path, &serde_json::to_vec(completed_session)?, IfExists::Replace)
        .map_err(|error| format!("{error}. Run the session again with other media"))?;
    screen.print_line(&format!("Wrote its responses to {}.", path.display()))?;
    let import = format!("strongroom signer airgap import {}", directory.display());
    Ok(screen.print_line(&format!("Next, on a connected host: {import}"))?)
}

/// Reads scanned QR codes from the input until the export is complete.
fn scan_codes(screen: &mut Screen<'_>) -> Result<Vec<u8>, BoxError> {
    let mut scan = Scan::default();
    screen.print_line("Scan the codes of `strongroom signer airgap export --qr`.")?;
    loop {
        match scan.take(&screen.prompt("")?) {
            Ok(Some(data)) => return Ok(data),
            Ok(None) => {}
            Err(error) => screen.print_line(&error.to_string())?,
        }
    }
}

/// Imports the log, and shows its size and check words (a short encoding of its Merkle root) for
/// comparison with a witness, followed by what has changed.
fn read_log(
    signer: &Signer,
    medium: impl BufRead,
    screen: &mut Screen<'_>,
) -> Result<(), BoxError> {
    let read = medium::read(signer, medium)?;
    let tree = signer.tree();
    screen.print_line(&format!(
        "\nThe log has {} entries, {} of them new. Check words: {}",
        tree.size,
        read.entries,
        check_words(&tree.root.0)
    ))?;
    screen.print_line("Compare both with the operator of a witness: call them now.")?;
    if let Some(refusal) = read.refused {
        let refusal = signer.render_refusal(&refusal);
        screen.print_line(&format!("The last checkpoint doesn't count: {refusal}"))?;
    }
    screen.print_line("\nWhat has changed:")?;
    for change in signer.changes()? {
        screen.print_line(&format!("  {change}"))?;
    }
    Ok(())
}

/// Shows the responses as QR codes until Enter is pressed.
fn show_responses(completed_session: &OfflineSessionCompleted) -> Result<(), BoxError> {
    while let Err(error) = check_size(Content::Ours, terminal_size()) {
        writeln!(stdout(), "{error}. Then press Enter")?;
        if stdin().lock().read_line(&mut String::new())? == 0 {
            return Err(error.into());
        }
    }
    let responses = serde_json::to_vec(completed_session)?;
    let shown = show((Content::Ours, &responses), &mut stdout(), until_enter());
    if let Err(CodeError::TooMuch { .. }) = shown {
        let reason = "the responses are too long for QR codes: run the session again, and leave \
        some payments for another offline session";
        return Err(reason.into());
    }
    Ok(shown?)
}
