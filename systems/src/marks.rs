//! Coverage marks: code paths of a protocol that a campaign should reach.
//!
//! A campaign without violations says nothing about code that it never ran. A system declares its marks in one place
//! and records each when it is reached. The marks that no run reached are reported as untested.

/// The name and description of a coverage mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The name: `stale-log-refused`.
    pub name: &'static str,
    /// A description of the code path.
    pub about: &'static str,
}

/// A set of reached marks, by their indexes in the system's list. A system has at most 64.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks(u64);

impl Marks {
    /// Returns the set with one mark added.
    #[must_use]
    pub fn with(self, place: u8) -> Self {
        Marks(self.0 | 1 << (place & 63))
    }

    /// Returns the union of two sets.
    #[must_use]
    pub fn and(self, other: Marks) -> Self {
        Marks(self.0 | other.0)
    }

    /// The marks in `all` that were reached.
    pub fn reached_among(self, all: &'static [Mark]) -> impl Iterator<Item = &'static Mark> {
        all.iter()
            .zip(0..64u8)
            .filter(move |(_, place)| self.0 & (1 << place) != 0)
            .map(|(mark, _)| mark)
    }
}

/// Declares a system's marks: an enum for the protocol code, and a list for reports.
macro_rules! marks {
    ($($variant:ident = $name:literal: $about:literal,)*) => {
        /// A coverage mark in the protocol's code.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Place {
            $(#[doc = $about] $variant,)*
        }

        /// All marks, in the order of `Place`.
        pub const MARKS: &[$crate::marks::Mark] = &[
            $($crate::marks::Mark { name: $name, about: $about },)*
        ];

        const _: () = assert!(MARKS.len() <= 64, "a set of marks has 64 places");
    };
}
pub(crate) use marks;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reached_among_lists_each_reached_mark_once() {
        const ALL: &[Mark] = &[
            Mark { name: "a", about: "" },
            Mark { name: "b", about: "" },
            Mark { name: "c", about: "" },
        ];
        let reached = Marks::default().with(2).and(Marks::default().with(0)).with(2);
        let names: Vec<&str> = reached.reached_among(ALL).map(|mark| mark.name).collect();
        assert_eq!(names, ["a", "c"]);
    }
}
