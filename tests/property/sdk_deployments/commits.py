"""Observes the offsets that the group's coordinator commits."""

from contextlib import contextmanager

import pytest

from minikafka.server.api.groups.refused_partitions import PartlyRefusedResponse


@contextmanager
def report_commits(report):
    """Call `report` with the partition and the offset of each commit that a broker acknowledges.

    The members cannot report their commits, because one counts even if its response is lost.
    """
    send = PartlyRefusedResponse.answer

    def answer(pending, response):
        offsets = {
            (topic.name, each.partition_index): each.committed_offset
            for topic in pending._request.topics
            for each in topic.partitions
        }
        for topic in response.topics:
            for each in topic.partitions:
                if not each.error_code:
                    partition = topic.name, each.partition_index
                    report(partition, offsets[partition])
        send(pending, response)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(PartlyRefusedResponse, "answer", answer)
        yield
