"""The agent: sends a host's log lines to a manager and executes its commands. It imports only core, wire and config.

serve            the process: start, end, restart      connection/      the session with a manager, and waiting events
config_sync      configuration that managers change    sources/         log files, commands, the systemd journal
response_serve   runs active responses                 enroll           requests a key
requests         responses to requests of the manager    store            every file that the agent owns
"""
