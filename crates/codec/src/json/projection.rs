//! Copies a few fields out of JSON text in one pass, without building a value of the rest.

use super::JsonReader;

/// Longer paths are cut to this depth, and the value there is kept whole or counted. This bounds
/// stack use.
const DEPTH_MAX: usize = 8;
/// How deeply lists may be nested on the way to a kept field. This bounds stack use too.
const LISTS_MAX: usize = 128;

/// The parts of a JSON value to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Projection {
    /// The whole value.
    Whole,
    /// Only the number of fields or items. The value is replaced by a list of that many zeros.
    Count,
    /// This many items at the start of a list. Any other value is kept whole.
    FirstItems(usize),
    /// These fields of an object, or of each object in a list, sorted by length and then by name.
    Fields(Vec<(String, Self)>),
}

impl Default for Projection {
    fn default() -> Self {
        Self::Fields(Vec::new())
    }
}

impl Projection {
    /// Also keeps the value at a path of field names.
    pub fn keep<'p>(&mut self, path: impl IntoIterator<Item = &'p str>) {
        if let Some(place) = self.node_at(path) {
            *place = Self::Whole;
        }
    }

    /// Also keeps the first `count` items of the list at a path.
    pub fn keep_first(&mut self, path: &[&str], count: usize) {
        if let Some(place) = self.node_at(path.iter().copied()) {
            *place = match place {
                _ if path.len() > DEPTH_MAX => Self::Whole,
                Self::Fields(fields) if fields.is_empty() => Self::FirstItems(count),
                Self::FirstItems(kept) => Self::FirstItems(count.max(*kept)),
                _ => Self::Whole,
            };
        }
    }

    /// Also keeps the size of the map or list at a path. Nothing inside that value can be kept.
    pub fn count<'p>(&mut self, path: impl IntoIterator<Item = &'p str>) {
        if let Some(place) = self.node_at(path) {
            *place = Self::Count;
        }
    }

    /// Whether anything at or below a path of field names is kept or counted.
    #[must_use]
    pub fn reads(&self, path: &[&str]) -> bool {
        match (self, path) {
            (Self::Fields(fields), [name, rest @ ..]) => {
                position(fields, name.as_bytes()).is_ok_and(|index| fields[index].1.reads(rest))
            }
            _ => true,
        }
    }

    /// Finds or adds the node for a path; `None` if an ancestor is kept whole or counted.
    fn node_at<'p>(&mut self, path: impl IntoIterator<Item = &'p str>) -> Option<&mut Self> {
        path.into_iter().take(DEPTH_MAX).try_fold(self, |parent, name| match parent {
            Self::Fields(fields) => {
                let index = position(fields, name.as_bytes()).unwrap_or_else(|index| {
                    fields.insert(index, (name.to_owned(), Self::default()));
                    index
                });
                Some(&mut fields[index].1)
            }
            Self::FirstItems(_) => {
                *parent = Self::Whole;
                None
            }
            Self::Whole | Self::Count => None,
        })
    }

    /// The text with only the kept parts. A scalar in the place of an object becomes `null`.
    /// `json` must be valid, without repeated keys. The result may be `None` if it has spaces.
    #[must_use]
    pub fn apply(&self, json: &[u8]) -> Option<String> {
        let mut out = String::with_capacity(256);
        self.copy(&mut JsonReader::new(json), &mut out, 0, true)?;
        Some(out)
    }

    /// Copies the kept parts of the next value, which lies inside that many `lists`. If it `is_last`,
    /// nothing after it is kept, so reading stops at its last kept part, and `json` is used up.
    fn copy(
        &self,
        json: &mut JsonReader<'_>,
        out: &mut String,
        lists: usize,
        is_last: bool,
    ) -> Option<()> {
        let count = |json: &mut JsonReader<'_>, out: &mut String| {
            json.value_text().map(|_| out.push_str("0,"))
        };
        match (self, json.rest().first()?) {
            (Self::FirstItems(count), b'[') => copy_first_items(json, out, *count, is_last)?,
            (Self::Whole | Self::FirstItems(_), _) => {
                out.push_str(str::from_utf8(json.value_text()?).ok()?);
            }
            (Self::Fields(kept), b'{') => copy_fields(json, out, kept, lists, is_last)?,
            (Self::Count, b'{') => {
                out.push('[');
                json.object(|json, _| count(json, out))?;
                close_container(out, ']');
            }
            (_, b'[') if lists < LISTS_MAX => {
                out.push('[');
                json.sequence(b'[', b']', |json| match self {
                    Self::Count => count(json, out),
                    _ => self.copy(json, out, lists + 1, false).map(|()| out.push(',')),
                })?;
                close_container(out, ']');
            }
            (_, b'"' | b'-' | b'0'..=b'9' | b't' | b'f' | b'n') => {
                json.value_text()?;
                out.push_str("null");
            }
            _ => return None,
        }
        Some(())
    }
}

fn copy_fields(
    json: &mut JsonReader<'_>,
    out: &mut String,
    kept: &[(String, Projection)],
    lists: usize,
    is_last: bool,
) -> Option<()> {
    let mut found = 0;
    out.push('{');
    json.object(|json, name| {
        let Ok(index) = position(kept, &name) else { return json.value_text().map(drop) };
        let (name, projection) = &kept[index];
        found += 1;
        let is_last = is_last && found == kept.len();

        api::json::push_string(out, name);
        out.push(':');
        projection.copy(json, out, lists, is_last)?;
        out.push(',');
        if is_last {
            // The object is read as if it ended here.
            *json = JsonReader::new(b"}");
        }
        Some(())
    })?;
    close_container(out, '}');
    Some(())
}

fn copy_first_items(
    json: &mut JsonReader<'_>,
    out: &mut String,
    count: usize,
    is_last: bool,
) -> Option<()> {
    let mut found = 0;
    out.push('[');
    json.sequence(b'[', b']', |json| {
        let item = json.value_text()?;
        found += 1;
        if found <= count {
            out.push_str(str::from_utf8(item).ok()?);
            out.push(',');
        }
        if is_last && found >= count {
            // The list is read as if it ended here.
            *json = JsonReader::new(b"]");
        }
        Some(())
    })?;
    close_container(out, ']');
    Some(())
}

/// Where the field `name` is, or belongs. Fields are sorted by the length of their names first,
/// because comparing two lengths is cheaper than comparing two names.
fn position(fields: &[(String, Projection)], name: &[u8]) -> Result<usize, usize> {
    fields.binary_search_by(|(own, _)| {
        own.len().cmp(&name.len()).then_with(|| own.as_bytes().cmp(name))
    })
}

/// Closes a list or an object, after removing the comma that follows its last element.
fn close_container(out: &mut String, bracket: char) {
    if out.ends_with(',') {
        out.pop();
    }
    out.push(bracket);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn project(kept: &[&str], counted: &[&str], json: &str) -> Option<String> {
        let mut projection = Projection::default();
        for path in kept {
            projection.keep(path.split('.'));
        }
        for path in counted {
            projection.count(path.split('.'));
        }
        projection.apply(json.as_bytes())
    }

    #[test]
    fn only_the_named_fields_are_kept_also_in_lists() {
        let json = r#"{"a\u003c":{"b":[1, 2],"c":3},"l":[{"n":"x","e":{}},{},7],"z":1}"#;
        assert_eq!(
            project(&["a<.b", "l.n", "missing.x"], &[], json).unwrap(),
            r#"{"a\u003c":{"b":[1, 2]},"l":[{"n":"x"},{},null]}"#
        );
    }

    #[test]
    fn brackets_and_escapes_in_skipped_strings_are_no_structure() {
        let texts = [
            r#""}""#,
            r#""\"],""#,
            r#""\\""#,
            r#"[{"\\\"{":"["}]"#,
            r#"["]",1]"#,
            r#"["",[2]]"#,
            r#"["a"]"#,
            "-1e3",
            "null",
        ];
        for (text, padding) in texts.into_iter().flat_map(|it| (0..80).map(move |pad| (it, pad))) {
            let text = text.replacen('"', &format!("\"{}", "x".repeat(padding)), 1);
            let json = format!(r#"{{"a":{text},"b":{text},"c":[{text},{text}],"d":{text}}}"#);
            let expected = format!(r#"{{"b":{text},"c":[0,0]}}"#);
            assert_eq!(project(&["b"], &["c"], &json), Some(expected));
        }
    }

    #[test]
    fn the_first_items_of_a_list_are_kept_unless_more_of_it_is() {
        let json = br#"{"a":{"l":[{"x":1},{"x":2},{"x":3}]},"b":[4,5],"c":6}"#;
        let with = |change: &dyn Fn(&mut Projection)| {
            let mut projection = Projection::default();
            projection.keep_first(&["a", "l"], 1);
            change(&mut projection);
            projection.apply(json).unwrap()
        };
        let whole = r#"{"a":{"l":[{"x":1},{"x":2},{"x":3}]}}"#;
        assert_eq!(with(&|_| ()), r#"{"a":{"l":[{"x":1}]}}"#);
        assert_eq!(with(&|it| it.keep_first(&["a", "l"], 2)), r#"{"a":{"l":[{"x":1},{"x":2}]}}"#);
        assert_eq!(with(&|it| it.keep_first(&["b"], 9)), r#"{"a":{"l":[{"x":1}]},"b":[4,5]}"#);
        assert_eq!(with(&|it| it.keep_first(&["c"], 1)), r#"{"a":{"l":[{"x":1}]},"c":6}"#);
        assert_eq!(with(&|it| it.keep(["a", "l", "x"])), whole);
        assert_eq!(with(&|it| it.keep_first(&["a"], 1)), whole);
    }

    #[test]
    fn the_text_after_the_last_kept_part_is_not_read() {
        let json = r#"{"a":[{"b":1,"c":2},{"b":3}],"d":{"e":4,"f":"#;
        assert_eq!(
            project(&["a.b", "d.e"], &[], json).unwrap(),
            r#"{"a":[{"b":1},{"b":3}],"d":{"e":4}}"#
        );
        assert_eq!(project(&["a.b", "d.e", "z"], &[], json), None);
    }

    #[test]
    fn spaces_and_endless_lists_are_declined() {
        let deep = format!(r#"{{"a":{}{}}}"#, "[".repeat(100_000), "]".repeat(100_000));
        for json in [r#"{"a": {"b":1}}"#, r#"{"z":1, "a":{"b":1}}"#, &deep] {
            assert_eq!(project(&["a.b"], &[], json), None);
        }
    }

    #[test]
    fn a_field_that_is_kept_whole_stays_whole_in_either_order() {
        let json = r#"{"a":{"b":1,"c":2}}"#;
        assert_eq!(project(&["a", "a.b"], &[], json).unwrap(), json);
        assert_eq!(project(&["a.b", "a"], &[], json).unwrap(), json);
    }

    #[test]
    fn counted_maps_and_lists_keep_only_their_size() {
        let json = r#"{"a":{"x":"long","y":{}},"b":["c"],"c":{},"d":null}"#;
        let counted = project(&[], &["a", "b", "c", "d"], json);
        assert_eq!(counted.unwrap(), r#"{"a":[0,0],"b":[0],"c":[],"d":null}"#);
    }

    #[test]
    fn a_path_is_read_if_it_leads_to_or_through_a_kept_field() {
        let mut projection = Projection::default();
        projection.keep(["a", "b"]);
        let paths: [&[_]; 5] = [&["a"], &["a", "b"], &["a", "b", "c"], &["a", "c"], &["b"]];
        assert_eq!(paths.map(|path| projection.reads(path)), [true, true, true, false, false]);
    }

    #[test]
    fn a_very_long_path_is_cut_and_broken_json_is_refused() {
        assert_eq!(project(&[&"a.".repeat(1_000_000)], &[], r#"{"b":1}"#).unwrap(), "{}");
        assert_eq!(project(&["a"], &[], r#"{"b":"#), None);
    }
}
