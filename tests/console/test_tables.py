"""Lists for spreadsheets, and nested values as rows."""

from __future__ import annotations

from garrison.console.tables import as_csv, flatten_values


def test_untrusted_names_cannot_become_spreadsheet_formulas() -> None:
    rows = [["name", None], ['=HYPERLINK("http://x")', "a,b"], ["@x", "-1+1"], ["中文", 7]]
    assert as_csv(rows).decode() == (
        'name,\r\n"\'=HYPERLINK(""http://x"")","a,b"\r\n\'@x,\'-1+1\r\n中文,7\r\n'
    )


def test_nested_values_are_named_by_their_dotted_path() -> None:
    assert flatten_values({"a": {"b": [1, {"c": None}]}, "d": True}) == [
        ("a.b.0", "1"),
        ("a.b.1.c", ""),
        ("d", "True"),
    ]
