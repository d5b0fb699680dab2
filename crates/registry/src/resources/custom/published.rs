//! The schema of a CRD version as OpenAPI documents show it.

use std::sync::{Arc, OnceLock};

use api::json::Fields as _;
use crds::definition::Version;
use crds::schema::Schema;
use openapi::resource::Published;
use serde_json::{Value, json};

#[derive(Debug)]
pub(super) struct PublishedSchema {
    schema: Arc<Schema>,
    selectable_fields: Vec<Value>,
    v2: OnceLock<Value>,
    v3: OnceLock<Value>,
}

impl PublishedSchema {
    pub(super) fn of(version: &Version) -> Self {
        let fields = version.selectable_fields.iter();
        Self {
            schema: Arc::clone(&version.schema),
            selectable_fields: fields
                .map(|field| json!({ "fieldPath": field.selector() }))
                .collect(),
            v2: OnceLock::new(),
            v3: OnceLock::new(),
        }
    }

    fn with_selectable_fields(&self, mut schema: Value) -> Value {
        if !self.selectable_fields.is_empty() {
            schema.set("x-kubernetes-selectable-fields", self.selectable_fields.clone());
        }
        schema
    }
}

impl Published for PublishedSchema {
    fn v2(&self) -> &Value {
        self.v2.get_or_init(|| self.to_v2())
    }

    fn v3(&self) -> &Value {
        self.v3.get_or_init(|| self.to_v3())
    }

    fn fingerprint(&self) -> String {
        json!([self.schema.fingerprint(), self.selectable_fields]).to_string()
    }

    fn to_v2(&self) -> Value {
        self.with_selectable_fields(self.schema.to_openapi_v2())
    }

    fn to_v3(&self) -> Value {
        self.with_selectable_fields(self.schema.to_openapi_v3())
    }
}
