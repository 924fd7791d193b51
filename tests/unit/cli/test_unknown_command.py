"""Tests the advice for a command that does not exist."""

from minikafka.cli.main import main


def test_misspelled_command_gets_a_suggestion_and_any_other_the_list(capsys):
    assert main(["topcs"]) == 2
    assert capsys.readouterr().err == "minikafka: unknown command 'topcs'; did you mean 'topics'?\n"
    assert main(["xyz"]) == 2
    assert "Run a cluster:" in capsys.readouterr().err
