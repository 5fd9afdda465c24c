"""The pages a newcomer reads: links lead somewhere, both readmes say the same, and their commands exist."""

from __future__ import annotations

import re
import shlex
import tomllib
from pathlib import Path

import pytest

from garrison.cli import main as cli
from tests.test_layers import SOURCE

ROOT = Path(__file__).resolve().parents[1]
PAGES = sorted([*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")])
TRANSLATIONS = {"README.md": "README.zh-CN.md"} | {
    f"docs/{page.name}": f"docs/zh-CN/{page.name}" for page in sorted(ROOT.glob("docs/zh-CN/*.md"))
}

LINK = re.compile(r"\[[^\]]*\]\(([^)#\s]+)[^)]*\)")
HEADING_LINK = re.compile(r"\[[^\]]*\]\(([^)#\s]*)#([^)\s]+)\)")
TEST = re.compile(r"`(tests/[\w/]+\.py)::(test_\w+)`")
BLOCK = re.compile(r"```.*?```", re.DOTALL)
DECISION = re.compile(r"docs/decisions/([\w-]+\.md)")
SECTION = re.compile(r"\d+(?:\.\d+)?")
PROTOCOL = re.compile(rf"docs/protocol/([\w-]+\.md)((?:(?:,|\s+to|\s+and)?[\s#]+{SECTION.pattern}\b)*)")
SOURCE_FILE = re.compile(
    r"`([\w./-]+\.(?:py|rs|html|po|js|css))[`:]|(?<= )(?<!--- )((?:src|tests)/[\w./-]+\.py)\b"
)
TABLE_ROW = re.compile(r"^\| `([a-z_/]+)` \|", re.MULTILINE)
LAYER = re.compile(r"^(\d+) +((?:[a-z_]+ )+) ", re.MULTILINE)
OURS = re.compile(r"^garrison ([a-z-]+)((?: .*)?)$", re.MULTILINE)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_relative_links_point_to_existing_files(page: Path) -> None:
    targets = [target for target in LINK.findall(page.read_text("utf-8")) if "://" not in target]
    assert [target for target in targets if not (page.parent / target).exists()] == []


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_to_headings_point_to_existing_headings(page: Path) -> None:
    links = [link for link in HEADING_LINK.findall(page.read_text("utf-8")) if "://" not in link[0]]
    assert [
        f"{path}#{heading}"
        for path, heading in links
        if heading not in headings(page.parent / path if path else page)
    ] == []


def headings(page: Path) -> set[str]:
    """The headings of a page in the form that links use."""
    found = re.findall(r"^#+ (.*)$", BLOCK.sub("", page.read_text("utf-8")), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-") for title in found}


def test_the_docs_index_links_to_every_documentation_page() -> None:
    """A folder with a README.md lists its own pages."""
    docs = ROOT / "docs"
    listed = {docs / target for target in LINK.findall((docs / "index.md").read_text("utf-8"))}
    pages = [page for page in docs.rglob("*.md") if page.with_name("README.md") not in listed]
    assert [page for page in pages if page not in listed] == [docs / "index.md"]


def test_docs_and_source_never_suggest_pip_installing_the_unrelated_pypi_package_garrison() -> None:
    """The name `garrison` on PyPI belongs to another project."""
    advice = re.compile(r"\bgarrison\[[a-z]|pipx? install ['\"]?garrison\b")
    assert [path for path in (*PAGES, *SOURCE.rglob("*.py")) if advice.search(path.read_text("utf-8"))] == []


def test_decision_records_referenced_in_code_exist() -> None:
    named = {
        (path, name)
        for folder in ("src", "tests", "benchmarks", "scripts")
        for path in sorted((ROOT / folder).rglob("*.py"))
        for name in DECISION.findall(path.read_text("utf-8"))
    }
    assert named
    assert [found for found in named if not (ROOT / "docs/decisions" / found[1]).is_file()] == []


def cited_sections(text: str) -> list[tuple[str, str]]:
    """Return the page and the number of each cited section of docs/protocol; the number is empty for a whole page."""
    return [
        (page, number)
        for page, numbers in PROTOCOL.findall(text)
        for number in SECTION.findall(numbers) or [""]
    ]


def test_citation_parser_extracts_all_section_numbers_across_line_breaks() -> None:
    text = "Source: docs/protocol/rules.md 2.2 to 2.4,\n    9; docs/protocol/alerts.md. Then 3 more words."
    assert cited_sections(text) == [
        ("rules.md", "2.2"),
        ("rules.md", "2.4"),
        ("rules.md", "9"),
        ("alerts.md", ""),
    ]


def test_protocol_doc_sections_cited_in_the_source_code_exist() -> None:
    sections = {
        (page.name, number)
        for page in (ROOT / "docs/protocol").glob("*.md")
        for number in ["", *re.findall(r"^#+ ([\d.]*\d)\.? ", page.read_text("utf-8"), re.MULTILINE)]
    }
    citations = {
        (str(path.relative_to(ROOT)), section)
        for path in [*SOURCE.rglob("*.py"), *(ROOT / "tests").rglob("*.py"), *PAGES]
        for section in cited_sections(path.read_text("utf-8"))
    }
    assert len(citations) > 200
    assert sorted((path, section) for path, section in citations if section not in sections) == []


def test_no_source_file_refers_to_the_spec_folder_that_is_outside_the_repository() -> None:
    assert [
        path for path in SOURCE.rglob("*.py") if re.search(r"(?<![\w/-])spec/", path.read_text("utf-8"))
    ] == []


def test_every_dotted_garrison_name_in_a_docstring_resolves_to_an_existing_definition() -> None:
    """A name such as `garrison.coordination.link.Bucket` must lead to a module, and to a word in it."""
    named = {
        name
        for folder in (SOURCE, ROOT / "tests")
        for path in folder.rglob("*.py")
        for name in re.findall(r"`garrison\.(\w+\.[\w.]+)`", path.read_text("utf-8"))
    }
    assert len(named) > 10
    assert sorted(name for name in named if not is_defined(name)) == []


def is_defined(name: str) -> bool:
    path, words = SOURCE, name.split(".")
    while words and path.is_dir():
        path /= words.pop(0)
    module = path.with_suffix(".py")
    return path.is_dir() or (
        module.is_file() and set(words) <= set(re.findall(r"\w+", module.read_text("utf-8")))
    )


def test_cli_commands_and_options_mentioned_inline_in_docs_exist(capsys: pytest.CaptureFixture[str]) -> None:
    """A sentence may leave out arguments, so the test looks for its options in the command's help."""
    inline = re.compile(r"`garrison ((?:[a-z][a-z-]*(?: |(?=`)))+)([^`\n]*)`")
    pages = [page for page in PAGES if page.name != "CONTRIBUTING.md"]  # its recipes invent a command
    commands = {found for page in pages for found in inline.findall(page.read_text("utf-8"))}
    assert len(commands) > 40
    parser, wrong = cli.make_parser(), []
    for words, rest in sorted(commands):
        with pytest.raises(SystemExit) as end:
            parser.parse_args([*words.split(), "--help"])
        known = set(re.findall(r"--[a-z-]+", capsys.readouterr().out))
        if end.value.code or set(re.findall(r"--[a-z-]+", rest)) - known:
            wrong.append(words + rest)
    assert wrong == []


def test_source_files_referenced_in_docs_exist() -> None:
    """A path begins at the root of the repository or at `src/garrison`."""
    named = {
        (page.name, "".join(found))
        for page in PAGES
        for found in SOURCE_FILE.findall(page.read_text("utf-8"))
    }
    assert len(named) > 80
    assert [
        f"{page}: {path}"
        for page, path in sorted(named)
        if not any((folder / path).is_file() for folder in (ROOT, SOURCE))
    ] == []


def test_identifiers_mentioned_in_the_contributing_guide_exist_in_the_referenced_files() -> None:
    """A step names its files and, in the same line, the functions and tables in them."""
    recipes = (
        (ROOT / "CONTRIBUTING.md").read_text("utf-8").partition("## Recipes")[2].partition("## Style")[0]
    )
    missing = []
    for step in re.findall(r"^\d\. .*$", recipes, re.MULTILINE):
        texts = [(ROOT / "".join(path)).read_text("utf-8") for path in SOURCE_FILE.findall(step)]
        names = re.findall(r"`([A-Za-z_]+)`", step) + re.findall(r"`\w+ = (\w+)\(", step)
        missing += [
            name for name in names if texts and not any(re.search(rf"\b{name}\b", text) for text in texts)
        ]
    assert missing == []


def test_each_glossary_entry_references_a_source_file() -> None:
    rows = re.findall(r"^\| (.*) \|$", (ROOT / "docs/glossary.md").read_text("utf-8"), re.MULTILINE)
    terms = [row.split(" | ") for row in rows if not row.startswith(("---", "term |"))]
    assert len(terms) > 40
    assert [term for term in terms if len(term) != 4 or not SOURCE_FILE.fullmatch(term[3])] == []


def test_the_architecture_page_shows_the_layers_of_the_import_contract() -> None:
    contract = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))["tool"]["importlinter"][
        "contracts"
    ][0]
    shown = LAYER.findall((ROOT / "docs/architecture.md").read_text("utf-8"))
    assert [names.split() for _, names in shown] == [
        re.findall(r"\w+", layer) for layer in contract["layers"]
    ]


def test_the_architecture_page_lists_every_package() -> None:
    page = (ROOT / "docs/architecture.md").read_text("utf-8")
    folders = {str(path.parent.relative_to(SOURCE)) for path in SOURCE.rglob("*/__init__.py")}
    folders |= {str(path.parent.relative_to(ROOT)) for path in ROOT.glob("native/src/*/mod.rs")}
    assert set(TABLE_ROW.findall(page)) == folders | {"ruleset/decoders", "ruleset/rules", "ruleset/tables"}


def test_test_functions_referenced_in_docs_exist() -> None:
    named = {found for page in PAGES for found in TEST.findall(page.read_text("utf-8"))}
    assert len(named) > 30
    assert [
        f"{path}::{name}"
        for path, name in sorted(named)
        if not re.search(rf"^(async )?def {name}\(", (ROOT / path).read_text("utf-8"), re.MULTILINE)
    ] == []


def test_each_threat_listed_in_the_security_doc_references_a_test() -> None:
    rows = re.findall(r"^\| T(\d+) \|(.*)\|$", (ROOT / "docs/security.md").read_text("utf-8"), re.MULTILINE)
    assert [int(number) for number, _ in rows] == list(range(1, 14))
    assert all(TEST.search(row) for _, row in rows)


@pytest.mark.parametrize("name", TRANSLATIONS)
def test_chinese_translation_has_the_same_commands_and_structure_as_the_english_page(name: str) -> None:
    english, chinese = ((ROOT / each).read_text("utf-8") for each in (name, TRANSLATIONS[name]))
    assert BLOCK.findall(english) == BLOCK.findall(chinese)
    shapes = [
        [line.split(" ")[0] for line in text.splitlines() if line.startswith(("#", "|", "* "))]
        for text in (english, chinese)
    ]
    assert shapes[0] == shapes[1]
    inline = re.compile(r"`garrison [^`\n]+`")
    assert name == "README.md" or set(inline.findall(english)) == set(inline.findall(chinese))


def test_every_message_quoted_in_the_troubleshooting_guide_exists_in_the_source_code() -> None:
    cells = re.findall(r"^\| (`.*?) \|", (ROOT / "docs/troubleshooting.md").read_text("utf-8"), re.MULTILINE)
    code = "".join(path.read_text("utf-8") for path in SOURCE.rglob("*.py"))
    assert cells and [text for text in re.findall("`(.+?)`", " ".join(cells)) if text not in code] == []


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_documented_commands_use_only_existing_options(page: Path) -> None:
    """Optional parts stand in brackets, `...` stands for more options, and N, OLD and NEW for numbers."""
    blocks = [block.replace("\\\n", " ") for block in BLOCK.findall(page.read_text("utf-8"))]
    commands = [found for block in blocks for found in OURS.findall(block)]
    assert len(commands) > 5 or page != ROOT / "README.md"
    parser = cli.make_parser()
    for name, rest in commands:
        options = re.sub(r"[\[\]]|\.\.\.", " ", re.sub(r"\b(N|OLD|NEW)\b", "1", rest)).partition(">")[0]
        try:
            parser.parse_args([name, *shlex.split(options, comments=True)])
        except SystemExit as end:
            pytest.fail(f"garrison {name}{rest} is refused: {end}")
