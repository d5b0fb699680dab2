//! The response formats that clients ask for ("forms"), and the check that a response has its form.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::case::Call;
use crate::error::Error;
use crate::http::Response;

const JSON_TYPE: &str = "application/json";
const PROTOBUF_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// The headers that choose a response's form, and what the response must then look like.
#[derive(Clone, Copy)]
pub(super) struct Form {
    name: &'static str,
    accept: &'static str,
    accepts_gzip: bool,
    /// The start of the response's `Content-Type`.
    pub(super) media_type: &'static str,
    /// A text that the response contains.
    mark: &'static str,
}

pub(super) const JSON: Form = Form::new("JSON", JSON_TYPE, JSON_TYPE, "");

pub(super) const YAML: Form = Form::new("YAML", "application/yaml", "application/yaml", "");

pub(super) const PROTOBUF: Form =
    Form::new("protobuf", "application/vnd.kubernetes.protobuf, */*", PROTOBUF_TYPE, "");

pub(super) const TABLE: Form = Form::new(
    "Table",
    "application/json;as=Table;v=v1;g=meta.k8s.io,\
     application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json",
    JSON_TYPE,
    "\"kind\":\"Table\"",
);

/// PartialObjectMetadata in protobuf, for gets and watches.
pub(super) const METADATA: Form = Form::new(
    "metadata in protobuf",
    "application/vnd.kubernetes.protobuf;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,\
     application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json",
    PROTOBUF_TYPE,
    "PartialObjectMetadata",
);

pub(super) const METADATA_LIST: Form = Form {
    accept: "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,\
             application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json",
    ..METADATA
};

/// PartialObjectMetadata in JSON, for gets and watches.
pub(super) const JSON_METADATA: Form = Form::new(
    "metadata in JSON",
    "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1",
    JSON_TYPE,
    "PartialObjectMetadata",
);

pub(super) const JSON_METADATA_LIST: Form = Form {
    accept: "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1",
    ..JSON_METADATA
};

pub(super) const DISCOVERY: Form = Form::new(
    "JSON",
    "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json",
    JSON_TYPE,
    "APIGroupDiscoveryList",
);

/// Any `Content-Type` passes, because kube-apiserver sends this JSON document as `text/plain`.
pub(super) const OPENAPI_INDEX: Form = Form::new("JSON", "application/json, */*", "", "");

pub(super) const OPENAPI_PROTOBUF: Form = Form::new(
    "protobuf",
    "application/com.github.proto-openapi.spec.v2@v1.0+protobuf",
    "application/com.github.proto-openapi",
    "",
);

pub(super) const TEXT: Form = Form::new("text", "text/plain", "text/plain", "");

/// Matches what [`super::objects::name`] returns.
static NAME: LazyLock<Regex> = LazyLock::new(|| pattern("item-[0-9]{7}"));

#[expect(clippy::expect_used, reason = "the patterns are constants")]
pub(super) fn pattern(constant: &'static str) -> Regex {
    Regex::new(constant).expect("a valid pattern")
}

impl Form {
    const fn new(
        name: &'static str,
        accept: &'static str,
        media_type: &'static str,
        mark: &'static str,
    ) -> Self {
        Self { name, accept, accepts_gzip: false, media_type, mark }
    }

    /// Also accepts gzip. Go clients do so by default, but the control plane's components do not.
    pub(super) const fn gzip(self) -> Self {
        Self { accepts_gzip: true, ..self }
    }

    pub(super) const fn containing(self, mark: &'static str) -> Self {
        Self { mark, ..self }
    }

    pub(super) fn name(self) -> String {
        format!("{}{}", self.name, if self.accepts_gzip { ", gzip" } else { "" })
    }

    pub(super) fn request(self, method: &str, path: &str) -> Call {
        let call = Call::of(method, path).with_header("Accept", self.accept);
        if self.accepts_gzip { call.with_header("Accept-Encoding", "gzip") } else { call }
    }

    /// Fails unless a response has this form.
    pub(super) fn check_form(self, response: &Response) -> Result<(), Error> {
        let media_type = response.head.header("content-type").unwrap_or_default();
        if !media_type.starts_with(self.media_type) {
            return Err(wrong(response, &format!("it is {media_type}, not {}", self.media_type)));
        }
        if !response.text().contains(self.mark) {
            return Err(wrong(response, &format!("it lacks {}", self.mark)));
        }
        Ok(())
    }

    /// Fails unless a response has this form, and names exactly `objects` stored objects.
    pub(super) fn check(self, response: &Response, objects: usize) -> Result<(), Error> {
        self.check_form(response)?;
        let names: BTreeSet<_> =
            NAME.find_iter(&response.body).map(|name| name.as_bytes()).collect();
        if names.len() != objects {
            return Err(wrong(response, &format!("it has {} objects, not {objects}", names.len())));
        }
        Ok(())
    }
}

fn wrong(response: &Response, why: &str) -> Error {
    Error::Http(format!("{why}: {:.300}", response.text()))
}

#[cfg(test)]
mod tests {
    use super::super::objects::name;
    use super::*;
    use crate::http::Head;

    #[test]
    fn another_form_or_number_of_objects_is_an_error() {
        let headers = vec![("Content-Type".to_owned(), JSON_TYPE.to_owned())];
        let head = Head { status: 200, headers };
        let body = format!(r#"{{"kind":"Table","rows":["{0}","{0}","{1}"]}}"#, name(1), name(2));
        let response = Response { head, body: body.into_bytes() };
        let check = |form: Form, objects| form.check(&response, objects);
        assert!(check(TABLE, 2).is_ok());
        for (form, objects, why) in [
            (TABLE, 3, "it has 2 objects, not 3"),
            (PROTOBUF, 2, "it is application/json"),
            (JSON_METADATA, 2, "it lacks PartialObjectMetadata"),
        ] {
            assert!(check(form, objects).unwrap_err().to_string().contains(why), "{why}");
        }
    }
}
