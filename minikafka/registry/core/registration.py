"""Registers schemas, looks them up, and checks their compatibility."""

from minikafka.registry.core import ids, queries
from minikafka.registry.core.analysis import Analyses, Compare
from minikafka.registry.core.content import LATEST, NUMBER_MAX, Content
from minikafka.registry.core.contracts import numbered
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.proposal import Proposal, SchemaRequest, propose
from minikafka.registry.core.records import Decision, Version
from minikafka.registry.core.references import referenced, source_of
from minikafka.registry.core.settings import (
    IMPORT,
    LEVEL,
    POLICY,
    effective_config,
    effective_mode,
    require_writable,
)
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import context_of, require_valid


def look_up(
    state: RegistryState,
    analyses: Analyses,
    subject: str,
    request: SchemaRequest,
    *,
    deleted: bool = False,
) -> Version:
    """Return the version of `subject` that has the schema in `request`.

    Raises `SUBJECT_NOT_FOUND` if the subject does not exist, and `SCHEMA_NOT_FOUND` if no version
    matches.
    """
    queries.versions(state, subject, deleted=deleted)
    error = queries.schema_not_found()
    # The schema may have been registered with normalization, although this request has none.
    for normalize in sorted({request.normalize, True}):
        attempt = request._replace(id=None, normalize=normalize)
        try:
            for each in propose(state, analyses, subject, attempt).matches:
                if deleted or not each.is_deleted:
                    return each
        except RegistryError as invalid:
            if normalize == request.normalize:  # Normalization refuses more schemas.
                error = invalid
    raise error


def check_compatibility(
    state: RegistryState,
    analyses: Analyses,
    subject: str,
    request: SchemaRequest,
    number: int | None = None,
) -> list[str]:
    """Return the reasons why the schema in `request` is incompatible with version `number` of
    `subject`.

    The list is empty if the schema is compatible. If `number` is None, the schema is checked
    against the same versions as when it is registered.
    """
    earlier = state.versions(subject)
    if number is not None and (earlier or number != LATEST):
        earlier = [queries.version(state, subject, number)]
    proposal = propose(state, analyses, subject, request._replace(id=None))
    if number is None and any(not each.is_deleted for each in proposal.matches):
        return []
    return _incompatibilities(state, analyses, subject, proposal.content, earlier)


def register(
    state: RegistryState, analyses: Analyses, subject: str, request: SchemaRequest
) -> Decision[Version]:
    """Register a schema under a subject. The result is the subject's version that has the schema.

    If the subject already has the schema, nothing is written, and the call succeeds even in
    read-only mode.
    """
    require_valid(subject)
    proposal = propose(state, analyses, subject, request)
    for each in proposal.matches:
        is_wanted = request.id in (None, each.id) and request.version in (None, each.version)
        if is_wanted and not each.is_deleted:
            return Decision([], each)
    require_writable(state, subject)
    for reference in proposal.content.references:
        referenced(state, subject, reference, deleted=False)
    if effective_mode(state, subject) == IMPORT:
        version = _imported(state, analyses, subject, request, proposal.content)
    else:
        version = _appended(state, analyses, subject, request, proposal)
    return Decision([version], version)


def _appended(
    state: RegistryState,
    analyses: Analyses,
    subject: str,
    request: SchemaRequest,
    proposal: Proposal,
) -> Version:
    context, number = context_of(subject), _next_version(state, subject)
    content = numbered(proposal.content, number)
    if request.id is not None:
        for each in proposal.matches:
            if not each.is_deleted and each.id != request.id:
                text = f"The schema is registered with id {each.id}, not with id {request.id}"
                raise RegistryError(Code.ID_DOES_NOT_MATCH, text)
        raise RegistryError(Code.NOT_PERMITTED, f"Subject {subject} is not in import mode")
    if request.version not in (None, number):
        text = f"Invalid schema: the next version of {subject} is {number}, not {request.version}"
        raise RegistryError(Code.INVALID_SCHEMA, text)
    earlier = [] if request.force else state.versions(subject)
    if reasons := _incompatibilities(state, analyses, subject, content, earlier):
        raise RegistryError(
            Code.INCOMPATIBLE_SCHEMA,
            "Schema being registered is incompatible with an earlier schema for subject "
            f'"{subject}", details: [{"; ".join(reasons)}]',
        )
    # An import may have given one content several ids. The subject's former id comes first.
    for same in (*proposal.matches, *sorted(state.with_schema(context, content), key=_id_of)):
        if same.content == content and not ids.conflict(state, analyses, context, same.id):
            return same._replace(subject=subject, version=number, is_deleted=False)
    schema_id = state.retired.id_of(context, content) or _successor(
        state.highest_ids.get(context, 0), f"The ids of context '{context}'"
    )
    return Version(subject, number, schema_id, content, content.guid)


def _imported(
    state: RegistryState, analyses: Analyses, subject: str, request: SchemaRequest, content: Content
) -> Version:
    if request.id is None:
        text = f"Subject {subject} is in import mode, so the request must give the schema's id"
        raise RegistryError(Code.NOT_PERMITTED, text)
    number = request.version or _next_version(state, subject)
    version = Version(subject, number, request.id, content, content.guid)
    replaced = state.version(subject, number)
    if replaced is not None and (replaced.id, replaced.content) == (request.id, content):
        return version  # This only undoes a soft deletion.
    holders = state.with_id(context_of(subject), request.id)
    # Clients also get the metadata and the rules by id.
    contracts = {(each.content.metadata, each.content.rule_set) for each in (*holders, version)}
    if len(contracts) > 1 or ids.differ(state, analyses, [*holders, version]):
        text = f"Overwrite new schema with id {request.id} is not permitted."
        raise RegistryError(Code.NOT_PERMITTED, text)
    if replaced is not None:
        other = "another schema" if replaced.content != content else f"the id {replaced.id}"
        text = f"Version {number} of {subject} has {other}. Delete it permanently first."
        raise RegistryError(Code.NOT_PERMITTED, text)
    return version


def _incompatibilities(
    state: RegistryState, analyses: Analyses, subject: str, content: Content, earlier: list[Version]
) -> list[str]:
    config = effective_config(state, subject)
    level, group = config[LEVEL], config.get("compatibilityGroup")
    if group:
        own = content.properties.get(group)
        earlier = [each for each in earlier if each.content.properties.get(group) == own]
    if not level.endswith("_TRANSITIVE"):
        earlier = earlier[-1:]
    if level == "NONE" or not earlier:
        return []
    sources = tuple((each.version, source_of(state, subject, each.content)) for each in earlier)
    source, lenient = source_of(state, subject, content), config.get(POLICY) == "LENIENT"
    series = [Compare(level, source, number, old, lenient) for number, old in reversed(sources)]
    return analyses.results(series, until_found=True)[-1]


def _id_of(version: Version) -> int:
    return version.id


def _next_version(state: RegistryState, subject: str) -> int:
    return _successor(max(state.subjects.get(subject, ()), default=0), f"The versions of {subject}")


def _successor(number: int, what: str) -> int:
    if number >= NUMBER_MAX:
        raise RegistryError(Code.NOT_PERMITTED, f"{what} are exhausted")
    return number + 1
