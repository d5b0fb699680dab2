//! Searches long strings for a set of bytes.

/// A set of bytes, as a lookup table indexed by the byte.
pub(crate) struct ByteSet(pub(crate) [bool; 256]);

impl ByteSet {
    /// The offset of the first byte that is in the set.
    #[inline]
    pub(crate) fn find(&self, text: &[u8]) -> Option<usize> {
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
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_is_found_at_every_offset() {
        let zero = ByteSet(std::array::from_fn(|byte| byte == 0));
        assert_eq!(zero.find(&[1; 20]), None);
        for at in 0..20 {
            let mut text = [1; 20];
            (text[at], text[19]) = (0, 0);
            assert_eq!(zero.find(&text), Some(at));
        }
    }
}
