//! A stream gives the same envelopes however it is cut, and any opened message is events or a problem.

#![no_main]

use bytes::Bytes;
use garrison_core::intake::frames::FrameReader;
use garrison_core::intake::messages::Sender;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((&step, data)) = data.split_first() else { return };
    let (mut whole, mut cut) = (FrameReader::default(), FrameReader::default());
    let parts: Vec<Bytes> = data.chunks(usize::from(step).max(1)).flat_map(|part| cut.feed(part)).collect();
    assert_eq!((whole.feed(data), whole.is_broken), (parts, cut.is_broken));

    let sender = Sender { id: "001".into(), origin: "[001] (a) any->".into(), has_receipts: true, has_batches: true };
    let mut arrivals = Vec::new();
    let reading = sender.read_message(Bytes::copy_from_slice(data), data.len(), 0.0, &mut arrivals);
    assert!(reading.event_bytes <= data.len() && arrivals.len() <= reading.further_events + 1);
});
