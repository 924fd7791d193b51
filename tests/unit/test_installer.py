"""Tests that the Makefile's installer gives uv the package sources that pip would use."""

import pytest
from harness.installer import uv_variables


def test_uv_needs_nothing_where_pip_has_its_defaults():
    assert uv_variables("") == {}
    assert uv_variables("global.timeout='60'\ndownload.no-index='true'\n") == {}


def test_uv_follows_the_file_that_a_variable_names():
    config = ":env:.config-file='/etc/ci/pip.conf'\nglobal.index-url='https://mirror.example'\n"
    assert uv_variables(config) == {"UV_DEFAULT_INDEX": "https://mirror.example"}


def test_the_environment_overrides_the_files_as_it_does_for_pip():
    config = (
        ":env:.index-url='https://user:a=b@mirror.example/simple'\n"
        "install.index-url='https://other.example/simple'\n"
        "install.cert='/etc/our certificates.pem'\n"
        "global.cert='/etc/other.pem'\n"
        "global.trusted-host='\\na.example\\nb.example'\n"
    )
    assert uv_variables(config) == {
        "UV_DEFAULT_INDEX": "https://user:a=b@mirror.example/simple",
        "SSL_CERT_FILE": "/etc/our certificates.pem",
        "UV_INSECURE_HOST": "a.example b.example",
    }


def test_a_missing_directory_of_wheels_is_skipped(tmp_path):
    links = f"/no/such/directory https://wheels.example/ {tmp_path.anchor}"
    variables = uv_variables(f"global.find-links={links!r}")
    assert variables == {"UV_FIND_LINKS": f"https://wheels.example/,{tmp_path.anchor}"}


@pytest.mark.parametrize("name", ["no-index", "extra-index-url", "proxy", "a-future-setting"])
def test_pip_installs_if_uv_cannot_follow_a_setting(name):
    assert uv_variables(f"global.{name}='1'") is None
