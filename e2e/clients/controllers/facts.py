"""Turns objects into facts that are equal on both sides if the controllers agree."""

import json
import re
from collections.abc import Iterator, Mapping

from model import Json, Weight

# For `Kind/name` or `Kind/name .path`, the sorted values in all objects with that normalised name.
type Facts = dict[str, list[str]]

UID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
MASKS = [
    (re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z"), "TIME"),
    (re.compile(UID), "UID"),
    (re.compile(r"\d+\.\d+\.\d+\.\d+"), "IP"),
    (re.compile(r'-[b-df-hj-np-tv-xz24-9]{5}"'), '-*"'),
    (re.compile(r"ZXlK[\w+/=]+"), "TOKEN"),
    (re.compile(r'(?<="nodePort": )\d+'), "0"),
]
DROPPED_FIELDS = re.compile(
    r"resourceVersion|creationTimestamp|generation|message|nodeName|clusterIPs?|containerStatuses|(pod|host)IPs?"
)
# Real controllers record these Events when they overtake each other.
RACING_EVENTS = re.compile(r"FailedTo(Update|Create)Endpoint|ProvisioningFailed|FailedScheduling")
# Differences that the manual or minor-differences.txt admits, as patterns for `fact: ours / real`.
ADMITTED = re.compile(
    r"^Event/CronJob .*(SawCompletedJob|MissingJob|UnexpectedJob|JobAlreadyActive|MissSchedule)"
    r"|^Event/Node .*(RegisteredNode|RemovingNode)"
    r"|^Event/PersistentVolumeClaim \w+ (ExternalExpanding|NotSimulated)"
    r"|endpointslicemirroring|last-change-trigger-time|node\.alpha\.kubernetes\.io/ttl"
    r"|^PersistentVolumeClaim/.*selected-node: \S+ / -$"
    r"|^Pod/\S+ \.status\.conditions\[(Containers)?Ready]\.(reason: PodFailed / -|status: False / True)$"
)


def masked(item: Json, aliases: Mapping[str, str]) -> Json:
    """The object with an alias or a mask for each text that differs by chance."""
    text = json.dumps(item | {"metadata": item["metadata"] | {"managedFields": None}})
    # An alias can contain an earlier one's text, as a provisioned volume's name has its claim's uid.
    for original, alias in reversed(list(aliases.items())):
        text = text.replace(original, alias)
    for pattern, mask in MASKS:
        text = pattern.sub(mask, text)
    result: Json = json.loads(text)

    status = result.get("status", {})
    for part in status, *status.get("conditions", []):
        if "observedGeneration" in part:
            part["observedGeneration"] = part["observedGeneration"] == result["metadata"].get("generation")
    return result


def of_object(item: Json) -> list[tuple[str, str]]:
    """The facts of a masked object, of which the first is that it exists."""
    manager = item["metadata"].get("labels", {}).get("endpointslice.kubernetes.io/managed-by", "")
    name = f"{item['kind']}/{item['metadata']['name']}{manager}"
    return [(name, "exists"), *sorted(leaves(item, f"{name} "))]


def of_event(event: Json) -> list[tuple[str, str]]:
    source = event.get("source", {}).get("component") or event["reportingComponent"]
    fact = f"Event/{event['involvedObject']['kind']} {event['type']} {event['reason']}"
    return [] if RACING_EVENTS.search(fact) else [(fact, source)]


def leaves(value: object, path: str) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict):
        for key, member in value.items():
            if not DROPPED_FIELDS.fullmatch(key):
                yield from leaves(member, f"{path}.{key}")
    elif isinstance(value, list):
        for member in value:
            yield from leaves(member, f"{path}[{member['type']}]" if path.endswith("conditions") else path)
    elif value is not None:
        yield path, str(value)


def differing(ours: Facts, real: Facts) -> Iterator[tuple[Weight, str, str, str]]:
    """The facts that differ and are not admitted. If an object is missing, its fields are left out."""
    unequal = {fact for fact in ours | real if ours.get(fact) != real.get(fact)}
    for fact in unequal:
        name, _, path = fact.partition(" .")
        our_value, real_value = (",".join(side.get(fact, ["-"])) for side in (ours, real))
        if not (path and name in unequal) and not ADMITTED.search(f"{fact}: {our_value} / {real_value}"):
            is_detail = fact.startswith("Event/") or ".annotations." in fact
            yield Weight.DETAIL if is_detail else Weight.STATE, fact, our_value, real_value
