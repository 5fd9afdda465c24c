//! The groups, labels and customer of each agent. Events get them by their agent's id, so no log can choose them.
//!
//! The roster also has the settings of this node for its syslog senders and collectors.
//! Source: docs/customers.md.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use bstr::ByteSlice;
use bytes::Bytes;

use crate::ecs::time::Zone;
use crate::event::Event;
use crate::text::{Address, digest};

/// The locations of the records that `garrison.local.cloud` fetches.
const COLLECTOR_LOCATIONS: [&[u8]; 4] = [b"office365", b"ms-graph", b"github", b"Wazuh-AWS"];
/// The late window of a collector that the roster does not know, as in a rehearsal.
const DEFAULT_LATE_WINDOW_S: f64 = 6.0 * 3_600.0;

/// Stands for a customer in the keys of the memory. It is equal on all nodes, and fits into a `Question`.
pub type CustomerNumber = i64;

/// The number of the site itself, whose keys have no customer.
pub const SITE: CustomerNumber = 0;

#[derive(Debug)]
pub struct Profile {
    pub customer_number: CustomerNumber,
    pub customer: Option<Bytes>,
    groups: Vec<Bytes>,
    labels: Vec<(Bytes, Bytes)>,
}

impl Profile {
    /// `customer` is empty for an agent of the site.
    pub fn new(customer: Bytes, groups: Vec<Bytes>, labels: Vec<(Bytes, Bytes)>) -> Self {
        let customer = Some(customer).filter(|name| !name.is_empty());
        let to_number = |name: &Bytes| digest(name, 6).iter().fold(1, |number, &byte| number << 8 | i64::from(byte));
        Self { customer_number: customer.as_ref().map_or(SITE, to_number), customer, groups, labels }
    }
}

/// `agent.customer`, `agent.groups` or `agent.labels.KEY` in a rule.
#[derive(Debug)]
pub enum AgentField {
    Customer,
    Groups,
    Label(Bytes),
}

impl AgentField {
    /// `name` lacks the `agent.`.
    pub fn from_name(name: &Bytes) -> Option<Self> {
        match &name[..] {
            b"customer" => Some(Self::Customer),
            b"groups" => Some(Self::Groups),
            other => other.strip_prefix(b"labels.").map(|key| Self::Label(name.slice_ref(key))),
        }
    }

    /// Return the agent's values. Only the groups can be several.
    pub fn list_values<'a>(&self, profile: Option<&'a Profile>) -> &'a [Bytes] {
        let Some(profile) = profile else { return &[] };
        match self {
            Self::Customer => profile.customer.as_slice(),
            Self::Groups => &profile.groups,
            Self::Label(key) => {
                let label = profile.labels.iter().find(|(own, _)| own.eq_ignore_ascii_case(key));
                label.map_or(&[], |(_, value)| std::slice::from_ref(value))
            }
        }
    }
}

/// The first and the last address of some syslog senders, and their zone unless it is the node's.
pub type ZoneRange = (Address, Address, Option<Arc<Zone>>);

/// The profiles by agent id. All analyzers of a node share one roster, and see a change with their next event.
#[derive(Debug, Default)]
pub struct Roster {
    profiles: RwLock<HashMap<Bytes, Arc<Profile>>>,
    /// The first range with a sender's address counts.
    pub zones: OnceLock<Vec<ZoneRange>>,
    /// The seconds of `<late_window>` by the collector's location.
    pub late_windows: OnceLock<HashMap<Bytes, f64>>,
}

impl Roster {
    /// Give an event the profile, the zone and the late window of its sender.
    pub fn describe_sender(&self, event: &mut Event) {
        event.profile = self.find(&event.agent_id);
        // A claimed source has its name before the arrow.
        let get_origin = || event.location.rsplit_str("->").next().unwrap_or_default();
        if event.age_s > 0.0 && COLLECTOR_LOCATIONS.contains(&get_origin()) {
            let configured_s = self.late_windows.get().and_then(|windows| windows.get(get_origin()));
            event.late_window_s = configured_s.copied().unwrap_or(DEFAULT_LATE_WINDOW_S);
        }
        event.zone = self.zones.get().filter(|zones| !zones.is_empty()).and_then(|zones| {
            let Address { bits, number } = Address::parse(get_origin())?;
            let has_sender =
                |(first, last, _): &&ZoneRange| first.bits == bits && (first.number..=last.number).contains(&number);
            zones.iter().find(has_sender)?.2.clone()
        });
    }

    pub fn find(&self, agent_id: &[u8]) -> Option<Arc<Profile>> {
        self.profiles.read().unwrap_or_else(PoisonError::into_inner).get(agent_id).cloned()
    }

    pub fn set(&self, agent_id: Bytes, profile: Profile) {
        let mut profiles = self.profiles.write().unwrap_or_else(PoisonError::into_inner);
        if profile.customer.is_none() && profile.groups.is_empty() && profile.labels.is_empty() {
            profiles.remove(&agent_id);
        } else {
            profiles.insert(agent_id, profile.into());
        }
    }
}
