"""Lists for spreadsheets, and nested values as rows."""

from __future__ import annotations

from garrison.console.tables import encode_csv, flatten_to_dotted_paths


def test_untrusted_names_cannot_become_spreadsheet_formulas() -> None:
    rows = [["name", None], ['=HYPERLINK("http://x")', "a,b"], ["@x", "-1+1"], ["中文", 7]]
    assert encode_csv(rows).decode() == (
        'name,\r\n"\'=HYPERLINK(""http://x"")","a,b"\r\n\'@x,\'-1+1\r\n中文,7\r\n'
    )


def test_flatten_values_turns_nested_data_into_rows_keyed_by_dotted_path() -> None:
    assert flatten_to_dotted_paths({"a": {"b": [1, {"c": None}]}, "d": True}) == [
        ("a.b.0", "1"),
        ("a.b.1.c", ""),
        ("d", "True"),
    ]
