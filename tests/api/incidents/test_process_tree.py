"""Trees of processes, with reused ids and loops."""

from __future__ import annotations

from garrison.api.incidents.process_tree import ProcessRecord, ProcessTree
from garrison.incidents.model import Host

HOST = Host("001", "web")


def started(
    at: float, pid: int, ppid: int, program: str, rule_id: str = "", host: Host = HOST
) -> ProcessRecord:
    audit = {"pid": str(pid), "ppid": str(ppid), "exe": program, "arguments": f'a0="{program}"'}
    return ProcessRecord(host, at, {"data": {"audit": audit}}, rule_id)


def sysmon(at: float, guid: str, parent_guid: str, pid: int, ppid: int, rule_id: str = "") -> ProcessRecord:
    fields = {"processGuid": guid, "processId": pid, "image": guid}
    fields |= {"parentProcessGuid": parent_guid, "parentProcessId": ppid, "parentImage": parent_guid}
    return ProcessRecord(
        HOST, at, {"data": {"win": {"system": {"eventID": "1"}, "eventdata": fields}}}, rule_id
    )


def draw(*records: ProcessRecord) -> list[str]:
    items = ProcessTree(records).list_items()
    return [f"{'-' * item.depth}{item.pid} {item.executable}{'!' * len(item.rule_ids)}" for item in items]


def test_the_tree_has_ancestors_and_descendants_of_an_alert_but_no_siblings() -> None:
    alert = started(20, 3, 2, "nc", "9")
    events = [
        started(10, 2, 1, "sh"),
        started(20, 3, 2, "nc"),
        started(30, 4, 3, "id"),
        started(40, 5, 2, "ls"),
    ]
    assert draw(alert, *events) == ["1 ", "-2 sh", "--3 nc!", "---4 id"]


def test_a_reused_pid_stands_for_its_owner_at_the_time_of_the_child() -> None:
    owners = [started(10, 2, 1, "cron"), started(20, 2, 1, "sh"), started(40, 2, 1, "ls")]
    assert draw(started(30, 3, 2, "nc", "9"), *owners) == ["1 ", "-2 sh", "--3 nc!"]


def test_a_later_process_or_another_host_does_not_name_an_unknown_parent() -> None:
    others = [started(90, 2, 1, "ls"), started(5, 2, 1, "sh", host=Host("002", "db"))]
    assert draw(started(30, 3, 2, "nc", "9"), *others) == ["2 ", "-3 nc!"]


def test_guids_find_the_parent_although_its_pid_has_a_newer_owner() -> None:
    records = [sysmon(10, "B", "A", 2, 1), sysmon(20, "X", "A", 2, 1), sysmon(30, "C", "B", 3, 2, "9")]
    assert draw(*records) == ["1 A", "-2 B", "--3 C!"]


def test_processes_that_name_each_other_as_parent_form_no_loop() -> None:
    assert draw(sysmon(10, "A", "B", 1, 2, "9"), sysmon(10, "B", "A", 2, 1, "9")) == ["2 B!", "-1 A!"]


def test_the_process_ids_of_two_computers_behind_one_collector_do_not_mix() -> None:
    def forwarded(computer: str, pid: int, ppid: int, rule_id: str = "") -> ProcessRecord:
        fields = {"newProcessId": hex(pid), "processId": hex(ppid), "newProcessName": computer}
        win = {"system": {"eventID": "4688", "computer": computer}, "eventdata": fields}
        return ProcessRecord(HOST, pid, {"data": {"win": win}}, rule_id)

    tree = ProcessTree([forwarded("pc1", 2, 1), forwarded("pc2", 3, 2, "9")])
    assert [(item.host.name, item.pid, item.executable) for item in tree.list_items()] == [
        ("pc2", 2, ""),
        ("pc2", 3, "pc2"),
    ]
    assert tree.list_hosts() == [HOST]
