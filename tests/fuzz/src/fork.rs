//! A faster equivalent of the `round` harness, which delivers a tampered message of a threshold
//! protocol to a real participant.
//!
//! Running the earlier rounds takes far longer than checking one message, and a receiver holds
//! nonces, so it can be neither cloned nor reused. This process therefore prepares each receiver
//! once, and forks a child for each input.

use std::{cell::RefCell, io, ptr};

use strongroom_fuzz::decoders::ROUNDS;

/// Delivers a tampered message to a prepared receiver, and returns whether it was accepted.
type Deliver = Box<dyn FnOnce(&[u8]) -> bool>;

thread_local! {
    /// One prepared receiver per kind of message, in the order of `ROUNDS`.
    static DELIVERIES: RefCell<Vec<Deliver>> = const { RefCell::new(Vec::new()) };
}

// Linker-defined bounds of the section that holds libFuzzer's coverage counters.
unsafe extern "C" {
    static mut __start___sancov_cntrs: u8;
    static mut __stop___sancov_cntrs: u8;
}

/// Runs one input. [`prepare`] must have been called.
pub(crate) fn deliver(bytes: &[u8]) {
    let Some((which, change)) = bytes.split_first() else { return };
    let index = usize::from(*which) % ROUNDS.len();
    in_child(|| {
        DELIVERIES.with_borrow_mut(|deliveries| deliveries.swap_remove(index))(change);
    });
}

/// Runs every protocol up to each of its messages.
pub(crate) fn prepare() {
    for kind in ROUNDS {
        let delivery = kind.prepare();
        let deliver = Box::new(|change: &[u8]| delivery.deliver(change));
        DELIVERIES.with_borrow_mut(|deliveries| deliveries.push(deliver));
    }
}

/// Runs `work` in a forked child, and copies the child's coverage counters back through shared
/// memory so that libFuzzer sees them. Panics if the child crashes.
fn in_child(work: impl FnOnce()) {
    let counters = &raw mut __start___sancov_cntrs;
    let length = (&raw mut __stop___sancov_cntrs).addr() - counters.addr();
    // SAFETY: Both regions are `length` bytes long, and the parent reads the shared one only after
    // the child has exited. The only other thread is libFuzzer's, which holds no lock that `work`
    // needs.
    unsafe {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
        let shared = libc::mmap(ptr::null_mut(), length, access, flags, -1, 0);
        assert_ne!(shared, libc::MAP_FAILED, "mmap: {}", io::Error::last_os_error());
        let child = libc::fork();
        assert!(child >= 0, "fork: {}", io::Error::last_os_error());
        if child == 0 {
            // A hung child must die with the parent when libFuzzer reports a timeout.
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
            work();
            ptr::copy_nonoverlapping(counters, shared.cast(), length);
            libc::_exit(0);
        }
        let mut status = 0;
        while libc::waitpid(child, &raw mut status, 0) != child {
            assert_eq!(io::Error::last_os_error().kind(), io::ErrorKind::Interrupted);
        }
        assert_eq!(status, 0, "the receiver crashed");
        ptr::copy_nonoverlapping(shared.cast(), counters, length);
        libc::munmap(shared, length);
    }
}
