//! A cell of the matrix: one value on each axis.

use std::fmt;

use crate::faults::{self, Fault, Impact};

/// Defines an axis: an enum, the list of its values, and their names.
macro_rules! axis {
    ($(#[$doc:meta])* $axis:ident { $($(#[$value_doc:meta])* $value:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $axis { $($(#[$value_doc])* $value,)* }

        impl $axis {
            const ALL: &[Self] = &[$(Self::$value,)*];

            fn name(self) -> &'static str {
                match self { $(Self::$value => $name,)* }
            }
        }
    };
}

axis! {
    /// The nodes that have the fault.
    Place {
        Active = "active",
        Idle = "idle",
        /// It also runs the services, unless another node is lost later.
        Leader = "leader",
        Witness = "witness",
        All = "all",
    }
}

axis! {
    /// What the cluster is doing. A state begins before the fault, an event happens after it.
    Activity {
        Idle = "quiet",
        LongStart = "long-start",
        LongStop = "long-stop",
        Maintenance = "maintenance",
        Reload = "reload",
        Upgrade = "upgrade",
        ShutdownOne = "shutdown-one",
        ShutdownAll = "shutdown-all",
        ColdBoot = "cold-boot",
        Join = "join",
        Removal = "removal",
    }
}

axis! {
    /// The members of the cluster.
    Topology {
        One = "one",
        /// Two-node mode.
        Two = "two",
        /// Two nodes and a witness.
        Witness = "two+witness",
        Three = "three",
        Five = "five",
        /// Pair mode. `pair.rs` selects and runs its cells.
        Pair = "pair",
    }
}

axis! {
    /// Whether each node has a BMC.
    Fencing {
        Ipmi = "ipmi",
        Off = "unfenced",
    }
}

axis! {
    /// What happens while the fault lasts.
    Sequel {
        Nothing = "nothing",
        ServiceDies = "service-dies",
        /// Another node loses power.
        NodeOff = "node-off",
        /// Another node's cable is pulled.
        NodeCut = "node-cut",
        /// The fault ends, and then a service dies.
        Recovers = "recovers",
    }
}

impl Topology {
    /// Returns the number of members, including a witness.
    pub(crate) fn members(self) -> u8 {
        match self {
            Self::One => 1,
            Self::Two | Self::Pair => 2,
            Self::Witness | Self::Three => 3,
            Self::Five => 5,
        }
    }
}

impl Sequel {
    pub(crate) fn loses_node(self) -> bool {
        matches!(self, Self::NodeOff | Self::NodeCut)
    }
}

/// One run of the matrix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(crate) fault: Fault,
    pub(crate) place: Place,
    pub(crate) activity: Activity,
    pub(crate) topology: Topology,
    pub(crate) fencing: Fencing,
    pub(crate) sequel: Sequel,
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [dependency, mode, rest @ ..] = self.values();
        write!(f, "{dependency}-{mode}.{}", rest.join("."))
    }
}

impl Cell {
    /// Returns the name of the cell's value on each axis.
    pub(crate) fn values(&self) -> [&'static str; 7] {
        [
            self.fault.dependency,
            self.fault.mode,
            self.place.name(),
            self.activity.name(),
            self.topology.name(),
            self.fencing.name(),
            self.sequel.name(),
        ]
    }

    /// Returns the meaningful cell with this name.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let (fault, _) = name.split_once('.')?;
        let fault = faults::all().into_iter().find(|it| it.name() == fault)?;
        let mut cells = Self::with_fault(fault)
            .into_iter()
            .chain(crate::pair::cells());
        cells.find(|cell| cell.to_string() == name)
    }

    /// Returns all meaningful cells.
    pub(crate) fn all() -> Vec<Self> {
        let faults = faults::all().into_iter();
        faults.flat_map(Self::with_fault).collect()
    }

    fn with_fault(fault: Fault) -> Vec<Self> {
        let mut cells = Vec::new();
        for &place in Place::ALL {
            for &activity in Activity::ALL {
                for &topology in Topology::ALL {
                    for &fencing in Fencing::ALL {
                        cells.extend(Sequel::ALL.iter().map(|&sequel| Self {
                            fault,
                            place,
                            activity,
                            topology,
                            fencing,
                            sequel,
                        }));
                    }
                }
            }
        }
        cells.retain(|cell| cell.fits_topology() && cell.fits_fault());
        cells
    }

    /// Returns the number of machines, including one that joins.
    pub(crate) fn hosts(&self) -> u8 {
        self.topology.members() + u8::from(self.activity == Activity::Join)
    }

    /// Whether the cluster has the nodes that the other values refer to.
    fn fits_topology(&self) -> bool {
        let members = self.topology.members();
        let has_fencing = match self.topology {
            Topology::Pair => return false,
            Topology::One => self.fencing == Fencing::Off,
            Topology::Two => self.fencing == Fencing::Ipmi,
            _ => true,
        };
        let has_place = match self.place {
            Place::Active => true,
            Place::Witness => self.topology == Topology::Witness,
            _ => members > 1,
        };
        let has_activity = match self.activity {
            // Both would leave two voters without two-node mode, or three with it.
            Activity::Join => members >= 3,
            Activity::Removal => members == 5,
            Activity::ShutdownOne => members > 1,
            Activity::ShutdownAll => self.sequel == Sequel::Nothing,
            _ => true,
        };
        // A second node must be dispensable, or the cell only shows a loss of quorum.
        let has_victim = match self.activity {
            Activity::ShutdownOne => members == 5,
            _ => members > 1,
        };
        has_fencing && has_place && has_activity && (has_victim || !self.sequel.loses_node())
    }

    /// Whether the fault can be injected, and the dependency is then used.
    fn fits_fault(&self) -> bool {
        let fault = &self.fault;
        let has_move = self.sequel.loses_node() || self.activity == Activity::ShutdownOne;
        let has_start = self.activity == Activity::ColdBoot;
        let dies = self.sequel == Sequel::ServiceDies;
        let is_active = match self.place {
            Place::Active | Place::All => true,
            Place::Leader => !self.sequel.loses_node(),
            Place::Idle | Place::Witness => false,
        };
        let is_used = match fault.dependency {
            "device" => self.fencing == Fencing::Ipmi && self.place != Place::Witness,
            // Only the address gate uses it.
            "nftables" => self.fencing == Fencing::Off && is_active,
            // A kernel has them from boot or not at all.
            "cgroups" => self.place == Place::All,
            "rpc-in" | "rpc-out" | "link" | "address" => self.topology != Topology::One,
            name if name.starts_with("lease-") => self.topology != Topology::One,
            "agent-start" | "agent-promote" => has_start || has_move || (is_active && dies),
            "agent-stop" | "agent-demote" => {
                let is_shut_down =
                    matches!(self.activity, Activity::ShutdownOne | Activity::ShutdownAll);
                is_active && (dies || is_shut_down)
            }
            "agent-notify" => has_start || has_move || dies,
            "agent-reload" => is_active && self.activity != Activity::Maintenance,
            _ => true,
        };
        let runs_agents = fault.action().is_some() || matches!(fault.impact, Impact::BreaksStop(_));
        let is_possible = match self.activity {
            Activity::ColdBoot => !fault.needs_daemon() && !fault.blocks_systemctl(),
            Activity::Reload
            | Activity::Upgrade
            | Activity::ShutdownOne
            | Activity::ShutdownAll
            | Activity::Removal => !fault.blocks_systemctl(),
            _ => true,
        };
        is_used
            && is_possible
            && !(runs_agents && self.place == Place::Witness)
            && (self.sequel != Sequel::Recovers || fault.can_recover())
    }
}
