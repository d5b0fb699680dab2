//! Checks that the generated documentation is current.

#[test]
fn the_generated_tag_reference_is_current() {
    let page = include_str!("../../docs/reference/validation-tags.md");
    assert_eq!(
        page,
        validation_tags::markdown(),
        "regenerate it: cargo run -p validation-tags --example markdown > docs/reference/validation-tags.md"
    );
}
