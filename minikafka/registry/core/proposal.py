"""Determines the schema content that a request would store, and finds the versions of the subject
that already match the request.
"""

from typing import NamedTuple

from minikafka.registry.core.analysis import Analyses, Print, Reprint
from minikafka.registry.core.content import AVRO, Content, Json, Reference, canonical, expanded
from minikafka.registry.core.contracts import has_metadata, merge_metadata, merge_rule_sets
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.core.records import Version
from minikafka.registry.core.references import pinned, relative, source_of
from minikafka.registry.core.settings import IMPORT, effective_config, effective_mode
from minikafka.registry.core.state import RegistryState
from minikafka.registry.core.subjects import context_of


class SchemaRequest(NamedTuple):
    """A schema as a client sent it. None stands for a field that the client left out."""

    text: str | None
    schema_type: str = AVRO
    references: tuple[Reference, ...] = ()
    metadata: Json | None = None
    rule_set: Json | None = None
    id: int | None = None
    version: int | None = None
    normalize: bool = False
    force: bool = False
    """Whether a registration skips the compatibility check."""


class Proposal(NamedTuple):
    """The schema content that a request would store, and the existing versions that match the
    request.

    `matches` contains only versions of the requested subject, including soft-deleted ones. The best
    match comes first.
    """

    content: Content
    matches: list[Version]


def propose(
    state: RegistryState, analyses: Analyses, subject: str, request: SchemaRequest
) -> Proposal:
    """Return the schema content that `request` would store under `subject`, and the existing
    versions that match the request.

    If the request omits the metadata or the rule set, the omitted part is inherited from the
    subject's latest version, and is ignored when versions are matched. A serializer that sends only
    the schema therefore never removes a rule.

    Raises `INVALID_SCHEMA` or `SCHEMA_TOO_LARGE` if the schema cannot be used.
    """
    config, latest = effective_config(state, subject), state.versions(subject)[-1:]
    if request.text is not None:
        sent = Content(
            request.schema_type, request.text, pinned(state, subject, request.references)
        )
    elif latest and (request.metadata is not None or request.rule_set is not None):
        sent = latest[0].content.bare
    else:
        raise RegistryError(Code.INVALID_SCHEMA, "Invalid schema: the field 'schema' is missing")
    normalize = request.normalize or bool(config.get("normalize"))
    schema, same, flaw = _identify(state, analyses, subject, sent, request.id, normalize=normalize)
    plain = schema._replace(
        metadata=canonical(request.metadata), rule_set=canonical(request.rule_set)
    )
    if effective_mode(state, subject) == IMPORT and request.id is not None:
        return Proposal(plain, [each for each in same if each.content == plain])
    validates = config.get("validateNewSchemas")
    if validates and not same:  # Normalization also validates the defaults of Avro fields.
        _, flaw = analyses.result(Print(source_of(state, subject, sent), normalize=True))
    if flaw is not None and not same and validates is not False:
        raise RegistryError(Code.INVALID_SCHEMA, flaw)
    content = _with_contract(latest[0].content if latest else schema, schema, request, config)
    metadata = {plain.metadata, content.metadata}
    matches = [
        each
        for each in same
        if (request.metadata is None or any(has_metadata(each, m) for m in metadata))
        and (
            request.rule_set is None or each.content.rule_set in (plain.rule_set, content.rule_set)
        )
    ]
    matches.sort(key=lambda each: (each.is_deleted, each.content != plain, -each.version))
    return Proposal(content, matches)


def _identify(
    state: RegistryState,
    analyses: Analyses,
    subject: str,
    sent: Content,
    schema_id: int | None,
    *,
    normalize: bool,
) -> tuple[Content, list[Version], str | None]:
    """Look for the schema `sent` among the versions of `subject`.

    Return a tuple of the schema in the form in which it is stored, the versions that already have
    this schema, and an error message or None. The message describes a mistake in the schema that
    only other registries tolerate.
    """

    def own(content: Content) -> list[Version]:
        found = state.with_schema(context_of(subject), content)
        return [each for each in found if each.subject == subject]

    def stored(content: Content) -> list[Version]:
        # A lookup by id may have added the context to the references that the client sends back.
        plain = content._replace(references=relative(subject, content.references))
        return own(content) or [each for each in own(plain) if schema_id in (None, each.id)]

    # Clients must find what they were given, even if only another registry's parser accepts it.
    same = stored(sent)
    if not normalize and any(not each.is_deleted for each in same):
        return same[0].content.bare, same, None
    text, flaw = analyses.result(Print(source_of(state, subject, sent), normalize))
    printed = sent._replace(text=text)
    if same := stored(printed):
        return same[0].content.bare, same, flaw
    # A soft deletion rewrites the record, so a deleted version may come from elsewhere too.
    others = [
        each
        for each in state.versions(subject, deleted=True)
        if (each.is_foreign or each.is_deleted) and each.content.bare._replace(text=text) == printed
    ]
    if others:
        series = [Reprint(source_of(state, subject, each.content)) for each in others]
        texts = analyses.results(series)
        if same := [each for each, other in zip(others, texts, strict=True) if other == text]:
            return same[-1].content.bare, same, flaw
    is_known = not normalize and state.with_schema(context_of(subject), sent)
    return sent if is_known else printed, [], flaw


def _with_contract(
    previous: Content, schema: Content, request: SchemaRequest, config: Json
) -> Content:
    metadata = merge_metadata(
        config.get("defaultMetadata"),
        expanded(previous.metadata) if request.metadata is None else request.metadata,
        config.get("overrideMetadata"),
    )
    rule_set = merge_rule_sets(
        config.get("defaultRuleSet"),
        expanded(previous.rule_set) if request.rule_set is None else request.rule_set,
        config.get("overrideRuleSet"),
    )
    return schema._replace(metadata=canonical(metadata), rule_set=canonical(rule_set))
