//! Running replicas: what they do with messages and stored notes that decode.

use std::collections::BTreeSet;

use quorate_consensus::core::{Time, Topic};
use quorate_replica::blocks::api::Input;
use quorate_testbed::journal::MemoryJournal;
use quorate_testbed::signatures;

use crate::fixtures::START_MS;
use crate::fixtures::group::{self, Member};
use crate::input::parts;

/// The events that follow the fuzzer's packets. Most effects of a packet show within a few rounds.
const STEPS_AFTER: usize = 60;

/// One member of four sends the fuzzer's packets, signed with its keys, in the middle of a scene.
/// No member may panic, and no two may commit different blocks at one height.
///
/// The input has the scene, the number of events before the packets, the receiver, and the packets.
pub fn faulty_member(input: &[u8]) {
    let Some((&[scene, high, low, to], packets)) = input.split_first_chunk() else { return };
    let _signatures = signatures::stand_in();
    let scenes = group::scenes();
    let Some(scene) = scenes.get(usize::from(scene)) else { return };
    let (before, to) = (u16::from_be_bytes([high, low]), usize::from(to));
    if before > scene.steps || to == scene.faulty || to >= scene.members() {
        return;
    }
    let mut net = scene.begin();
    (0..before).for_each(|_| drop(net.step()));
    for text in parts(packets) {
        net.deliver(scene.faulty, to, &scene.sign(text));
    }
    (0..STEPS_AFTER).for_each(|_| drop(net.step()));
}

pub fn faulty_member_seeds() -> Vec<Vec<u8>> {
    let _signatures = signatures::stand_in();
    let mut seeds = Vec::new();
    for (number, scene) in (0..).zip(group::scenes().iter()) {
        for (delivery, text) in scene.forgeable() {
            let [high, low] = delivery.step.to_be_bytes();
            let to = if delivery.to == scene.faulty { delivery.from } else { delivery.to };
            seeds.push([&[number, high, low, to as u8], text].concat());
        }
    }
    seeds
}

thread_local! {
    /// Members' journals in the middle of scenes, with the member and the time.
    static MOMENTS: Vec<(usize, Time, MemoryJournal)> = {
        let mut moments = Vec::new();
        for scene in group::scenes().iter() {
            let mut net = scene.begin();
            for _ in 0..8 {
                (0..scene.steps / 8).for_each(|_| drop(net.step()));
                for index in [0, net.members.len() - 1] {
                    moments.push((index, net.now(), net.members[index].driver.journal().copy()));
                }
            }
        }
        moments
    };
}

/// Whether a note is the member's own vote. A member that cannot read its vote stops with an
/// assertion on purpose: it might contradict that vote if it went on.
fn is_vote(topic: Topic, key: &[u8]) -> bool {
    // The votes of a consensus change have the keys `r`, nonce, 8.
    topic == Topic::Vote || (topic == Topic::Change && key.get(9) == Some(&8))
}

/// Notes that no scene leaves in a journal. An input numbers them downwards from 255.
const RARE_NOTES: [&[u8]; 5] =
    [b"rest", b"forgot", b"anew", b"accepted-after", b"named/\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x09"];

/// A member starts from a journal in which the fuzzer has added or replaced one note or secret.
///
/// The input has the journal, the number of the note, and its bytes.
pub fn notes(input: &[u8]) {
    let Some((&[moment, note], bytes)) = input.split_first_chunk() else { return };
    let _signatures = signatures::stand_in();
    MOMENTS.with(|moments| {
        let Some((index, now, journal)) = moments.get(usize::from(moment)) else { return };
        let (mut recovered, note) = (journal.recover(), usize::from(note));
        if let Some(key) = RARE_NOTES.get(255 - note) {
            recovered.notes.retain(|(_, other, _)| other != key);
            recovered.notes.push((Topic::Group, key.to_vec(), bytes.into()));
        } else if let Some((topic, key, stored)) = recovered.notes.get_mut(note) {
            if is_vote(*topic, key) {
                return;
            }
            *stored = bytes.into();
        } else if let Some(secret) =
            recovered.secrets.values_mut().nth(note - recovered.notes.len())
        {
            *secret = bytes.to_vec();
        } else {
            return;
        }
        let Ok((mut member, _)) = Member::open(*index, *now, journal.copy(), recovered) else {
            return;
        };
        for later_ms in [1_000, 60_000] {
            member.turn(now.after(later_ms), Input::Wake);
        }
    });
}

pub fn note_seeds() -> Vec<Vec<u8>> {
    let _signatures = signatures::stand_in();
    let numbers = [1, 9, START_MS, 9, START_MS, 0].map(u64::to_be_bytes).concat();
    let rare = (0..RARE_NOTES.len() as u8).map(|note| [&[0, 255 - note], &numbers[..]].concat());
    let (mut seeds, mut kinds) = (Vec::from_iter(rare), BTreeSet::new());
    MOMENTS.with(|moments| {
        for (moment, (_, _, journal)) in (0..).zip(moments) {
            let recovered = journal.recover();
            let notes = recovered.notes.iter().map(|(_, key, bytes)| (key.len(), &**bytes));
            let secrets = recovered.secrets.iter().map(|(name, bytes)| (name.len(), &**bytes));
            for (note, (key, bytes)) in (0..=u8::MAX).zip(notes.chain(secrets)) {
                if kinds.insert((key, bytes.len())) {
                    seeds.push([&[moment, note], bytes].concat());
                }
            }
        }
    });
    seeds
}
