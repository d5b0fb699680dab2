//! The parser of cron schedules: five fields, or a descriptor such as `@daily`.

/// The range of a cron field. `names` are aliases for its values, starting at `min`.
struct CronFieldBounds {
    min: u32,
    max: u32,
    names: &'static [&'static str],
}

const FIELDS: [CronFieldBounds; 5] = [
    CronFieldBounds { min: 0, max: 59, names: &[] },
    CronFieldBounds { min: 0, max: 23, names: &[] },
    CronFieldBounds { min: 1, max: 31, names: &[] },
    CronFieldBounds {
        min: 1,
        max: 12,
        names: &[
            "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
        ],
    },
    CronFieldBounds { min: 0, max: 6, names: &["sun", "mon", "tue", "wed", "thu", "fri", "sat"] },
];

const DESCRIPTORS: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// A valid schedule.
#[derive(Debug)]
pub enum Schedule {
    /// An interval in nanoseconds.
    Every(i64),
    /// Minutes, hours, days of the month, months, and days of the week.
    Fields([CronField; 5]),
}

/// One field of a schedule.
#[derive(Debug, Default, Clone, Copy)]
pub struct CronField {
    bits: u64,
    /// Whether the field has a `*` or `?` with a step of 1. If neither day-of-month nor day-of-week
    /// has one, a day matches if either field matches.
    pub is_star: bool,
}

impl CronField {
    /// The values that match, in order.
    pub fn values(self) -> impl Iterator<Item = u32> {
        (0..u64::BITS).filter(move |value| self.bits >> value & 1 == 1)
    }
}

/// Checks a schedule's syntax.
pub(super) fn check(schedule: &str) -> Result<(), String> {
    Schedule::parse(schedule).map(drop)
}

impl Schedule {
    /// Parses a cron schedule. The error messages are modeled on kube-apiserver's.
    pub fn parse(schedule: &str) -> Result<Self, String> {
        if schedule.is_empty() {
            return Err("empty spec string".to_owned());
        }

        let schedule = match schedule.strip_prefix("CRON_TZ=").or(schedule.strip_prefix("TZ=")) {
            Some(rest) => rest.split_once(' ').map_or("", |(_, rest)| rest).trim(),
            None => schedule,
        };
        if schedule.starts_with('@') {
            return parse_descriptor(schedule);
        }

        let fields: Vec<&str> = schedule.split_whitespace().collect();
        if fields.len() != FIELDS.len() {
            return Err(format!(
                "expected exactly {} fields, found {}: [{}]",
                FIELDS.len(),
                fields.len(),
                fields.join(" ")
            ));
        }

        let mut parsed = [CronField::default(); 5];
        for ((text, bounds), field) in fields.into_iter().zip(&FIELDS).zip(&mut parsed) {
            for range in text.split(',').filter(|range| !range.is_empty()) {
                bounds.add_range(range, field)?;
            }
        }
        Ok(Self::Fields(parsed))
    }
}

fn parse_descriptor(descriptor: &str) -> Result<Schedule, String> {
    if let Some((_, fields)) = DESCRIPTORS.iter().find(|(name, _)| *name == descriptor) {
        return Schedule::parse(fields);
    }
    match descriptor.strip_prefix("@every ") {
        Some(duration) => api::time::parse_go_duration(duration)
            .map(Schedule::Every)
            .map_err(|why| format!("failed to parse duration {descriptor}: {why}")),
        None => Err(format!("unrecognized descriptor: {descriptor}")),
    }
}

impl CronFieldBounds {
    fn add_range(&self, range: &str, field: &mut CronField) -> Result<(), String> {
        let parts: Vec<&str> = range.split('/').collect();
        let ends: Vec<&str> = parts[0].split('-').collect();
        let is_star = matches!(ends[0], "*" | "?");
        let (start, mut end) = if is_star {
            (self.min, self.max)
        } else {
            let start = self.number(ends[0])?;
            match ends[..] {
                [_] => (start, start),
                [_, end] => (start, self.number(end)?),
                _ => return Err(format!("too many hyphens: {range}")),
            }
        };

        let step = match parts[..] {
            [_] => 1,
            [_, step] => {
                if ends.len() == 1 {
                    end = self.max;
                }
                number(step)?
            }
            _ => return Err(format!("too many slashes: {range}")),
        };

        if start < self.min {
            return Err(format!(
                "beginning of range ({start}) below minimum ({}): {range}",
                self.min
            ));
        }
        if end > self.max {
            return Err(format!("end of range ({end}) above maximum ({}): {range}", self.max));
        }
        if start > end {
            return Err(format!(
                "beginning of range ({start}) beyond end of range ({end}): {range}"
            ));
        }
        if step == 0 {
            return Err(format!("step of range should be a positive number: {range}"));
        }

        for value in (start..=end).step_by(step as usize) {
            field.bits |= 1 << value;
        }
        field.is_star |= is_star && step == 1;
        Ok(())
    }

    fn number(&self, text: &str) -> Result<u32, String> {
        let name = text.to_lowercase();
        match (self.min..).zip(self.names).find(|(_, known)| **known == name) {
            Some((number, _)) => Ok(number),
            None => number(text),
        }
    }
}

fn number(text: &str) -> Result<u32, String> {
    match text.parse::<i64>() {
        Ok(number) if number < 0 => Err(format!("negative number ({number}) not allowed: {text}")),
        Ok(number) => Ok(u32::try_from(number).unwrap_or(u32::MAX)),
        Err(_) => Err(format!(
            "failed to parse int from {text}: strconv.Atoi: parsing {}: invalid syntax",
            api::quote::go_quote(text)
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_fields_or_a_descriptor_are_accepted() {
        for schedule in [
            "* * * * *",
            "*/5 0-6,12 ? JAN-mar sun",
            "@daily",
            "@every 1h30m",
            "0 12/2 1 1 1",
            "TZ=UTC 0 0 * * *",
        ] {
            assert_eq!(check(schedule), Ok(()), "{schedule}");
        }
    }

    #[test]
    fn invalid_schedules_get_upstream_messages() {
        for (schedule, text) in [
            ("", "empty spec string"),
            ("a b", "expected exactly 5 fields, found 2: [a b]"),
            ("60 * * * *", "end of range (60) above maximum (59): 60"),
            ("* * 0 * *", "beginning of range (0) below minimum (1): 0"),
            ("5-3 * * * *", "beginning of range (5) beyond end of range (3): 5-3"),
            ("*/0 * * * *", "step of range should be a positive number: */0"),
            ("1-2-3 * * * *", "too many hyphens: 1-2-3"),
            ("1/2/3 * * * *", "too many slashes: 1/2/3"),
            (
                "* * * * x",
                "failed to parse int from x: strconv.Atoi: parsing \"x\": invalid syntax",
            ),
            ("@never", "unrecognized descriptor: @never"),
            (
                "@every 1d",
                r#"failed to parse duration @every 1d: time: unknown unit "d" in duration "1d""#,
            ),
        ] {
            assert_eq!(check(schedule).unwrap_err(), text, "{schedule}");
        }
    }
}
