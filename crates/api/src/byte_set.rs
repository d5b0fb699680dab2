//! Searches long strings for a set of bytes.

/// A set of bytes, as a lookup table indexed by the byte.
#[derive(Debug)]
pub struct ByteSet(pub [bool; 256]);

/// The [`ByteSet`] of the bytes that match a pattern, as a constant expression.
#[macro_export]
macro_rules! byte_set {
    ($bytes:pat) => {{
        let mut table = [false; 256];
        let mut byte = 0;
        while byte < table.len() {
            table[byte] = matches!(byte as u8, $bytes);
            byte += 1;
        }
        $crate::byte_set::ByteSet(table)
    }};
}

impl ByteSet {
    /// The offset of the first byte that is in the set.
    #[inline]
    #[must_use]
    pub fn find(&self, text: &[u8]) -> Option<usize> {
        let has = |byte: &u8| self.0[usize::from(*byte)];
        let mut rest = text;
        // Test eight bytes with one branch. This is unrolled by hand, because low optimisation
        // levels do not unroll loops.
        while let [a, b, c, d, e, f, g, h, later @ ..] = rest
            && !(has(a) | has(b) | has(c) | has(d) | has(e) | has(f) | has(g) | has(h))
        {
            rest = later;
        }
        Some(text.len() - rest.len() + rest.iter().position(has)?)
    }

    /// The offsets of all bytes that are in the set.
    pub fn find_all(&self, text: &[u8]) -> impl Iterator<Item = usize> {
        std::iter::successors(self.find(text), |at| Some(at + 1 + self.find(&text[at + 1..])?))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_byte_is_found_at_every_offset() {
        let zero = byte_set!(0);
        assert_eq!(zero.find(&[1; 20]), None);
        for at in 0..20 {
            let mut text = [1; 20];
            (text[at], text[19]) = (0, 0);
            assert_eq!(zero.find(&text), Some(at));
            assert_eq!(zero.find_all(&text).last(), Some(19));
        }
    }
}
