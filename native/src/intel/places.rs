//! The place and the owner of an address, from MaxMind DB files.
//!
//! The format does not fix the layout of a record. So each member has its paths in the layouts of GeoLite2 and DB-IP,
//! and then in the flat ones of IPinfo and others. Source: docs/places.md.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use maxminddb::PathElement::{self, Index, Key};
use maxminddb::{LookupResult, Mmap, Reader, WithinOptions};
use serde::Deserialize;

use crate::text::{parse, partition};

/// A longer name is left out, because the file comes from outside.
const MAX_NAME_BYTES: usize = 200;
const SAMPLED_RECORDS: usize = 1_000;
const EARTH_RADIUS_KM: f64 = 6_371.0;
/// Databases often put an address into the capital or the provider's city, so a shorter way proves nothing.
const MIN_JOURNEY_KM: f64 = 500.0;

pub type Database = Reader<Mmap>;

/// Read a whole file. The error says that it is damaged, or that its first records have no member that we know.
pub fn verify(database: &Database) -> Result<(), String> {
    // The library's check stops at a missing description, which some converted files have.
    if !database.metadata().description.is_empty() {
        database.verify().map_err(|error| format!("it is damaged ({error})"))?;
    }
    let (mut place, records) = (Place::default(), database.networks(WithinOptions::default()));
    records.into_iter().flatten().take(SAMPLED_RECORDS).flatten().for_each(|record| place.fill(&record));
    (place != Place::default()).then_some(()).ok_or_else(|| "its records have no country, city or owner".into())
}

#[derive(Debug, Default, PartialEq)]
pub struct Place {
    pub country_code: Option<String>,
    pub country_name: Option<String>,
    pub region: Option<String>,
    pub city: Option<String>,
    /// The latitude and the longitude in degrees.
    pub location: Option<(f64, f64)>,
    /// The database's estimate of its error.
    pub radius_km: f64,
    pub as_number: Option<u32>,
    pub as_organization: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Scalar<'a> {
    Text(&'a str),
    Number(f64),
}

type Paths<'a> = &'a [&'a [PathElement<'a>]];

fn read_text(record: &LookupResult<Mmap>, paths: Paths) -> Option<String> {
    let mut texts = paths.iter().filter_map(|path| record.decode_path::<&str>(path).ok()?);
    texts.find(|text| (1..=MAX_NAME_BYTES).contains(&text.len()) && !text.contains(char::is_control)).map(Into::into)
}

/// IPinfo writes numbers as texts, and `AS` before that of an autonomous system.
fn read_number(record: &LookupResult<Mmap>, paths: Paths) -> Option<f64> {
    paths.iter().find_map(|path| match record.decode_path(path).ok()?? {
        Scalar::Text(text) => text.trim_start_matches("AS").parse().ok(),
        Scalar::Number(number) => Some(number),
    })
}

impl Place {
    /// Take the country, the city and the owner from a record, unless an earlier record has given them.
    fn fill(&mut self, record: &LookupResult<Mmap>) {
        let (names, english, location) = (Key("names"), Key("en"), Key("location"));
        let in_english = |name| [Key(name), names.clone(), english.clone()];
        if self.country_code.is_none() {
            let paths: Paths = &[&[Key("country"), Key("iso_code")], &[Key("country_code")], &[Key("country")]];
            self.country_code = read_text(record, paths).filter(|code| code.len() == 2);
            let name = read_text(record, &[&in_english("country"), &[Key("country_name")], &[Key("country")]]);
            self.country_name = name.filter(|name| name.len() > 2);
        }
        if self.location.is_none() && self.city.is_none() {
            let subdivision = [Key("subdivisions"), Index(0), names.clone(), english.clone()];
            self.region = read_text(record, &[&subdivision, &[Key("region")], &[Key("state1")]]);
            self.city = read_text(record, &[&in_english("city"), &[Key("city")]]);
            let read_degrees = |name, short_name, max: f64| {
                let degrees = read_number(record, &[&[location.clone(), Key(name)], &[Key(name)], &[Key(short_name)]]);
                degrees.filter(|degrees| degrees.abs() <= max).map(|degrees| (degrees * 1e4).round() / 1e4)
            };
            self.location = read_degrees("latitude", "lat", 90.0).zip(read_degrees("longitude", "lng", 180.0));
            self.radius_km = read_number(record, &[&[location, Key("accuracy_radius")]]).map_or(0.0, |km| km.max(0.0));
        }
        if self.as_number.is_none() {
            self.as_number =
                read_number(record, &[&[Key("autonomous_system_number")], &[Key("asn")]]).map(|n| n as u32);
            self.as_organization = read_text(record, &[&[Key("autonomous_system_organization")], &[Key("as_name")]]);
        }
    }

    /// Return the value of `srcgeoip`, as Wazuh writes it: `DE / Hesse`, or the country alone.
    pub fn format_geoip(&self) -> Option<String> {
        let country = self.country_code.as_ref()?;
        Some(self.region.as_ref().map_or_else(|| country.clone(), |region| format!("{country} / {region}")))
    }

    /// Return the place as a window remembers it for `<min_speed>`: `51.3 9.5 20 Kassel, DE`.
    pub fn format_stop(&self) -> Option<String> {
        let ((latitude, longitude), names) = (self.location?, [&self.city, &self.country_code]);
        let names: Vec<&str> = names.into_iter().flatten().map(String::as_str).collect();
        Some(format!("{latitude} {longitude} {} {}", self.radius_km, names.join(", ")))
    }
}

/// The way between two results of `Place::format_stop`.
#[derive(Debug)]
pub struct Journey<'a> {
    pub origin: &'a [u8],
    pub distance_km: f64,
    /// The distance without the errors of both places.
    sure_km: f64,
}

impl<'a> Journey<'a> {
    pub fn new(from: &'a [u8], to: &'a [u8]) -> Option<Self> {
        let read_stop = |mut text: &'a [u8]| {
            let mut read_number = || {
                let number;
                (number, text) = partition(text, " ");
                parse::<f64>(number)
            };
            Some((read_number()?.to_radians(), read_number()?.to_radians(), read_number()?, text))
        };
        let ((north, east, radius_km, origin), (to_north, to_east, to_radius_km, _)) =
            (read_stop(from)?, read_stop(to)?);
        let cosine = north.sin() * to_north.sin() + north.cos() * to_north.cos() * (east - to_east).cos();
        let distance_km = EARTH_RADIUS_KM * cosine.clamp(-1.0, 1.0).acos();
        Some(Self { origin, distance_km, sure_km: distance_km - radius_km - to_radius_km })
    }

    pub fn is_faster(&self, speed_kmh: f64, duration_s: i64) -> bool {
        self.sure_km >= MIN_JOURNEY_KM.max(speed_kmh * duration_s as f64 / 3_600.0)
    }
}

/// An address of an event. Its place is looked up when a rule or an alert asks, which few do.
#[derive(Debug)]
pub struct Peer {
    pub address: IpAddr,
    databases: Arc<[Arc<Database>]>,
    place: OnceLock<Option<Place>>,
}

impl Peer {
    /// Return None without a database, and for an address that is only valid inside a site.
    pub fn new(address: IpAddr, databases: &Arc<[Arc<Database>]>) -> Option<Arc<Self>> {
        let is_local = match address {
            _ if address.is_loopback() || address.is_unspecified() || address.is_multicast() => true,
            IpAddr::V4(address) => address.is_private() || address.is_link_local(),
            IpAddr::V6(address) => address.is_unique_local() || address.is_unicast_link_local(),
        };
        (!is_local && !databases.is_empty())
            .then(|| Arc::new(Self { address, databases: databases.clone(), place: OnceLock::new() }))
    }

    /// Return the place; None if no database knows the address.
    pub fn find_place(&self) -> Option<&Place> {
        let look_up = || {
            let mut place = Place::default();
            // The usual error is an IPv6 address for a file of IPv4. A file is verified when it is installed.
            let records = self.databases.iter().filter_map(|database| database.lookup(self.address).ok());
            records.filter(LookupResult::has_data).for_each(|record| place.fill(&record));
            (place != Place::default()).then_some(place)
        };
        self.place.get_or_init(look_up).as_ref()
    }
}
