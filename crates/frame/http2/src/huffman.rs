//! The Huffman code of HPACK (RFC 7541, appendix B). It only decodes: responses are not compressed.

/// Codes by their length in bits: the first of them, and the letters that they stand for, one after another. Read from their upper
/// end, longer codes are larger than all shorter ones.
const CODES: [(u32, u32, &[u8]); 21] = [
    (5, 0x0, b"012aceiost"),
    (6, 0x14, b" %-./3456789=A_bdfghlmnpru"),
    (7, 0x5c, b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"),
    (8, 0xf8, b"&*,;XZ"),
    (10, 0x3f8, b"!\"()?"),
    (11, 0x7fa, b"'+|"),
    (12, 0xffa, b"#>"),
    (13, 0x1ff8, b"\x00$@[]~"),
    (14, 0x3ffc, b"^}"),
    (15, 0x7ffc, b"<`{"),
    (19, 0x7fff0, b"\\\xc3\xd0"),
    (20, 0xfffe6, b"\x80\x82\x83\xa2\xb8\xc2\xe0\xe2"),
    (21, 0x1f_ffdc, b"\x99\xa1\xa7\xac\xb0\xb1\xb3\xd1\xd8\xd9\xe3\xe5\xe6"),
    (
        22,
        0x3f_ffd2,
        b"\x81\x84\x85\x86\x88\x92\x9a\x9c\xa0\xa3\xa4\xa9\xaa\xad\xb2\xb5\xb9\xba\xbb\xbd\xbe\xc4\xc6\xe4\xe8\xe9",
    ),
    (
        23,
        0x7f_ffd8,
        b"\x01\x87\x89\x8a\x8b\x8c\x8d\x8f\x93\x95\x96\x97\x98\x9b\x9d\x9e\xa5\xa6\xa8\xae\xaf\xb4\xb6\xb7\xbc\xbf\xc5\xe7\xef",
    ),
    (24, 0xff_ffea, b"\x09\x8e\x90\x91\x94\x9f\xab\xce\xd7\xe1\xec\xed"),
    (25, 0x1ff_ffec, b"\xc7\xcf\xea\xeb"),
    (26, 0x3ff_ffe0, b"\xc0\xc1\xc8\xc9\xca\xcd\xd2\xd5\xda\xdb\xee\xf0\xf2\xf3\xff"),
    (27, 0x7ff_ffde, b"\xcb\xcc\xd3\xd4\xd6\xdd\xde\xdf\xf1\xf4\xf5\xf6\xf7\xf8\xfa\xfb\xfc\xfd\xfe"),
    (
        28,
        0xfff_ffe2,
        b"\x02\x03\x04\x05\x06\x07\x08\x0b\x0c\x0e\x0f\x10\x11\x12\x13\x14\x15\x17\x18\x19\x1a\x1b\x1c\x1d\x1e\x1f\x7f\xdc\xf9",
    ),
    (30, 0x3fff_fffc, b"\x0a\x0d\x16"),
];

/// Bits that are looked at for one letter: no code is longer.
const WINDOW: u32 = 32;

/// The text; `None` if it is not written in this code.
pub(crate) fn decode(coded: &[u8]) -> Option<Vec<u8>> {
    let mut text = Vec::with_capacity(coded.len() * 8 / 5);
    let mut rest = coded.iter();
    // Bits that were read and belong to no letter yet, at the lower end.
    let mut bits = 0_u64;
    let mut count = 0_u32;
    loop {
        while count < WINDOW
            && let Some(byte) = rest.next()
        {
            bits = bits << 8 | u64::from(*byte);
            count += 8;
        }

        // Behind the end stand ones, as the last byte is filled with them.
        let missing = WINDOW.saturating_sub(count);
        let window = (bits << missing | ((1 << missing) - 1)) >> (count + missing - WINDOW);
        let window = u32::try_from(window & u64::from(u32::MAX)).expect("it has 32 bits");

        match letter(window) {
            Some((letter, length)) if length <= count => {
                text.push(letter);
                count -= length;
                bits &= (1 << count) - 1;
            }
            // Less than a byte may be filled up.
            _ => return (count < 8 && window == u32::MAX).then_some(text),
        }
    }
}

/// The letter at the upper end of a window, and the length of its code.
fn letter(window: u32) -> Option<(u8, u32)> {
    CODES.iter().find_map(|&(length, first, letters)| {
        let place = (window >> (WINDOW - length)).checked_sub(first)?;
        Some((*letters.get(place as usize)?, length))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text in this code.
    fn encode(text: &[u8]) -> Vec<u8> {
        let mut bits = Vec::new();
        for letter in text {
            let (length, code) = CODES
                .iter()
                .find_map(|(length, first, letters)| {
                    let place = letters.iter().position(|other| other == letter)?;
                    Some((*length, first + u32::try_from(place).unwrap()))
                })
                .unwrap();
            bits.extend((0..length).rev().map(|bit| code >> bit & 1 == 1));
        }
        bits.chunks(8)
            .map(|byte| (0..8).fold(0, |sum, bit| sum << 1 | u8::from(*byte.get(bit).unwrap_or(&true))))
            .collect()
    }

    #[test]
    fn examples_of_the_standard_are_read() {
        let coded = [0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff];
        assert_eq!(decode(&coded).unwrap(), b"www.example.com");
        assert_eq!(decode(&[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf]).unwrap(), b"no-cache");
        assert_eq!(decode(&[]).unwrap(), b"");
    }

    #[test]
    fn every_letter_survives() {
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(decode(&encode(&all)).unwrap(), all);
        for letter in all {
            for count in 1..9 {
                let text = vec![letter; count];
                assert_eq!(decode(&encode(&text)).as_ref(), Some(&text), "{letter} {count} times");
            }
        }
    }

    #[test]
    fn wrong_ends_are_refused() {
        // A whole byte of ones, zeros behind the last letter, and the mark of the end itself.
        for coded in [&[0xff][..], &[0b0001_1000], &[0x3f, 0xff, 0xff, 0xff], &[0xff; 5]] {
            assert_eq!(decode(coded), None, "{coded:?}");
        }
    }
}
