//! Starts the sandbox, and runs its jobs until it is stopped.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use strongroom_sandbox::deployment::{Deployment, Integration, NodeLiar, OrderCallback};
use strongroom_sandbox::regtest::ports::port_or_another;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::controls::{FEE_CACHE_MS, Sandbox};
use crate::proxy::{Job, MirrorRoute, Proxy};
use crate::{Run, configure_cli, lifecycle, shell_word};

/// The file with the URL, the API token and the CLI's configuration, for a shell to source.
const ENVIRONMENT_FILE: &str = "sandbox.env";

/// The polling interval of automatic mining and approvals, and of the server's block scans, in
/// milliseconds.
const TICK_MS: u64 = 500;

/// Runs the sandbox until SIGINT or SIGTERM.
pub(crate) fn run(root: &Path, options: &Run) {
    let runtime = Runtime::new().expect("a runtime");
    let port = port_or_another(options.port);
    let listener = runtime.block_on(TcpListener::bind((options.bind, port))).expect("a free port");
    // Passkeys need a host name.
    let url = format!("http://localhost:{port}");
    let orders = order_callback(options);
    println!("Starting the sandbox: a server, four signers, a mirror, an observer and two chains.");
    let mut attachments = None;
    let deployment = Deployment::initialize_with(root, |server| {
        server.set_origin(&url);
        server.allow_local_webhooks();
        server.set_timing(&format!("block_poll_ms = {TICK_MS}\nfee_cache_ms = {FEE_CACHE_MS}"));
        attachments = Some((Box::new(server.monitor()), NodeLiar::insert(server)));
    });
    let (monitor, nodes) = attachments.expect("a configured server");
    // Service accounts sign their requests for the server's origin, so they need the proxy to start.
    let (jobs, queue) = mpsc::channel();
    let route = Arc::new(OnceLock::new());
    let server_port = deployment.server.port;
    let router =
        Proxy { server_port, mirror: Arc::clone(&route), jobs: jobs.clone() }.into_router();
    runtime.spawn(async move { axum::serve(listener, router).await });
    let integration = Integration::start(&deployment, orders.as_ref(), |mirror| {
        mirror.origin = Some(url.clone());
        mirror.max_staleness_s = Some(options.max_staleness);
        mirror.allow_local_webhooks();
    });
    let token = integration.mirror.token();
    let environment = format!("export API={url}\nexport TOKEN={token}\n");
    let (port, intake_opens) = (integration.mirror.port, integration.intake_opens);
    route.get_or_init(|| MirrorRoute { port, token, intake_opens });
    let (cli_config, status) = configure_cli(&deployment.desk);
    let mut sandbox = Sandbox::new(deployment, integration, url, monitor, nodes);
    stop_on_signal(&runtime, jobs);

    let path = root.join(ENVIRONMENT_FILE);
    let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
    let saved = format!("{environment}export STRONGROOM_CONFIG={}\n", shell_word(&cli_config));
    file.and_then(|mut file| file.write_all(saved.as_bytes())).expect("a file");
    println!("\n{environment}\nThese lines are also in {}.", path.display());
    println!("Try the CLI: {status}");
    if options.background {
        println!("Stop the sandbox with `make stop` or `strongroom-sandbox stop`.");
        lifecycle::release_caller();
    } else {
        println!("Stop the sandbox with Ctrl-C.");
    }
    work(&mut sandbox, &queue);
    runtime.shutdown_background();
    sandbox.stop();
}

fn order_callback(options: &Run) -> Option<OrderCallback> {
    let token = options.orders_token_file.as_ref().map(|file| {
        std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
    });
    Some(OrderCallback { url: options.orders.clone()?, token })
}

/// Returns the URL of the sandbox in this directory, or `None` if the tour runs there.
pub(crate) fn saved_url(root: &Path) -> Option<String> {
    let environment = std::fs::read_to_string(root.join(ENVIRONMENT_FILE)).ok()?;
    environment.lines().find_map(|line| line.strip_prefix("export API=")).map(str::to_owned)
}

fn stop_on_signal(runtime: &Runtime, jobs: Sender<Job>) {
    let _context = runtime.enter();
    let [mut interrupt, mut terminate] = [SignalKind::interrupt(), SignalKind::terminate()]
        .map(|kind| signal(kind).expect("signals"));
    runtime.spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        drop(jobs.send(Job::Stop));
    });
}

/// Runs jobs until [`Job::Stop`], and mines and approves between them. A panic fails only its job,
/// and is logged.
fn work(sandbox: &mut Sandbox, queue: &Receiver<Job>) {
    let tick = Duration::from_millis(TICK_MS);
    let mut attended = Instant::now();
    loop {
        match queue.recv_timeout(tick.saturating_sub(attended.elapsed())) {
            Ok(Job::Run(job)) => drop(catch_unwind(AssertUnwindSafe(|| job(sandbox)))),
            Ok(Job::Stop) | Err(RecvTimeoutError::Disconnected) => return,
            Err(RecvTimeoutError::Timeout) => {}
        }
        if attended.elapsed() >= tick {
            drop(catch_unwind(AssertUnwindSafe(|| sandbox.attend())));
            attended = Instant::now();
        }
    }
}
