"""Follows docs/getting-started/console.md: its commands in a shell, and its clicks in Chromium."""

from harness.guides import Reader, blocks
from long_runs.console.chromium import click
from playwright.sync_api import expect

GUIDE = "getting-started/console.md"


def test_a_record_is_found_lag_is_explained_and_a_dead_letter_is_resent(
    page, url, cluster, tmp_path
):
    def open_link(*names):
        for name in names:
            page.get_by_role("link", name=name, exact=True).first.click()

    def enter(label, text):
        page.get_by_label(label, exact=True).fill(text)
        page.keyboard.press("Enter")

    with Reader(tmp_path, cluster.bootstrap) as reader:
        reader.follow(GUIDE, "Open the console", skip=("minikafka console",))
        page.goto(url)
        open_link("Topics", "sales")
        offsets = page.locator("td.at-offset")
        enter("Search", "soup")
        expect(offsets).to_have_text(["1"])
        enter("Search", "")
        for text, offset in (
            ("price > 4", "2"),
            ("price missing", "1"),
            ("key = ann and item contains te", "0"),
        ):
            enter("Filter", text)
            expect(offsets).to_have_text([offset])

        reader.follow(GUIDE, "See why a group is behind")
        open_link("Groups")
        click(page, "Lag")
        expect(page.locator("tbody td:nth-child(2)")).to_have_text(["2"])
        open_link("shipping")
        *_, reason = blocks(GUIDE, "See why a group is behind")
        expect(page.get_by_role("list", name="Why it is behind")).to_contain_text(reason.text)

        reader.follow(GUIDE, "Resend a dead letter", background=("python",))
        cluster.wait_until_consumed("billing")
        open_link("Topics", "sales.dead", "Dead letters")
        expect(page.locator("main")).to_contain_text("KeyError: 'price'")
        reader.started["python billing.py"].stop()
        program = tmp_path / "billing.py"
        program.write_text(program.read_text().replace('["price"]', '.get("price", 0)'))
        service = reader.start("python billing.py")
        page.get_by_label("Select 0:0").check()
        for button in ("Resend selected", "Preview the resend", "Resend"):
            click(page, button)
        service.expect("billed 0")
