//! Parses YAML into nodes with line numbers. Scalars are still untyped, and aliases unexpanded.

use std::collections::BTreeMap;
use std::io::BufReader;

use libyaml_safer::{
    Encoding, ErrorKind, Event, EventData, MappingStyle, Parser, ScalarStyle, SequenceStyle,
};

use super::dialect::PreparedText;
use super::errors::{Error, Problem, check_characters};
use super::limits;

/// The index of a node in its document.
pub(super) type NodeId = usize;

#[derive(Debug)]
pub(super) struct Node {
    /// The line number, starting at 0.
    pub(super) line: usize,
    pub(super) content: NodeContent,
}

#[derive(Debug)]
pub(super) enum NodeContent {
    Scalar(Scalar),
    Sequence(Vec<NodeId>),
    /// Alternating keys and values.
    Mapping(Vec<NodeId>),
    Alias {
        name: String,
        target: NodeId,
    },
}

#[derive(Debug)]
pub(super) struct Scalar {
    pub(super) text: String,
    pub(super) tag: Option<String>,
    pub(super) is_plain: bool,
}

/// The nodes of a text's first document, the root first; none if the text is empty.
pub(super) struct Nodes {
    pub(super) all: Vec<Node>,
    /// The first line after the document with anything but comments.
    pub(super) trailing_line: Option<usize>,
}

/// Parses the first document of a text.
pub(super) fn parse(text: &str) -> Result<Nodes, Error> {
    check_characters(text)?;
    let prepared = PreparedText::new(text);

    let mut parser = Parser::new();
    parser.set_encoding(Encoding::Utf8);
    // The parser decodes all available input to four bytes per character, so feed it in chunks.
    parser.set_input(BufReader::with_capacity(4096, prepared.text.as_bytes()));

    let mut builder = NodeBuilder::default();
    loop {
        let event = parser.parse().map_err(|error| syntax_error(&error, &prepared))?;
        match event.data {
            EventData::StreamEnd => return Ok(Nodes { all: builder.nodes, trailing_line: None }),
            EventData::DocumentEnd { .. } => break,
            _ => builder.add(event, &prepared)?,
        }
    }

    let trailing_line = match parser.parse() {
        Ok(Event { data: EventData::StreamEnd, .. }) => None,
        Ok(event) => Some(event.start_mark.line as usize),
        Err(error) => Some(syntax_error(&error, &prepared).line),
    };
    Ok(Nodes { all: builder.nodes, trailing_line })
}

fn syntax_error(error: &libyaml_safer::Error, prepared: &PreparedText<'_>) -> Error {
    let mark = error.problem_mark().unwrap_or_default();
    let line = mark.line as usize;
    match error.kind() {
        ErrorKind::Parser => Problem::Parser(error.problem()).at(line),
        _ => {
            let is_unclosed_quote = error.problem() == "found unexpected end of stream";
            let added = is_unclosed_quote && prepared.is_in_padding(mark.index);
            Problem::Scanner(error.problem()).at(line - usize::from(added))
        }
    }
}

#[derive(Default)]
struct NodeBuilder {
    nodes: Vec<Node>,
    /// The collections that have not ended, and whether each is in flow style.
    open: Vec<(NodeId, bool)>,
    anchors: BTreeMap<String, NodeId>,
}

impl NodeBuilder {
    fn add(&mut self, event: Event, prepared: &PreparedText<'_>) -> Result<(), Error> {
        let line = event.start_mark.line as usize;
        let (anchor, content, is_flow) = match event.data {
            EventData::DocumentStart { version_directive: Some(version), .. }
                if version.minor != 1 =>
            {
                return Err(Problem::Parser("found incompatible YAML document").at(line));
            }
            EventData::Scalar { anchor, tag, value, style, .. } => {
                let text = prepared.restore(value, event.end_mark.index);
                let scalar = Scalar { text, tag, is_plain: style == ScalarStyle::Plain };
                self.check_question_mark(&scalar, line)?;
                (anchor, NodeContent::Scalar(scalar), None)
            }
            EventData::Alias { anchor: name } => match self.anchors.get(&name) {
                Some(&target) => (None, NodeContent::Alias { name, target }, None),
                None => return Err(Problem::UnknownAnchor(name).at(line)),
            },
            EventData::SequenceStart { anchor, style, .. } => {
                (anchor, NodeContent::Sequence(Vec::new()), Some(style == SequenceStyle::Flow))
            }
            EventData::MappingStart { anchor, style, .. } => {
                (anchor, NodeContent::Mapping(Vec::new()), Some(style == MappingStyle::Flow))
            }
            EventData::SequenceEnd | EventData::MappingEnd => {
                self.open.pop();
                return Ok(());
            }
            _ => return Ok(()),
        };

        let id = self.nodes.len();
        if let Some(&(parent, _)) = self.open.last()
            && let NodeContent::Sequence(children) | NodeContent::Mapping(children) =
                &mut self.nodes[parent].content
        {
            children.push(id);
        }
        self.nodes.push(Node { line, content });

        self.anchors.extend(anchor.map(|name| (name, id)));
        self.open.extend(is_flow.map(|is_flow| (id, is_flow)));
        if self.open.len() > limits::DEPTH_MAX { Err(Problem::TooDeep.at(line)) } else { Ok(()) }
    }

    /// In a flow collection go-yaml ends a plain scalar at `?`, so it rejects `[https://a?b]`.
    /// libyaml accepts that, so this produces go-yaml's error.
    fn check_question_mark(&self, scalar: &Scalar, line: usize) -> Result<(), Error> {
        match self.open.last() {
            Some(&(parent, true)) if scalar.is_plain && scalar.text.contains('?') => {
                Err(Problem::Parser(match self.nodes[parent].content {
                    NodeContent::Sequence(_) => "did not find expected ',' or ']'",
                    _ => "did not find expected ',' or '}'",
                })
                .at(line))
            }
            _ => Ok(()),
        }
    }
}
