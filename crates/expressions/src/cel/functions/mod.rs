//! The function library. Arguments of type `dyn` are not checked at compile time, so functions
//! check the types of their arguments when called. A mismatch usually gives `no such overload`.

mod authz;
mod convert;
mod format;
mod lists;
mod net;
mod operators;
mod optional;
mod quantity;
mod regex;
mod semver;
mod strings;
mod text_format;
mod time;
mod url;

use std::cmp::Ordering;

use super::cost::CostModel;
use super::eval::EvalError;
use super::signature::Native;
use super::value::Value;

pub(super) use self::regex::forget_patterns;
pub(super) use format::validate_with_one_port;
pub(super) use lists::strict_range;
pub(super) use optional::{lenient_or, lenient_or_value};
pub(super) use semver::Semver;
pub(super) use time::{duration, timestamp};
pub(super) use url::{is_url_with_one_port, url_with_one_port};

type Evaluated<'v> = Result<Value<'v>, EvalError>;

/// The result of `compareTo`: -1, 0 or 1.
fn sign_of(order: Ordering) -> Value<'static> {
    Value::Int(match order {
        Ordering::Less => -1,
        Ordering::Equal => 0,
        Ordering::Greater => 1,
    })
}

fn mismatch<'v>() -> Evaluated<'v> {
    Err(EvalError::NoSuchOverload)
}

/// A value as `format` prints it; `None` if it cannot be formatted.
pub(super) fn text(value: &Value<'_>) -> Option<String> {
    text_format::plain(value).ok()
}

/// A value as a string, for tests.
#[cfg(test)]
pub(super) fn shown(value: &Value<'_>) -> String {
    text_format::plain(value).unwrap_or_else(|_| format!("{value:?}"))
}

/// Each row has signatures separated by semicolons, the implementation and the cost model.
pub(super) const TABLE: &[(&str, Native, CostModel)] = &[
    ("_==_(A, A) bool", operators::equal, CostModel::Compare),
    ("_!=_(A, A) bool", operators::not_equal, CostModel::Compare),
    (
        "_<_(bool, bool) bool; _<_(int, int) bool; _<_(uint, uint) bool; _<_(double, double) bool;
         _<_(int, uint) bool; _<_(int, double) bool; _<_(uint, int) bool; _<_(uint, double) bool;
         _<_(double, int) bool; _<_(double, uint) bool; _<_(timestamp, timestamp) bool;
         _<_(duration, duration) bool",
        operators::less,
        CostModel::One,
    ),
    ("_<_(string, string) bool; _<_(bytes, bytes) bool", operators::less, CostModel::Compare),
    (
        "_<=_(bool, bool) bool; _<=_(int, int) bool; _<=_(uint, uint) bool;
         _<=_(double, double) bool; _<=_(int, uint) bool; _<=_(int, double) bool;
         _<=_(uint, int) bool; _<=_(uint, double) bool; _<=_(double, int) bool;
         _<=_(double, uint) bool; _<=_(timestamp, timestamp) bool; _<=_(duration, duration) bool",
        operators::less_or_equal,
        CostModel::One,
    ),
    (
        "_<=_(string, string) bool; _<=_(bytes, bytes) bool",
        operators::less_or_equal,
        CostModel::Compare,
    ),
    (
        "_>_(bool, bool) bool; _>_(int, int) bool; _>_(uint, uint) bool; _>_(double, double) bool;
         _>_(int, uint) bool; _>_(int, double) bool; _>_(uint, int) bool; _>_(uint, double) bool;
         _>_(double, int) bool; _>_(double, uint) bool; _>_(timestamp, timestamp) bool;
         _>_(duration, duration) bool",
        operators::greater,
        CostModel::One,
    ),
    ("_>_(string, string) bool; _>_(bytes, bytes) bool", operators::greater, CostModel::Compare),
    (
        "_>=_(bool, bool) bool; _>=_(int, int) bool; _>=_(uint, uint) bool;
         _>=_(double, double) bool; _>=_(int, uint) bool; _>=_(int, double) bool;
         _>=_(uint, int) bool; _>=_(uint, double) bool; _>=_(double, int) bool;
         _>=_(double, uint) bool; _>=_(timestamp, timestamp) bool; _>=_(duration, duration) bool",
        operators::greater_or_equal,
        CostModel::One,
    ),
    (
        "_>=_(string, string) bool; _>=_(bytes, bytes) bool",
        operators::greater_or_equal,
        CostModel::Compare,
    ),
    ("_&&_(bool, bool) bool", operators::not_called, CostModel::One),
    ("_||_(bool, bool) bool", operators::not_called, CostModel::One),
    ("_?_:_(bool, A, A) A", operators::not_called, CostModel::One),
    ("!_(bool) bool", operators::not, CostModel::One),
    ("-_(int) int; -_(double) double", operators::negate, CostModel::One),
    (
        "_+_(int, int) int; _+_(uint, uint) uint; _+_(double, double) double;
         _+_(list<A>, list<A>) list<A>; _+_(timestamp, duration) timestamp;
         _+_(duration, timestamp) timestamp; _+_(duration, duration) duration",
        operators::add,
        CostModel::One,
    ),
    ("_+_(string, string) string; _+_(bytes, bytes) bytes", operators::add, CostModel::Concat),
    (
        "_-_(int, int) int; _-_(uint, uint) uint; _-_(double, double) double;
         _-_(timestamp, timestamp) duration; _-_(timestamp, duration) timestamp;
         _-_(duration, duration) duration",
        operators::subtract,
        CostModel::One,
    ),
    (
        "_*_(int, int) int; _*_(uint, uint) uint; _*_(double, double) double",
        operators::multiply,
        CostModel::One,
    ),
    (
        "_/_(int, int) int; _/_(uint, uint) uint; _/_(double, double) double",
        operators::divide,
        CostModel::One,
    ),
    ("_%_(int, int) int; _%_(uint, uint) uint", operators::modulo, CostModel::One),
    ("@in(A, list<A>) bool", operators::among, CostModel::Among),
    ("@in(A, map<A, B>) bool", operators::among, CostModel::One),
    ("_[_](list<A>, int) A; _[_](map<A, B>, A) B", operators::index, CostModel::One),
    (
        "_[_](optional<list<A>>, int) optional<A>; _[_](optional<map<A, B>>, A) optional<B>;
         _[?_](list<A>, int) optional<A>; _[?_](map<A, B>, A) optional<B>;
         _[?_](optional<list<A>>, int) optional<A>; _[?_](optional<map<A, B>>, A) optional<B>",
        operators::optional_index,
        CostModel::One,
    ),
    (
        "size(string) int; size(bytes) int; size(list<A>) int; size(map<A, B>) int;
         string.size() int; bytes.size() int; list<A>.size() int; map<A, B>.size() int",
        operators::size,
        CostModel::One,
    ),
    ("type(A) type<A>", convert::type_of, CostModel::One),
    ("dyn(A) dyn", convert::same, CostModel::One),
    (
        "int(int) int; int(uint) int; int(double) int; int(string) int; int(timestamp) int;
         int(duration) int",
        convert::int,
        CostModel::One,
    ),
    (
        "uint(uint) uint; uint(int) uint; uint(double) uint; uint(string) uint",
        convert::uint,
        CostModel::One,
    ),
    (
        "double(double) double; double(int) double; double(uint) double; double(string) double",
        convert::double,
        CostModel::One,
    ),
    (
        "string(int) string; string(uint) string; string(double) string; string(bool) string;
         string(timestamp) string; string(duration) string; string(ip) string; string(cidr) string",
        convert::string,
        CostModel::One,
    ),
    ("string(string) string; string(bytes) string", convert::string, CostModel::Read),
    ("bytes(string) bytes; bytes(bytes) bytes", convert::bytes, CostModel::Read),
    ("bool(bool) bool; bool(string) bool", convert::bool, CostModel::One),
    ("duration(duration) duration; duration(string) duration", duration, CostModel::One),
    (
        "timestamp(timestamp) timestamp; timestamp(string) timestamp; timestamp(int) timestamp",
        timestamp,
        CostModel::One,
    ),
    (
        "timestamp.getFullYear() int; timestamp.getFullYear(string) int",
        time::full_year,
        CostModel::One,
    ),
    ("timestamp.getMonth() int; timestamp.getMonth(string) int", time::month, CostModel::One),
    ("timestamp.getDate() int; timestamp.getDate(string) int", time::date, CostModel::One),
    (
        "timestamp.getDayOfMonth() int; timestamp.getDayOfMonth(string) int",
        time::day_of_month,
        CostModel::One,
    ),
    (
        "timestamp.getDayOfYear() int; timestamp.getDayOfYear(string) int",
        time::day_of_year,
        CostModel::One,
    ),
    (
        "timestamp.getDayOfWeek() int; timestamp.getDayOfWeek(string) int",
        time::day_of_week,
        CostModel::One,
    ),
    (
        "timestamp.getHours() int; timestamp.getHours(string) int; duration.getHours() int",
        time::hours,
        CostModel::One,
    ),
    (
        "timestamp.getMinutes() int; timestamp.getMinutes(string) int; duration.getMinutes() int",
        time::minutes,
        CostModel::One,
    ),
    (
        "timestamp.getSeconds() int; timestamp.getSeconds(string) int; duration.getSeconds() int",
        time::seconds,
        CostModel::One,
    ),
    (
        "timestamp.getMilliseconds() int; timestamp.getMilliseconds(string) int;
         duration.getMilliseconds() int",
        time::milliseconds,
        CostModel::One,
    ),
    ("string.contains(string) bool", strings::contains, CostModel::Search),
    ("string.startsWith(string) bool", strings::starts_with, CostModel::ReadSecond),
    ("string.endsWith(string) bool", strings::ends_with, CostModel::ReadSecond),
    ("string.charAt(int) string", strings::char_at, CostModel::Read),
    (
        "string.indexOf(string) int; string.indexOf(string, int) int",
        strings::index_of,
        CostModel::Read,
    ),
    (
        "string.lastIndexOf(string) int; string.lastIndexOf(string, int) int",
        strings::last_index_of,
        CostModel::Read,
    ),
    ("string.lowerAscii() string", strings::lower_ascii, CostModel::Read),
    ("string.upperAscii() string", strings::upper_ascii, CostModel::Read),
    ("string.trim() string", strings::trim, CostModel::Read),
    (
        "string.substring(int) string; string.substring(int, int) string",
        strings::substring,
        CostModel::Read,
    ),
    (
        "string.replace(string, string) string; string.replace(string, string, int) string",
        strings::replace,
        CostModel::ReadTwice,
    ),
    (
        "string.split(string) list<string>; string.split(string, int) list<string>",
        strings::split,
        CostModel::ReadTwice,
    ),
    (
        "list<string>.join() string; list<string>.join(string) string",
        strings::join,
        CostModel::Join,
    ),
    (":strings.quote(string) string", strings::quote, CostModel::Read),
    ("string.format(list<dyn>) string", text_format::format, CostModel::Read),
    ("string.matches(string) bool; matches(string, string) bool", regex::matches, CostModel::Regex),
    ("string.find(string) string", regex::find, CostModel::Regex),
    (
        "string.findAll(string) list<string>; string.findAll(string, int) list<string>",
        regex::find_all,
        CostModel::Regex,
    ),
    (
        "list<int>.isSorted() bool; list<uint>.isSorted() bool; list<double>.isSorted() bool;
         list<string>.isSorted() bool; list<bytes>.isSorted() bool; list<bool>.isSorted() bool;
         list<duration>.isSorted() bool; list<timestamp>.isSorted() bool",
        lists::is_sorted,
        CostModel::Items,
    ),
    (
        "list<int>.sum() int; list<uint>.sum() uint; list<double>.sum() double;
         list<duration>.sum() duration",
        lists::sum,
        CostModel::Items,
    ),
    (
        "list<int>.min() int; list<uint>.min() uint; list<double>.min() double;
         list<string>.min() string; list<bytes>.min() bytes; list<bool>.min() bool;
         list<duration>.min() duration; list<timestamp>.min() timestamp",
        lists::min,
        CostModel::Items,
    ),
    (
        "list<int>.max() int; list<uint>.max() uint; list<double>.max() double;
         list<string>.max() string; list<bytes>.max() bytes; list<bool>.max() bool;
         list<duration>.max() duration; list<timestamp>.max() timestamp",
        lists::max,
        CostModel::Items,
    ),
    ("dyn.includes(dyn) bool", lists::includes, CostModel::Items),
    ("list<A>.indexOf(A) int", lists::index_of, CostModel::Items),
    ("list<A>.lastIndexOf(A) int", lists::last_index_of, CostModel::Items),
    ("list<A>.reverse() list<A>", lists::reverse, CostModel::Make),
    ("list<A>.slice(int, int) list<A>", lists::slice, CostModel::Slice),
    (
        "list<list<A>>.flatten() list<A>; list<dyn>.flatten(int) list<dyn>",
        lists::flatten,
        CostModel::Flatten,
    ),
    ("list<A>.distinct() list<A>", lists::distinct, CostModel::Squared),
    (
        "list<int>.sort() list<int>; list<uint>.sort() list<uint>; list<double>.sort() list<double>;
         list<bool>.sort() list<bool>; list<duration>.sort() list<duration>;
         list<timestamp>.sort() list<timestamp>",
        lists::sort,
        CostModel::Squared,
    ),
    (
        "list<string>.sort() list<string>; list<bytes>.sort() list<bytes>",
        lists::sort,
        CostModel::SquaredTexts,
    ),
    (":lists.range(int) list<int>", lists::range, CostModel::Make),
    (":sets.contains(list<A>, list<A>) bool", lists::contains, CostModel::Pairs),
    (":sets.equivalent(list<A>, list<A>) bool", lists::equivalent, CostModel::PairsTwice),
    (":sets.intersects(list<A>, list<A>) bool", lists::intersects, CostModel::Pairs),
    ("quantity(string) quantity", quantity::quantity, CostModel::Read),
    ("isQuantity(string) bool", quantity::is_quantity, CostModel::Read),
    ("quantity.isInteger() bool", quantity::is_integer, CostModel::One),
    ("quantity.asInteger() int", quantity::as_integer, CostModel::One),
    ("quantity.asApproximateFloat() double", quantity::as_float, CostModel::One),
    ("sign(quantity) int", quantity::sign, CostModel::One),
    ("quantity.add(quantity) quantity; quantity.add(int) quantity", quantity::add, CostModel::One),
    (
        "quantity.sub(quantity) quantity; quantity.sub(int) quantity",
        quantity::subtract,
        CostModel::One,
    ),
    ("quantity.isLessThan(quantity) bool", quantity::is_less, CostModel::One),
    ("quantity.isGreaterThan(quantity) bool", quantity::is_greater, CostModel::One),
    ("quantity.compareTo(quantity) int", quantity::compare, CostModel::One),
    ("semver(string) semver; semver(string, bool) semver", semver::semver, CostModel::Read),
    ("isSemver(string) bool; isSemver(string, bool) bool", semver::is_semver, CostModel::Read),
    ("semver.major() int", semver::major, CostModel::One),
    ("semver.minor() int", semver::minor, CostModel::One),
    ("semver.patch() int", semver::patch, CostModel::One),
    ("semver.isLessThan(semver) bool", semver::is_less, CostModel::One),
    ("semver.isGreaterThan(semver) bool", semver::is_greater, CostModel::One),
    ("semver.compareTo(semver) int", semver::compare, CostModel::One),
    ("url(string) url", url::url, CostModel::Read),
    ("isURL(string) bool", url::is_url, CostModel::One),
    ("url.getScheme() string", url::scheme, CostModel::One),
    ("url.getHost() string", url::host, CostModel::One),
    ("url.getHostname() string", url::host_name, CostModel::One),
    ("url.getPort() string", url::port, CostModel::One),
    ("url.getEscapedPath() string", url::path, CostModel::One),
    ("url.getQuery() map<string, list<string>>", url::query, CostModel::One),
    ("ip(string) ip", net::ip, CostModel::Read),
    ("isIP(string) bool", net::is_ip, CostModel::Read),
    (":ip.isCanonical(string) bool", net::is_canonical, CostModel::ReadTwice),
    ("ip.family() int", net::family, CostModel::One),
    ("ip.isUnspecified() bool", net::is_unspecified, CostModel::One),
    ("ip.isLoopback() bool", net::is_loopback, CostModel::One),
    ("ip.isLinkLocalMulticast() bool", net::is_link_local_multicast, CostModel::One),
    ("ip.isLinkLocalUnicast() bool", net::is_link_local_unicast, CostModel::One),
    ("ip.isGlobalUnicast() bool", net::is_global_unicast, CostModel::One),
    ("cidr(string) cidr", net::cidr, CostModel::Read),
    ("isCIDR(string) bool", net::is_cidr, CostModel::Read),
    (
        "cidr.containsIP(ip) bool; cidr.containsIP(string) bool",
        net::contains_ip,
        CostModel::ReadSecond,
    ),
    (
        "cidr.containsCIDR(cidr) bool; cidr.containsCIDR(string) bool",
        net::contains_cidr,
        CostModel::ReadSecond,
    ),
    ("cidr.ip() ip", net::cidr_ip, CostModel::One),
    ("cidr.masked() cidr", net::masked, CostModel::One),
    ("cidr.prefixLength() int", net::prefix_length, CostModel::One),
    (":format.named(string) optional<format>", format::named, CostModel::One),
    (":format.dns1123Label() format", format::dns1123_label, CostModel::One),
    (":format.dns1123Subdomain() format", format::dns1123_subdomain, CostModel::One),
    (":format.dns1035Label() format", format::dns1035_label, CostModel::One),
    (":format.qualifiedName() format", format::qualified_name, CostModel::One),
    (":format.dns1123LabelPrefix() format", format::dns1123_label_prefix, CostModel::One),
    (":format.dns1123SubdomainPrefix() format", format::dns1123_subdomain_prefix, CostModel::One),
    (":format.dns1035LabelPrefix() format", format::dns1035_label_prefix, CostModel::One),
    (":format.labelValue() format", format::label_value, CostModel::One),
    (":format.uri() format", format::uri, CostModel::One),
    (":format.uuid() format", format::uuid, CostModel::One),
    (":format.byte() format", format::byte, CostModel::One),
    (":format.date() format", format::date, CostModel::One),
    (":format.datetime() format", format::date_time, CostModel::One),
    ("format.validate(string) optional<list<string>>", format::validate, CostModel::Format),
    ("authorizer.path(string) pathcheck", authz::path, CostModel::One),
    ("authorizer.group(string) groupcheck", authz::group, CostModel::One),
    (
        "authorizer.serviceAccount(string, string) authorizer",
        authz::service_account,
        CostModel::One,
    ),
    ("groupcheck.resource(string) resourcecheck", authz::resource, CostModel::One),
    ("resourcecheck.subresource(string) resourcecheck", authz::subresource, CostModel::One),
    ("resourcecheck.namespace(string) resourcecheck", authz::namespace, CostModel::One),
    ("resourcecheck.name(string) resourcecheck", authz::name, CostModel::One),
    (
        "resourcecheck.fieldSelector(string) resourcecheck",
        authz::field_selector,
        CostModel::ReadSecond,
    ),
    (
        "resourcecheck.labelSelector(string) resourcecheck",
        authz::label_selector,
        CostModel::ReadSecond,
    ),
    (
        "pathcheck.check(string) decision; resourcecheck.check(string) decision",
        authz::check,
        CostModel::Authorize,
    ),
    ("decision.allowed() bool", authz::allowed, CostModel::One),
    ("decision.reason() string", authz::reason, CostModel::One),
    ("decision.errored() bool", authz::errored, CostModel::One),
    ("decision.error() string", authz::error, CostModel::One),
    (":jsonpatch.escapeKey(string) string", strings::escape_key, CostModel::Read),
    ("list<A>.first() optional<A>", lists::first, CostModel::One),
    ("list<A>.last() optional<A>", lists::last, CostModel::One),
    (
        ":optional.unwrap(list<optional<A>>) list<A>; list<optional<A>>.unwrapOpt() list<A>",
        optional::unwrap,
        CostModel::Items,
    ),
    (":optional.of(A) optional<A>", optional::of, CostModel::One),
    (":optional.none() optional<A>", optional::none, CostModel::One),
    (":optional.ofNonZeroValue(A) optional<A>", optional::of_non_zero, CostModel::One),
    ("optional<A>.hasValue() bool", optional::has_value, CostModel::One),
    ("optional<A>.value() A", optional::value, CostModel::One),
    ("optional<A>.orValue(A) A", optional::or_value, CostModel::One),
    ("optional<A>.or(optional<A>) optional<A>", optional::or, CostModel::One),
];
