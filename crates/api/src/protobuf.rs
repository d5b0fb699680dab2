//! Writing the protobuf wire format: varints, tags and length-delimited fields.

/// The wire type of integers and booleans.
pub const VARINT: u8 = 0;
/// The wire type of doubles.
pub const FIXED64: u8 = 1;
/// The wire type of strings, bytes and messages: a length, then that many bytes.
pub const BYTES: u8 = 2;

#[inline]
fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push((value & 0x7f) as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[inline]
fn put_tag(out: &mut Vec<u8>, number: u32, wire_type: u8) {
    put_varint(out, u64::from(number) << 3 | u64::from(wire_type));
}

/// Appends an integer field. A negative value takes ten bytes whatever the field's width.
#[inline]
pub fn put_integer(out: &mut Vec<u8>, number: u32, value: i64) {
    put_tag(out, number, VARINT);
    put_varint(out, value.cast_unsigned());
}

/// Appends a double field.
#[inline]
pub fn put_double(out: &mut Vec<u8>, number: u32, value: f64) {
    put_tag(out, number, FIXED64);
    out.extend(value.to_le_bytes());
}

/// Appends the tag and the length of a field whose bytes the caller appends.
#[inline(always)]
pub fn put_length(out: &mut Vec<u8>, number: u32, length: usize) {
    if number < 16 && length < 128 {
        return out.extend_from_slice(&[(number as u8) << 3 | BYTES, length as u8]);
    }
    put_tag(out, number, BYTES);
    put_varint(out, length as u64);
}

/// Appends a bytes or string field.
#[inline(always)]
pub fn put_bytes(out: &mut Vec<u8>, number: u32, bytes: &[u8]) {
    put_length(out, number, bytes.len());
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_take_as_many_bytes_as_they_need() {
        let mut out = Vec::new();
        for value in [0, 127, 300] {
            put_varint(&mut out, value);
        }
        assert_eq!(out, [0, 127, 0xac, 2]);
    }

    #[test]
    fn a_field_begins_with_its_number_and_wire_type() {
        let mut out = Vec::new();
        put_length(&mut out, 16, 3);
        put_bytes(&mut out, 1, b"a");
        assert_eq!(out, [0x82, 1, 3, 0x0a, 1, b'a']);
        out.clear();
        put_integer(&mut out, 1, -1);
        assert_eq!(out, [8, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1]);
        out.clear();
        put_double(&mut out, 1, 1.0);
        assert_eq!(out, [9, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f]);
    }
}
