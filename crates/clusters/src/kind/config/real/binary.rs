//! Whether a file can run in kube-apiserver's image, which has no C library.

use std::env::consts::ARCH;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use object::elf::{self, FileHeader64};
use object::read::elf::{FileHeader as _, ProgramHeader as _};
use object::{Endianness, ReadCache};

use super::Error;

/// The nodes are containers on this machine, so they have its architecture.
const MACHINE: elf::Machine =
    if cfg!(target_arch = "aarch64") { elf::EM_AARCH64 } else { elf::EM_X86_64 };

/// Why a file cannot run on a node.
#[derive(Debug, thiserror::Error)]
pub enum BinaryError {
    #[error("it is no 64-bit program for Linux")]
    Format,
    #[error("it is built for another architecture than {ARCH}")]
    Architecture,
    #[error("it is linked dynamically, and kube-apiserver's image has no C library")]
    Dynamic,
    #[error("its end is missing")]
    Truncated,
    #[error("it is not executable")]
    Mode,
}

/// The named file, or else this program, if it can run on a node.
pub(super) fn find(named: Option<&Path>) -> Result<PathBuf, Error> {
    let path = match named {
        Some(path) => path.to_owned(),
        None => std::env::current_exe().map_err(Error::at(Path::new("this program")))?,
    };
    let metadata = fs::metadata(&path).map_err(Error::at(&path))?;
    // Opening a named pipe would block.
    let checked = match metadata.is_file() {
        true => check(File::open(&path).map_err(Error::at(&path))?, &metadata),
        false => Err(BinaryError::Format),
    };
    match checked {
        Ok(()) => Ok(path),
        Err(why) => Err(Error::Binary(path, why)),
    }
}

fn check(file: File, metadata: &fs::Metadata) -> Result<(), BinaryError> {
    let data = ReadCache::new(file);
    let header = FileHeader64::<Endianness>::parse(&data).map_err(|_| BinaryError::Format)?;
    let endian = header.endian().map_err(|_| BinaryError::Format)?;
    let is_linux = matches!(header.e_ident().os_abi, elf::ELFOSABI_SYSV | elf::ELFOSABI_GNU);
    if !is_linux || header.e_entry(endian) == 0 {
        return Err(BinaryError::Format);
    }
    if header.e_machine(endian) != MACHINE {
        return Err(BinaryError::Architecture);
    }

    for segment in header.program_headers(endian, &data).map_err(|_| BinaryError::Truncated)? {
        let (offset, size) = segment.file_range(endian);
        if segment.p_type(endian) == elf::PT_INTERP {
            return Err(BinaryError::Dynamic);
        }
        if offset.saturating_add(size) > metadata.len() {
            return Err(BinaryError::Truncated);
        }
    }

    if metadata.permissions().mode() & 0o111 == 0 { Err(BinaryError::Mode) } else { Ok(()) }
}
