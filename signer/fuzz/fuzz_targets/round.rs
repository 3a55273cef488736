//! Does what `decoder("round")` of `src/decoders` does: it delivers a changed message in a round of
//! a threshold protocol, and panics if anybody but its sender is blamed.
//!
//! The rounds before a message take far longer than its checks, and a receiver can be neither
//! copied nor used twice, because it holds nonces. So this process prepares each receiver once, and
//! a forked child uses its own copy.

#![no_main]

use std::{cell::RefCell, io, ptr};

use libfuzzer_sys::fuzz_target;
use strongroom_signer_fuzz::decoders::ROUNDS;

/// Delivers a changed message to a prepared receiver.
type Deliver = Box<dyn FnOnce(&[u8]) -> bool>;

thread_local! {
    static DELIVERIES: RefCell<Vec<Deliver>> = const { RefCell::new(Vec::new()) };
}

// The linker defines these around the counters from which libFuzzer reads coverage.
unsafe extern "C" {
    static mut __start___sancov_cntrs: u8;
    static mut __stop___sancov_cntrs: u8;
}

fuzz_target!(init: prepare(), |bytes: &[u8]| {
    let Some((which, change)) = bytes.split_first() else { return };
    let index = usize::from(*which) % ROUNDS.len();
    in_child(|| {
        DELIVERIES.with_borrow_mut(|deliveries| deliveries.swap_remove(index))(change);
    });
});

fn prepare() {
    for kind in ROUNDS {
        let delivery = kind.prepare();
        let deliver = Box::new(|change: &[u8]| delivery.deliver(change));
        DELIVERIES.with_borrow_mut(|deliveries| deliveries.push(deliver));
    }
}

/// Runs `work` in a forked child and takes over its coverage. Panics if the child does.
fn in_child(work: impl FnOnce()) {
    let counters = &raw mut __start___sancov_cntrs;
    let length = (&raw mut __stop___sancov_cntrs).addr() - counters.addr();
    // SAFETY: Both areas have `length` bytes, and this process reads the shared one only after the
    // child has ended. The only other thread is libFuzzer's, which holds no lock that `work` needs.
    unsafe {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
        let shared = libc::mmap(ptr::null_mut(), length, access, flags, -1, 0);
        assert_ne!(shared, libc::MAP_FAILED, "mmap: {}", io::Error::last_os_error());
        let child = libc::fork();
        assert!(child >= 0, "fork: {}", io::Error::last_os_error());
        if child == 0 {
            // A child that hangs must end when libFuzzer reports the timeout.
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
