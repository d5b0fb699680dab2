//! Generates object names from `metadata.generateName`.

/// The maximum length of a generated name's prefix, in bytes.
const GENERATE_NAME_BYTES_MAX: usize = 58;
/// The characters of the random suffix. Vowels are left out to avoid forming words.
const NAME_CHARACTERS: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";

/// Returns `generateName`, truncated to leave room for the random suffix.
pub fn generated_start(generate_name: &str) -> String {
    let mut end = generate_name.len().min(GENERATE_NAME_BYTES_MAX);
    while !generate_name.is_char_boundary(end) {
        end -= 1;
    }
    generate_name[..end].to_owned()
}

/// The five random characters that end a generated name.
pub fn random_suffix() -> String {
    let pick = || char::from(NAME_CHARACTERS[fastrand::usize(..NAME_CHARACTERS.len())]);
    std::iter::repeat_with(pick).take(5).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_is_truncated_to_fit_the_suffix() {
        assert_eq!(generated_start(&"x".repeat(100)).len(), GENERATE_NAME_BYTES_MAX);
        assert_eq!(generated_start(&format!("x{}", "é".repeat(50))).len(), 57);
        assert_eq!(generated_start("a-"), "a-");
        let suffix = random_suffix();
        assert!(suffix.len() == 5 && suffix.bytes().all(|b| NAME_CHARACTERS.contains(&b)));
    }
}
