"""File integrity monitoring (syscheck): scans, inotify, and the authors of changes from the audit log."""
