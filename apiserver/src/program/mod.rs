//! The `apiserver` program: reads the command line, and serves or runs a command.

pub(crate) mod clusters;
pub(crate) mod command_line;
pub mod commands;
pub mod envtest;
mod expected_panics;
mod free_memory;
mod health_check;
mod launcher;
pub(crate) mod remote;
mod run;
mod run_environment;
mod stale_check;
pub(crate) mod view;

use std::ffi::OsString;
use std::io::{Write as _, stdin};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use api::time::SystemClock;
use tokio::runtime::Builder;

use self::clusters::background::Background;
use self::clusters::kind;
use self::command_line::{Command, Invocation};
use self::commands::apf::{self, Apf};
use self::commands::{Findings, kind_assets, setup_envtest};
use self::envtest::console::Console;
use self::envtest::{Etcd, Parent, Persona};
use crate::connections::Shutdown;
use crate::connections::signals::shutdown_on_signal;
use crate::settings::config::{Settings, VERSION};
use crate::settings::flags::variable;
use crate::start::load::RETRIES_MAX;
use crate::start::{self, Ready, Started};
use crate::system::exit::Exit;

/// Worker threads for the controllers and the watch cache. `Workers` has those of connections.
const OWN_THREADS: usize = 2;

/// Runs the program with the process's arguments.
#[must_use]
pub fn main() -> ExitCode {
    let parent = Parent::now();
    let arguments: Vec<_> = std::env::args_os().collect();
    if let Some([name, rest @ ..]) = launcher::original(&arguments) {
        let error = launcher::restart_as(name, rest);
        return fail(&format!("Error: cannot start as {}: {error}\n", name.display()));
    }
    name_process(&arguments);
    expected_panics::hide();
    if let Some(code) = under_another_name(&arguments, parent) {
        return code;
    }
    let failure = match arguments.get(1) {
        Some(command) if command == apf::NAME => apf::UNREADABLE.into(),
        Some(command) if command == command_line::stale_check::NAME => stale_check::FAILED.into(),
        _ => ExitCode::FAILURE,
    };
    let added = std::env::var_os(variable::NAME).filter(|value| !value.is_empty());
    let is_envtest = arguments.first().is_some_and(|it| Persona::of(it) == Persona::KubeApiserver);
    // envtest hides the server's output. Whoever has set the variable must learn what came of it.
    let report = |text: &str| {
        if is_envtest
            && added.is_some()
            && let Some(console) = Console::if_hidden(parent)
        {
            console.show(text);
        }
    };
    let serve = |settings: &Settings| {
        let started = format!(
            "{VERSION} serves Kubernetes {} with {}={}",
            settings.config.features().release(),
            variable::NAME,
            added.as_deref().unwrap_or_default().display(),
        );
        let on_start = |ready: &Ready| {
            if !is_envtest {
                health_check::start_answering(&ready.server);
            }
            ready.log_start();
        };
        let served = serve(settings, parent, on_start, async |mut server| {
            server.complete(Duration::MAX).await.map_err(|error| error.to_string())?;
            announce(settings, &server.kubeconfig.server);
            report(&started);
            Ok(())
        });
        ended(served.inspect_err(|error| report(&format!("Error: {error}"))))
    };
    let invocation = command_line::invocation(arguments, added.as_deref());
    if let Err(Exit::Failure(text)) = &invocation {
        report(text);
    }
    match invocation {
        Ok(Invocation::Serve(settings)) => serve(&settings),
        Ok(Invocation::Command(Command::Serve(config))) => serve(&(*config).into()),
        Ok(Invocation::Command(Command::Run(subcommand))) => {
            offline(subcommand.run(&mut stdin().lock()), failure)
        }
        Ok(Invocation::Apf(Apf::Report(report))) => {
            offline(report.run(&mut stdin().lock()), failure)
        }
        Ok(Invocation::Apf(Apf::View(arguments))) => ended(view(&arguments)),
        Ok(Invocation::Command(Command::StandIn(etcd))) => ended(stand_in(&etcd, parent)),
        Ok(Invocation::Run(run)) => {
            let config = &run.settings.config;
            crate::telemetry::logging::start(config.verbosity, config.logging_format);
            run::run(run).unwrap_or_else(|error| {
                fail(&format!("Error: {error}\n"));
                error.exit_code()
            })
        }
        Ok(Invocation::StaleCheck(arguments)) => {
            stale_check::run(&arguments).unwrap_or_else(|error| {
                fail(&format!("Error: {error}\n"));
                error.exit_code()
            })
        }
        Ok(Invocation::Cluster(command)) => {
            let failed = |error: clusters::Error| Exit::failure([error.to_string()]);
            end(&clusters::run(&command).map_or_else(failed, Exit::Success), failure)
        }
        Ok(Invocation::KindAssets(folder)) => offline(kind_assets::run(&folder), failure),
        Ok(Invocation::KindConfig(request)) => {
            let failed = |error: kind::real::Error| Exit::failure([error.to_string()]);
            end(&kind::real::run(&request).map_or_else(failed, Exit::Success), failure)
        }
        Ok(Invocation::HealthCheck(patience)) => {
            ended(health_check::run(patience).map_err(|error| error.to_string()))
        }
        Err(exit) => end(&exit, failure),
    }
}

/// Lets `pgrep etcd` find a stand-in that a script has started, which has the name of our file.
fn name_process(arguments: &[OsString]) {
    if let Some(program) = arguments.first()
        && Persona::of(program) != Persona::Own
        && let Some(name) = std::path::Path::new(program).file_name()
    {
        crate::system::os::set_process_name(name);
    }
}

/// Runs the program if its name is one with a command line of its own.
fn under_another_name(arguments: &[OsString], parent: Parent) -> Option<ExitCode> {
    Some(match arguments.first()? {
        name if setup_envtest::is_name(name) => {
            offline(setup_envtest::run(arguments), ExitCode::FAILURE)
        }
        name if kind::is_name(name) => end(&kind::run(arguments), ExitCode::FAILURE),
        name if name == clusters::SERVER_NAME => ended(serve_cluster(arguments, parent)),
        _ => return None,
    })
}

fn offline(result: Result<Findings, Exit>, failure: ExitCode) -> ExitCode {
    match result {
        Ok(findings) => {
            drop(write!(std::io::stdout(), "{}", findings.text));
            if findings.ok { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(exit) => end(&exit, failure),
    }
}

fn end(exit: &Exit, failure: ExitCode) -> ExitCode {
    match exit {
        Exit::Success(text) => {
            // A write error cannot be reported anywhere.
            drop(write!(std::io::stdout(), "{text}"));
            ExitCode::SUCCESS
        }
        Exit::Failure(text) => {
            fail(text);
            failure
        }
    }
}

fn fail(text: &str) -> ExitCode {
    // Errors quote files and flags, which must not control the terminal.
    for line in text.lines() {
        drop(writeln!(std::io::stderr(), "{}", api::text::printable(line)));
    }
    ExitCode::FAILURE
}

fn ended(result: Result<(), String>) -> ExitCode {
    result.map_or_else(|error| fail(&format!("Error: {error}\n")), |()| ExitCode::SUCCESS)
}

fn announce(Settings { config, .. }: &Settings, url: &str) {
    let kubeconfig = crate::system::shell::quoted(&config.kubeconfig_out);
    let next = match config.writes_kubeconfig {
        true => format!(". Next: kubectl --kubeconfig {kubeconfig} get flowschemas"),
        false => String::new(),
    };
    let line = format!("Ready at {url}{next}");
    // A reader that has stalled must neither lose this line nor keep the server from serving.
    let (writing, written) = std::sync::mpsc::sync_channel::<()>(0);
    std::thread::spawn(move || drop((writeln!(std::io::stdout(), "{line}"), writing)));
    let _ended = written.recv_timeout(Duration::from_secs(1));
}

fn serve_cluster(arguments: &[OsString], parent: Parent) -> Result<(), String> {
    let cluster = Background::detach(arguments).map_err(|error| error.to_string())?;
    let settings = cluster.settings().map_err(|errors| errors.join("\n"))?;
    let complete = async move |mut started: Started| {
        started.complete(RETRIES_MAX).await.map_err(|error| error.to_string())?;
        cluster.announce(&started).await.map_err(|error| error.to_string())
    };
    serve(&settings, parent, |_| (), complete)
}

/// `complete` runs while the server takes requests, and its failure stops the server.
fn serve(
    settings: &Settings,
    parent: Parent,
    on_start: impl FnOnce(&Ready),
    complete: impl AsyncFnOnce(Started) -> Result<(), String>,
) -> Result<(), String> {
    let config = &settings.config;
    crate::telemetry::logging::start(config.verbosity, config.logging_format);
    if let Some(limit) = crate::system::os::raise_limit() {
        tracing::debug!("up to {limit} files and sockets may be open");
    }
    let parent = config.ends_with_parent.then_some(parent);
    let mut builder = Builder::new_multi_thread();
    // A real cluster has its own controllers, and a second thread would only be woken for nothing.
    builder.worker_threads(if settings.cluster_mode.is_some() { 1 } else { OWN_THREADS });
    until_stopped(builder, parent, async |shutdown| {
        let stop = shutdown.initiated.clone();
        let started = start::start_program(settings, shutdown, Arc::new(SystemClock)).await;
        let (ready, started) = started.map_err(|error| error.to_string())?;
        tokio::spawn(free_memory::return_periodically());
        let lag = ready.server.watch_lag.clone();
        let warned = lag.and_then(|lag| Some((lag, Console::if_hidden(parent?)?)));
        on_start(&ready);
        let completing = async {
            let completed = stop.run_until_cancelled(Box::pin(complete(started))).await;
            completed.unwrap_or(Ok(())).inspect_err(|_| stop.cancel())
        };
        let (completed, ()) = tokio::join!(completing, ready.run());
        if let Some((lag, console)) = warned {
            lag.warnings().iter().for_each(|warning| console.show(warning));
        }
        completed
    })
}

fn view(arguments: &apf::view::Arguments) -> Result<(), String> {
    until_stopped(Builder::new_current_thread(), None, async |shutdown| {
        let announce = |url: &str| drop(writeln!(std::io::stdout(), "{url}"));
        let shown = shutdown.initiated.run_until_cancelled(view::serve(arguments, announce));
        Box::pin(shown).await.unwrap_or(Ok(())).map_err(|error| error.to_string())
    })
}

fn stand_in(etcd: &Etcd, parent: Parent) -> Result<(), String> {
    until_stopped(Builder::new_current_thread(), Some(parent), async |shutdown| {
        let bound = etcd.bind().await?;
        for url in bound.urls() {
            drop(writeln!(std::io::stdout(), "Ready at {url}"));
        }
        bound.run(shutdown).await;
        Ok(())
    })
}

/// Runs `run` until a signal arrives or `parent` exits.
fn until_stopped(
    mut builder: Builder,
    parent: Option<Parent>,
    run: impl AsyncFnOnce(Shutdown) -> Result<(), String>,
) -> Result<(), String> {
    let runtime = builder.enable_all().build().map_err(|error| error.to_string())?;
    let served = runtime.block_on(async {
        let shutdown = shutdown_on_signal().map_err(|error| error.to_string())?;
        if let Some(parent) = parent {
            let stop = shutdown.initiated.clone();
            tokio::spawn(async move {
                parent.ended().await;
                stop.cancel();
                // A launcher such as kwokctl exits on purpose, and its user finds only this log.
                tracing::warn!(
                    "stopping, because the parent process has exited; to outlive it, as under \
                     kwokctl, the server needs --kubelet-client-certificate, \
                     --kubelet-client-key, --tls-cert-file and a real etcd"
                );
            });
        }
        run(shutdown).await
    });
    // Any remaining tasks have already had their grace period.
    runtime.shutdown_timeout(Duration::from_millis(200));
    served
}
