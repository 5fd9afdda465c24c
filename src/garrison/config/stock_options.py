"""The default values of the Wazuh 4.x internal options that have no effect in Garrison. Data.

Programs that read a running configuration (`getconfig internal`) fail when one of these names is missing, so nodes and
agents include them. Source: the responses of a stock agent to `getconfig`, and the stock `etc/internal_options.conf`.
"""

from __future__ import annotations

from collections.abc import Mapping

_TEXT = """
agent debug=0
analysisd debug=0 stats_maxdiff=999000 stats_mindiff=1250 stats_percent_diff=150 fts_list_size=32 fts_min_size_for_str=14
analysisd decoder_order_size=256 label_cache_maxage=10 rlimit_nofile=458752 min_rotate_interval=600 geoip_jsonout=0
execd request_timeout=60 max_restart_lock=600
logcollector remote_commands=0 loop_timeout=2 open_attempts=0 vcheck_files=64 max_lines=10000 max_files=1000
logcollector sock_fail_time=300 debug=0 sample_log_length=64 queue_size=1024 input_threads=4 force_reload=0
logcollector reload_interval=64 reload_delay=1000 exclude_files_interval=86400 state_interval=60 rlimit_nofile=1100
monitord rotate_log=1 compress=1 keep_log_days=31 day_wait=10 size_rotate=512 daily_rotations=12 sign=1 monitor_agents=1
remoted comp_average_printout=19999 recv_counter_flush=128 buffer_relax=1 merge_shared=1 pass_empty_keyfile=1
remoted receive_chunk=4096 send_chunk=4096 recv_timeout=1 rlimit_nofile=458752 sender_pool=8 worker_pool=4
remoted keyupdate_interval=10 state_interval=5 disk_storage=0 control_msg_queue_size=16384 send_timeout_to_retry=1
rootcheck sleep=50
syscheck debug=0 rt_delay=5 default_max_depth=256 symlink_scan_interval=600 file_max_size=1073741824 max_audit_entries=256
wazuh_db worker_pool_size=8 commit_time_min=10 commit_time_max=60 open_db_limit=64
"""


def _parse_stock_options() -> dict[str, dict[str, int]]:
    options_by_component: dict[str, dict[str, int]] = {}
    for line in _TEXT.strip().splitlines():
        component, *options = line.split()
        for option in options:
            name, _, value = option.partition("=")
            options_by_component.setdefault(component, {})[name] = int(value)
    return options_by_component


_STOCK = _parse_stock_options()


def merge_stock_defaults(
    component: str, options: Mapping[str, int], default_names: str = ""
) -> dict[str, int]:
    """Return the internal `options` of a Wazuh component, such as `remoted`, with the missing options filled in from
    Wazuh's defaults.

    `default_names` (space-separated) limits which defaults are added.
    """
    stock = _STOCK.get(component, {})
    selected = default_names.split() or stock
    return {**{name: stock[name] for name in selected}, **options}
