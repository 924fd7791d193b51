"""Every client accepts a config that was also written for other clients, or for a broker."""

import pytest

from minikafka_client import (
    Admin,
    ConfigError,
    Consumer,
    Producer,
    Service,
    ShareConsumer,
    ShareService,
    blocking,
)
from minikafka_client.options.translation import translate

ADVISED = {
    "bootstrap.servers": "localhost:1",
    "partitioner": "murmur2_random",
    "isolation.level": "read_uncommitted",
}
WORKERS = [
    lambda *config, **options: ShareConsumer(*config, "t", group="g", **options),
    lambda *config, **options: blocking.ShareConsumer(*config, "t", group="g", **options),
    lambda *config, **options: ShareService(
        id, *config, "t", group="g", dead_letter_topic=None, **options
    ),
]
MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule required "
ALICE, ROOT = 'username="alice" password="a//b"', 'username="root" password="hush"'


def test_every_client_accepts_the_advised_lines_silently(caplog):
    for create in (Producer, Consumer, Admin, *WORKERS):
        create(ADVISED)
    Service(id, ADVISED, "t", group="g")
    assert not caplog.text


@pytest.mark.parametrize("create", WORKERS)
def test_a_worker_skips_only_a_shared_read_uncommitted(create):
    create({"bootstrap_servers": "localhost:1", "isolation_level": "READ_UNCOMMITTED"})
    create("localhost:1", **{"isolation.level": "read_uncommitted"})
    with pytest.raises(ConfigError, match=r"set share\.isolation\.level"):
        create(ADVISED | {"isolation.level": "read_committed"})
    with pytest.raises(ConfigError, match=r"set share\.isolation\.level"):
        create("localhost:1", isolation_level="read_uncommitted")


def login(line):
    return translate("admin", ("sasl_username", "sasl_password"), {"sasl.jaas.config": line})


@pytest.mark.parametrize(
    "line",
    [
        ALICE,
        f"'{MODULE}{ALICE};'",
        f"{MODULE}username=alice password=a//b;",
        f"{MODULE}{ROOT} {ALICE};",
        f'{MODULE}user_alice="a//b" {ALICE} user_a-b=x user_x.password="" user_x-username=x;',
        f"""{MODULE}{ALICE} user_bob@example.com="x" "user_c password=d"="x" 'user_e f' = 'x';""",
        f"{MODULE}{ALICE} user_bob='{ROOT} /*' serviceName=a serviceName=b;",
        f"{MODULE}/* {ROOT}\n*/ {ALICE} user_bob=x /* it's {ROOT} */;",
        f"{MODULE}// {ROOT}\n{ALICE}; // {ROOT}",
        f"{MODULE}{ALICE}; /* {ROOT}",
        f'{MODULE}username /* a */ = // b\n "alice" password=/* "hush" */"a//b";',
    ],
)
def test_a_jaas_line_names_its_own_account(line):
    assert login(line) == {"sasl_username": "alice", "sasl_password": "a//b"}


@pytest.mark.parametrize("quote", ['"', "'"])
@pytest.mark.parametrize("text", ["//a", "/*a", "*/a", "user_a=b", "Endpoint=sb://a/;Key=b//c="])
def test_quotes_protect_credentials_that_look_like_a_comment_or_an_account(quote, text):
    value = f"{quote}{text}{quote}"
    line = f"{MODULE}\nusername={value}\npassword={value} /* a */;\n"
    assert login(line) == {"sasl_username": text, "sasl_password": text}


@pytest.mark.parametrize(
    "options",
    [
        'user_root="hush"',
        'username="root" user_root="hush"',
        'username="root" user_x-password="hush"',
        'username="root" /* password="hush" */',
        f'{ROOT} user_root="hush" tokenauth="true"',
        f'{ALICE} user_root="hush"; {MODULE}{ROOT}',
        f'{ALICE} "user_root"="hush" password="hush"',
        f'{ALICE} user_root="hush" username="root"',
    ],
)
def test_a_jaas_line_without_exactly_one_login_is_refused_without_its_secrets(options):
    with pytest.raises(ConfigError, match=r"sasl\.jaas\.config") as raised:
        login(f"{MODULE}{options};")
    assert "hush" not in str(raised.value)


@pytest.mark.parametrize("option", ["linger_ms", "request_timeout_ms"])
def test_nan_is_not_a_valid_time(option):
    with pytest.raises(ConfigError, match=f"{option} is nan"):
        Producer("localhost:1", **{option: float("nan")})
