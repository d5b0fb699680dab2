//! What a logged request has to do with watches.

/// The order matters: of two events of one watch, the lesser one knows its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WatchRole {
    /// The request is no write, and no watch that flow control admitted.
    Unrelated,
    EndedWatch {
        open_millis: Unaligned,
    },
    /// The log does not show the watch's end.
    OpenWatch,
    Write {
        notified_watches: Unaligned,
    },
}

/// A number that needs no padding, so that a [`WatchRole`] takes five bytes instead of eight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed)]
pub(crate) struct Unaligned(pub(super) u32);

impl WatchRole {
    /// How long the request was open as a watch; `u32::MAX` if its end is unknown.
    pub(crate) fn open_millis(self) -> u32 {
        match self {
            Self::EndedWatch { open_millis } => open_millis.0,
            Self::OpenWatch => u32::MAX,
            Self::Unrelated | Self::Write { .. } => 0,
        }
    }

    pub(crate) fn notified_watches(self) -> u32 {
        match self {
            Self::Write { notified_watches } => notified_watches.0,
            Self::Unrelated | Self::EndedWatch { .. } | Self::OpenWatch => 0,
        }
    }
}
