//! The `strongroom-mirror` binary.

fn main() -> std::process::ExitCode {
    strongroom_mirror::run()
}
