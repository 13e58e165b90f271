//! Tail check: finds the end of the log, and tells a torn write from corruption. Recovery acts on it, the inspector reports
//! it. The rule is told in the crate's head.

use crate::error::{OpenError, StorageError};
use crate::format::{Fault, SegmentHeader, segment_name};
use crate::record::Sequence;
use crate::walk::{Cursor, Evidence, Link, Stop, purged_before};
use crate::window::Content;

/// What of a segment's content matters for the verdict.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outline {
    pub(crate) header: SegmentHeader,
    /// Where its chain ends.
    pub(crate) position: usize,
    /// The sequence due there.
    pub(crate) next: u64,
    /// Checksum of its last header.
    pub(crate) chain: u32,
    /// How it ends.
    pub(crate) stop: Stop,
    /// What stands behind the end. Nothing is looked for behind a seal.
    pub(crate) evidence: Evidence,
    /// Behind this place there are only zeros. Not known of a sealed segment.
    pub(crate) written: usize,
    /// The highest sequence that anything in this segment says was durable.
    durable: u64,
    /// The oldest live generation, as far as this segment knows.
    oldest: u64,
}

impl Outline {
    /// Reads a whole segment, showing each record of its chain. Of what is lost of it nobody knows what it was: a chain that ends
    /// before that ends there.
    pub(crate) fn read(
        content: &mut dyn Content,
        header: SegmentHeader,
        show: &mut dyn FnMut(&Link<'_>),
    ) -> Result<Outline, StorageError> {
        let mut durable = header.durable();
        let mut oldest = header.oldest;
        let mut cursor = Cursor::new(&header);
        let stop = cursor.follow(content, &header, &mut |link| {
            durable = durable.max(link.header.durable);
            oldest = oldest.max(purged_before(link).unwrap_or(0));
            show(link);
            true
        })?;
        let Cursor { position, next, chain } = cursor;
        let stop = stop.expect("a walk ends with a reason");
        let (evidence, written) = match stop {
            Stop::Sealed => (Evidence::default(), 0),
            Stop::Marked | Stop::Broken(_) => Evidence::behind(content, &header, position)?,
        };
        let stop = match (stop, content.lost().from(position)) {
            (Stop::Broken(_), Some(from)) => Stop::Broken(Fault::Lost { from: from as u64 }),
            (stop, _) => stop,
        };
        let durable = durable.max(evidence.durable);
        Ok(Outline { header, position, next, chain, stop, evidence, written, durable, oldest })
    }

    /// The highest sequence that anything in this segment says was durable.
    pub(crate) fn durable(&self) -> u64 {
        self.durable
    }

    /// The oldest live generation, as far as this segment knows.
    pub(crate) fn oldest(&self) -> u64 {
        self.oldest
    }

    /// Whether anything was ever appended to it.
    pub(crate) fn is_used(&self) -> bool {
        self.next > self.header.first || self.evidence.records > 0
    }
}

/// A segment file as it was read: its outline, or why it has none.
#[derive(Clone, Debug)]
pub(crate) struct SegmentScan {
    pub(crate) file: String,
    pub(crate) generation: u64,
    pub(crate) outline: Result<Outline, Fault>,
}

/// Which of the surveyed segments are the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    /// Those before this position were purged.
    pub(crate) begin: usize,
    /// The log ends in this one. Those behind it (at most one) hold nothing.
    pub(crate) end: usize,
}

/// Judges segments given in ascending order of their generations. Those before `purged` are known to be given back, whatever
/// the segments say. The records up to `durable` are known to be acknowledged.
pub(crate) fn verdict(surveys: &[&SegmentScan], purged: u64, durable: u64) -> Result<Extent, OpenError> {
    let oldest = surveys.iter().filter_map(|survey| survey.outline.as_ref().ok()).map(|outline| outline.oldest).max();
    let oldest = oldest.unwrap_or(1).max(purged);
    let begin = surveys.iter().take_while(|survey| survey.generation < oldest).count();
    let live = &surveys[begin..];
    let outlines = readable(live)?;
    let end = find_end(live, &outlines, oldest).map_err(|error| match error {
        // A damaged or lost end hides the purges in it, so segments that were given back seem to be missing.
        OpenError::MissingSegment { .. } => damage_at_end(live, &outlines).unwrap_or(error),
        error => error,
    })?;
    judge(&live[end].file, outlines[end], &outlines[end + 1..], durable)?;
    Ok(Extent { begin, end: begin + end })
}

fn readable<'a>(live: &[&'a SegmentScan]) -> Result<Vec<&'a Outline>, OpenError> {
    let mut outlines: Vec<&Outline> = Vec::with_capacity(live.len());
    for survey in live {
        match &survey.outline {
            Ok(outline) => outlines.push(outline),
            Err(fault) => {
                let due = outlines.last().map(|before| before.next);
                return Err(damaged(&survey.file, 0, due, *fault, None));
            }
        }
    }
    Ok(outlines)
}

/// The segment in which the log ends: the first whose chain does not end with a seal.
fn find_end(live: &[&SegmentScan], outlines: &[&Outline], oldest: u64) -> Result<usize, OpenError> {
    // What the next segment must begin with: a sequence and the checksum of a seal. The oldest live segment need not
    // be the first ever, and then its predecessor is gone.
    let mut link = (oldest == 1).then_some((1, 0));
    let mut due = oldest;
    for (position, (survey, outline)) in live.iter().zip(outlines).enumerate() {
        let header = outline.header;
        if header.generation != due {
            return Err(OpenError::MissingSegment { file: segment_name(due) });
        }
        if let Some((first, previous)) = link
            && (header.first, header.previous) != (first, previous)
        {
            return Err(damaged(&survey.file, 0, Some(first), Fault::Unlinked, None));
        }
        if outline.stop != Stop::Sealed {
            return Ok(position);
        }
        link = Some((outline.next, outline.chain));
        due += 1;
    }
    Err(OpenError::MissingSegment { file: segment_name(due) })
}

/// What is wrong with the end of the log, if anything is: the first segment without a seal is damaged, or there is none.
fn damage_at_end(live: &[&SegmentScan], outlines: &[&Outline]) -> Option<OpenError> {
    let Some(end) = outlines.iter().position(|outline| outline.stop != Stop::Sealed) else {
        return Some(OpenError::MissingSegment { file: segment_name(outlines.last()?.header.generation + 1) });
    };
    judge(&live[end].file, outlines[end], &outlines[end + 1..], 0).err()
}

/// An error if the record due at the end was acknowledged, as far as anything behind it tells.
fn judge(file: &str, end: &Outline, behind: &[&Outline], durable: u64) -> Result<(), OpenError> {
    let durable = behind.iter().map(|outline| outline.durable).fold(end.evidence.durable.max(durable), u64::max);
    let acknowledged = durable >= end.next;
    let lost = matches!(end.stop, Stop::Broken(Fault::Lost { .. }));
    // A roll that was interrupted leaves one successor without a record. Anything else was used. What a crash leaves can be read.
    if !acknowledged && !lost && behind.len() <= 1 && !behind.iter().any(|outline| outline.is_used()) {
        return Ok(());
    }
    let fault = match end.stop {
        Stop::Broken(fault) => fault,
        Stop::Marked | Stop::Sealed => Fault::NoRecord,
    };
    let intact = end.evidence.intact.or(behind.first().map(|outline| outline.header.first));
    let due = (acknowledged || !lost).then_some(end.next);
    Err(damaged(file, end.position as u64, due, fault, intact))
}

fn damaged(file: &str, offset: u64, sequence: Option<u64>, fault: Fault, intact: Option<u64>) -> OpenError {
    let sequence = sequence.map(Sequence);
    let intact = intact.map(Sequence);
    OpenError::Damaged { file: file.to_owned(), offset, sequence, fault, intact }
}
