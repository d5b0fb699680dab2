//! Evaluates macro invocations, whose arguments syn leaves as tokens.

use std::slice;

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use syn::Expr;
use syn::parse::{ParseStream, Parser};

use super::{KnownValue, Scan, UNKNOWN};

impl Scan<'_> {
    pub(super) fn invocation(&mut self, invocation: &syn::Macro) -> KnownValue {
        if invocation.path.segments.last().is_some_and(|name| name.ident == "json") {
            let literal = self.json(&Vec::from_iter(invocation.tokens.clone()));
            // The literal may never be assigned to a known field, so its keys are also recorded
            // without a parent.
            self.write(&UNKNOWN, literal.clone());
            return literal;
        }
        let values = self.tokens(invocation.tokens.clone());
        match values.first() {
            Some(KnownValue::Text(template, position)) if invocation.path.is_ident("format") => {
                let mut text = template.clone();
                for name in template.split(['{', '}']).skip(1).step_by(2) {
                    if let KnownValue::Text(value, _) = self.lookup(&[name.to_owned()]) {
                        text = text.replace(&format!("{{{name}}}"), &value);
                    }
                }
                KnownValue::Text(text, *position)
            }
            _ if invocation.path.is_ident("vec") => KnownValue::AnyOf(values),
            _ => UNKNOWN,
        }
    }

    /// Evaluates a value in the syntax of `json!`.
    fn json(&mut self, tokens: &[TokenTree]) -> KnownValue {
        match tokens {
            [TokenTree::Group(object)] if object.delimiter() == Delimiter::Brace => {
                let mut members = Vec::new();
                for member in split_at_commas(object.stream()) {
                    if let [key, colon, value @ ..] = &member[..]
                        && is_punct(colon, ':')
                    {
                        members.push((self.json(slice::from_ref(key)), self.json(value)));
                    } else {
                        // The key is an expression of several tokens.
                        self.tokens(member.into_iter().collect());
                    }
                }
                KnownValue::Object(members)
            }
            [TokenTree::Group(array)] if array.delimiter() == Delimiter::Bracket => {
                let items = split_at_commas(array.stream());
                KnownValue::AnyOf(items.iter().map(|item| self.json(item)).collect())
            }
            expression => {
                self.tokens(expression.iter().cloned().collect()).pop().unwrap_or(UNKNOWN)
            }
        }
    }

    /// Evaluates whatever parses as an expression among the arguments of a macro.
    fn tokens(&mut self, tokens: TokenStream) -> Vec<KnownValue> {
        let parser = |input: ParseStream<'_>| {
            let mut values = Vec::new();
            while !input.is_empty() {
                if input.fork().parse::<Expr>().is_ok() {
                    values.push(self.eval(&input.parse()?));
                } else if let TokenTree::Group(group) = input.parse()? {
                    self.tokens(group.stream());
                }
            }
            Ok(values)
        };
        parser.parse2(tokens).unwrap_or_default()
    }
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}

fn split_at_commas(tokens: TokenStream) -> Vec<Vec<TokenTree>> {
    let tokens = Vec::from_iter(tokens);
    let parts = tokens.split(|token| is_punct(token, ','));
    parts.filter(|part| !part.is_empty()).map(<[_]>::to_vec).collect()
}
