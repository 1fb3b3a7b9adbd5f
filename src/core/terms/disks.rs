//! The shared SBD disks through which a node can be fenced, identified by their header UUIDs.

use std::fmt;
use std::str::FromStr;

use uuid::Uuid;

/// Maximum number of disks that a node watches.
const MAX_DISKS: usize = 3;

/// The disks on which a node watches its SBD slot; empty if it watches none. Disks are identified
/// by header UUID, because a path may name a different disk on each node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Disks([Uuid; MAX_DISKS]);

impl Disks {
    /// The empty set.
    pub const NONE: Self = Self([Uuid::nil(); MAX_DISKS]);

    /// Creates the set. `None` stands for a disk that the node has never been able to read.
    pub fn new(all: impl IntoIterator<Item = Option<Uuid>>) -> Self {
        let Self(mut disks) = Self::NONE;
        let ids = all.into_iter().map(|id| id.unwrap_or(Uuid::max()));
        disks.iter_mut().zip(ids).for_each(|(disk, id)| *disk = id);
        disks.sort_unstable_by(|a, b| b.cmp(a));
        Self(disks)
    }

    /// Returns the number of disks.
    pub fn count(&self) -> usize {
        self.all().count()
    }

    /// Whether the node watches no disks.
    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// Returns the UUIDs, with `None` for a disk that the node has never been able to read.
    pub fn all(&self) -> impl Iterator<Item = Option<Uuid>> {
        let present = self.0.into_iter().filter(|id| !id.is_nil());
        present.map(|id| Some(id).filter(|id| !id.is_max()))
    }
}

/// The status section format: comma-separated, with `?` for an unknown UUID.
impl fmt::Display for Disks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = self
            .all()
            .map(|id| id.map_or("?".into(), |id| id.to_string()));
        f.write_str(&names.collect::<Vec<String>>().join(","))
    }
}

impl FromStr for Disks {
    type Err = uuid::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let names = text.split(',').filter(|name| !name.is_empty());
        let ids = names.map(|name| match name {
            "?" => Ok(None),
            name => name.parse().map(Some),
        });
        Ok(Self::new(ids.collect::<Result<Vec<_>, _>>()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_regardless_of_order() {
        let (a, b) = (Uuid::from_u128(1), Uuid::from_u128(2));
        let disks = Disks::new([Some(a), None, Some(b)]);
        assert_eq!(disks, Disks::new([Some(b), Some(a), None]));
        assert_eq!(disks.to_string().parse(), Ok(disks));
        assert_eq!(disks.count(), 3);
        assert_eq!("".parse(), Ok(Disks::default()));
        assert!("somewhere".parse::<Disks>().is_err());
    }
}
