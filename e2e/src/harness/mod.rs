//! What all commands share: how they start servers and other programs, send requests, wait, and
//! clean up. Only a `Process` and a [`Folder`] are cleaned up after an interrupt.

mod etcd;
mod files;
mod flags;
mod interrupt;
mod process;
mod program;
mod requests;
mod threads;

pub(crate) use crate::clock::{retry, wait_until};
pub use etcd::etcd_version;
pub(crate) use etcd::{Etcd, EtcdFix};
pub use files::Folder;
pub(crate) use files::{write_file, write_kubeconfig};
pub(crate) use flags::{
    ON_LOOPBACK, certificate_flags, cluster_mode, file_flag, path_flag, signing_key_flags,
};
pub(crate) use interrupt::handles_interrupts;
pub(crate) use interrupt::on_interrupt;
pub use interrupt::{Registration, halt_if_interrupted, handle_interrupts};
pub use process::stdout_of;
pub(crate) use process::{Process, READY_WAIT, output};
pub(crate) use program::{Program, Running, start_on_free_port};
pub(crate) use requests::{APPLY_PATCH, JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH, items, parse};
pub(crate) use threads::{all_at_once, in_parallel, join};
