"""Choose what a new release holds of the jobs that it shares with the earlier ones.

A fact that an earlier release holds is left to it, so that a break or a correction is reported
once. What depends on the run, or on how good an answer is, is left out.
"""

import re

from tests.compat.harness.release import Release

# Values, and the fields that a better answer may fill, empty or omit. The group `fields` still
# holds their names.
VARYING = re.compile(
    r"=|usedNotes|\.obstacle|\.overdue|\.wasted$|^\.waiting$|^\.moves"
    r"|\.(advice|changes|evidence|idleNodes|labels|notWaste|pools|problems|replaceable|reused"
    r"|ruleCosts|scaleUp|states|timeline|waste)\[\][.:]"
)


def additions(seen: dict, previous: Release) -> dict:
    held = held_by(previous)
    added = {}
    for check, result in subtract(seen, held).items():
        kept = worth_holding(check, result, held)
        if kept != {}:
            added[check] = kept
    return added


def held_by(release: Release | None) -> dict:
    """What a release and those that it extends hold together."""
    if release is None:
        return {}
    return merge(held_by(release.extends), release.expected())


def merge(old, new):
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return old | {key: merge(old.get(key), value) for key, value in new.items()}


def subtract(new: dict, old: dict) -> dict:
    rest = {}
    for key, value in new.items():
        if isinstance(value, dict) and isinstance(old.get(key), dict):
            if nested := subtract(value, old[key]):
                rest[key] = nested
        elif key not in old or old[key] != value:
            rest[key] = value
    return rest


def worth_holding(check: str, added, held: dict):
    if check == "json: doctor":
        # Its fields depend on what it happens to find.
        return {}
    if check == "api: springtide.wire.simulation":
        return without_internal_fields(added, held[check])
    if check.startswith("metrics:"):
        return without_chance_metrics(check, added, held)
    is_report = check.startswith(("json:", "stored:")) and isinstance(added, dict)
    # Of a report with `fields`, only those grow, also in a release that adds none.
    if is_report and ("fields" in added or "fields" in held.get(check, ())):
        fields = {fact: 1 for fact in added.get("fields", ()) if not VARYING.search(fact)}
        return {"fields": fields} if fields else {}
    return added


def without_internal_fields(added: dict, held_names: dict) -> dict:
    """These names hand out the internal record of a pod, whose new fields are not held."""
    kept = {}
    for name, facts in added.items():
        public = {key: value for key, value in facts.items() if key not in ("fields", "returns")}
        if public or name not in held_names:
            kept[name] = public
    return kept


def without_chance_metrics(check: str, added: dict, held: dict) -> dict:
    """A metric that is held only on another page may be on this one by chance."""
    elsewhere = set()
    for other, metrics in held.items():
        if other.startswith("metrics:"):
            elsewhere.update(metrics)
    elsewhere.difference_update(held.get(check, ()))
    return {name: facts for name, facts in added.items() if name not in elsewhere}
