//! The groups, labels and customer of each agent. Events get them by their agent's id, so no log can choose them.
//!
//! Source: docs/customers.md.

use std::collections::HashMap;
use std::sync::{Arc, PoisonError, RwLock};

use bytes::Bytes;

use crate::text::digest;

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

/// The profiles by agent id. All analyzers of a node share one roster, and see a change with their next event.
#[derive(Debug, Default)]
pub struct Roster(RwLock<HashMap<Bytes, Arc<Profile>>>);

impl Roster {
    pub fn find(&self, agent_id: &[u8]) -> Option<Arc<Profile>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).get(agent_id).cloned()
    }

    pub fn set(&self, agent_id: Bytes, profile: Profile) {
        let mut profiles = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if profile.customer.is_none() && profile.groups.is_empty() && profile.labels.is_empty() {
            profiles.remove(&agent_id);
        } else {
            profiles.insert(agent_id, profile.into());
        }
    }
}
