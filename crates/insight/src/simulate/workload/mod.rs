//! Parses a workload file, which describes synthetic traffic as an alternative to an audit log.

mod clients;

use std::ops::RangeInclusive;
use std::sync::Arc;

use serde_json::Value;

use crate::field_reader::{FieldError, FieldReader};
use crate::trace::{RequestClass, RequestShape, SECOND, SPAN_DAYS_MAX};
use crate::{Metrics, Request};

/// Synthetic traffic: its clients, and the number and size of the objects that they request.
#[derive(Debug, Clone, PartialEq)]
pub struct Workload {
    /// How long the traffic lasts. All times in this module are microseconds.
    pub(super) duration: u64,
    objects: Vec<ResourceSpec>,
    /// The user and request of each entry in `clients`.
    pub(super) classes: Vec<RequestClass>,
    clients: Vec<Client>,
}

#[derive(Debug, Clone, PartialEq)]
struct ResourceSpec {
    /// The resource with its API group, such as `pods` or `deployments.apps`.
    resource: String,
    count: u64,
    bytes: u64,
    watchers: Option<u64>,
}

#[derive(Debug, Clone, PartialEq)]
struct Client {
    service: RangeInclusive<u32>,
    pace: Pace,
    retries: bool,
    start: u64,
    end: u64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Pace {
    /// An open loop with this many requests per second.
    Rate(f64),
    /// A closed loop with this many workers.
    Workers(u32),
}

impl FieldReader<'_> {
    fn parse_duration_micros(&self, name: &str, text: &str, most: u64) -> Result<u64, FieldError> {
        let nanos =
            api::time::parse_go_duration(text.trim()).map_err(|why| self.error(name, &why))?;
        let limit = api::time::go_duration(std::time::Duration::from_micros(most));
        let micros = u64::try_from(nanos / 1000).ok().filter(|micros| *micros <= most);
        micros.ok_or_else(|| self.error(name, &format!("must be from 0s to {limit}")))
    }
}

impl Workload {
    /// Reads the document that `docs/reference/apf.md` describes.
    ///
    /// # Errors
    ///
    /// [`FieldError`] for the first field that is wrong.
    pub fn from_json(document: &Value) -> Result<Self, FieldError> {
        let fields =
            FieldReader::new(String::new(), document, &["duration", "objects", "clients"])?;
        let duration: String = fields.required("duration")?;
        let duration =
            fields.parse_duration_micros("duration", &duration, SPAN_DAYS_MAX * 86_400 * SECOND)?;
        let objects: serde_json::Map<_, _> = fields.optional("objects")?.unwrap_or_default();
        let clients: Vec<Value> = fields.required("clients")?;
        if clients.is_empty() || duration == 0 {
            let name = if duration == 0 { "duration" } else { "clients" };
            return Err(fields.error(name, &"must not be empty or zero"));
        }
        let clients =
            clients.iter().enumerate().map(|(number, it)| parse_client(number, it, duration));
        let (classes, clients) = clients.collect::<Result<_, _>>()?;
        let objects = objects.iter().map(|(resource, value)| parse_resource_spec(resource, value));
        Ok(Self { duration, objects: objects.collect::<Result<_, _>>()?, classes, clients })
    }

    /// A copy of the metrics in which the workload's `objects` override the measured values.
    pub(super) fn override_object_metrics(&self, metrics: &Metrics) -> Metrics {
        let mut metrics = metrics.clone();
        for ResourceSpec { resource, count, bytes, watchers } in &self.objects {
            let (resource, group) = resource.split_once('.').unwrap_or((resource, ""));
            let stored = metrics.resource_stats_mut(group, resource);
            (stored.count, stored.bytes) = (Some(*count), bytes.saturating_mul(*count));
            stored.watches = watchers.unwrap_or(stored.watches);
        }
        metrics
    }
}

fn parse_resource_spec(resource: &str, value: &Value) -> Result<ResourceSpec, FieldError> {
    let fields =
        FieldReader::new(format!("objects.{resource}"), value, &["count", "bytes", "watchers"])?;
    let count = fields.optional("count")?.unwrap_or(0);
    let bytes = if count > 0 { fields.required("bytes")? } else { 0 };
    Ok(ResourceSpec {
        resource: resource.to_owned(),
        count,
        bytes,
        watchers: fields.optional("watchers")?,
    })
}

fn parse_client(
    number: usize,
    value: &Value,
    duration: u64,
) -> Result<(RequestClass, Client), FieldError> {
    let known = ["as", "groups", "request", "service", "rate", "workers", "retry", "start", "end"];
    let fields = FieldReader::new(format!("clients[{number}]"), value, &known)?;

    let pace = match (fields.optional::<f64>("rate")?, fields.optional("workers")?) {
        (Some(rate), None) if rate > 0.0 => Pace::Rate(rate),
        (None, Some(workers @ 1..)) => Pace::Workers(workers),
        _ => return Err(fields.error("", &"needs either rate or workers, above 0")),
    };
    let retries = match fields.optional::<String>("retry")?.as_deref() {
        None | Some("none") => false,
        Some("client-go") => true,
        Some(_) => return Err(fields.error("retry", &"must be none or client-go")),
    };

    let time = |name, default| match fields.optional::<String>(name)? {
        Some(text) => fields.parse_duration_micros(name, &text, duration),
        None => Ok(default),
    };
    let start = time("start", 0)?;
    let end = time("end", duration)?;
    if start >= end {
        return Err(fields.error("start", &"must be before the end"));
    }

    Ok((
        parse_request_class(&fields)?,
        Client { service: parse_service_time(&fields)?, pace, retries, start, end },
    ))
}

fn parse_request_class(fields: &FieldReader<'_>) -> Result<RequestClass, FieldError> {
    let Request { user, info, query } = fields.request()?;
    Ok(RequestClass {
        user: Arc::new(user),
        shape: Arc::new(RequestShape::new(info, &query)),
        agent: Arc::default(),
    })
}

fn parse_service_time(fields: &FieldReader<'_>) -> Result<RangeInclusive<u32>, FieldError> {
    let text: String = fields.required("service")?;
    let (least, most) = text.split_once("..").unwrap_or((&text, &text));
    let micros = |text| {
        fields.parse_duration_micros("service", text, 3600 * SECOND).map(|micros| micros as u32)
    };
    match (micros(least)?, micros(most)?) {
        (least, most @ 1..) if least <= most => Ok(least..=most),
        _ => Err(fields
            .error("service", &"must be a duration such as 20ms, or a range such as 20ms..1s")),
    }
}
