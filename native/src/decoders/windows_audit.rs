//! The names for the codes in events of the Windows audit policy, such as `%%8272`.
//!
//! Source: docs/protocol/alerts.md 7.6.

use crate::text::{is_number, parse};

const FIRST_CATEGORY: usize = 8_272;
/// The subcategories of each further category begin 256 later.
const FIRST_SUBCATEGORY: usize = 12_288;
const FIRST_CHANGE: usize = 8_448;

/// Each category with its subcategories, in the order of their codes.
const CATEGORIES: [(&str, &str); 9] = [
    ("System", "Security State Change|Security System Extension|System Integrity|IPsec Driver|Other System Events"),
    (
        "Logon/Logoff",
        "Logon|Logoff|Account Lockout|IPsec Main Mode|Special Logon|IPSec Extended Mode|IPSec Quick Mode|\
         Other Logon/Logoff Events|Network Policy Server|User/Device Claims|Group Membership",
    ),
    (
        "Object Access",
        "File System|Registry|Kernel Object|SAM|Other Object Access Events|Certification Services|\
         Application Generated|Handle Manipulation|File Share|Filtering Platform Packet Drop|\
         Filtering Platform Connection|Detailed File Share|Removable Storage|Central Policy Staging",
    ),
    ("Privilege Use", "Sensitive Privilege Use|Non Sensitive Privilege Use|Other Privilege Use Events"),
    (
        "Detailed Tracking",
        "Process Creation|Process Termination|DPAPI Activity|RPC Events|Plug and Play Events|\
         Token Right Adjusted Events",
    ),
    (
        "Policy Change",
        "Audit Policy Change|Authentication Policy Change|Authorization Policy Change|\
         MPSSVC Rule-Level Policy Change|Filtering Platform Policy Change|Other Policy Change Events",
    ),
    (
        "Account Management",
        "User Account Management|Computer Account Management|Security Group Management|\
         Distribution Group Management|Application Group Management|Other Account Management Events",
    ),
    (
        "DS Access",
        "Directory Service Access|Directory Service Changes|Directory Service Replication|\
         Detailed Directory Service Replication",
    ),
    (
        "Account Logon",
        "Credential Validation|Kerberos Service Ticket Operations|Other Account Logon Events|\
         Kerberos Authentication Service",
    ),
];
const CHANGES: [&str; 4] = ["Success removed", "Success added", "Failure removed", "Failure added"];

/// Return the distance of a code from the number `first`.
fn find_index(code: &[u8], first: usize) -> Option<usize> {
    let digits = code.strip_prefix(b"%%").filter(|digits| is_number(digits) && digits[0] != b'0')?;
    parse::<usize>(digits)?.checked_sub(first)
}

pub fn name_category(code: &[u8]) -> Option<&'static str> {
    Some(CATEGORIES.get(find_index(code, FIRST_CATEGORY)?)?.0)
}

pub fn name_subcategory(category: &[u8], code: &[u8]) -> Option<&'static str> {
    let index = find_index(category, FIRST_CATEGORY)?;
    CATEGORIES.get(index)?.1.split('|').nth(find_index(code, FIRST_SUBCATEGORY + 256 * index)?)
}

pub fn name_change(code: &[u8]) -> Option<&'static str> {
    CHANGES.get(find_index(code, FIRST_CHANGE)?).copied()
}
